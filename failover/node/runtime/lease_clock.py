"""The clock that lease checks use. It also ends the lease after a virtual machine pause or a fork.

The monotonic clock of a paused virtual machine stops, so the lease would appear valid after it has expired. The
hypervisor or a time server corrects the wall clock afterward, so a sudden forward jump of the wall clock is
treated as a pause. If the jump was only a clock correction, the cost is one unnecessary host migration.

A forked child has a copy of the lease, but the exit notice voids the promises behind it as soon as the parent has
ended. So the clock also ends the lease in every process other than the one that opened the member. It compares
pids on each call because a fork from C code runs none of Python's fork hooks.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable

from failover.node.runtime.surroundings import Clock

JUMP_S = 0.1
"""A wall clock that gains this much between two calibrations shows a pause. Gradual corrections are smaller."""
BATCH_S = 0.0001
"""How long `read_for_batch` reuses a check. This is too short for a fork or for pausing a virtual machine."""


class LeaseClock:
    """The clock of one period as host. Any thread may call it."""

    def __init__(self, clock: Clock, unix_time: Callable[[], float], pid: int) -> None:
        self._pid = pid
        self._clock = clock
        self._unix_time = unix_time
        self._offset = self._measure_offset()
        self._checked_until = -math.inf
        self.was_paused = False

    def __call__(self) -> float:
        """Return the member's time, or inf after a pause or in a forked child, where no lease is valid."""
        # Check twice, because this thread may have been suspended between reading the two clocks.
        if not self.was_paused and self._has_jumped() and self._has_jumped():
            self.was_paused = True
        return math.inf if self.was_paused or os.getpid() != self._pid else self._clock()

    def read_for_batch(self) -> float:
        """Like a call, but check for a pause or a fork only once per `BATCH_S`, which saves three system calls."""
        now = self._clock()
        if now >= self._checked_until or self.was_paused:
            now = self()
            self._checked_until = now + BATCH_S if now < math.inf else -math.inf
        return now

    def calibrate(self) -> None:
        """Measure future jumps of the wall clock from now. Call this a few times per second."""
        if self() < math.inf:
            self._offset = self._measure_offset()

    def _has_jumped(self) -> bool:
        return self._measure_offset() > self._offset + JUMP_S

    def _measure_offset(self) -> float:
        # In this order, a delay between the two reads overestimates the offset, and the second check corrects
        # that. An underestimate, once stored by `calibrate`, would look like a pause from then on.
        now = self._clock()
        return self._unix_time() - now
