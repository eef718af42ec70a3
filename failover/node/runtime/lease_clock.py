"""The clock for checking the host's lease. It ends the lease after a virtual machine pause or a fork.

The monotonic clock of a paused virtual machine stops, so the lease would appear valid after it has expired. The
hypervisor or a time server corrects the wall clock afterward, so a sudden forward jump of the wall clock is
treated as a pause. If the jump was only a clock correction, the cost is one unnecessary host migration.

A forked child has a copy of the lease. However, as soon as the parent has ended, its watchdog process notifies the
other members, and they elect a new host without waiting for the lease to expire. The clock therefore also ends the
lease in every process other than the one that opened the member. It compares pids on each call, because a fork
from C code runs none of Python's fork hooks.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable

from failover.node.runtime.surroundings import Clock

JUMP_S = 0.1
"""If the wall clock gains more than this many seconds on the monotonic clock between two calibrations, the
computer is assumed to have been paused. Gradual corrections by a time server are smaller than this.
"""
BATCH_S = 0.0001
"""How long `read_for_batch` skips the check for a pause or a fork after performing it, in seconds. Neither a fork
nor a virtual machine pause can complete in so short a time.
"""


class LeaseClock:
    """The clock against which the host's lease is checked. Any thread may call it.

    A new instance is created each time this member becomes the host.
    """

    def __init__(self, clock: Clock, unix_time: Callable[[], float], pid: int) -> None:
        self._pid = pid
        self._clock = clock
        self._unix_time = unix_time
        self._offset = self._measure_offset()
        self._checked_until = -math.inf
        self.was_paused = False

    def __call__(self) -> float:
        """Return the current time on the member's clock.

        After a virtual machine pause or in a forked child, this returns infinity, so that every lease counts as
        expired.
        """
        # Confirm a jump of the wall clock with a second check, because a delay between reading the two clocks also
        # looks like a jump.
        if not self.was_paused and self._has_jumped() and self._has_jumped():
            self.was_paused = True
        return math.inf if self.was_paused or os.getpid() != self._pid else self._clock()

    def read_for_batch(self) -> float:
        """Return the time like `__call__`, but check for a pause or a fork at most once per `BATCH_S` seconds.

        Skipping the check saves three system calls.
        """
        now = self._clock()
        if now >= self._checked_until or self.was_paused:
            now = self()
            self._checked_until = now + BATCH_S if now < math.inf else -math.inf
        return now

    def calibrate(self) -> None:
        """Reset the baseline from which jumps of the wall clock are measured. Call this a few times per second."""
        if self() < math.inf:
            self._offset = self._measure_offset()

    def _has_jumped(self) -> bool:
        return self._measure_offset() > self._offset + JUMP_S

    def _measure_offset(self) -> float:
        # Read the monotonic clock first. A delay between the two reads then overestimates the offset, which the
        # second check in `__call__` corrects. In the other order, a delay would underestimate the offset, and once
        # `calibrate` had stored that value, every later reading would look like a pause.
        now = self._clock()
        return self._unix_time() - now
