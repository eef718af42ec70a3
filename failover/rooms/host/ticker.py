"""Schedules a game's `@tick` methods.

The schedule is not replicated. A tick exists only as the change that it has caused, so a new host simply continues
from the state, and has no missed ticks to make up.
"""

import math
from dataclasses import dataclass

from failover.rooms.host.draft import Draft
from failover.rooms.host.stalls import STALL_S
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import Schema

CATCH_UP_MAX = 4
"""How many overdue ticks a host runs in addition to the current one. It drops any others."""
MIGRATION_S = 0.05
"""A new host shortens the wait for its first tick by this much, because the players have already been waiting."""
FAILING_S = 1.0
"""`RulesFailed` is emitted once every tick has failed for this long."""
TIMEOUTS_MAX = 2
"""A loop ends after this many calls in a row have timed out, or else it would keep the room paused for good."""
ROUNDING_S = 1e-7
"""A tick is due this much early, so that `LocalRoom.advance(1 / rate)` always runs exactly one."""


@dataclass
class _Loop:
    """The schedule of one method in one match, on the game's clock."""

    name: str
    dt: float
    origin: float
    count: int = 0
    """How many ticks have been run or dropped. Adding up `dt` instead would accumulate rounding errors."""
    failures: int = 0
    """How many ticks in a row have failed."""
    timeouts: int = 0
    has_read_time: bool = False

    @property
    def deadline(self) -> float:
        return self.origin + (self.count + 1) * self.dt

    @property
    def slack_s(self) -> float:
        """How long one tick can take without any later ones being dropped."""
        return (CATCH_UP_MAX + 1) * self.dt


class Ticker:
    """Runs the ticks for one period as host."""

    def __init__(self, schema: Schema) -> None:
        self._rates = schema.tick_rates
        self._loops: list[_Loop] = []
        self._stage: int | None = None
        self.last_run: str | None = None
        """The method that the latest `run_next` has called, if any."""

    def follow(self, room: RoomState) -> None:
        """Start or end the loops if a match has started or ended. Call this with each new state."""
        if room.stage == self._stage:
            return
        head_start_s = MIGRATION_S if self._stage is None else 0.0
        self._stage = room.stage
        self._loops = []
        if room.phase == "playing":
            now = room.clock.read(room.time)
            for name, rate in self._rates.items():
                dt = 1 / rate
                self._loops.append(_Loop(name, dt, origin=now - min(dt, head_start_s)))

    @property
    def watches_time(self) -> bool:
        """Whether a tick may be waiting for a value of `ctx.time`, which a new host must then not set back."""
        return any(each.has_read_time for each in self._loops)

    def next_call(self, room: RoomState, after: float = -math.inf) -> float:
        """Return the cluster time at which the next tick or timer is due, or infinity."""
        deadlines = [each.deadline for each in self._loops]
        deadlines += [each.deadline for each in room.timers[:1]]
        times = map(room.clock.cluster_time_of, deadlines)
        return min((each for each in times if each > after), default=math.inf)

    def is_due(self, room: RoomState, reading: float) -> bool:
        """Return whether a tick is due at a reading of the game's clock."""
        is_running = room.phase == "playing" and not room.clock.is_stopped
        return is_running and any(each.deadline <= reading + ROUNDING_S for each in self._loops)

    def slack_s(self, room: RoomState, cluster_time: float) -> float:
        """Return how long the tick that is due may take before it counts as a stall, or 0 if none is due."""
        if not self.is_due(room, room.clock.read(cluster_time)):
            return 0.0
        return self._next_loop().slack_s

    def run_next(self, draft: Draft) -> None:
        """Run one tick, if any is due."""
        self.last_run = None
        if not self.is_due(draft.room, draft.time):
            return
        loop = self._next_loop()
        self.last_run = loop.name
        overdue = int((draft.time - loop.deadline) / loop.dt)
        if overdue > CATCH_UP_MAX:
            loop.count += overdue - CATCH_UP_MAX
            draft.pace.on_behind(loop.name, (overdue - CATCH_UP_MAX) * loop.dt)
        loop.count += 1
        has_succeeded = draft.call_tick(loop.name, loop.dt)
        # Such a long call is taken off the clock, so the next tick would not appear to be overdue.
        if (elapsed_s := draft.pace.elapsed_s()) > max(loop.slack_s, STALL_S):
            draft.pace.on_behind(loop.name, elapsed_s)
        loop.timeouts = loop.timeouts + 1 if draft.has_timed_out else 0
        if loop.timeouts == TIMEOUTS_MAX:
            self._loops.remove(loop)
            draft.announce_failure(loop.name)
            return
        if has_succeeded:
            loop.failures = 0
            loop.has_read_time = draft.has_read_time
            return
        loop.failures += 1
        if loop.failures == max(2, round(FAILING_S / loop.dt)):
            draft.announce_failure(loop.name)

    def _next_loop(self) -> _Loop:
        return min(self._loops, key=lambda each: each.deadline)
