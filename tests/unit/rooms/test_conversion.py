"""Values survive storage unchanged, and a value that cannot be stored gets an error that names the field."""

from __future__ import annotations

import enum
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Literal, NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.rooms.conversion import Converter, Mismatch, decode_untrusted, encode


class Suit(enum.Enum):
    HEARTS = range(1)  # the value itself cannot be stored
    SPADES = range(2)


@dataclass(frozen=True, slots=True)
class Card:
    rank: int
    suit: Suit


@dataclass
class Joker:
    name: str


@dataclass
class Tree:
    children: list[Tree]


@dataclass
class Everything:
    hands: dict[int, list[Card | Joker]]
    board: dict[tuple[int, int], str]
    seen: set[Card]
    tags: frozenset[str]
    mode: Literal["fast", "slow"]
    winner: int | None
    speed: float
    path: tuple[bytes, ...]
    tree: Tree
    extra: Any = None
    derived: int = field(default=0, init=False)


def everything(**changed):
    values = {
        "hands": {1: [Card(7, Suit.HEARTS), Joker("é")], 0: []},
        "board": {(0, 1): "x"},
        "seen": {Card(1, Suit.SPADES), Card(2, Suit.HEARTS)},
        "tags": frozenset("abc"),
        "mode": "fast",
        "winner": None,
        "speed": 1.5,
        "path": (b"a", b"b"),
        "tree": Tree([Tree([])]),
    }
    return Everything(**values | changed)


def stored(annotation, value):
    converter = Converter(annotation, "state")
    assert converter.copy(converter.dump(value)) == value
    return converter.load(decode_untrusted(encode(converter.dump(value))))


def test_every_supported_type_survives_storage():
    value = everything(winner=2**70)
    value.derived = 5
    copy = stored(Everything, value)
    assert copy == value
    assert list(copy.hands) == [1, 0]
    assert type(copy.tags) is frozenset


ATOMS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.binary()
KEYS = ATOMS | st.tuples(ATOMS, st.tuples(ATOMS))
VALUES = st.recursive(
    ATOMS | st.sets(KEYS, max_size=3),
    lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(KEYS, inner),
    max_leaves=8,
)


@given(VALUES)
def test_unannotated_values_are_the_same_with_and_without_a_snapshot(value):
    converter = Converter(Any, "state")
    assert stored(Any, value) == converter.load(converter.dump(value)) == value
    assert encode(converter.dump(stored(Any, value))) == encode(converter.dump(value))


@pytest.mark.parametrize("annotation", [set[int], Any])
def test_equal_sets_have_equal_encodings(annotation):
    one, other = {0, 8}, set()
    other.update([8, 0])
    assert list(one) != list(other)
    converter = Converter(annotation, "state")
    assert encode(converter.dump(one)) == encode(converter.dump(other))


def test_two_references_to_one_list_become_separate_lists():
    row = [0]
    converter = Converter(list[list[int]], "state")
    first, second = converter.load(converter.dump([row, row]))
    assert first is not second
    assert first is not row


def with_attribute(value, name):
    setattr(value, name, 1)
    return value


