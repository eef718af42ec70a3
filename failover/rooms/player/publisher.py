"""Publishes the room's state to the player's threads: the committed one, with any newer streamed tick."""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from failover.logs import player_logger
from failover.rooms.player.fit import FitCheck
from failover.rooms.player.notifier import Notifier
from failover.rooms.player.pacing import Pacer
from failover.rooms.protocol.commands import TICK_S
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.streamed import StreamedState, logged_fields
from failover.rooms.rules.schema import Schema
from failover.util.signals import Signal

log = player_logger()

SPREAD_MAX_S = 0.035
"""`Publisher.spread` holds back no state that is older than this, which is about a frame at 30 Hz."""


class Published(NamedTuple):
    """A state of the room. It is replaced as a whole, so a thread that reads it needs no lock."""

    room: RoomState
    arrived_at: float
    """The local time at which the state was published."""
    run: int
    """Which of the link's members had the state, from 1. Their histories can differ, with unrelated revisions."""
    serial: int
    """Increases with each state that needs a redraw. A streamed tick does not change `room.revision`."""


class Publisher:
    """Holds the latest state that this program's rules can read."""

    def __init__(self, schema: Schema, notifier: Notifier, clock: Callable[[], float]) -> None:
        self._schema = schema
        self._notifier = notifier
        self._clock = clock
        self.latest: Published | None = None
        """None until the player has entered the room. It keeps its value while the member is reopened."""
        self.changed = Signal()
        """Notified whenever `latest` changes. A streamed tick wakes no task that waits on the notifier."""
        self.first_world: bytes | None = None
        """`RoomState.game` when the player entered the room."""
        self.reports_saves = False
        """Whether a change to a world that no player reads is notified too."""
        self._committed: RoomState | None = None
        self._streamed: StreamedState | None = None
        self._fit = FitCheck(schema)
        self._pacer = Pacer(is_streamed=schema.is_streamed)
        self._held: tuple[Published, float] | None = None
        """The state before `latest` in a game loop, and the local time until which frames should show it."""

    def paced(self) -> Published | None:
        """Return the state that a frame should show now. Any thread may call this."""
        held = self._held
        if held is not None:
            previous, until = held
            if self._clock() < until:
                return previous
        return self.latest

    def spread(self, shown_serial: int) -> Published | None:
        """Like `paced`, while states arrive only during the pauses of `CatchUp`, so that their times mean nothing.

        A state that misses one pause arrives together with the next. This keeps the second for the next frame.
        """
        latest = self.latest
        held = self._held
        if latest is None or held is None or self._clock() - latest.arrived_at > SPREAD_MAX_S:
            return latest
        previous, _ = held
        if previous.run == latest.run and previous.serial > shown_serial:
            return previous
        return latest

    def publish(self, committed: RoomState, run: int, streamed: StreamedState | None = None) -> None:
        """Show a state. Raises WrongVersion instead if it was written by rules that differ too much."""
        if committed is self._committed and streamed is self._streamed:
            return
        room = committed if streamed is None else streamed.over(committed)
        self._fit.check(room)
        previous = self.latest
        is_commit = previous is None or previous.room.revision != room.revision or previous.run != run
        now = self._clock()
        if previous is None:
            self.first_world = committed.game
            self.latest = Published(room, now, run, 1)
        elif previous.run == run and self._is_streamed_tick(streamed or committed):
            # The log is catching up with the view, which needs a redraw only for events, players and the like.
            has_changed = logged_fields(room) != logged_fields(previous.room)
            room = replace(room, time=previous.room.time)
            self.latest = Published(room, previous.arrived_at, run, previous.serial + has_changed)
        else:
            if self._schema.tick_rates:
                self._held = previous, self._pacer.schedule(room.time, now)
            has_changed = is_commit or streamed is not None  # otherwise, an entry has only advanced the clock
            self.latest = Published(room, now, run, previous.serial + has_changed)
        self._committed = committed
        self._streamed = streamed
        is_world_watched = self._schema.shows_world or self.reports_saves
        if previous is not None and not is_world_watched and room.differs_only_in_world(previous.room):
            return  # a save that no player reads wakes nothing
        self.changed.notify()
        if is_commit:
            self._notifier.changed.notify()
        if previous is None or previous.serial != self.latest.serial:
            self._notifier.wake_reader()

    def _is_streamed_tick(self, state: StreamedState | RoomState) -> bool:
        """Return whether a state belongs to the streamed tick that is being shown."""
        shown = self._streamed
        return shown is not None and (shown.branch, shown.revision) == (state.branch, state.revision)

    def room_time(self) -> float:
        """Estimate the room's clock. It stops without a host, so the estimate stops once a tick is overdue."""
        latest = self.latest
        assert latest is not None
        elapsed_s = min(self._clock() - latest.arrived_at, 1.5 * TICK_S)
        return latest.room.clock.read(latest.room.time + elapsed_s)
