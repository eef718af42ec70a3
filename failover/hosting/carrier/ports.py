"""Reserves the source ports by which a server recognizes its players. macOS has only one loopback address.

Three rules keep `player_at` from naming the wrong player:

1. The server learns a port's player before that port is used, and forgets it before the port is released.
2. In between, this process holds the port for both TCP and UDP, so no other program can send from it. That lasts
   beyond the end of the connection, because a server often asks whose connection it has just lost.
3. A port only ever belongs to one player of a server, so an address that the server has kept stays unambiguous.

A game with a connection for each message goes through thousands of ports, so the tables take a few bytes for each.
"""

import socket
from array import array
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

from failover import MemberId
from failover.hosting.loopback import READ_SIZE, PortPair, bind_pair, bind_random_pair

SOURCE_PORTS = range(33_000, 65_536)
RETIRED_MAX = 32
"""Each holds two file descriptors, of which macOS allows a process only 256 by default."""
DRAIN_READS_MAX = 128

Announce = Callable[[int, MemberId | None], Awaitable[None]]
"""Gives the server a port's player, or None, and waits for its confirmation."""


class Ports:
    """The source ports for one server."""

    def __init__(self, announce: Announce, entropy: Callable[[int], bytes]) -> None:
        self._announce = announce
        self._entropy = entropy
        self._has_owner = bytearray(SOURCE_PORTS.stop)
        """A flag for each port."""
        self._retired: dict[int, tuple[PortPair, MemberId]] = {}
        """The ports that are no longer in use, but are still held. The oldest is first."""
        self._released: defaultdict[MemberId, array[int]] = defaultdict(lambda: array("H"))
        self._is_closed = False

    @asynccontextmanager
    async def reserve(self, member: MemberId) -> AsyncIterator[PortPair]:
        """Yield sockets that the server attributes to a player, and then disconnect them. Raises OSError."""
        await self._release_oldest()
        pair = self._bind(member)
        self._has_owner[pair.port] = True
        try:
            await self._announce(pair.port, member)
            yield pair
        finally:
            if self._is_closed:
                pair.close()
            else:
                _disconnect(pair.tcp)
                self._retired[pair.port] = pair, member

    def close(self) -> None:
        """Release the ports, because the server has ended."""
        self._is_closed = True
        for pair, _ in self._retired.values():
            pair.close()
        self._retired.clear()

    def _bind(self, member: MemberId) -> PortPair:
        """Prefer the player's earlier ports, or a game with a connection for each message would use up all."""
        if released := self._released[member]:
            port = released.pop(0)
            with suppress(OSError):  # TCP keeps a closed connection's port for up to a few minutes
                return bind_pair(port)
            released.append(port)
        return bind_random_pair(self._entropy, SOURCE_PORTS, lambda port: not self._has_owner[port])

    async def _release_oldest(self) -> None:
        while len(self._retired) > RETIRED_MAX:
            port = next(iter(self._retired))
            await self._announce(port, None)
            if port in self._retired:  # another task may have been waiting for the same port
                pair, member = self._retired.pop(port)
                pair.close()
                self._released[member].append(port)


def _disconnect(sock: socket.socket) -> None:
    """End a connection, but keep its port. Emptying the buffer lets a blocked sender continue, and get a reset."""
    with suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)
        for _ in range(DRAIN_READS_MAX):
            if not sock.recv(READ_SIZE):
                break
