"""The loopback address to which the game's client connects, and the tunnel from there to the current server."""

import itertools
import math
import socket
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from typing import NoReturn

import trio

from failover.hosting.carrier.callers import Endpoint, is_same_user
from failover.hosting.carrier.origins import FORBIDDEN, OriginCheck
from failover.hosting.carrier.packets import Frame, Kind
from failover.hosting.carrier.pipe import CONNECTIONS_MAX, Pipe
from failover.hosting.carrier.tunnel import Tunnel
from failover.hosting.loopback import LOOPBACK, READ_SIZE, PortPair, waiting_datagrams
from failover.logs import player_logger
from failover.net.rate_limit import TokenBucket
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

log = player_logger()

FLOWS_MAX = 16
"""How many of a player's UDP sockets can get answers at a time. The one that has been idle longest is dropped."""
CONNECTIONS_PER_S = 200
RECHECK_S = 2.0
"""How long a UDP port is trusted, although its socket may have been closed and the port taken by another user."""
WARNINGS_MAX = 20
OTHER_USER = (
    "refused a local client that may belong to another user of this computer; run the client as the same user as "
    "the game, and keep its socket open until the server has answered"
)


@dataclass
class _Flow:
    """One of the client's UDP sockets."""

    number: int
    trusted_until: float


