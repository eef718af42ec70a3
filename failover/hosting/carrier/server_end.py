"""Accepts the players' tunnels on the host, and connects them to one server process."""

import socket
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import trio

from failover import MemberId
from failover.hosting.carrier.callers import Endpoint, is_same_user
from failover.hosting.carrier.client_end import FLOWS_MAX, RECHECK_S
from failover.hosting.carrier.packets import End, Frame, Hello, Kind, Packet
from failover.hosting.carrier.pipe import CONNECTIONS_MAX, Pipe
from failover.hosting.carrier.ports import Ports
from failover.hosting.carrier.tunnel import LocalTunnel, RemoteTunnel, SendPackets, Tunnel
from failover.hosting.loopback import waiting_datagrams
from failover.net.transfers.congestion import Drains
from failover.util.trio_tools import ki_protected

FIRST_CONNECT_S = 2.0
"""A server counts as listening once it has a socket, which can be its UDP one, so TCP may take a moment longer."""
CONNECT_RETRY_S = 0.05
EARLY_DATAGRAMS_MAX = 16


class _Flow:
    """Stands for one of a client's UDP sockets. Many servers answer from another socket than their listener."""

    def __init__(self, server: Endpoint) -> None:
        self.scope = trio.CancelScope()
        self._server = server
        self._other_sender: Endpoint | None = None
        self._trusted_until = 0.0
        self._socket: socket.socket | None = None
        self._early: deque[bytes] = deque()

    def deliver(self, data: bytes) -> None:
        if self._socket is not None:
            with suppress(OSError):  # the server's buffer is full, or it has no UDP socket
                self._socket.sendto(data, self._server)
        elif len(self._early) < EARLY_DATAGRAMS_MAX:
            self._early.append(data)

    async def run(self, sock: socket.socket, send: Callable[[bytes], None]) -> None:
        self._socket = sock
        while self._early:
            self.deliver(self._early.popleft())
        while True:
            await trio.lowlevel.wait_readable(sock)
            for data, sender in waiting_datagrams(sock):
                if sender == self._server or self._is_trusted(sender, sock.getsockname()):
                    send(data)

    def _is_trusted(self, sender: Endpoint, receiver: Endpoint) -> bool:
        now = trio.current_time()
        if sender != self._other_sender or now >= self._trusted_until:
            if not is_same_user(sender, receiver, socket.IPPROTO_UDP):
                return False
            self._other_sender = sender
            self._trusted_until = now + RECHECK_S
        return True


