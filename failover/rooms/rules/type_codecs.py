"""Stores the library's own classes in a world. A server script loads this without the rest of a room."""

import dataclasses
from typing import Any

from failover.rooms.game import Player, RoomRandom
from failover.worlds import value_codec


class _SeedText(str):
    """Replaces the seed of a `RoomRandom`, which uses only its `repr`."""

    __repr__ = str.__str__


def _room_random_items(generator: RoomRandom) -> list[Any]:
    seed, drawn, gauss_next = generator.getstate()
    return [repr(seed), drawn, gauss_next]


def _make_room_random(seed: str, drawn: int, gauss_next: float | None) -> RoomRandom:
    generator = RoomRandom()
    generator.setstate((_SeedText(seed), drawn, gauss_next))
    return generator


TYPE_CODECS = (
    value_codec("Player", Player, dataclasses.astuple, Player),
    value_codec("RoomRandom", RoomRandom, _room_random_items, _make_room_random),
)