def cyclic():
    tree = Tree([])
    tree.children.append(tree)
    return tree


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (everything(winner="7"), "state.winner must be an int, got '7'"),
        (everything(winner=True), "state.winner must be an int, got True"),
        (everything(hands={0: [Card(1.5, Suit.HEARTS)]}), "state.hands[0][0].rank must be an int, got 1.5"),
        (everything(hands={0: [3]}), "state.hands[0][0] must be Card or Joker, got 3"),
        (everything(hands={"0": []}), "state.hands has a key that must be an int, got '0'"),
        (everything(hands=defaultdict(list)), "state.hands must be a dict, got defaultdict"),
        (everything(board={(0, 1): "\ud800"}), "state.board[(0, 1)] is not valid Unicode"),
        (everything(mode="medium"), "state.mode must be one of 'fast', 'slow', got 'medium'"),
        (everything(path="ab"), "state.path must be a list, got 'ab'"),
        (
            everything(extra={"log": [print]}),
            "state.extra['log'][0] is a builtin_function_or_method, which cannot",
        ),
        (everything(extra=[Joker("")]), "state.extra[0] is a Joker, which can be stored only where an annotation"),
        (with_attribute(everything(), "typo"), "state.typo is not a field of Everything"),
        (everything(tree=cyclic()), "or contains itself"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_value_that_cannot_be_stored_is_named(value, message):
    with pytest.raises(Mismatch) as raised:
        Converter(Everything, "state").dump(value)
    assert message in str(raised.value)


@dataclass
class Unit:
    name: str
    speed: float


def test_the_fast_path_for_small_dataclasses_makes_independent_copies():
    units = {1: Unit("a", 1.5), 2: Unit("b", 2.5)}
    converter = Converter(dict[int, Unit], "state")
    plain = converter.dump(units)
    units[1].name = converter.copy(plain)[2].name = "changed"
    assert converter.copy(plain) == converter.load(plain) == {1: Unit("a", 1.5), 2: Unit("b", 2.5)}
    assert encode(converter.dump({1: Unit("é", 1)})) == encode({1: {"name": "é", "speed": 1.0}})


@pytest.mark.parametrize(
    ("unit", "message"),
    [
        (Unit("a", "fast"), "state['x'].speed must be a float, got 'fast'"),
        (Unit("\ud800", 1.0), "state['x'].name is not valid Unicode"),
        (with_attribute(Unit("a", 1.0), "typo"), "state['x'].typo is not a field of Unit"),
        (Joker("a"), "state['x'] must be a Unit, got Joker"),
    ],
    ids=range(4),
)
def test_the_fast_path_rejects_what_the_slow_path_rejects(unit, message):
    with pytest.raises(Mismatch) as raised:
        Converter(dict[str, Unit], "state").dump({"good": Unit("a", 1.0), "x": unit})
    assert message in str(raised.value)


class Bid(NamedTuple):
    amount: int
    face: int


@dataclass
class Containers:
    bid: Bid | None
    by_bid: dict[Bid, str]
    dice: Counter[int]
    votes: defaultdict[str, list[int]]
    order: deque[Bid]


def test_named_tuples_and_collections_keep_their_types():
    value = Containers(Bid(1, 2), {Bid(1, 2): "a"}, Counter([6, 6]), defaultdict(list, a=[1]), deque([Bid(3, 4)]))
    copy = stored(Containers, value)
    assert repr(copy) == repr(value)
    assert (copy.dice[1], copy.votes["new"]) == (0, [])


@pytest.mark.parametrize(
    ("annotation", "value", "message"),
    [(deque[int], deque(maxlen=2), "maxlen"), (defaultdict[str, int], defaultdict(lambda: 5), "as its default")],
)
def test_a_collection_that_would_change_in_storage_is_refused(annotation, value, message):
    with pytest.raises(Mismatch, match=message):
        Converter(annotation, "state").dump(value)


@dataclass
class Queued:
    waiting: Decimal


def test_an_unsupported_annotation_is_named():
    with pytest.raises(Mismatch, match=r"state\.waiting has the type Decimal, which cannot be stored"):
        Converter(Queued, "state")


GOOD = encode(Converter(Everything, "state").dump(everything(extra=[(1, {2}), {"a": []}])))


@given(st.integers(0, len(GOOD) - 1), st.binary(min_size=1, max_size=3))
def test_damaged_data_is_rejected_or_loads_as_a_valid_value(at, damage):
    converter = Converter(Everything, "state")
    try:
        value = converter.load(decode_untrusted(GOOD[:at] + damage + GOOD[at + len(damage) :]))
    except (Mismatch, MalformedBytes):
        return
    assert encode(converter.dump(stored(Everything, value))) == encode(converter.dump(value))
