"""Publishes the room's committed state to the player's threads."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from failover.logs import player_logger
from failover.rooms.player.fit import FitCheck
from failover.rooms.player.notifier import Notifier
from failover.rooms.player.pacing import Pacer
from failover.rooms.protocol.commands import TICK_S
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import Schema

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


class Publisher:
    """Holds the latest state that this program's rules can read."""

    def __init__(self, schema: Schema, notifier: Notifier, clock: Callable[[], float]) -> None:
        self._schema = schema
        self._notifier = notifier
        self._clock = clock
        self.latest: Published | None = None
        """None until the player has entered the room. It keeps its value while the member is reopened."""
        self._fit = FitCheck(schema)
        self._pacer = Pacer()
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

    def spread(self, shown: RoomState) -> Published | None:
        """Like `paced`, while states arrive only during the pauses of `CatchUp`, so that their times mean nothing.

        A state that misses one pause arrives together with the next. This keeps the second for the next frame.
        """
        latest = self.latest
        held = self._held
        if latest is None or held is None or self._clock() - latest.arrived_at > SPREAD_MAX_S:
            return latest
        previous, _ = held
        if previous.run == latest.run and previous.room.revision > shown.revision:
            return previous
        return latest

    def publish(self, room: RoomState, run: int) -> None:
        """Show a state. Raises WrongVersion instead if it was written by rules that differ too much."""
        previous = self.latest
        if previous is not None and previous.room is room:
            return
        self._fit.check(room)
        had_events = previous is not None and previous.room.event_count > 0
        if room.is_legacy and room.event_count and not had_events:
            log.warning("ctx.emit has no effect until every player has opened this room with the newer library")
        now = self._clock()
        if self._schema.tick_rates and previous is not None:
            self._held = previous, self._pacer.schedule(room.time, now)
        self.latest = Published(room, now, run)
        # A tick that only advances the clock must not cause a redraw.
        if previous is None or previous.room.revision != room.revision or previous.run != run:
            self._notifier.notify()

    def room_time(self) -> float:
        """Estimate the room's clock. It stops without a host, so the estimate stops once a tick is overdue."""
        latest = self.latest
        assert latest is not None
        elapsed_s = min(self._clock() - latest.arrived_at, 1.5 * TICK_S)
        return latest.room.clock.read(latest.room.time + elapsed_s)