@ki_protected
class ClientEnd:
    """Keeps one address for as long as the game is open. Its owner supplies the tunnels.

    A new connection waits until a server has accepted it, and then belongs to that server.
    """

    def __init__(self, origins: Collection[str], pair: PortPair) -> None:
        self._pair = pair
        self._pair.tcp.listen(socket.SOMAXCONN)
        self.address = LOOPBACK, self._pair.port
        self.tunnel: Tunnel | None = None
        self.refused_at = -math.inf
        """When the current server last refused a connection, unless it has accepted one since."""
        self.contact_count = 0
        """How many connections the current server has accepted, plus the datagrams that it has sent."""
        self.call_count = 0
        """How often the client has tried to connect by TCP."""
        self.on_accepted: Callable[[Pipe], None] = lambda pipe: None
        self._origins = origins
        self._is_turning_away = False
        self._changed = Signal()
        self._connection_count = 0
        self._flows: dict[Endpoint, _Flow] = {}
        """The one that has sent last is at the end."""
        self._flow_numbers = itertools.count(1)
        self._warnings: set[str] = set()

    def use(self, tunnel: Tunnel) -> None:
        """Close the connections to any earlier server, and send the waiting and later ones through a tunnel."""
        if self.tunnel is not None:
            self.tunnel.close()
        self.tunnel = tunnel
        self.refused_at = -math.inf
        self.contact_count = 0
        tunnel.on_datagram = self._on_datagram
        self._is_turning_away = False
        self._changed.notify()

    def turn_away(self) -> None:
        """Close all connections, and each new one until the next call of `use`.

        A refusal would take two seconds on Windows, so the connections are accepted first.
        """
        if self.tunnel is not None:
            self.tunnel.close()
        self._is_turning_away = True
        self._changed.notify()

    def expect_server(self) -> None:
        """Undo `turn_away`, so that new connections wait for the next tunnel."""
        self._is_turning_away = False

    async def run(self) -> None:
        """Carry the client's traffic until canceled, and then release the address."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._read_datagrams)
                await self._accept(nursery)
        finally:
            _shut_down(self._pair.tcp)
            self._pair.close()

    async def _accept(self, nursery: trio.Nursery) -> NoReturn:
        rate = TokenBucket(CONNECTIONS_PER_S, CONNECTIONS_PER_S, trio.current_time())
        while True:
            await trio.lowlevel.wait_readable(self._pair.tcp)
            if not rate.take(trio.current_time()):
                await trio.sleep(1 / CONNECTIONS_PER_S)
                continue
            with suppress(OSError):  # the caller has given up, or this process has too many files
                sock, caller = self._pair.tcp.accept()
                if self._admit(caller):
                    self.call_count += 1
                    self._connection_count += 1
                    nursery.start_soon(self._carry, sock)
                else:
                    sock.close()

    def _admit(self, caller: Endpoint) -> bool:
        if not is_same_user(caller, self.address, socket.IPPROTO_TCP):
            self._warn(OTHER_USER)
            return False
        if self._connection_count < CONNECTIONS_MAX:
            return True
        for pipe in self.tunnel.pipes.values() if self.tunnel else ():
            if pipe.has_read_all and not pipe.scope.cancel_called:  # the server has failed to close its side
                pipe.scope.cancel()
                return True
        self._warn(f"refused a connection, because a player can have only {CONNECTIONS_MAX} at a time")
        return False

    async def _carry(self, sock: socket.socket) -> None:
        try:
            sock.setblocking(False)
            await self._carry_to_server(sock)
        finally:
            _shut_down(sock)
            sock.close()
            self._connection_count -= 1

    async def _carry_to_server(self, sock: socket.socket) -> None:
        check = OriginCheck(self._origins)
        while not self._is_turning_away:
            tunnel = self.tunnel
            if tunnel is None or tunnel.is_closed:
                await self._changed.wait()
                continue
            early_check = OriginCheck(self._origins)
            with suppress(OSError):  # if the request is here already, the server need not see the connection
                if not early_check.allows(sock.recv(READ_SIZE, socket.MSG_PEEK)):
                    sock.recv(READ_SIZE)
                    check = early_check
                    break
            pipe = tunnel.add_pipe()
            with tunnel.using(pipe):
                tunnel.send(Frame(Kind.OPEN, pipe.connection))
                await pipe.wait_for_answer()
                self.refused_at = -math.inf if pipe.is_accepted else trio.current_time()
                self.contact_count += pipe.is_accepted
                if pipe.is_accepted:
                    self.on_accepted(pipe)
                await pipe.run(sock, check.allows)
            if pipe.is_accepted or not tunnel.is_closed:
                break
        if check.refused:
            self._warn(f"refused a connection from {check.refused}; to allow a web page, list it in `origins`")
            with suppress(OSError):
                sock.send(FORBIDDEN)

    async def _read_datagrams(self) -> NoReturn:
        udp = self._pair.udp
        while True:
            await trio.lowlevel.wait_readable(udp)
            for data, caller in waiting_datagrams(udp):
                flow = self._flow_for(caller)
                if flow is None:
                    self._warn(OTHER_USER)
                elif self.tunnel is not None and not self.tunnel.is_closed:
                    self.tunnel.send_datagram(flow.number, data)

    def _flow_for(self, caller: Endpoint) -> _Flow | None:
        now = trio.current_time()
        flow = self._flows.pop(caller, None) or _Flow(next(self._flow_numbers) % 2**32, now)
        if now >= flow.trusted_until:
            if not is_same_user(caller, self.address, socket.IPPROTO_UDP):
                return None
            flow.trusted_until = now + RECHECK_S
        self._flows[caller] = flow
        if len(self._flows) > FLOWS_MAX:
            del self._flows[next(iter(self._flows))]
        return flow

    def _on_datagram(self, number: int, data: bytes) -> None:
        caller = next((caller for caller, flow in self._flows.items() if flow.number == number), None)
        if caller is not None and self._flow_for(caller) is not None:
            self.contact_count += 1
            with suppress(OSError):  # the client's buffer is full, or the datagram is too large
                self._pair.udp.sendto(data, caller)

    def _warn(self, message: str) -> None:
        if message not in self._warnings and len(self._warnings) < WARNINGS_MAX:
            self._warnings.add(message)
            log.warning("%s", message)


def _shut_down(sock: socket.socket) -> None:
    """Closing is not enough, because a process that the game has forked holds a copy of the socket."""
    with suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)
