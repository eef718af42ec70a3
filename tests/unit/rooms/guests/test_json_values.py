"""Every value that a room can store has one JSON form, which a guest can send back."""

import enum
import json
import math
from collections import Counter, defaultdict, deque
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, TypedDict, get_type_hints

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.rooms import Player
from failover.rooms.guests.json_values import from_json_untrusted, to_json
from failover.worlds.annotated.conversion import Converter, Mismatch


class Suit(enum.Enum):
    HEARTS = 1
    SPADES = 2


class Walls(enum.Flag):
    NORTH = 1
    SOUTH = 2


class Point(NamedTuple):
    x: int
    y: float


class Stats(TypedDict):
    best: tuple[int, int]


@dataclass(frozen=True, slots=True)
class Circle:
    size: int


@dataclass(frozen=True)
class Square:
    size: int


@dataclass
class Tree:
    child: Tree | Circle | list[Tree] | None


@dataclass
class Everything:
    numbers: dict[int, float]
    shapes: list[Circle | Square | Suit | int]
    cells: dict[tuple[int, str], bytes]
    walls: dict[Suit, Walls]
    points: frozenset[Point]
    stats: Stats | None
    mode: Literal[1, True, "1"]


def read(annotation, data):
    converter = Converter(annotation, "value")
    return converter.load(converter.dump(from_json_untrusted(converter.root, json.loads(json.dumps(data)))))


@pytest.mark.parametrize(
    ("annotation", "value", "form"),
    [
        (int, 2**53 - 1, 2**53 - 1),
        (int, -(2**53), "-9007199254740992"),
        (list[float], [math.inf, -math.inf, 1.5], ["Infinity", "-Infinity", 1.5]),
        (bytes, b"\x00\xff", "00ff"),
        (Suit, Suit.HEARTS, "HEARTS"),
        (list[Walls], [Walls(3), Walls(0)], ["NORTH|SOUTH", ""]),
        (set[int], {10, 9, -1}, [-1, 9, 10]),
        (deque[str], deque("ab"), ["a", "b"]),
        (Point, Point(1, 2.0), {"_type": "Point", "x": 1, "y": 2.0}),
        (Circle | Square, Square(2), {"_type": "Square", "size": 2}),
        (float | int, 2, 2),
        (list[int] | list[str], ["a"], ["a"]),
        (Counter[int], Counter([7]), {"7": 1}),
        (defaultdict[bool | None, list[int]], defaultdict(list, {True: [], None: []}), {"true": [], "null": []}),
        (dict[tuple[int, int], Suit], {(1, 2): Suit.SPADES}, {"[1,2]": "SPADES"}),
    ],
)
def test_the_documented_forms(annotation, value, form):
    assert to_json(value) == form
    assert (read(annotation, form), type(read(annotation, form))) == (value, type(value))


def test_nan_a_player_and_a_record_without_its_type_are_read():
    player = Player(0, "Ann", b"guest r7")
    assert to_json(math.nan) == "NaN" and math.isnan(read(float, "NaN"))
    assert to_json(player)["is_guest"] and read(Player, to_json(player)) == player
    assert read(Point | Circle, {"size": 1}) == Circle(1)


FLOATS = st.floats(allow_nan=False)


@given(
    st.builds(
        Everything,
        numbers=st.dictionaries(st.integers(), FLOATS),
        points=st.frozensets(st.builds(Point, y=FLOATS)),
    )
)
def test_any_value_survives_the_round_trip_through_strict_json(value):
    assert read(Everything, json.loads(json.dumps(to_json(value), allow_nan=False))) == value


KEYS = st.sampled_from(["_type", "size", "child", "x", "y", "best", "1", "[1,2]", "HEARTS"])
ATOMS = st.none() | st.booleans() | st.integers() | st.floats() | KEYS | st.sampled_from(["Tree", "Circle", "é"])
JSON = st.recursive(ATOMS, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=3))


@given(st.sampled_from([Tree, Any, *get_type_hints(Everything).values()]), JSON)
def test_any_json_is_either_read_or_refused(annotation, data):
    try:
        read(annotation, data)
    except Mismatch as error:
        assert error.problem


def test_a_value_that_has_no_json_form_is_refused_instead_of_described():
    with pytest.raises(Mismatch, match="is a complex, which cannot be sent to a guest"):
        to_json([1j])
