"""Clocks that run fast or slow for a whole process, including its member and its event loop.

Promises assume that clock rates are within 10% of true time. True time is the computer's CLOCK_MONOTONIC, which is
the only clock used in the test's records.
"""

import time

import trio

from failover.node.runtime.surroundings import system_clock


class RatedClock(trio.abc.Clock):
    """A clock that runs at `rate` times true speed, shifted by `offset_s`."""

    def __init__(self, rate: float, offset_s: float) -> None:
        self._rate, self._offset_s = rate, offset_s

    def __call__(self) -> float:
        """Return the current time in seconds."""
        return self._offset_s + self._rate * system_clock()

    def start_clock(self) -> None:
        """Do nothing; the clock is always running."""

    def current_time(self) -> float:
        """Return the current time in seconds, for trio."""
        return self()

    def deadline_to_sleep_time(self, deadline: float) -> float:
        """Return the true number of seconds until the deadline."""
        return (deadline - self()) / self._rate


def true_ns() -> int:
    """Return CLOCK_MONOTONIC in nanoseconds. All processes on this computer share it, and it cannot be set."""
    return time.clock_gettime_ns(time.CLOCK_MONOTONIC)
