"""Logs each problem of a game loop once, instead of sixty times a second."""

import traceback
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress

import trio

from failover.rooms.host.loop_times import Cause, LoopTimes
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.schema import Schema
from failover.worlds.annotated.shapes import Mismatch

LOST_S = 0.5
"""A loop is reported once it has skipped this much time. A single hiccup has no cause worth naming."""
START_S = 1.0
"""A new match or host gets this long to load its level before anything is measured."""
HEALTHY_S = 1.0
"""The measurements start again after this long without a skipped call."""

_BUSY_THREADS = (
    "the game's own thread leaves the room too little time; call room.poll() in every frame, draw less, and wait "
    "with a call that sleeps, such as pygame's Clock.tick instead of tick_busy_loop"
)
_BUSY_COMPUTER = (
    "the rules and the state are fast enough, but the program was stopped, or this computer is too busy; if the "
    "game stays slow, close other programs, or lower the rate"
)


class LoopLog:
    """Remembers what one period as host has logged. It adds each call of the rules to `call_counts`."""

    def __init__(
        self, schema: Schema, on_bug: OnBug, warn: Callable[[str], None], call_counts: Counter[str]
    ) -> None:
        self._schema = schema
        self._on_bug = on_bug
        self._warn = warn
        self._call_counts = call_counts
        self._ticks = {schema.qualified(name) for name in schema.tick_rates}
        self._bugs: set[object] = set()
        self._causes: set[Cause] = set()
        self._explain_throttling: Callable[[], str] = str
        self._stage = 0
        self._starting_until = 0.0
        self._restart()

    def on_bug(self, name: str, error: BaseException) -> None:
        """Report an exception, unless a tick has already raised the same type on the same line."""
        if name in self._ticks:
            lines = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
            bug = name, type(error), *lines[-1:]
            if bug in self._bugs:
                return
            self._bugs.add(bug)
        self._on_bug(name, error)

    def timing_work(self) -> AbstractContextManager[None]:
        """Surround a command, or the encoding of its result."""
        return self._times.work

    def timing_rules(self, name: str) -> AbstractContextManager[None]:
        """Surround a method of the game."""
        self._call_counts[name] += 1
        return self._times.rules[name]

    def on_throttled(self, seconds: float, explain: Callable[[], str]) -> None:
        """Record a wait for commits. `explain` returns its cause and the remedy."""
        self._times.throttled_s += seconds
        self._explain_throttling = explain

    def on_behind(self, name: str, seconds: float) -> None:
        """Record that a tick, or a timer that restarts itself, has skipped some of the game's time."""
        self._times.lost_s[name] += seconds
        self._healthy_since = trio.current_time()

    def review(self, room: RoomState) -> None:
        """Warn if the loop is behind for a new reason. Call this after each round of ticks and timers."""
        now = trio.current_time()
        if room.stage != self._stage:
            self._stage = room.stage
            self._starting_until = now + START_S
        if now < self._starting_until:
            self._restart()
        behind = [name for name, seconds in self._times.lost_s.items() if seconds >= LOST_S]
        if behind and (cause := self._times.cause()) not in self._causes:
            self._causes |= {cause, Cause.COMPUTER}  # that one would only confuse after a specific cause
            self._warn(
                f"the host fell behind and skipped some calls of {self._schema.qualified(behind[0])}: "
                f"{self._explain(cause, room)} (not logged again until the next host migration)"
            )
        if behind or now - self._healthy_since > HEALTHY_S:
            self._restart()

    def _restart(self) -> None:
        self._times = LoopTimes()
        self._healthy_since = trio.current_time()

    def _explain(self, cause: Cause, room: RoomState) -> str:
        match cause:
            case Cause.COMMITS:
                return self._explain_throttling()
            case Cause.RULES:
                name, slowest = max(self._times.rules.items(), key=lambda item: item[1].elapsed_s)
                return (
                    f"{self._schema.qualified(name)} takes {1000 * slowest.elapsed_s / slowest.calls:.0f} ms on "
                    "average; speed it up, or call it less often"
                )
            case Cause.STATE:
                text = (
                    f"storing the state ({len(room.game):,} bytes) takes {self._times.state_ms:.0f} ms each time"
                )
                with suppress(Mismatch):
                    text += f"; {self._schema.codec.largest_part(self._schema.load_world(room))}"
                return text
            case Cause.THREADS:
                return _BUSY_THREADS
            case Cause.COMPUTER:
                return _BUSY_COMPUTER
