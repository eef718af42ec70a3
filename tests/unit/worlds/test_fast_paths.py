"""Each shortcut of the two codecs and the trials has the same result as the general path."""

from collections import OrderedDict, defaultdict, deque
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from hypothesis import example, given, settings
from hypothesis import strategies as st

from failover.worlds import Model, World, new_codec
from failover.worlds.annotated import conversion
from failover.worlds.annotated.conversion import Converter, decode_untrusted, encode
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import type_codecs
from failover.worlds.format import Numbering
from failover.worlds.graph import reader, writer
from failover.worlds.trials import Trials
from tests.simulation.fuzz.targets.objects import mutated
from tests.support.tiers import examples
from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.graph_strategies import FROM_TWO, MUTABLE, PICK, graphs
from tests.unit.rooms.support.graphs import CATALOG, ENTRIES, assert_same_graph, dump, foreign_values

CODEC = new_codec(Model("attach", entries=ENTRIES, is_live=True))
WITH_ADAPTERS = (*MUTABLE, *FROM_TWO, *FROM_TWO, set, dict, lambda first, _: zoo.Box(first))
MANY = settings(max_examples=examples(200))


class Forgetful(dict):
    def __setitem__(self, key, value):
        pass


class GeneralWriter(writer._RowWriter):
    """Remembers no earlier object, so it takes each one apart with its kind and its codec."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._instance_codes = Forgetful()
        self._container_codes = Forgetful()


class GeneralReader(reader._Reader):
    """Gives each plain object a node."""

    def _complete_unhashed(self):
        for row in self._plain_rows:
            self._new_node(row)
        return []


def read_generally(data):
    with patch.object(reader, "_Reader", GeneralReader), patch.object(CATALOG.key_types, "_records", {}):
        return reader.read_untrusted(CATALOG, data).state


def succeeds(function, *arguments):
    try:
        function(*arguments)
    except Mismatch:
        return False
    return True


@MANY
@given(graphs(WITH_ADAPTERS))
def test_the_writer_writes_the_same_bytes_and_doubts_the_same_containers(graph):
    fast = writer.write(CATALOG, None, graph, Numbering())
    with patch.object(writer, "_RowWriter", GeneralWriter):
        general = writer.write(CATALOG, None, graph, Numbering())
    assert fast.data == general.data
    assert fast.delicate.keys() == general.delicate.keys()
    assert fast.examples.keys() == general.examples.keys()


@MANY
@given(graphs())
def test_the_reader_builds_the_same_graph(graph):
    data = dump(graph)
    assert_same_graph(read_generally(data), reader.read_untrusted(CATALOG, data).state)


@settings(max_examples=examples(1000))
@given(st.randoms(use_true_random=True))
def test_the_reader_refuses_the_same_forged_states(rng):
    data = mutated(rng)
    assert succeeds(reader.read_untrusted, CATALOG, data) == succeeds(read_generally, data)


@MANY
@given(graphs(WITH_ADAPTERS), st.lists(st.tuples(PICK, PICK), min_size=1, max_size=4))
def test_a_partial_trial_refuses_exactly_the_worlds_that_do_not_load(graph, changes):
    """Each change spoils a key or an adapted value, as by making it equal to another, or part of a cycle."""
    trials = Trials(CODEC)
    trials.check(CODEC.write(World([]), Numbering()))
    names = {zoo.Named: "name", zoo.Frozen: "left", zoo.Box: "contents"}
    targets = [each for each in graph if type(each) in names] or [zoo.Box(None)]
    for first, second in changes:
        try:
            written = CODEC.write(World(graph), Numbering())
        except Mismatch:  # an OrderedDict looks its keys up
            return
        assert succeeds(trials.check, written) == succeeds(CODEC.read_trial, written.data)
        target = targets[first % len(targets)]
        source = graph[second % len(graph)]
        name = names[type(target)]
        vars(target)[name] = getattr(source, name) if type(source) is type(target) else source


@MANY
@given(
    graphs((list, dict, deque, OrderedDict, defaultdict, zoo.Plain, zoo.Slotted, set, *FROM_TWO[::2], zoo.Frozen))
)
@example([each for each in foreign_values() if type(each).__name__ == "ndarray"])
def test_a_world_that_is_not_encoded_after_loading_would_encode_to_the_same_bytes(graph):
    data = CODEC.write(World(graph), Numbering()).data
    loaded = CODEC.read(data)
    if CODEC.encodes_alike(loaded):
        assert CODEC.write(World(loaded.state), loaded.numbering).data == data


@given(st.sets(st.lists(st.integers() | st.text(max_size=1), max_size=3).map(tuple)), st.randoms())
def test_a_set_of_tuples_is_stored_in_one_order(members, rng):
    shuffled = list(members)
    rng.shuffle(shuffled)
    assert type_codecs._sorted(shuffled) == type_codecs._sorted(members)


class GeneralCompiler(conversion._Compiler):
    """Converts and checks each value by itself."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._unchanged = frozenset(conversion.ATOMS)

    def _convert_unannotated_dict(self, value, depth):
        return self._convert_any_dict(value, depth)

    def _convert_unannotated_items(self, items, depth):
        return conversion._convert_items(self._convert_unannotated, items, depth)


