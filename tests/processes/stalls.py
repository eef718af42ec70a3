"""Detects moments at which the whole computer stalled, so that `calm` can tell them from faults of the library.

There are two independent signals: a sleeping thread that wakes up late, and the time that the hypervisor gave to
other guests (`steal` in proc_stat(5)).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

SLEEP_S = 0.005
LATE_S = 0.030
"""The sleeper was woken so much too late: two of three heartbeats of a lease."""
WINDOW_S = 0.100
STOLEN_S = 0.030
"""So much of a window was taken from one core."""
TICK_S = 0.010


@dataclass(frozen=True, slots=True)
class Stall:
    """A moment at which this machine stood still."""

    at: float
    """When it was noticed, by `time.monotonic`."""
    seconds: float
    was: str
    """`late`: the sleeper was; `stolen`: the hypervisor said so."""


class Sleeper:
    """Notes when the machine stands still.

    Args:
        note: gets each stall.
        clock: seconds.
        stolen: the seconds taken from each core since it was started; empty where nobody tells.
    """

    def __init__(
        self, note: Callable[[Stall], None], clock: Callable[[], float], stolen: Callable[[], list[float]]
    ) -> None:
        self._note, self._clock, self._stolen = note, clock, stolen
        self._woken = self._window = clock()
        self._taken = stolen()

    def look(self) -> None:
        """Take note of what happened since the last look, `SLEEP_S` ago if all is well."""
        now = self._clock()
        late = now - self._woken - SLEEP_S
        self._woken = now
        if late > LATE_S:
            self._note(Stall(now, late, "late"))
        if now - self._window >= WINDOW_S:
            self._window, before = now, self._taken
            self._taken = self._stolen()
            most = max((after - taken for taken, after in zip(before, self._taken, strict=True)), default=0.0)
            if most > STOLEN_S - TICK_S / 2:
                self._note(Stall(now, most, "stolen"))


def stolen_here(path: Path = Path("/proc/stat")) -> list[float]:
    """Return how many seconds were taken from each core since it was started; empty where nobody tells."""
    try:
        lines = path.read_text(encoding="ascii").splitlines()
    except OSError:
        return []
    cores = [line.split() for line in lines if line.startswith("cpu") and line[3].isdigit()]
    return [int(core[8]) * TICK_S for core in cores if len(core) > 8]
