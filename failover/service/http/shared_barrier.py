"""Lets concurrent HTTP reads share one `Member.read_barrier` call, which saves round trips to the host."""

from __future__ import annotations

import trio

import failover


class SharedBarrier:
    """Batches concurrent calls of `Member.read_barrier`.

    A read may share only a barrier that starts after the read arrived, never one that was already in flight. A
    caller that finds no barrier in flight starts one, for itself and for all callers that are waiting.
    """

    def __init__(self, member: failover.Member) -> None:
        self._member = member
        self._started = 0
        self._passed = 0
        """Sequence number of the last barrier that completed."""
        self._is_in_flight = False
        self._ended = trio.Event()

    async def wait(self) -> None:
        """Wait for the completion of a read barrier that starts after this call.

        If the task that is running the barrier is canceled, one of the waiting tasks starts a new barrier.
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
