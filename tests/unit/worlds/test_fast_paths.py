"""Each shortcut of the writer, the reader and the trials has the same result as the general path."""

from collections import OrderedDict, defaultdict, deque
from unittest.mock import patch

from hypothesis import given, settings
from hypothesis import strategies as st

from failover.worlds import Model, World, new_codec
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog import type_codecs
from failover.worlds.format import Numbering
from failover.worlds.graph import reader, writer
from failover.worlds.trials import Trials
from tests.simulation.fuzz.targets.objects import mutated
from tests.support.tiers import examples
from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.graph_strategies import FROM_TWO, MUTABLE, PICK, graphs
from tests.unit.rooms.support.graphs import CATALOG, ENTRIES, assert_same_graph, dump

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
def test_a_world_that_is_not_encoded_after_loading_would_encode_to_the_same_bytes(graph):
    data = CODEC.write(World(graph), Numbering()).data
    loaded = CODEC.read(data)
    if CODEC.encodes_alike(data):
        assert CODEC.write(World(loaded.state), loaded.numbering).data == data


@given(st.sets(st.lists(st.integers() | st.text(max_size=1), max_size=3).map(tuple)), st.randoms())
def test_a_set_of_tuples_is_stored_in_one_order(members, rng):
    shuffled = list(members)
    rng.shuffle(shuffled)
    assert type_codecs._sorted(shuffled) == type_codecs._sorted(members)
