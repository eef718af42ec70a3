"""Works out which moves a player can make now, and which of their arguments the player must supply."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from failover import UsageError
from failover.rooms.game import Action, ActionsFailed, Player, has_actions
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import Method, Schema
from failover.worlds import StaticCache
from failover.worlds.failures import describe, is_interruption

_KINDS: dict[object, str] = {int: "integer", float: "number", str: "text", bool: "boolean"}
_RANDOM_NUMBERS = range(11)
_RANDOM_WORDS = ("apple", "banana", "cloud", "dragon", "engine", "forest", "guitar", "harbor", "island", "jungle")


class _Chooser(Protocol):
    def choice[T](self, items: Sequence[T], /) -> T: ...


@dataclass(frozen=True)
class Input:
    """An argument that the player supplies."""

    name: str
    kind: str
    """"integer", "number", "text", "boolean" or "choice"."""
    is_optional: bool
    values: Sequence[Any]
    """The members of a choice, the range of a limited integer, or else nothing."""


@dataclass(frozen=True)
class Offer:
    """An `Action` that has been checked against its move."""

    move: Method
    method: Callable[..., Any]
    label: str | None
    arguments: dict[str, Any]
    inputs: list[Input]


def match_offers(schema: Schema, room: RoomState, player: Player, cache: StaticCache | None = None) -> list[Offer]:
    """Return the result of `Game.actions`, or else every move whose arguments a player can type."""
    if room.phase != "playing" or player.is_spectator:
        return []
    if not has_actions(type(schema.game)):
        return _all_offers(schema, lambda move: not move.is_lobby_move)
    try:
        with schema.reading(room, schema.load_world(room, cache=cache)) as state:
            returned = list(schema.game.actions(state, player) or ())
    except BaseException as error:
        if is_interruption(error):
            raise
        raise ActionsFailed(f"{schema.qualified('actions')} raised {describe(error)}") from error
    return [_checked(schema, each) for each in returned]


def lobby_offers(schema: Schema, room: RoomState) -> list[Offer]:
    """Return the lobby moves that are allowed now, and whose arguments a player can type."""
    return _all_offers(schema, lambda move: move.is_lobby_move and (move.during_match or room.phase != "playing"))


def random_call(offers: Sequence[Offer], random: _Chooser) -> tuple[Callable[..., Any], dict[str, Any]]:
    """Return the method and the arguments of a random offer, with a random value for each input."""
    offer = random.choice(offers)
    values = {each.name: random_value(each.kind, each.values, random) for each in offer.inputs}
    return offer.method, offer.arguments | values


def random_value(kind: str, values: Sequence[Any], random: _Chooser) -> Any:
    """Return a random value for an `Input` with these fields."""
    fallbacks: dict[str, Sequence[Any]] = {"text": _RANDOM_WORDS, "boolean": (False, True)}
    return random.choice(values or fallbacks.get(kind, _RANDOM_NUMBERS))


def _all_offers(schema: Schema, is_wanted: Callable[[Method], bool]) -> list[Offer]:
    offers = []
    for move in filter(is_wanted, schema.methods["move"].values()):
        inputs = [each for name in move.arguments if (each := _input(move, name))]
        if len(inputs) == len(move.arguments):
            offers.append(Offer(move, getattr(schema.game, move.name), None, {}, inputs))
    return offers


def _checked(schema: Schema, action: object) -> Offer:
    where = schema.qualified("actions")
    if not isinstance(action, Action):
        raise ActionsFailed(
            f"{where} must return a list of action(...) values, but one is a {type(action).__name__}"
        )
    move = schema.find("move", action.method)
    try:
        bound = move.signature.bind_partial(*action.args, **action.kwargs)
    except TypeError as error:
        raise UsageError(f"{where} passes the wrong arguments for {move.name}: {error}") from None
    bound.apply_defaults()
    arguments = {name: value for name, value in bound.arguments.items() if not isinstance(value, range)}
    inputs = []
    for name in move.arguments:
        if name in arguments:
            move.arguments[name].dump(arguments[name])
        elif (limits := bound.arguments.get(name)) is not None:
            if not limits:
                raise UsageError(f"{where} passes an empty range for {move.name}: {name}")
            move.arguments[name].dump(limits[0])
            inputs.append(Input(name, "integer" if limits.step == 1 else "choice", False, limits))
        elif found := _input(move, name):
            inputs.append(found)
        else:
            raise UsageError(
                f"{where} must pass a value for {move.name}: {name}, because a player cannot type one; "
                "return one action for each value"
            )
    label = None if action.label is None else str(action.label)
    return Offer(move, action.method, label, arguments, inputs)


def _input(move: Method, name: str) -> Input | None:
    shape = move.arguments[name].root
    if is_optional := shape.kind == "optional":
        shape = shape.items[0]
    if shape.kind == "choice":
        return Input(name, "choice", is_optional, shape.details)
    kind = "text" if shape.kind == "any" else _KINDS.get(shape.cls)
    return Input(name, kind, is_optional, ()) if kind else None
