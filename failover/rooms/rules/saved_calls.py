"""Carries the values outside the state and the lobby over to new types: timers, guests' replies and events."""

from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from failover.logs import player_logger
from failover.rooms.game import has_guests
from failover.rooms.protocol.answers import GuestAnswer, Outcome, parse_guest_answer_untrusted
from failover.rooms.protocol.state import Guest, RoomState, Timer
from failover.rooms.rules.saved_types import SavedTypes, saved_types
from failover.rooms.rules.schema import Schema
from failover.worlds import OnDrop
from failover.worlds.annotated.conversion import Converter, Mismatch, Plain, decode_untrusted, encode
from failover.worlds.annotated.layout_search import Undo, find_undo, undone
from failover.worlds.annotated.layouts import Layout
from failover.worlds.annotated.shapes import Ambiguous

log = player_logger()


class SavedCalls:
    """Reads those values from a room that has not been migrated yet.

    With `trusts_positions`, a timer whose layout is unknown and that has several readings is read by the positions
    of the new types. `Game.migrate` cannot reach timers, so it could never resolve a refusal.
    """

    def __init__(self, schema: Schema, room: RoomState, *, trusts_positions: bool) -> None:
        self._schema = schema
        self._room = room
        self._trusts_positions = trusts_positions
        self._saved = saved_types(room)

    def check(self) -> None:
        """Raise Ambiguous if the argument of a running timer could change its meaning."""
        for timer in self._room.timers:
            self._timer(timer, self._trusts_positions)

    def dropped(self) -> list[str]:
        """Return the running timers that these rules cannot fire, and the arguments that they cannot hold."""
        paths: list[str] = []
        for timer in self._room.timers:
            converted = self._timer(timer, self._trusts_positions, paths.append)
            if converted is None:
                paths.append(f"the timer {timer.name}")
        return list(dict.fromkeys(paths))

    def converted(self) -> RoomState:
        """Return the room with these values in their new types, and with a record of all its types."""
        room = self._room
        timers = []
        for timer in room.timers:
            try:
                converted = self._timer(timer, trusts_positions=False)
            except Ambiguous as error:
                log.warning("assuming that the positions in a timer's types are unchanged, because %s", error)
                converted = self._timer(timer, self._trusts_positions)
            if converted is not None:
                timers.append(converted)
            else:
                log.warning(
                    "canceled the timer %s, because its method is gone or has other parameters", timer.name
                )
        guests = {key: self._guest(each) for key, each in room.guests.items()}
        return replace(room, timers=tuple(timers), guests=guests, types=self.new_types())

    def new_types(self) -> str:
        """Return the value of `RoomState.types` after the migration."""
        schema = self._schema
        converters = []
        if schema.lobby is not None:
            converters.append(schema.lobby)
        for method in schema.methods["timer"].values():
            converters += method.arguments.values()
        stale_events = self._saved.stale_events
        if has_guests(schema.game):  # only guests ask for the replies and events of an earlier session
            converters += [schema.event.converter, *(each.result for each in schema.methods["move"].values())]
            if self._may_have_shifted(schema.event.converter):
                stale_events = self._room.event_count
        # A lobby or a timer that these rules lack stays in the room, so its layout stays too.
        layouts = self._saved.layouts | {each.name: each.layout for each in converters}
        layouts["state"] = schema.codec.layout
        return SavedTypes(schema.game.version, stale_events, layouts).dump()

    def _timer(self, timer: Timer, trusts_positions: bool, on_drop: OnDrop = lambda path: None) -> Timer | None:
        """Return the timer with converted arguments, or None if the rules have no method that accepts them."""
        method = self._schema.methods["timer"].get(timer.name)
        if method is None:
            return None
        arguments = decode_untrusted(timer.arguments)
        edited = [name for name, each in method.arguments.items() if self._may_have_changed(each)]
        try:
            for name in filter(arguments.__contains__, edited):
                converter = method.arguments[name]
                arguments[name] = self._convert(converter, arguments[name], trusts_positions, on_drop)
        except Ambiguous:
            raise
        except Mismatch:
            return None
        timer = replace(timer, arguments=encode(arguments))
        return None if self._schema.timer_arguments(timer) is None else timer

    def _guest(self, guest: Guest) -> Guest:
        if not guest.reply:
            return guest
        name, outcome = parse_guest_answer_untrusted(guest.reply)
        move = self._schema.methods["move"].get(name or "")
        if move is None or outcome.error is not None or not self._may_have_shifted(move.result):
            return guest
        answer = GuestAnswer(None, Outcome())  # the call succeeded, but its value is lost
        with suppress(Mismatch):
            value = self._convert(move.result, Plain(outcome.value), trusts_positions=False)
            answer = GuestAnswer(name, Outcome(value=value))
        return replace(guest, reply=answer.encode())

    def _convert(
        self, converter: Converter, plain: Plain, trusts_positions: bool, on_drop: OnDrop = lambda path: None
    ) -> Plain:
        value = converter.restore(plain, self._layout(converter), on_drop, trusts_positions=trusts_positions)
        return converter.dump(value)

    def _may_have_changed(self, converter: Converter) -> bool:
        layout = self._layout(converter)
        return self._may_have_shifted(converter) if layout is None else layout.digest != converter.shape

    def _may_have_shifted(self, converter: Converter) -> bool:
        layout = self._layout(converter)
        if layout is None:
            return converter.layout.has_positions
        return layout.digest != converter.shape and (layout.has_positions or converter.layout.has_positions)

    def _layout(self, converter: Converter) -> Layout | None:
        if self._saved.layouts:
            return self._saved.layouts.get(converter.name)
        if not converter.layout.has_positions or self._undo is None:
            return None
        return undone(converter.layout, self._undo)

    @cached_property
    def _undo(self) -> Undo | None:
        """The edits to the state's and the lobby's types. Without a record, no other edits leave any evidence."""
        room = self._room
        if room.is_legacy:
            return {}
        state = find_undo(self._schema.codec.converter.layout, room.shape, room.game)
        if state is None or self._schema.lobby is None or not room.lobby:
            return state
        lobby = find_undo(self._schema.lobby.layout, room.lobby_shape, room.lobby)
        return None if lobby is None else state | lobby
