"""The record in `RoomState.types`: the layouts under which a room's values were written."""

import json
from dataclasses import dataclass, field
from functools import lru_cache

from failover.rooms.protocol.state import RoomState
from failover.worlds.annotated.conversion import Converter, Mismatch
from failover.worlds.annotated.layout_search import find_layout
from failover.worlds.annotated.layouts import Layout, Row, from_rows

_STORED = Converter(tuple[int, int, dict[str, list[Row]]], "types")


@dataclass(frozen=True)
class SavedTypes:
    """The types of the rules that last hosted a room, unless their library was too old to record them."""

    version: int = 0
    """The `Game.version` of those rules."""
    stale_events: int = 0
    """How many events the room had emitted when their type last changed. Those can no longer be read."""
    layouts: dict[str, Layout] = field(default_factory=dict)
    """The layouts, by `Converter.name`."""

    def dump(self) -> str:
        """Return the value for `RoomState.types`."""
        rows = {name: layout.rows for name, layout in self.layouts.items()}
        return json.dumps([self.version, self.stale_events, rows], separators=(",", ":"), sort_keys=True)


def saved_types(room: RoomState) -> SavedTypes:
    """Return a room's record. It is empty if a host with failover 0.3.0 has changed the rules since."""
    types = _parse(room.types)
    state = types.layouts.get("state")
    if state is None or (types.version, state.digest) != (room.version, room.shape):
        return SavedTypes()
    return types


def recorded_layout(room: RoomState, name: str) -> Layout | None:
    """Return the layout that a room has recorded for its "state" or its "lobby". It can be out of date."""
    return _parse(room.types).layouts.get(name)


def saved_lobby_layout(room: RoomState, converter: Converter) -> Layout | None:
    """Return the layout under which the lobby was written, or None if it is unknown."""
    recorded = recorded_layout(room, "lobby")
    return find_layout(converter.layout, recorded, room.lobby_shape, room.lobby, searches=not room.is_legacy)


@lru_cache(maxsize=16)
def _parse(text: str) -> SavedTypes:
    try:
        version, stale_events, rows = _STORED.load(json.loads(text))
        return SavedTypes(version, stale_events, {name: from_rows(each) for name, each in rows.items()})
    except ValueError, IndexError, RecursionError, Mismatch:
        return SavedTypes()
