"""Values survive storage unchanged, and a value that cannot be stored gets an error that names the field."""

import enum
import hashlib
import os
import subprocess
import sys
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field, make_dataclass
from decimal import Decimal
from typing import (
    Annotated,
    Any,
    Final,
    Generic,
    Literal,
    NamedTuple,
    NotRequired,
    Required,
    Self,
    TypedDict,
    TypeVar,
)

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode, thaw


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
    assert converter.copy(decode_untrusted(encode(converter.dump(value)))) == value
    assert converter.adapt(thaw(converter.dump(value))) == value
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


@pytest.fixture
def always_in_bulk(monkeypatch):
    monkeypatch.setattr("failover.worlds.annotated.conversion.BULK_MIN", 0)


def test_the_fast_path_for_small_dataclasses_makes_independent_copies(always_in_bulk):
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
def test_the_fast_path_rejects_what_the_slow_path_rejects(always_in_bulk, unit, message):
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
    except Mismatch, MalformedBytes:
        return
    assert encode(converter.dump(stored(Everything, value))) == encode(converter.dump(value))


# --- flags, generics and TypedDict ---

T = TypeVar("T")
Perk = enum.Flag("Perk", {"FLY": 1, "SWIM": 2, "DIG": 4, "ALL": 7})
Bits = enum.IntFlag("Bits", "LOW HIGH")


@dataclass
class Pile(Generic[T]):  # noqa: UP046  # games use both forms of generic classes
    cards: list[T]
    top: T | None = None


@dataclass
class Numbers(Pile[int]):
    pass


@dataclass
class Labeled[T](Numbers):
    label: T | None = None


@dataclass
class Qualified:
    size: Final[int]
    name: Annotated[str, []]
    next: Self | None = None


class Stats(TypedDict):
    health: int
    speed: NotRequired[float]
    at: NotRequired[tuple[int, int]]
    seen: NotRequired[set[int]]
    note: NotRequired[int | list[int]]


class Hand(TypedDict, total=False):
    suit: Required[Suit]
    cards: list[Card]
    rest: list[Hand]


class Box(TypedDict, Generic[T]):  # noqa: UP046
    item: T


class SuitBox[U](Box[Suit]):
    other: U


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (list[Perk], [Perk.FLY, Perk.FLY | Perk.DIG, Perk.ALL, Perk(0)]),
        (dict[Bits, int], {Bits.LOW | 8: 1, Bits(0): 2, ~Bits.LOW: 3}),
        (Pile[Card], Pile[Card]([Card(1, Suit.HEARTS)])),
        (tuple[Pile[int], Pile[Pile[Suit]]], (Pile([1]), Pile([Pile([], Suit.SPADES)]))),
        (Pile, Pile([1, "a", (2,)])),
        (Labeled[Suit], Labeled([1], 2, Suit.HEARTS)),
        (Annotated[Qualified, "note"], Qualified(1, "a", Qualified(2, "b"))),
        (Stats, {"note": [0, 5], "health": 1, "at": (1, 2), "seen": {3}}),
        (Hand, {"suit": Suit.HEARTS, "rest": [{"cards": [Card(1, Suit.SPADES)], "suit": Suit.SPADES}]}),
        (SuitBox[Perk], {"item": Suit.HEARTS, "other": Perk(0)}),
        (list[Stats | Hand], [{"suit": Suit.HEARTS}, {"health": 1}]),
        (list[list[float]], [[1.5], []]),
    ],
)
def test_flags_generics_and_typed_dicts_survive_storage(annotation, value):
    assert repr(stored(annotation, value)) == repr(value)


@pytest.mark.parametrize(
    ("annotation", "value", "message"),
    [
        (Perk, 3, "state must be a Perk, got 3"),
        (Pile[int], Pile(["a"]), "state.cards[0] must be an int, got 'a'"),
        (Labeled[str], Labeled(["a"]), "state.cards[0] must be an int, got 'a'"),
        (Labeled[str], Labeled([], label=1), "state.label must be a str, got 1"),
        (Qualified, Qualified("1", ""), "state.size must be an int"),
        (Stats, {"health": "seven"}, "state['health'] must be an int, got 'seven'"),
        (Stats, {"health": 1, "at": (1, "2")}, "state['at'][1] must be an int"),
        (Stats, {"health": 1, "mana": 2}, "state['mana'] is not a key of Stats"),
        (Stats, {}, "state['health'] is missing"),
        (Hand, {"suit": Suit.HEARTS, "rest": [{}]}, "state['rest'][0]['suit'] is missing"),
        (Box[int], {"item": None}, "state['item'] must be an int, got None"),
        (list[list[int]], [[1], [2, True]], "state[1][1] must be an int, got True"),
        (list["Card"], [], "remove the quotes"),
        (defaultdict, {}, "as in defaultdict[str, int]"),
    ],
)
def test_flags_generics_and_typed_dicts_are_checked(annotation, value, message):
    with pytest.raises(Mismatch) as raised:
        Converter(annotation, "state").dump(value)
    assert message in str(raised.value)


