"""An oversized value is refused before it is expanded, and a value at the limit is still stored."""

import enum
import threading
import tracemalloc
from collections import deque
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import UsageError
from failover.rooms import Game, move, timer
from failover.rooms.rules.schema import schema_of
from failover.worlds import STATE_MAX, LiveWorld, Model, World, graph_codec, new_codec, new_observer
from failover.worlds.advice import problems
from failover.worlds.annotated import census
from failover.worlds.annotated.conversion import Converter, encode
from failover.worlds.annotated.shapes import SIZE_MARGIN
from failover.worlds.declarations import static
from failover.worlds.graph import writer
from tests.unit.rooms.support.driver import Driver

PICTURE = bytes(100_000)
ENTRIES = {"annotated": None, "graph": [], "static": [static(dict, "map")], "beside static": [static(dict, "x")]}
OVERSIZED = {
    "shared bytes": lambda: [{"picture": PICTURE} for _ in range(1_000)],
    "shared string": lambda: ["é" * 100_000] * 1_000,
    "shared integer": lambda: [1 << 60_000] * 10_000,
}


@dataclass
class Box:
    item: Any = None
    others: list[Box] = field(default_factory=list)


class Texture(enum.Enum):
    GRASS = (PICTURE, PICTURE)


class Wasteful(Game):
    id = "org.example.wasteful"
    lobby_type = Box

    def setup(self, ctx):
        return {}

    @timer
    def later(self, state, ctx, value):
        pass

    @move
    def waste(self, state, ctx, where: str, count: int):
        value = [PICTURE] * count
        state["moved"] = True
        match where:
            case "state":
                state["value"] = value
            case "event":
                ctx.emit(value)
            case "lobby":
                ctx.lobby.item = value
            case "later: value":
                ctx.start_timer(self.later, 1, value)
            case "the result of the match":
                ctx.end(value)
            case "the return value":
                return value
        return None


@contextmanager
def bounded_memory(size_max=2 * STATE_MAX):
    tracemalloc.start()
    try:
        yield
        assert tracemalloc.get_traced_memory()[1] < size_max
    finally:
        tracemalloc.stop()


def codec_for(kind, **options):
    return new_codec(Model("Game", entries=ENTRIES[kind], **options))


@pytest.mark.parametrize("extra", [None, threading.Lock()], ids=["storable", "with a lock"])
@pytest.mark.parametrize("shape", OVERSIZED)
@pytest.mark.parametrize("kind", ENTRIES)
def test_an_oversized_world_is_refused_in_bounded_memory(kind, shape, extra):
    codec = codec_for(kind)
    world = World({"extra": extra, "map": OVERSIZED[shape]()})
    with bounded_memory(), pytest.raises(UsageError, match=r"state is too large.*10,000,000"):
        codec.capture(world)


