"""Any graph of supported objects comes back with the same values, types, order and identities."""

import sys

import pytest
from hypothesis import given, settings

from failover.rooms.game import RoomRandom
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.graph.reader import read_untrusted
from tests.support.paths import RELEASED_DATA
from tests.support.tiers import examples
from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.driver import EPOCH
from tests.unit.rooms.support.graph_strategies import graphs
from tests.unit.rooms.support.graphs import (
    CATALOG,
    CONSTANTS,
    assert_same_graph,
    dump,
    foreign_values,
    generators,
    reloaded,
)


@settings(max_examples=examples(300))
@given(graphs())
def test_any_graph_comes_back_the_same(graph):
    assert_same_graph(graph, reloaded(graph))


@pytest.mark.slow
@pytest.mark.parametrize(
    "link",
    [lambda rest: zoo.Plain(next=rest), lambda rest: [rest], lambda rest: ([rest],), lambda rest: {1: rest}],
)
def test_a_chain_of_ten_thousand_objects_needs_no_recursion(link):
    chain = None
    for _ in range(10_000):
        chain = link(chain)
    assert_same_graph(chain, reloaded(chain))


@pytest.mark.slow
@pytest.mark.parametrize("container", [set, frozenset, dict.fromkeys])
def test_a_ring_can_pass_through_sets_and_keys_whose_hashes_need_other_sets(container):
    ring = [zoo.Named(frozenset([zoo.Named(number)])) for number in range(1_000)]
    for at, each in enumerate(ring):
        each.neighbors = container([each, ring[at - 1]])
        next(iter(each.name)).owner = each
    graph = [ring, [next(iter(each.name)) for each in ring]]
    assert_same_graph(graph, reloaded(graph))


def test_a_map_of_linked_cells_is_not_mistaken_for_an_expensive_key():
    cells = {zoo.Frozen(x, y): {} for x in range(20) for y in range(20)}
    for place, cell in cells.items():
        steps = [(0, 1), (1, 0), (0, -1), (-1, 0)]
        cell["exits"] = [cells.get(zoo.Frozen(place.left + dx, place.right + dy)) for dx, dy in steps]
    assert_same_graph(cells, reloaded(cells))


def test_a_key_that_was_hashed_before_its_own_set_was_filled_is_found(monkeypatch):
    monkeypatch.setattr(zoo.Frozen, "__hash__", lambda self: len(self.left))
    member = zoo.Named("member")
    team = zoo.Frozen({member}, None)
    member.teams = {team}
    for graph in ([team, member], [member, team]):
        assert_same_graph(graph, reloaded(graph))


@pytest.mark.parametrize("value", foreign_values(), ids=lambda value: type(value).__name__)
def test_a_built_in_type_keeps_its_value_and_identity(value):
    first, second = reloaded([value, value])
    assert (type(first), repr(first)) == (type(value), repr(value))
    assert first is second or type(value) is int


def test_a_random_number_generator_continues_its_sequence():
    for generator in (*generators(), RoomRandom(EPOCH, 1, 0.5)):
        name = "gauss" if hasattr(generator, "gauss") else "normal"
        getattr(generator, name)()  # some generators keep a second number for the next call
        copy = reloaded(generator)
        assert [getattr(copy, name)() for _ in range(700)] == [getattr(generator, name)() for _ in range(700)]


def test_constants_and_listed_methods_keep_their_identity():
    plain = zoo.Plain()
    *constants, copy, method = reloaded([*CONSTANTS, plain, plain.act])
    assert list(map(id, constants)) == list(map(id, CONSTANTS))
    assert method == copy.act


def test_an_adapter_can_be_in_a_cycle_through_an_instance_but_not_through_its_own_data():
    box = zoo.Box([])
    box.contents.append(zoo.Plain(box=box))
    assert_same_graph(box, reloaded(box))
    box.contents.append(box)
    with pytest.raises(Mismatch, match="can be built only from itself"):
        reloaded(box)


def test_the_order_in_which_a_set_was_filled_does_not_change_its_bytes():
    members = [zoo.Plain(number=number) for number in range(50)]
    others = [zoo.Plain(number=number) for number in reversed(range(50))]
    assert dump([set(members), {0, 8}]) == dump([set(others), {8, 0}])


def test_the_catalog_imports_nothing(monkeypatch):
    for name in ("numpy", "pygame", "decimal", "uuid"):
        monkeypatch.delitem(sys.modules, name)
    before = set(sys.modules)
    Catalog([zoo])
    assert set(sys.modules) == before


def sample():
    named = zoo.Named("ring")
    named.members = {named}
    graph = [named, zoo.Pair(named, zoo.Hand([1])), zoo.Box([named]), zoo.Mixed(), *CONSTANTS]
    return [graph, foreign_values(), generators()]


def test_a_state_that_was_stored_in_format_1_still_loads():
    graph, values, randoms = read_untrusted(CATALOG, (RELEASED_DATA / "objects-1.cbor").read_bytes()).state
    assert_same_graph(sample()[0], graph)
    assert repr(values) == repr(foreign_values())
    assert [each.random() for each in randoms] == [each.random() for each in generators()]


def test_a_state_that_was_stored_in_format_3_still_loads():
    data = bytes.fromhex(
        "84f703584c86f7015839824c83646c697374646c69737400582984782274657374732e756e69742e726f6f6d732e73757070"
        "6f72742e7a6f6f3a506c61696e600161784382000041804786f70001f70101583886f701581d834c83646c697374646c6973"
        "740041804c83646469637464646963740045840001000141804d8bf70002f7f7010102026161f7"
    )
    tile = zoo.Plain(x=1)
    assert_same_graph([tile, {"a": tile}], read_untrusted(CATALOG, data).state)
