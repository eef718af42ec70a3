"""Measures where a host's time goes, to find out why its game loop is behind."""

import enum
import time
from collections import defaultdict
from dataclasses import dataclass

import trio

from failover.rooms.threads.rules_thread import delegated_time

CAUSE_SHARE = 0.35
"""Something counts as the cause only if it takes at least this share of the time."""
CONTENTION_MAX = 4
"""Encoding never waits, so if it takes this many times its processor time, the computer is the cause."""
VIEW_FACTOR = 2
"""Loading a state as a view, in the game's thread, takes up to this many times as long as encoding it."""


class Cause(enum.Enum):
    """Why a loop is behind."""

    COMMITS = enum.auto()
    RULES = enum.auto()
    STATE = enum.auto()
    THREADS = enum.auto()
    COMPUTER = enum.auto()


@dataclass
class Stopwatch:
    """The total time of some calls in the room's thread. Each is a `with` block, and they must not nest."""

    calls: int = 0
    elapsed_s: float = 0.0
    processor_s: float = 0.0
    _began: float = 0.0
    _processor_began: float = 0.0

    def __enter__(self) -> None:
        self._began = trio.current_time()
        self._processor_began = _time_of_room()

    def __exit__(self, *_: object) -> None:
        self.calls += 1
        self.elapsed_s += trio.current_time() - self._began
        self.processor_s += _time_of_room() - self._processor_began

    @property
    def computing_s(self) -> float:
        """The time without any waiting. Under a virtual clock, computing takes no time."""
        return min(self.elapsed_s, self.processor_s)


class LoopTimes:
    """The times since this object was created."""

    def __init__(self) -> None:
        self.rules: defaultdict[str, Stopwatch] = defaultdict(Stopwatch)
        """The game's own code, by method."""
        self.work = Stopwatch()
        """That code, and the copying and encoding of the state around it."""
        self.throttled_s = 0.0
        self.lost_s: defaultdict[str, float] = defaultdict(float)
        """How much of the game's time each tick or timer has skipped."""
        self._began = trio.current_time()
        self._threads_began = _time_of_other_threads()

    @property
    def elapsed_s(self) -> float:
        """The age of this object."""
        return trio.current_time() - self._began

    @property
    def state_ms(self) -> float:
        """How long it takes to store the state after one call."""
        rules = self.rules.values()
        total_s = self.work.elapsed_s - sum(each.elapsed_s for each in rules)
        return 1000 * total_s / max(1, sum(each.calls for each in rules))

    def cause(self) -> Cause:
        """Return the main reason for `lost_s`. Processor time comes first, as contention inflates the rest."""
        rules_s = sum(each.computing_s for each in self.rules.values())
        encoding_s = self.work.computing_s - rules_s
        threads_s = _time_of_other_threads() - self._threads_began
        views_s = min(threads_s, VIEW_FACTOR * encoding_s)
        rules_elapsed_s = sum(each.elapsed_s for each in self.rules.values())
        state_elapsed_s = min(self.work.elapsed_s - rules_elapsed_s, CONTENTION_MAX * encoding_s)
        for times in (
            {Cause.COMMITS: self.throttled_s},
            {Cause.RULES: rules_s, Cause.STATE: encoding_s + views_s, Cause.THREADS: threads_s - views_s},
            {Cause.RULES: rules_elapsed_s, Cause.STATE: state_elapsed_s},
        ):
            cause = max(times, key=times.__getitem__)
            if times[cause] > CAUSE_SHARE * self.elapsed_s:
                return cause
        return Cause.COMPUTER


def _time_of_room() -> float:
    return time.thread_time() + delegated_time()


def _time_of_other_threads() -> float:
    return time.process_time() - _time_of_room()
