"""Bytes from a peer or a file only select from the catalog, and cannot make loading hang or crash."""

import gc
import sys
from collections import deque
from types import SimpleNamespace

import numpy as np
import pytest

from failover.worlds import format as encoding
from failover.worlds.annotated.conversion import encode
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.format import LINK, FormName, Tables, decode_tables_untrusted, encode_tables
from failover.worlds.graph import deadline
from failover.worlds.graph.reader import read_untrusted
from tests.simulation.fuzz.targets import objects
from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.graphs import CATALOG, dump, dump_sections


def forged(name, codec="", items=(), **attributes):
    form = FormName(name, False, codec, tuple(attributes))
    row = [0, *attributes.values(), *([len(items), *items] if codec else [])]
    return encode_tables(Tables([form.encode()], [0], [LINK, *row]))


def constant(name):
    return encode_tables(Tables([FormName(name, is_constant=True).encode()], [0], [LINK, 0]))


def static_row(*row):
    return encode_tables(Tables([encoding.STATIC_ROW], [0], [LINK, 0, *row]))


def as_set(members):
    """Return the bytes of a set that this process could not build."""
    return root_as_set(dump(zoo.Hand(members)))


def as_set_with_static(static, members):
    first, rest = encoding.split_sections_untrusted(dump_sections(static, zoo.Hand(members(static))))
    return encoding.join_sections(first, root_as_set(rest))


def root_as_set(data):
    tables = decode_tables_untrusted(data)
    return encode_tables(tables._replace(forms=[FormName("set", False, "set").encode(), *tables.forms[1:]]))


def nested(make, depth, value=0):
    for _ in range(depth):
        value = make(value)
    return value


