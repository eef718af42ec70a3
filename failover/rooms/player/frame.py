"""What one player reads from a room: the current frame, and the events that led to it."""

from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from failover import MalformedBytes
from failover.logs import player_logger
from failover.rooms.events import (
    EventsMissed,
    GameEvent,
    PhaseChanged,
    RoomEvent,
    RulesFailed,
    SeatMoved,
    StateChanged,
)
from failover.rooms.game import Game, Player
from failover.rooms.player.transitions import events_between
from failover.rooms.protocol.event_log import Inbox
from failover.rooms.protocol.state import FAILURE, SEAT_MOVED, Emitted, RoomState
from failover.rooms.rules.migration import load_for_player
from failover.rooms.rules.schema import Schema
from failover.worlds import ReaderCaches, StaticCache
from failover.worlds.annotated.conversion import Mismatch

log = player_logger()

EVENTS_MAX = 1024
"""How many of the library's own unread events are kept. Older events are dropped."""


@dataclass(frozen=True)
class Frame:
    """A room's state as one player sees it."""

    schema: Schema
    room: RoomState
    me: Player | None
    cache: StaticCache | None = None

    @property
    def view(self) -> Any:
        """The result of `Game.view` or `Game.spectator_view`, or None before the first match."""
        # Unlike `cached_property`, this gives two threads the same object if both have computed a view.
        if not self.has_view:
            vars(self).setdefault("view", self._new_view())
        return vars(self)["view"]

    @property
    def has_view(self) -> bool:
        """Whether `view` has been computed."""
        return "view" in vars(self)

    def _new_view(self) -> Any:
        if not self.room.match:
            return None
        game = self.schema.game
        world = load_for_player(self.schema, self.room, self.cache)
        if _shows_whole_state(game):
            return world.state  # unlike `reading`, this never waits for a running move
        with self.schema.reading(self.room, world) as state:
            if self.me is None or self.me.is_spectator:
                return game.spectator_view(state)
            return game.view(state, self.me)

    def compute_view(self) -> None:
        """Compute `view` ahead of its first use."""
        with suppress(Exception):  # reading it raises this again, in the place where the program expects that
            _ = self.view

    @cached_property
    def lobby(self) -> Any:
        """A copy of the lobby, or None if the game has none."""
        return self.schema.load_lobby(self.room) if self.schema.lobby else None

    @property
    def was_read(self) -> bool:
        """Whether `view` or `lobby` has been computed."""
        return self.has_view or "lobby" in vars(self)

    @property
    def spectators(self) -> tuple[str, ...]:
        """The names of the connected spectators."""
        return tuple(each.name for each in self.room.spectators if each.is_connected)


def _shows_whole_state(game: Game[Any]) -> bool:
    return type(game).view is Game.view and type(game).spectator_view is Game.spectator_view


class Reader:
    """Advances one player's frame, and orders the events that lead to it. It is not thread-safe."""

    def __init__(self, schema: Schema, inbox: Inbox) -> None:
        self._schema = schema
        self._inbox = inbox
        self.frame = Frame(schema, RoomState(), None)
        self._caches = ReaderCaches(1, samples=bool(schema.tick_rates) and _shows_whole_state(schema.game))
        self.needs_variables = schema.codec.has_variables and not _shows_whole_state(schema.game)
        """Whether computing a view must wait for any move that is running in this process."""
        self.run = 0
        self.serial = 0
        self._events: deque[tuple[int, RoomEvent]] = deque(maxlen=EVENTS_MAX)
        """Each event with the `RoomState.stage` that it begins, or 0 if it begins none."""
        self._has_changed = self._has_warned = False

    def advance(self, room: RoomState, me: bytes, run: int = 0, serial: int | None = None) -> None:
        """Show a state if it is later. See `Published` for the numbers. The default serial is the revision."""
        if serial is None:
            serial = room.revision
        if serial <= self.serial:
            return
        self.serial = serial
        shown = self.frame.room
        stage = shown.stage
        for event in events_between(shown, room, me, self._inbox.kicked):
            if isinstance(event, PhaseChanged):
                stage = 2 * room.match if event.phase == "playing" else stage | 1
            self._events.append((stage if isinstance(event, PhaseChanged) else 0, event))
        self.frame = self.frame_of(room, room.find(me))
        self.run = run
        self._has_changed = True

    def frame_of(self, room: RoomState, me: Player | None) -> Frame:
        """Return a frame that shares its static objects with this player's other frames in the same seat."""
        return Frame(self._schema, room, me, self._caches.of(me and me.seat))

    def take(self) -> tuple[list[RoomEvent], list[StateChanged]]:
        """Return the events since the last call, and separately a `StateChanged` if the frame has advanced."""
        emitted = deque(self._inbox.take(self.frame.room))
        events: list[RoomEvent] = []
        for stage, event in self._events:
            while emitted and emitted[0].stage < stage:
                events.append(self._decode(emitted.popleft()))
            events.append(event)
        events.extend(map(self._decode, emitted))
        self._events.clear()
        has_changed = self._has_changed
        self._has_changed = False
        return events, [StateChanged()] if has_changed else []

    def _decode(self, event: Emitted) -> RoomEvent:
        if event.to == FAILURE:
            return RulesFailed(event.value.decode(errors="replace"))
        if event.to == SEAT_MOVED:
            return SeatMoved(event.value.decode(errors="replace"))
        try:
            return GameEvent(self._schema.event.decode_untrusted(event.value)) if event.value else EventsMissed()
        except (Mismatch, MalformedBytes) as error:
            if not self._has_warned:
                self._has_warned = True
                log.warning("skipped an event, because the host's rules have another event_type: %s", error)
            return EventsMissed()