@pytest.mark.parametrize("count", [1, 100])
@pytest.mark.parametrize("kind", ["graph", "static", "beside static"])
def test_array_views_are_measured_before_they_are_copied(kind, count):
    codec = codec_for(kind)
    views = [np.broadcast_to(0.0, 10_000_000 // count) for _ in range(count)]
    with bounded_memory(), pytest.raises(UsageError, match="state is too large"):
        codec.capture(World({"map": views}))


def test_annotated_integers_are_stopped_by_the_encoder():
    codec = codec_for("annotated", annotation=list[int])
    with bounded_memory(), pytest.raises(UsageError, match="state is too large"):
        codec.capture(World(OVERSIZED["shared integer"]()))


def test_a_server_can_save_again_after_a_static_part_was_too_large():
    codec = codec_for("static", is_live=True)
    live = LiveWorld(codec, new_observer(codec))
    state = {"map": deque()}
    saved = live.capture(state)
    state["map"] += [PICTURE] * 1_000
    with bounded_memory(), pytest.raises(UsageError, match="state is too large"):
        live.capture(state)
    state["map"].clear()
    assert live.capture(state) == saved


def test_too_many_objects_are_not_surveyed(monkeypatch):
    monkeypatch.setattr(writer, "OBJECTS_MAX", 100)
    monkeypatch.delattr(graph_codec, "Survey")
    codec_for("graph").capture(World([[] for _ in range(99)]))
    with pytest.raises(UsageError, match="more than 100 objects"):
        codec_for("graph").capture(World([[] for _ in range(100)]))


def test_the_search_for_further_problems_is_limited(monkeypatch):
    monkeypatch.setattr(problems, "_FURTHER_ITEMS_MAX", 10)
    codec = codec_for("graph")
    world = World(Box([0.5] * 50_000))
    with bounded_memory(2_000_000), pytest.raises(UsageError, match="Box, which is not listed"):
        codec.capture(world)


def test_nested_tuples_are_not_followed_to_their_end():
    codec = codec_for("graph")
    chain = ()
    for _ in range(20_000):
        chain = (chain,)
    with bounded_memory(1_000_000), pytest.raises(UsageError, match="nested more than 32 deep"):
        codec.capture(World(chain))


def test_a_doubled_list_is_not_expanded(monkeypatch):
    monkeypatch.setattr(census, "_CYCLE_SEARCH_STEPS", 100)
    live = schema_of(Wasteful).live
    value = []
    for _ in range(19):
        value = [value, value]
    with bounded_memory(), pytest.raises(UsageError, match="live is too large"):
        live.encode(value)


@pytest.mark.slow
def test_a_cycle_is_reported_as_a_cycle():
    parent = Box()
    parent.others = [Box(others=[parent]) for _ in range(50)]
    with pytest.raises(UsageError, match=r"contains itself.*state_types"):
        codec_for("annotated", annotation=Box).capture(World(parent))


@pytest.mark.parametrize(
    "where", ["state", "event", "lobby", "later: value", "the result of the match", "the return value"]
)
def test_a_move_with_an_oversized_value_changes_nothing(where):
    driver = Driver(Wasteful)
    with bounded_memory():
        assert f"{where} is too large" in driver.move("waste", where=where, count=1_000)
    assert driver.state == {}
    assert driver.move("waste", where=where, count=0) is None


@pytest.mark.parametrize("where", ["event", "later: value", "the result of the match", "the return value"])
def test_protocol_1_keeps_the_exact_size_in_its_messages(where):
    driver = Driver(Wasteful, is_legacy=True)
    assert f"{where} is too large: 11,000,5" in driver.move("waste", where=where, count=110)


@pytest.mark.parametrize("kind", ENTRIES)
def test_a_world_fits_up_to_the_last_byte(kind):
    def capture(padding):
        return codec_for(kind).capture(World({"map": [*[PICTURE] * 98, "é", 1 << 99, bytes(padding)]}))

    padding = 100_000 + STATE_MAX - len(capture(100_000))
    assert len(capture(padding)) == STATE_MAX
    with pytest.raises(UsageError, match="too large: 10,000,001 bytes"):
        capture(padding + 1)


def check_not_overestimated(annotation, value):
    converter = Converter(annotation, "value")
    plain = converter.dump(value)
    converter.dump(value, size_max=len(encode(plain)) - SIZE_MARGIN)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [(tuple[float, int], (1 << 900, 1)), (Texture | int, Texture.GRASS), (Box | None, Box(1, [Box()]))],
    ids=["integer as a float", "enum", "dataclass"],
)
def test_an_annotated_value_is_never_overestimated(annotation, value):
    check_not_overestimated(annotation, value)


ATOMS = st.none() | st.booleans() | st.integers() | st.floats() | st.text() | st.binary()


@given(st.recursive(ATOMS, lambda each: st.lists(each) | st.tuples(each) | st.dictionaries(ATOMS, each)))
def test_plain_data_is_never_overestimated(value):
    check_not_overestimated(Any, value)