@pytest.mark.parametrize(
    ("annotation", "data"), [(Perk, "FLY|RUN"), (Perk, "64"), (Perk, 1), (Stats, {"health": 1, "speed": "fast"})]
)
def test_loading_checks_flags_and_typed_dicts(annotation, data):
    with pytest.raises(Mismatch):
        Converter(annotation, "state").load(data)


def test_the_stored_form_is_that_of_earlier_releases():
    stats = {"speed": 1, "health": 1, "at": (1, 2), "seen": {3}, "note": 4}
    assert encode(Converter(Stats, "state").dump(stats)) == encode(Converter(Any, "state").dump(stats))
    assert Converter(Perk, "state").dump(Perk.SWIM) == "SWIM"
    assert hashlib.sha256(GOOD).hexdigest()[:16] == "cd668b1c8b6eec05"


def test_a_legacy_converter_does_not_check_typed_dicts():
    assert Converter(list[Stats], "state", is_legacy=True).dump([{"health": "seven"}]) == [{"health": "seven"}]


# --- shapes ---


def record(name="Unit", /, **fields):
    """Return a dataclass. Each field is given as its type, or as its type and its default."""
    return make_dataclass(
        name, [(key, *each) if type(each) is tuple else (key, each) for key, each in fields.items()]
    )


def test_a_change_anywhere_in_the_annotation_changes_the_shape():
    annotations = [
        *(int, float, int | None, int | str, str | int, list[int], set[int], tuple[int], tuple[int, ...], Any),
        *(
            Literal[1],
            Literal[True],
            Literal["1"],
            Pile[int],
            Pile[str],
            Stats,
            Tree,
            Counter[int],
            dict[int, int],
        ),
        *(record(a=int), record(b=int), record(a=str), record(a=int, b=int)),
        *(record("A", a=int) | record("B", a=int), record("B", a=int) | record("A", a=int)),
        *(enum.Enum("E", "A B"), enum.Enum("E", "A C"), enum.Flag("E", "A B")),
        *(TypedDict("D", {"a": int}), TypedDict("D", {"a": int}, total=False)),
    ]
    assert len({Converter(list[each], "state").shape for each in annotations}) == len(annotations)
    assert Converter(record(a=int), "state").shape == Converter(record(a=(int, 5)), "other").shape
    assert Converter(Stats, "state").shape != Converter(Stats, "state", is_legacy=True).shape


@pytest.mark.slow
def test_the_shape_is_the_same_in_another_process():
    code = f"import runpy; print(runpy.run_path({__file__!r})['SHAPE'])"
    environment = os.environ | {"PYTHONHASHSEED": "7"}
    assert subprocess.check_output([sys.executable, "-c", code], env=environment, text=True).strip() == SHAPE


SHAPE = Converter(tuple[Everything, Containers, Stats, Hand, Perk], "state").shape

# --- data of an earlier annotation ---


def test_thawed_data_is_ordinary_and_the_same_after_a_snapshot():
    value = everything(extra=({"a": [1]}, {(2, 3)}, {(4,): 5}))
    plain = Converter(Everything, "state").dump(value)
    thawed = thaw(plain)
    assert repr(thawed) == repr(thaw(decode_untrusted(encode(plain))))
    assert repr(thawed["extra"]) == repr(value.extra)
    assert thawed["hands"][1] == [[0, {"rank": 7, "suit": "HEARTS"}], [1, {"name": "é"}]]
    assert thawed["board"] == {(0, 1): "x"}
    thawed["tree"]["children"].clear()
    assert plain["tree"]["children"]


def test_new_fields_get_their_defaults_and_removed_fields_are_reported_once():
    unit = record(name=str, level=(int, 1), items=(list[str], field(default_factory=list)))
    dropped = []
    data = {"units": [{"name": "a", "mana": 1}, {"name": "b", "mana": 2}], "mana": 3}
    state = Converter(record("State", units=list[unit]), "state").adapt(data, dropped.append)
    assert state.units == [unit("a"), unit("b")]
    assert dropped == ["state.units[0].mana", "state.mana"]


class Spot(NamedTuple):
    x: int
    z: int = 9


Attack, Heal = record("Attack", target=int), record("Heal", target=int)
Holder = record("Holder", value=int | list[int], card=(Card | None, None))


