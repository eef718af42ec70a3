"""Appends entries to the log, and waits instead of failing while the host is overloaded."""

import trio

from failover import Host, Overloaded, Request
from failover.rooms.protocol.view import RoomView

RETRY_S = 0.05


async def propose(host: Host[RoomView], entry: bytes, request: Request | None = None) -> int:
    """Propose an entry, which answers `request`, and return its log index."""
    while True:
        try:
            return host.propose(entry, request)
        except Overloaded:
            await trio.sleep(RETRY_S)


async def commit(host: Host[RoomView], entry: bytes) -> bytes:
    """Commit an entry, and return the state machine's reply."""
    while True:
        try:
            return await host.commit(entry)
        except Overloaded:
            await trio.sleep(RETRY_S)
