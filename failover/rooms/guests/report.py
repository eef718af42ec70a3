"""Builds what one guest may see of a room. Everything that a gateway sends about the game comes from here."""

import re
from collections.abc import Callable, Iterable
from typing import Any

from failover import MalformedBytes
from failover.rooms.events import RulesFailed, SeatMoved
from failover.rooms.game import Game, Player, has_actions
from failover.rooms.guests.json_values import TYPE_KEY, dumps, to_json
from failover.rooms.guests.options import SECURE
from failover.rooms.player.frame import Frame
from failover.rooms.protocol.answers import bug_reason, public_reason
from failover.rooms.protocol.state import FAILURE, SEAT_MOVED, RoomState, Timer
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.actions import Input, Offer, lobby_offers, match_offers
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.context import RESULT
from failover.rooms.rules.saved_types import saved_types
from failover.rooms.rules.schema import PEOPLE_MAX, Schema
from failover.worlds import ReaderCaches, StaticCache
from failover.worlds.annotated.conversion import Mismatch, encode
from failover.worlds.failures import is_interruption


class Reporter:
    """Reports a room's state to guests. It caches the reports of the latest state."""

    def __init__(self, schema: Schema, on_bug: OnBug) -> None:
        self._on_bug = on_bug
        self._schema = schema
        self._game = schema.game
        self.title = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", type(schema.game).__name__)
        self._caches = ReaderCaches(PEOPLE_MAX)
        self._revision = -1
        self._encoded_game = b""
        self._shared = ""
        self._reports: dict[bytes, str] = {}
        self._failed: set[str] = set()

    def state(self, room: RoomState, guest: Player) -> str:
        """Return the `state` object for one guest, serialized."""
        if room.revision != self._revision:
            self._shared = dumps(self._public_part(room))
            self._reports = {}
            self._revision = room.revision
        if room.game != self._encoded_game:  # a streamed tick keeps the committed revision
            self._reports = {}
            self._encoded_game = room.game
        if guest.id not in self._reports:
            self._reports[guest.id] = f"{self._shared[:-1]},{dumps(self._private_part(room, guest))[1:]}"
        return self._reports[guest.id]

    def events(self, view: RoomView, guest: Player, after: int | None) -> dict[str, Any]:
        """Return the guest's events since the one numbered `after`, and whether any are missing."""
        last = view.room.event_count
        after = last if after is None else max(after, view.room.guests[guest.id].events_before)
        recorded = view.events.between(max(after, saved_types(view.room).stale_events), last)
        values = []
        failures = []
        announcements = []
        has_missed = len(recorded) != last - after
        for event in recorded:
            if event.to == FAILURE:
                failures.append(str(RulesFailed(event.value.decode(errors="replace"))))
            elif event.to == SEAT_MOVED:
                announcements.append(_seat_moved(event.value.decode(errors="replace"), guest))
            elif event.to is None or guest.id in event.to:
                try:
                    values.append(to_json(self._schema.event.decode_untrusted(event.value)))
                except Mismatch, MalformedBytes:  # the host's rules have another `event_type`
                    has_missed = True
        return {
            "event": last,
            "events": values,
            "failures": failures,
            "announcements": announcements,
            "has_missed_events": has_missed,
        }

    def _public_part(self, room: RoomState) -> dict[str, Any]:
        game = self._game
        screens = room.screens(self._game)
        rules = ("min_players", "max_players", "max_spectators", "join_in_progress")
        spectators = [each for each in room.spectators if each.is_connected and each not in screens]
        has_bots = has_actions(type(game)) or type(game).run_on_host is not Game.run_on_host
        return {
            "title": self.title,
            "rules": {name: getattr(game, name) for name in rules} | {"has_bots": has_bots},
            **members(room),
            "phase": room.phase,
            "is_clock_stopped": room.clock.is_stopped,
            "match": room.match,
            "players": _players(room, room.players),
            "lineup": _players(room, room.next_players(game)),
            "absent": _players(room, room.absent(game)),
            "spectators": _players(room, spectators),
            "lobby": self._guarded("the lobby", lambda: to_json(Frame(self._schema, room, None).lobby)),
            "result": self._guarded("the result", lambda: to_json(RESULT.load(room.result))),
        }

    def _private_part(self, room: RoomState, guest: Player) -> dict[str, Any]:
        problems: list[str] = []
        view = self._schema.qualified("view")
        actions = self._schema.qualified("actions")
        return {
            "player": _player(room, room.as_current(guest, self._game)),
            "seat": None if guest.is_spectator else guest.seat,
            "number": room.guests[guest.id].number,
            "view": self._guarded(
                view, lambda: to_json(Frame(self._schema, room, guest, self._cache_of(guest)).view), problems
            ),
            "actions": self._guarded(actions, lambda: self._actions(room, guest), problems) or [],
            "notice": public_reason(next(iter(problems), room.refusals.get(guest.id) or room.start_refusal)),
        }

    def _cache_of(self, guest: Player) -> StaticCache:
        return self._caches.of((guest.id, guest.seat))

    def _guarded(self, name: str, source: Callable[[], object], problems: list[str] | None = None) -> object:
        """Return the result of `source`. If it fails, report that once, and let the rest of the report go out."""
        try:
            return source()
        except BaseException as error:
            if is_interruption(error):
                raise
            if problems is not None:
                problems.append(bug_reason(name, type(error).__name__))
            if name not in self._failed:
                self._failed.add(name)
                self._on_bug(name, error)
            return None

    def _actions(self, room: RoomState, guest: Player) -> list[dict[str, Any]]:
        offers = match_offers(self._schema, room, guest, self._cache_of(guest))
        offered = {each.move for each in offers}
        offers += [each for each in lobby_offers(self._schema, room) if each.move not in offered]
        return list(map(_describe, offers))