@pytest.mark.parametrize(
    ("annotation", "data", "value"),
    [
        (dict[Spot, Spot], {(1,): [2]}, {Spot(1): Spot(2)}),
        (Everything, everything(), everything()),
        (list[Card], [Card(1, "HEARTS"), {"rank": 1, "suit": Suit.HEARTS}], [Card(1, Suit.HEARTS)] * 2),
        (tuple[Counter[str], set[Suit]], [Counter("aa"), {"HEARTS"}], (Counter("aa"), {Suit.HEARTS})),
        (Holder, Holder([0, 5], {"rank": 1, "suit": "SPADES"}), Holder([0, 5], Card(1, Suit.SPADES))),
        (list[int | str | None], [1, "a", None], [1, "a", None]),
        (Card | Joker, {"name": "a"}, Joker("a")),
        (list[Joker | int | Card], [[1, {"name": "a"}], [0, 5], [7, 6]], [Joker("a"), 5, 6]),
        (list[float | int], [[0, 1], [1, 1.5]], [1, 1.5]),
        (float | str, [0, 1], 1.0),
        (list[Attack | Heal], [[1, {"target": 1}], [0, {"target": 1, "old": 2}]], [Heal(1), Attack(1)]),
        (list[int | tuple[int, int]], [(0, 5), [0, 5]], [(0, 5), 5]),
        (dict[int | tuple[int, int], int], {(0, 5): 1}, {5: 1}),
        (Stats, {"health": 1, "mana": 2}, {"health": 1}),
    ],
)
def test_adapting_accepts_stored_data_real_values_and_changed_unions(annotation, data, value):
    assert repr(Converter(annotation, "state").adapt(data)) == repr(value)


@pytest.mark.parametrize(
    ("annotation", "data", "message"),
    [
        (list[Card], [{"rank": 1}], "state[0].suit is missing, and has no default"),
        (list[Card], [{"rank": "1", "suit": "HEARTS"}], "state[0].rank must be an int, got '1'"),
        (dict[int, Suit], {1: "CLUBS"}, "state[1] must be one of 'HEARTS', 'SPADES', got 'CLUBS'"),
        (dict[int, int], {"a": 1}, "state has a key that must be an int"),
        (dict[Suit, int], {"HEARTS": 1, Suit.HEARTS: 2}, "state has two keys"),
        (list[str], "abc", "state must be a list"),
        (Spot, [], "state.x is missing"),
        (Spot, [1, 2, 3], "state has 3 items"),
        (Stats, {}, "state['health'] is missing"),
        (Card, Joker("a"), "state must be a Card, got Joker"),
        (record(a=(int, None)), {}, "state.a must be an int, got None"),
        (Tree, cyclic(), "or contains itself"),
        (Attack | Heal, {"target": 1}, "state is ambiguous"),
        (Attack | record("Heal", target=int, by=(int, 1)), [1, {"target": 1}], "state is ambiguous"),
        (Attack | record("Heal", target=int, by=int), [1, {"target": 1}], "state.by is missing"),
        (Attack | record("Pass"), [0, {"victim": 1}], "state must be Attack or Pass"),
        (Suit | str, [0, "CLUBS"], "state must be one of 'HEARTS'"),
    ],
)
def test_adapting_names_the_field_that_does_not_fit(annotation, data, message):
    with pytest.raises(Mismatch) as raised:
        Converter(annotation, "state").adapt(data)
    assert message in str(raised.value)


# --- shared objects ---


def shared(annotation, value):
    found = []
    Converter(annotation, "state").dump(value, lambda *paths: found.append(paths))
    return found


def test_an_object_in_two_fields_is_reported_once_without_its_contents():
    arena = record("Arena", fighters=list[Tree], active=Tree | int, last=Tree | None)
    tree = Tree([Tree([])])
    assert shared(arena, arena([tree, Tree([])], tree, tree)) == [("state.fighters[0]", "state.active")]


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (list[int], [1]),
        (dict[int, int], {}),
        (set[int], set()),
        (deque[int], deque()),
        (Counter[int], Counter()),
        (Unit, Unit("a", 1.0)),
        (Unit | None, Unit("a", 1.0)),
        (Stats, {"health": 1}),
        (Any, []),
    ],
)
def test_every_kind_of_mutable_object_is_reported(annotation, value):
    assert shared(dict[str, annotation], {"a": value, "b": value}) == [("state['a']", "state['b']")]
    assert shared(list[tuple[int, annotation]], [(0, value)] * 3) == [("state[0][1]", "state[1][1]")]


def test_many_objects_shared_by_the_same_two_fields_are_reported_once():
    both, rows = record(a=list[list[int]], b=list[list[int]]), [[1], [2]]
    assert shared(both, both(rows, rows[:])) == [("state.a[0]", "state.b[0]")]


def test_immutable_objects_may_be_shared():
    row = (Card(1, Suit.HEARTS), (), frozenset("a"), Bid(1, 2), "text")
    assert shared(list[tuple[Card, list[int], set[str], Bid, Any]], [row, row]) == []
    assert shared(Everything, everything()) == []
