"""Decides when streamed ticks enter the log, and collects what that change must hold. It does no I/O.

A checkpoint is an ordinary change, which covers every tick and timer since the previous one. The change of a
command covers them too. All times are the cluster's.
"""

import math
from collections import deque
from dataclasses import replace
from operator import attrgetter
from typing import NamedTuple

from failover.rooms.protocol.state import Emitted, RoomState
from failover.rooms.protocol.streamed import StreamedState, logged_fields

INTERVAL_S = 0.3
URGENT_INTERVAL_S = 0.2
URGENT_BURST = 3
"""Players wait for events and timers, so this many are logged at once, and then one change per urgent interval."""
POSTPONE_S = 0.05
EVENTS_SIZE_MAX = 8_000
"""Unlike states, events add up. A larger checkpoint would make a game on a slow link stop and go."""
EVENT_OVERHEAD = 32
LEAD_MAX_S = 1.0
"""The host waits while a tick has been uncommitted for this long."""

_seat = attrgetter("id", "has_left")
_view_context = attrgetter("match", "clock", "version", "shape", "types")


class _Uncommitted(NamedTuple):
    revision: int
    time: float


class Checkpoints:
    """Follows the working states of one branch, whose first change leads from `committed` to `room`."""

    def __init__(self, committed: RoomState, room: RoomState) -> None:
        self.deadline = math.inf
        """When the next checkpoint is due."""
        self.events: tuple[Emitted, ...] = ()
        """The events that are not in the log yet."""
        self._parent = committed.branch
        self._show_after = self._adopt_after = committed.revision
        self._require_commit(committed, room)
        self._logged_at = room.time
        self._urgent_from = -math.inf
        """When the rate limit next allows an early checkpoint."""
        self._is_urgent = False
        self._uncommitted: deque[_Uncommitted] = deque()

    def record_tick(self, before: RoomState, after: RoomState, *, is_streamed: bool) -> StreamedState:
        """Record the effect of a tick and of the timers before it, and return the state to stream."""
        self._uncommitted.append(_Uncommitted(after.revision, after.time))
        self.events += after.events
        self.deadline = min(self.deadline, self._logged_at + INTERVAL_S)
        if not is_streamed or logged_fields(before) != logged_fields(after):
            self._require_commit(before, after)
            self._is_urgent = True
            self.deadline = min(self.deadline, max(after.time, self._urgent_from))
            if after.stage != before.stage or after.clock.is_stopped:
                self.force()
            elif self.is_full:
                self.deadline = min(self.deadline, after.time)
        return StreamedState(
            game=after.game,
            branch=after.branch,
            revision=after.revision,
            time=after.time,
            show_after=self._show_after,
            adopt_after=self._adopt_after,
            constants=after.constants,
            inputs=after.inputs,
            input_revision=after.input_revision,
            parent=self._parent,
        )

    @property
    def is_full(self) -> bool:
        """Whether the next tick must wait until the checkpoint has been proposed."""
        return sum(len(each.value) + EVENT_OVERHEAD for each in self.events) >= EVENTS_SIZE_MAX

    def force(self) -> None:
        """Make the checkpoint due now, even if the log is congested."""
        self.deadline = -math.inf

    def postpone(self, now: float) -> None:
        """Delay a checkpoint that is due, unless it is forced."""
        if -math.inf < self.deadline <= now:
            self.deadline = now + POSTPONE_S

    def with_events(self, before: RoomState, after: RoomState) -> RoomState:
        """Return a command's result with all the events that its change must hold."""
        if not self.events:
            return after
        own = after.events if after.event_count > before.event_count else ()
        return replace(after, events=self.events + own)

    def record_change(self, before: RoomState, after: RoomState) -> None:
        """Record that `after` has been proposed. A command has produced it from the working state `before`."""
        if after.revision != before.revision:
            self._require_commit(before, after)
        if self._is_urgent and after.time >= self._urgent_from:
            unused_s = (URGENT_BURST - 1) * URGENT_INTERVAL_S
            self._urgent_from = max(self._urgent_from, after.time - unused_s) + URGENT_INTERVAL_S
        self.deadline = math.inf
        self.events = ()
        self._logged_at = after.time
        self._is_urgent = False

    def is_far_ahead(self, committed: RoomState, now: float) -> bool:
        """Return whether the next tick must wait for a commit."""
        while self._uncommitted and self._uncommitted[0].revision <= committed.revision:
            self._uncommitted.popleft()
        return bool(self._uncommitted) and now - self._uncommitted[0].time >= LEAD_MAX_S

    def _require_commit(self, before: RoomState, after: RoomState) -> None:
        self._adopt_after = after.revision
        if _must_precede_views(before, after):
            self._show_after = after.revision


def _must_precede_views(before: RoomState, after: RoomState) -> bool:
    """Return whether a later view could contradict the room `before`, as by having a seat that it lacks."""
    if _view_context(before) != _view_context(after):
        return True
    if before.game != after.game:
        return before.players != after.players
    # Every migration disconnects a player. Unless a hook reacts, that must not prolong the freeze.
    return list(map(_seat, before.players)) != list(map(_seat, after.players))