def outcome(annotation, value):
    """Return the error, or else the encoding and what it loads as."""
    converter = Converter(annotation, "state")
    try:
        plain = converter.dump(value)
    except Mismatch as error:
        return str(error)
    return encode(plain), converter.copy(plain), converter.load(decode_untrusted(encode(plain)))


LEAVES = st.none() | st.booleans() | st.integers() | st.sampled_from([0.5, "a", "é", "\ud800", b"", 1j])
KEYS = st.sampled_from(["a", "b", "c"]) | LEAVES | st.tuples(LEAVES, LEAVES)
UNANNOTATED = st.recursive(
    LEAVES | st.sets(KEYS) | st.sets(st.tuples(st.integers(), st.integers())),
    lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(KEYS, inner),
    max_leaves=8,
)
GOOD_ROWS = st.lists(st.tuples(st.integers(), st.text("ab")), min_size=6, max_size=8)
ODD_ROWS = st.lists(st.tuples(LEAVES, LEAVES) | st.lists(LEAVES, max_size=3) | LEAVES, max_size=1)
ROWS = st.builds(list.__add__, GOOD_ROWS, ODD_ROWS)


@dataclass(frozen=True)
class Item:
    name: str
    weight: float


@dataclass
class Unit:
    suit: zoo.Suit
    held: Item | None
    bag: list[Item]
    path: list[list[int]]
    notes: dict


def rarely(odd, usual):
    return st.integers(0, 40).flatmap(lambda roll: odd if roll == 20 else usual)


ITEMS = st.builds(Item, rarely(LEAVES, st.text("aé", max_size=1)), rarely(LEAVES, st.sampled_from([0.5, 1])))
UNITS = st.builds(
    Unit,
    st.sampled_from(zoo.Suit),
    st.none() | ITEMS,
    rarely(LEAVES | st.tuples(ITEMS), st.lists(ITEMS, max_size=3)),
    st.lists(st.lists(rarely(LEAVES, st.just(1)), max_size=2), max_size=2),
    st.dictionaries(st.just("a"), rarely(LEAVES, st.just([1]))),
)


@MANY
@given(
    st.tuples(st.just(Any), UNANNOTATED)
    | st.tuples(st.just(list[tuple[int, str]]), ROWS)
    | st.tuples(st.just(list[Unit]), st.lists(UNITS, min_size=6, max_size=7))
)
def test_an_annotated_state_has_the_same_bytes_copies_and_errors(case):
    fast = outcome(*case)
    with patch.multiple(
        conversion,
        _Compiler=GeneralCompiler,
        BULK_MIN=10**9,
        _sorted=lambda members: tuple(sorted(members, key=encode)),
    ):
        assert outcome(*case) == fast
