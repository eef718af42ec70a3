"""The clock for checking the host's lease. It ends the lease after a virtual machine pause or a fork.

While a virtual machine is paused, its monotonic clock stops. An expired lease would therefore still appear valid.
After the pause, the hypervisor or a time server corrects the wall clock. This module therefore treats any sudden
forward jump of the wall clock as a pause. A false alarm costs one unnecessary host migration.

A forked child inherits a copy of the lease, but that copy is unsafe. When the parent exits, its watchdog process
reports the exit to the other members. Those members immediately elect a new host, while the child's lease still
appears valid. The lease is therefore valid only in the process that opened the member.

The clock detects a fork by comparing process ids on each call. Python's fork hooks would miss a fork from C code.
"""

import math
import os
from collections.abc import Callable

from failover.node.runtime.surroundings import Clock

JUMP_S = 0.1
"""A forward jump of the wall clock by more than this many seconds counts as a pause of the computer.

The jump is how much the wall clock has gained on the monotonic clock since the last `LeaseClock.calibrate`.
Gradual corrections by a time server stay below this value.
"""
BATCH_S = 0.0001
"""The minimum interval between two checks for a pause or a fork in `read_for_batch`, in seconds.

Neither a fork nor a virtual machine pause can complete in so short a time.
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
        # Measure before checking, so that a jump between the two cannot become part of the baseline. A delay
        # inflates a measurement, which would hide a later jump, so take the smaller of two.
        offset = min(self._measure_offset(), self._measure_offset())
        if self() < math.inf:
            self._offset = offset

    def _has_jumped(self) -> bool:
        return self._measure_offset() > self._offset + JUMP_S

    def _measure_offset(self) -> float:
        # The order of the two reads matters, because the thread may be delayed between them. With the monotonic
        # clock first, a delay makes the offset too large. `__call__` catches that error by measuring twice. With
        # the wall clock first, a delay would make the offset too small. `calibrate` could store that offset as its
        # baseline, and every later measurement would then look like a pause.
        now = self._clock()
        return self._unix_time() - now
