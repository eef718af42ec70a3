"""Generates object graphs with shared objects, cycles and all kinds of keys."""

from collections import OrderedDict, defaultdict, deque
from contextlib import suppress
from types import SimpleNamespace

from hypothesis import strategies as st

from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.graphs import CONSTANTS

ATOMS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.binary()
MUTABLE = (list, dict, set, deque, OrderedDict, defaultdict, SimpleNamespace)
MUTABLE += (zoo.Plain, zoo.Derived, zoo.Slotted, zoo.Mixed, zoo.Hand, zoo.Registry)
FROM_TWO = (
    lambda *pair: pair,
    lambda *pair: frozenset(pair),
    lambda name, _: zoo.Named(name),
    zoo.Frozen,
    zoo.Pair,
)
PICK = st.integers(0, 60)


def build(atoms, steps, edges):
    """Return a list of objects. Each step adds one, and each edge then stores one in another."""
    pool = [*atoms, *CONSTANTS[:4]]
    for make, first, second in steps:
        with suppress(TypeError):  # an unhashable member
            pool.append(make() if make in MUTABLE else make(pool[~first % len(pool)], pool[~second % len(pool)]))
    for *picks, name in edges:
        holder, key, value = (pool[~each % len(pool)] for each in picks)
        with suppress(TypeError):
            if isinstance(holder, dict):
                holder[key] = value
            elif isinstance(holder, set):
                holder.add(key)
            elif isinstance(holder, list | deque):
                holder.insert(0, value)
        if type(holder) in (*MUTABLE, zoo.Named) and holder is not zoo.EMPTY:
            with suppress(AttributeError):
                setattr(holder, name, value)
    return pool


@st.composite
def graphs(draw, makers=MUTABLE + 3 * FROM_TWO + (set, dict)):
    """A list of all the objects of a graph, in any order."""
    atoms = draw(st.lists(ATOMS, max_size=3))
    steps = draw(st.lists(st.tuples(st.sampled_from(makers), PICK, PICK), min_size=5, max_size=20))
    edges = draw(st.lists(st.tuples(PICK, PICK, PICK, st.sampled_from("abcd")), min_size=15, max_size=60))
    graph = build(atoms, steps, edges)
    draw(st.randoms()).shuffle(graph)
    return graph
