"""The clock of a game's rules: the cluster's time, without the periods for which the rules have stopped it."""

import math
from dataclasses import dataclass


@dataclass(frozen=True)
class GameClock:
    """Converts the time of the log entries to `ctx.time`, in which timers and ticks are scheduled."""

    offset: float = 0.0
    """How far this clock is behind the cluster's."""
    stopped_at: float | None = None
    """This clock's reading while it is stopped."""

    @property
    def is_stopped(self) -> bool:
        return self.stopped_at is not None

    def read(self, cluster_time: float) -> float:
        """Return this clock's reading at a time of the cluster."""
        if self.stopped_at is not None:
            return self.stopped_at
        return cluster_time - self.offset

    def cluster_time_of(self, reading: float) -> float:
        """Return when this clock reaches a reading, which is never if it is stopped."""
        if self.is_stopped:
            return math.inf
        cluster_time = reading + self.offset
        if self.read(cluster_time) < reading:  # the sum was rounded down
            return math.nextafter(cluster_time, math.inf)
        return cluster_time

    def stopped(self, reading: float) -> GameClock:
        """Return the clock stopped at a reading, unless it is stopped already."""
        return self if self.is_stopped else GameClock(self.offset, reading)

    def as_of(self, cluster_time: float) -> GameClock:
        """Return the clock with an offset that includes the current stop so far."""
        if self.stopped_at is None:
            return self
        return GameClock(cluster_time - self.stopped_at, self.stopped_at)

    def started(self) -> GameClock:
        """Return the clock running again, from the time that was last passed to `as_of`."""
        return GameClock(self.offset)