def members(room: RoomState) -> dict[str, list[str]]:
    """Return the fields that list the gateways' addresses, with those of the connected members first."""
    connected = _addresses(room, (each for each in room.people if each.is_connected))
    everything = list(dict.fromkeys([*connected, *_addresses(room, room.people)]))
    return {
        "members": [each for each in everything if not each.startswith(SECURE)],
        "secure_members": [each.removeprefix(SECURE) for each in everything if each.startswith(SECURE)],
        "connected_members": [each.removeprefix(SECURE) for each in connected],
    }


def _addresses(room: RoomState, people: Iterable[Player]) -> list[str]:
    return [address for each in people for address in room.gateways.get(each.id, ())]


def _player(room: RoomState, player: Player) -> dict[str, Any]:
    fields: Any = to_json(player)
    return {**fields, "is_away": room.is_away(player)}


def _players(room: RoomState, players: Iterable[Player]) -> list[dict[str, Any]]:
    return [_player(room, each) for each in players]


def _seat_moved(name: str, recipient: Player) -> str:
    if name == recipient.name:
        return "Your seat has moved to this phone."
    return str(SeatMoved(name))


def public_timers(room: RoomState) -> list[Timer]:
    """Return the running timers, except those named `_...`, which could be hidden data."""
    return [each for each in room.timers if not each.name.startswith("_")]


def timers(room: RoomState, now: float) -> list[dict[str, Any]]:
    """Describe the public timers. Their arguments could be hidden data."""
    public = public_timers(room)
    return [{"name": each.name, "seconds": round(max(0.0, each.deadline - now), 2)} for each in public]


def _describe(offer: Offer) -> dict[str, Any]:
    move = offer.move
    arguments = {name: to_json(value) for name, value in offer.arguments.items()}
    default_label = " ".join([move.name.replace("_", " ").strip().capitalize(), *_words(arguments)])
    return {
        "label": default_label if offer.label is None else offer.label,
        "move": move.name,
        "is_lobby_move": move.is_lobby_move,
        "arguments": arguments,
        # JSON cannot tell a tuple from a list, so only this form restores an argument that has no annotation.
        "preset": encode({name: move.arguments[name].dump(each) for name, each in offer.arguments.items()}).hex(),
        "inputs": [_describe_input(offer, each) for each in offer.inputs],
    }


def _describe_input(offer: Offer, each: Input) -> dict[str, Any]:
    described = {"name": each.name, "kind": each.kind, "is_optional": each.is_optional}
    parameter = offer.move.signature.parameters[each.name]
    if parameter.default is not parameter.empty:
        described["default"] = to_json(parameter.default)
    if each.kind == "choice":
        return described | {"choices": to_json(list(each.values))}
    return described | ({"min": each.values[0], "max": each.values[-1]} if each.values else {})


def _words(data: Any) -> list[str]:
    if isinstance(data, dict):
        data = [value for key, value in data.items() if key != TYPE_KEY]
    if isinstance(data, list):
        return [word for each in data for word in _words(each)]
    return [] if data is None else [str(data)]
