"""Describes a game and a room's state in the terms of `failover.worlds`."""

import typing
from typing import Any, TypeVar

from failover import UsageError
from failover.rooms.game import Game
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.saved_types import recorded_layout
from failover.rooms.rules.type_codecs import TYPE_CODECS
from failover.worlds import Model, SavedWorld, is_entry
from failover.worlds.annotated.conversion import type_hints


def model_of(kind: type[Game[Any]]) -> Model:
    """Return what a game class declares about its state."""
    return Model(
        name=kind.__name__,
        home=kind.__module__,
        version=kind.version,
        annotation=_state_type(kind),
        entries=_listed_types(kind),
        type_codecs=TYPE_CODECS,
        excluded=(Game,),
    )


def saved_world(room: RoomState, *, is_from_peer: bool = False) -> SavedWorld:
    """Return the world of a room's current or latest match."""
    layout = recorded_layout(room, "state")
    return SavedWorld(room.game, room.shape, room.constants, room.version, layout, room.is_legacy, is_from_peer)


def _state_type(kind: type[Game[Any]]) -> Any:
    """Return the `X` in `Game[X]`, or else the return annotation of `setup`."""
    for ancestor in kind.__mro__:
        for base in vars(ancestor).get("__orig_bases__", ()):
            if typing.get_origin(base) is Game and not isinstance(state := typing.get_args(base)[0], TypeVar):
                return state
    return type_hints(kind.setup).get("return", Any)


def _listed_types(game: Any) -> list[object] | None:
    """Return a game's `state_types`, or None if it has none."""
    declared = game.state_types
    if declared is None:
        return None
    if not isinstance(declared, list | tuple) or (declared and not any(map(is_entry, declared))):
        raise UsageError(
            f"{game.__name__}.state_types must be a list of modules and classes, without quotes, as in "
            f"`state_types = [model]`, got {declared!r:.80}"
        )
    return list(declared)
