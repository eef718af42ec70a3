"""Lets concurrent HTTP reads share one `Member.read_barrier` call, which saves round trips to the host."""

import trio

import failover


class SharedBarrier:
    """Lets concurrent reads share one call of `Member.read_barrier`.

    A read cannot share a call that is already in progress, because that call might miss a write that was committed
    just before the read arrived. The read waits for the next call instead. When no call is in progress, one reader
    makes a new call on behalf of all waiting readers.
    """

    def __init__(self, member: failover.Member) -> None:
        self._member = member
        self._started = 0
        self._passed = 0
        """Sequence number of the last barrier that completed."""
        self._is_in_flight = False
        self._ended = trio.Event()

    async def wait(self) -> None:
        """Wait until a new call of `Member.read_barrier` has completed.

        A call that is already in progress does not count. One waiting task makes the new call on behalf of all
        waiting tasks. If that task is canceled, another task repeats the call.
        """
        mine = self._started + 1
        while self._passed < mine:
            if self._is_in_flight:
                await self._ended.wait()
                continue
            self._is_in_flight = True
            self._started = number = self._started + 1
            try:
                await self._member.read_barrier()
                self._passed = number
            finally:
                self._is_in_flight = False
                self._ended.set()
                self._ended = trio.Event()