def test_a_well_formed_forgery_loads_without_running_any_of_the_class():
    zoo.calls.clear()
    state = read_untrusted(CATALOG, forged("zoo:Plain", x=1, size=2)).state
    assert (type(state), vars(state), zoo.calls) == (zoo.Plain, {"x": 1, "size": 2}, [])


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (constant("antigravity:fly"), "not in state_types"),
        (constant("builtins:eval"), "not in state_types"),
        (constant("zoo:unlisted"), "not in state_types"),
        (constant("zoo:Plain.__init__"), "not in state_types"),
        (constant("zoo:enum"), "not in state_types"),
        (forged("zoo:listed"), "cannot be stored"),
        (forged("zoo:Suit"), "cannot be stored"),
        (forged("zoo:Closing"), "cannot be stored"),
        (forged("zoo:Derived", act=1), "would hide a method"),
        (forged("zoo:Plain", __class__=1), "would hide a method"),
        (forged("zoo:Plain", __deepcopy__=1), "would hide a method"),
        (forged("zoo:Hand", "list", sort=1), "would hide a method"),
        (forged("zoo:Box", "adapter", [1], contents=2), "no longer has"),
        (forged("zoo:Box"), "another base class or adapter"),
        (forged("bytearray", "bytearray", [10**12]), "expected bytes"),
        (forged("range", "range", [10**15]), "range of more than"),
        (forged("Fraction", "Fraction", ["1e999999999", None]), "expected int"),
        (forged("numpy.ndarray", "numpy.ndarray", ["O8", 1, 1, bytes(8)]), "has the dtype"),
        (forged("numpy.ndarray", "numpy.ndarray", ["<i8", 1, 10**12, bytes(8)]), "reshape"),
        (forged("numpy.Generator", "numpy.Generator", ["MT19937", bytes(2496), 10**6]), "out of range"),
        (encode([LINK, 4]), "newer version"),
        (encoding.join_sections(dump([]), static_row(1)), "static object that does not exist"),
        (encoding.join_sections(dump([]), static_row(-1)), "static object that does not exist"),
        (encoding.join_sections(dump([]), static_row()), "static object that does not exist"),
        (encoding.join_sections(dump_sections([], []), dump([])), "lacks a section"),
        (encoding.join_sections(dump([]), dump_sections([], [])), "lacks a table"),
        (static_row(0), "form is invalid"),
        (encode({"a": 1}), "another format"),
        (dump([1, 2])[:-1], "invalid CBOR"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_forged_state_is_refused_without_a_call_or_an_import(data, message):
    zoo.calls.clear()
    modules = set(sys.modules)
    with pytest.raises(Mismatch, match=message):
        read_untrusted(CATALOG, data)
    assert (zoo.calls, set(sys.modules)) == ([], modules)


def test_an_oversized_state_is_refused_before_anything_is_built():
    with pytest.raises(Mismatch, match="state is too large"):
        read_untrusted(CATALOG, dump([]) + bytes(encoding.STATE_MAX))
    count = encoding.OBJECTS_MAX + 1
    with pytest.raises(Mismatch, match="too many objects"):
        read_untrusted(CATALOG, encode_tables(Tables([], [0] * count, [LINK] * count)))


def test_heavily_shared_data_stays_small():
    data = dump(nested(lambda half: [half, half], 200))
    left, right = read_untrusted(CATALOG, data).state
    assert left is right and len(data) < 2_000


def with_attributes_that_lead_back(depth, width):
    """Return nested tuples. A walk that followed their attributes would see each of them as flat."""
    tuples = [zoo.Route()]
    for _ in range(depth):
        tuples.append(zoo.Route([tuples[-1]] * width))
        tuples[-2].outer = tuples[-1]
    return [tuples[0], tuples[-1]]


def colliding_frozenset():
    return frozenset(number * sys.hash_info.modulus for number in range(1_000))


BOMBS = {
    "disguised tuples": lambda: as_set(with_attributes_that_lead_back(16, 8)),
    "disguised depth": lambda: as_set(with_attributes_that_lead_back(100, 1)),
    "colliding frozensets": lambda: as_set([(colliding_frozenset(),) * 100 for _ in range(2)]),
    "shared tuples": lambda: as_set([nested(lambda part: (part,) * 8, 20)]),
    "static tuples": lambda: as_set_with_static(nested(lambda part: (part,) * 8, 9), lambda bomb: [bomb]),
    "static tuples in a key": lambda: as_set_with_static(
        zoo.Named(nested(lambda part: (part,) * 8, 9)), lambda named: [named]
    ),
    "partly static tuples": lambda: as_set_with_static(
        nested(lambda part: (part,) * 8, 5), lambda inner: [nested(lambda part: (part,) * 8, 4, inner)]
    ),
    "deep tuples": lambda: as_set([zoo.Named(nested(lambda part: (part,), 100))]),
    "shared tuples in a key": lambda: as_set([zoo.Named(nested(lambda part: (part,) * 8, 20))]),
    "deep tuples outside a key": lambda: dump(nested(lambda part: zoo.Pair(part, 0), 100)),
    "deep deques": lambda: dump(nested(lambda part: deque([part]), 100)),
    "deep arrays": lambda: dump(nested(lambda part: np.fromiter([part], object), 100)),
}
SLOW_KEYS = {
    "shared instances": lambda: as_set([nested(lambda half: zoo.Frozen(half, half), 60)]),
    "colliding integers": lambda: as_set([number * sys.hash_info.modulus for number in range(100_000)]),
}


@pytest.mark.parametrize("name", BOMBS)
def test_nesting_that_python_cannot_hash_or_free_is_refused(name):
    with pytest.raises(Mismatch, match=r"expand to more than|nested more than"):
        read_untrusted(CATALOG, BOMBS[name]())


@pytest.mark.slow
@pytest.mark.parametrize("name", SLOW_KEYS)
def test_hashing_ends_at_the_time_limit(name):
    with pytest.raises(Mismatch, match="takes more than"):
        read_untrusted(CATALOG, SLOW_KEYS[name](), time_share=0.05)
    assert sys.getprofile() is None


@pytest.mark.slow
def test_the_time_limit_excuses_only_one_garbage_collection(monkeypatch):
    now = 0.0
    monkeypatch.setattr(deadline, "time", SimpleNamespace(thread_time=lambda: now, perf_counter=lambda: now))
    limit = deadline.Deadline(1.0)
    gc.collect()
    now += 2
    limit.check()
    gc.collect()
    now += 2
    with pytest.raises(deadline.OutOfTime):
        limit.check()


def test_a_numpy_key_is_compared_only_with_other_scalars():
    assert len(read_untrusted(CATALOG, dump({(np.int64(-1), 0), (np.int64(-2), 0)})).state) == 2
    with pytest.raises(Mismatch, match="another shape"):
        read_untrusted(CATALOG, as_set([np.int64(5), zoo.Named(5)]))


def test_an_error_message_does_not_print_stored_objects(monkeypatch):
    data = dump(zoo.Box(zoo.Plain()))
    monkeypatch.setattr(zoo.Box, "__init__", lambda self, contents: {}[contents])
    monkeypatch.setattr(zoo.Plain, "__repr__", zoo.Plain.act)
    zoo.calls.clear()
    with pytest.raises(Mismatch, match="KeyError"):
        read_untrusted(CATALOG, data)
    assert zoo.calls == []


@pytest.mark.slow
def test_mutated_states_load_or_are_refused():
    outcomes = [objects.run(b"\0" + seed.to_bytes(4)) for seed in range(3_000)]
    assert 100 < sum(outcomes) < 2_900
