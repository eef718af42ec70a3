"""Keeps this player's tunnel pointed at the server that the log names, and times that server's silence."""

from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

import trio

from failover import Closed, MalformedBytes, MemberId, Unreliable
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.packets import End, Hello, Packet, encode, parse_untrusted
from failover.hosting.carrier.tunnel import PROBE, RemoteTunnel, Tunnel
from failover.node.member_internals import MemberInternals
from failover.rooms.own_server import ServerLink
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

HELLO_RETRY_MIN_S = 0.01
HELLO_RETRY_MAX_S = 0.25
HELLO_RETRY_GROWTH = 1.1
PROBE_S = 0.5
"""The time between two probes, by which `silent_s` can fall short of the player's wait."""


@ki_protected
class Dialer:
    """Belongs to one member.

    The connections to an earlier server stay open until the next one answers. A client that then reconnects gets
    through at once, so its first messages do not pile up, and merge into one read.

    Args:
        connect_locally: Returns a tunnel to a server with this id, if it is listening on this computer.
        may_connect: Returns whether the player takes part in the match of the server that the log names.
        changed: Notified whenever the server may have changed. The dialer notifies it of each tunnel and answer.
    """

    def __init__(
        self,
        link: ServerLink,
        client: ClientEnd,
        connect_locally: Callable[[bytes], Tunnel | None],
        may_connect: Callable[[], bool],
        entropy: Callable[[int], bytes],
        changed: Signal,
    ) -> None:
        self.is_suspended = False
        """While this is true, no new tunnel is opened."""
        self.silent_s = 0.0
        """For how long no server has answered: there has been no tunnel, or a probe has been in flight.

        An open tunnel proves nothing, because it may lead to a server that is frozen or has lost its lease. Nor
        does a lack of traffic, because an idle game has none.
        """
        self._is_probing = False
        self._since_answer_s = 0.0
        self._link = link
        self._member = link.member
        self._internals = MemberInternals(link.member)
        self._client = client
        self._connect_locally = connect_locally
        self._may_connect = may_connect
        self._entropy = entropy
        self._changed = changed
        self._server_id = b""
        """The server to which the client's tunnel leads."""
        self._hello: Hello | None = None
        self._nursery: trio.Nursery

    @property
    def tunnel(self) -> Tunnel | None:
        """The tunnel to the current server, if there is one."""
        tunnel = self._client.tunnel
        if tunnel is None or tunnel.is_closed or self._server_id != self._link.server_id:
            return None
        return tunnel

    @property
    def _is_idle(self) -> bool:
        return self.is_suspended or bool(self._link.ending) or not self._may_connect()

    async def run(self) -> None:
        """Open a tunnel whenever there is none. The last one is closed when this is canceled."""
        try:
            with self._internals.receiving_stream(self._on_message):
                async with trio.open_nursery() as self._nursery:
                    await self._keep_dialing()
        finally:
            self._client.turn_away()

    def step(self, step_s: float) -> None:
        """Advance `silent_s`, and probe the server; see also `RemoteTunnel.step`."""
        tunnel = self._client.tunnel
        if isinstance(tunnel, RemoteTunnel) and not tunnel.is_closed:
            tunnel.step(step_s, is_relayed=self._internals.is_relayed(tunnel.peer), sharers=1)
        self._since_answer_s += step_s
        if self.tunnel is None or self._is_probing:
            self.silent_s += step_s
        elif self._since_answer_s >= PROBE_S:
            self._is_probing = True
            self.tunnel.send(PROBE)

    async def _keep_dialing(self) -> NoReturn:
        retry_s = HELLO_RETRY_MIN_S
        while True:
            server_id = self._link.server_id
            leader = self._internals.latest_leader
            if self.tunnel is not None or self._is_idle or not server_id or leader is None:
                self._hello = None
                await self._changed.wait()
            elif leader == self._member.id:
                self._hello = None
                if tunnel := self._connect_locally(server_id):
                    self._use(tunnel, server_id)
                else:
                    await self._changed.wait()
            else:
                if self._hello is None or self._hello.server != server_id:
                    retry_s = HELLO_RETRY_MIN_S
                    with suppress(Closed):
                        self._hello = Hello(int.from_bytes(self._entropy(8)), server_id, self._member.new_key())
                if self._hello is not None:
                    self._send_packets(leader, [self._hello])
                with trio.move_on_after(retry_s):
                    while self._link.server_id == server_id:
                        await self._changed.wait()
                retry_s = min(HELLO_RETRY_GROWTH * retry_s, HELLO_RETRY_MAX_S)

    def _use(self, tunnel: Tunnel, server_id: bytes) -> None:
        self._server_id = server_id
        self._client.use(tunnel)
        tunnel.on_close = self._changed.notify
        tunnel.on_probe = self._on_answer
        self._on_answer()  # only a server that is running accepts a tunnel

    def _on_answer(self) -> None:
        self._is_probing = False
        self._since_answer_s = 0.0
        self.silent_s = 0.0
        self._changed.notify()

    def _on_message(self, message: Unreliable) -> None:
        try:
            packet = parse_untrusted(message.body)
        except MalformedBytes:
            return
        if isinstance(packet, Hello):
            return
        hello = self._hello
        if hello is not None and hello.tunnel == packet.tunnel:
            self._hello = None
            if isinstance(packet, End) or self._is_idle or self._nursery.cancel_scope.cancel_called:
                return
            new_tunnel = RemoteTunnel(hello.tunnel, message.sender, self._send_packets, self._internals.drains)
            self._nursery.start_soon(new_tunnel.run)
            self._use(new_tunnel, hello.server)
        tunnel = self._client.tunnel
        is_open = tunnel is not None and not tunnel.is_closed and tunnel.peer == message.sender
        if is_open and isinstance(tunnel, RemoteTunnel) and tunnel.number == packet.tunnel:
            tunnel.on_packet_untrusted(packet)
        elif not isinstance(packet, End):
            self._send_packets(message.sender, [End(packet.tunnel)])

    def _send_packets(self, host: MemberId, packets: list[Packet]) -> None:
        self._internals.send_to_host(host, map(encode, packets))