@ki_protected
class ServerEnd:
    """Exists while one server is listening. Its tasks run in `nursery`.

    Args:
        is_open: Returns whether this computer holds the lease. All traffic waits while it does not.
    """

    def __init__(
        self,
        server_id: bytes,
        address: Endpoint,
        ports: Ports,
        nursery: trio.Nursery,
        *,
        send_packets: SendPackets,
        drains: Drains,
        is_open: Callable[[], bool],
    ) -> None:
        self.tunnels: dict[MemberId, Tunnel] = {}
        self.refusal_count = 0
        """How many connections the server has refused since it last accepted one."""
        self.open_count = 0
        """The number of accepted connections and of UDP sockets."""
        self.has_had_players = False
        self.on_probe: Callable[[Tunnel], None] = lambda tunnel: None
        self.on_request: Callable[[MemberId], None] = lambda player: None
        """Called for each message from a player."""
        self.on_close: Callable[[], None] = lambda: None
        """Called when either side ends a connection."""
        self.on_reply: Callable[[bytes], None] = lambda data: None
        """Receives each message from the server."""
        self._is_accepting = True
        self._server_id = server_id
        self._address = address
        self._ports = ports
        self._nursery = nursery
        self._send_packets = send_packets
        self._drains = drains
        self._is_open = is_open
        self._keys: dict[MemberId, bytes] = {}
        """The `Hello.key` of each player's latest tunnel."""
        self._retry_until = trio.current_time() + FIRST_CONNECT_S

    def connect_locally(self, me: MemberId) -> Tunnel:
        """Return the client's end of a tunnel for the host's own player."""
        ours, clients = LocalTunnel.pair(me, self._is_open)
        self._add(ours)
        return clients

    def on_packet_untrusted(self, sender: MemberId, packet: Packet) -> None:
        if not self._is_open():
            return
        tunnel = self.tunnels.get(sender)
        if isinstance(tunnel, RemoteTunnel) and tunnel.number == packet.tunnel:
            if isinstance(packet, Hello):
                tunnel.acknowledge()
            else:
                tunnel.on_packet_untrusted(packet)
        elif isinstance(packet, Hello) and packet.server != self._server_id:
            pass  # the player has yet to apply the log entry that names this server
        elif isinstance(packet, Hello) and packet.key > self._keys.get(sender, b""):
            self._keys[sender] = packet.key
            tunnel = RemoteTunnel(packet.tunnel, sender, self._send_packets, self._drains, self._is_open)
            self._add(tunnel)
            self._nursery.start_soon(tunnel.run)
        elif not isinstance(packet, End):
            self._send_packets(sender, [End(packet.tunnel)])

    def step(self, step_s: float, is_relayed: Callable[[MemberId], bool]) -> None:
        paths = {each: is_relayed(each.peer) for each in self.tunnels.values() if isinstance(each, RemoteTunnel)}
        sharers = Counter(paths.values())
        for tunnel, has_relay in paths.items():
            tunnel.step(step_s, is_relayed=has_relay, sharers=sharers[has_relay])

    def flush(self) -> None:
        """Send what was held while this computer lacked the lease."""
        for tunnel in list(self.tunnels.values()):
            tunnel.flush()

    def end_connections(self) -> None:
        """Refuse new connections, and end each one that has read all of its data. Call this repeatedly."""
        self._is_accepting = False
        for tunnel in self.tunnels.values():
            for pipe in tunnel.pipes.values():
                pipe.stop_reading_if_idle()

    def close(self) -> None:
        """Close every connection."""
        self._ports.close()
        for tunnel in list(self.tunnels.values()):
            tunnel.close()

    def _add(self, tunnel: Tunnel) -> None:
        """The server sees a player's old connections close before the new ones open."""
        if earlier := self.tunnels.get(tunnel.peer):
            earlier.close()
        self.tunnels[tunnel.peer] = tunnel
        flows: dict[int, _Flow] = {}
        tunnel.on_open = partial(self._on_open, tunnel)
        tunnel.on_datagram = partial(self._on_datagram, tunnel, flows)
        tunnel.on_probe = lambda: self.on_probe(tunnel)
        tunnel.on_close = partial(self._on_close, tunnel, flows)

    def _on_close(self, tunnel: Tunnel, flows: dict[int, _Flow]) -> None:
        del self.tunnels[tunnel.peer]
        for flow in flows.values():
            flow.scope.cancel()

    def _on_open(self, tunnel: Tunnel, connection: int) -> None:
        # The client's end can be done with a connection sooner.
        if self._is_accepting and len(tunnel.pipes) < 2 * CONNECTIONS_MAX:
            pipe = tunnel.add_pipe(connection)
            pipe.on_data = partial(self.on_request, tunnel.peer)
            pipe.on_end = self.on_close
            self._nursery.start_soon(self._serve_pipe, tunnel, pipe)
        else:
            tunnel.send(Frame(Kind.RESET, connection))

    async def _serve_pipe(self, tunnel: Tunnel, pipe: Pipe) -> None:
        with tunnel.using(pipe), suppress(OSError):  # there is no port left
            while True:
                async with self._ports.reserve(tunnel.peer) as pair:
                    if await _connect(pair.tcp, self._address):
                        self.refusal_count = 0
                        tunnel.send(Frame(Kind.ACCEPT, pipe.connection))
                        with self._counting():
                            await pipe.run(pair.tcp, self._note_reply)
                        return
                if trio.current_time() >= self._retry_until:
                    self.refusal_count += 1
                    return
                await trio.sleep(CONNECT_RETRY_S)

    def _on_datagram(self, tunnel: Tunnel, flows: dict[int, _Flow], number: int, data: bytes) -> None:
        flow = flows.pop(number, None)
        if flow is None:
            flow = _Flow(self._address)
            self._nursery.start_soon(self._serve_flow, tunnel, flows, number, flow)
        flows[number] = flow
        if len(flows) > FLOWS_MAX:
            flows.pop(next(iter(flows))).scope.cancel()
        self.on_request(tunnel.peer)
        flow.deliver(data)

    async def _serve_flow(self, tunnel: Tunnel, flows: dict[int, _Flow], number: int, flow: _Flow) -> None:
        with flow.scope:
            try:
                async with self._ports.reserve(tunnel.peer) as pair:
                    with self._counting():
                        await flow.run(pair.udp, partial(self._send_datagram, tunnel, number))
            except OSError:  # there is no port left, but there may be one for the next datagram
                flows.pop(number, None)

    def _send_datagram(self, tunnel: Tunnel, number: int, data: bytes) -> None:
        self.on_reply(data)
        tunnel.send_datagram(number, data)

    def _note_reply(self, data: bytes) -> bool:
        self.on_reply(data)
        return True

    @contextmanager
    def _counting(self) -> Iterator[None]:
        self.has_had_players = True
        self.open_count += 1
        try:
            yield
        finally:
            self.open_count -= 1


async def _connect(sock: socket.socket, address: Endpoint) -> bool:
    with suppress(OSError):
        with suppress(BlockingIOError):
            sock.connect(address)
        await trio.lowlevel.wait_writable(sock)
        return sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0
    return False
