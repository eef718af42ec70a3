"""Keeps the time for which the game's code blocks the host off the room's clock."""

from collections.abc import Iterator
from contextlib import contextmanager

import trio

from failover import Host
from failover.rooms.protocol.view import RoomView

STALL_S = 0.25
"""Shorter calls stay on the clock. Otherwise, every loop would run slow by the time that it computes."""


@contextmanager
def off_the_clock(host: Host[RoomView], longer_than_s: float = STALL_S) -> Iterator[float]:
    """Yield the cluster's time, and continue from there if the block is slow. The block must not await."""
    began = trio.current_time()
    try:
        yield host.time
    finally:
        if trio.current_time() - began > longer_than_s:
            host.discard_time()
