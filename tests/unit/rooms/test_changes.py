"""A change reproduces the host's state exactly, is small, and takes effect as a whole or not at all."""

import random
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.rooms import Game, move
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.changes import NOT_APPLIED, encode_change, encode_room
from failover.rooms.protocol.delta import diff, patch_untrusted
from failover.worlds import World
from failover.worlds.annotated.conversion import decode_untrusted, encode
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.games import Diary


class Anything(Game):
    id = "org.example.anything"

    def setup(self, ctx):
        return {}

    @move
    def fill(self, state, ctx, size: int, seed: int = 0):
        state["noise"] = random.Random(seed).randbytes(size)

    @move
    def finish(self, state, ctx, size: int):
        ctx.end(bytes(size))


LOOKALIKES = st.sampled_from([0, 1, 0.0, -0.0, 1.0, False, True, float("nan"), "", b"", "x" * 40, None])
ATOMS = LOOKALIKES | st.integers() | st.floats() | st.text() | st.binary()
KEYS = ATOMS.filter(lambda key: key == key) | st.tuples(st.integers(), st.text())  # noqa: PLR0124  # not NaN
STATES = st.recursive(
    ATOMS | st.sets(KEYS, max_size=3),
    lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(KEYS, inner),
    max_leaves=20,
)


def exactly(value):
    """Return a description that differs whenever a type, a sign or an order does."""
    if isinstance(value, dict):
        return "dict", [(exactly(key), exactly(item)) for key, item in value.items()]
    if isinstance(value, set):
        return "set", sorted(map(repr, value))
    return type(value).__name__, [*map(exactly, value)] if isinstance(value, list | tuple) else repr(value)


@pytest.mark.slow
@given(st.lists(STATES, min_size=1, max_size=4), st.data())
def test_applying_a_change_gives_exactly_the_second_state(parts, data):
    """The two states are built from the same parts, so that the delta has something to copy."""
    first, second = (data.draw(st.lists(st.sampled_from(parts) | STATES, max_size=6)) for _ in range(2))
    driver = Driver(Anything)
    for state in (first, second):
        old, new = driver.machine.view().encoded, encode_room(driver.schema.store(driver.room, World(state)))
        for entry in encode_change(driver.room.revision, old, new, b"done"):
            reply = driver.commit(entry)
        assert (reply, exactly(driver.state)) == (b"done", exactly(state))


BLOCKS = st.lists(st.sampled_from([b"\x00" * 30, b"ab" * 20, bytes(range(100)), b"x" * 300]) | st.binary())


@given(BLOCKS.map(b"".join), BLOCKS.map(b"".join))
def test_a_delta_is_exact_for_repetitive_bytes(old, new):
    assert patch_untrusted(old, decode_untrusted(encode(diff(old, new))), len(new)) == new


@pytest.mark.parametrize("seed", range(30))
def test_a_delta_of_moving_objects_is_exact_and_omits_their_other_fields(seed):
    rng = random.Random(seed)
    rows = [rng.randbytes(36) for _ in range(100)]
    moved = [rng.randbytes(16) + row[16:] for row in rows]
    at = rng.randrange(100)
    moved[at : at + rng.randrange(3)] = [rng.randbytes(rng.randrange(40))]
    old, new = b"".join(rows), b"".join(moved)
    delta = encode(diff(old, new))
    assert patch_untrusted(old, decode_untrusted(delta), len(new)) == new
    assert len(delta) < 0.7 * len(new)


def scatter(items):
    for at in range(0, len(items), len(items) // 5):
        items[at] = 70_000


LISTS = {
    "distinct": lambda rng: list(range(10_000)),
    "dice": lambda rng: [rng.randint(1, 6) for _ in range(10_000)],
    "sparse": lambda rng: [int(rng.random() < 0.02) for _ in range(10_000)],
    "records": lambda rng: [{"owner": 0, "height": rng.randint(0, 1), "kind": "grass"} for _ in range(3000)],
    "large items": lambda rng: [rng.randbytes(5000) for _ in range(20)],
}
EDITS = {
    "remove the first": lambda items: items.pop(0),
    "remove a third": lambda items: items.__delitem__(slice(len(items) // 3)),
    "insert": lambda items: items.insert(len(items) // 2, "new"),
    "rotate": lambda items: items.append(items.pop(0)),
    "scatter": scatter,
}


@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.parametrize("kind", LISTS)
def test_editing_a_long_list_does_not_resend_it(kind, edit):
    items = LISTS[kind](random.Random(0))
    old = encode(items)
    EDITS[edit](items)
    assert len(encode(diff(old, encode(items)))) < len(old) / 25


def test_a_move_on_a_large_state_is_one_small_entry():
    driver = Driver(Diary)
    driver.move("write", text="x" * 50_000)
    (entry,) = driver.change(["move", 1, "write", encode({"text": "hello"})])
    assert len(entry) < 150


@pytest.mark.parametrize("delta", [[[0, 5]], [[-1, 2]], [[2, -1]], [7], [[0, 4]] * 3])
def test_an_invalid_or_oversized_delta_is_refused(delta):
    with pytest.raises(MalformedBytes):
        patch_untrusted(b"abcd", delta, 10)


def fill(driver, seed):
    return driver.change(["move", 1, "fill", encode({"size": 150_000, "seed": seed})])


def test_a_large_change_takes_effect_with_its_last_part_even_across_a_snapshot():
    driver = Driver(Anything)
    *parts, last = fill(driver, 1)
    for part in parts:
        driver.commit(part)
    assert (len(parts), driver.state) == (2, {})
    snapshot, driver.machine = driver.machine.snapshot(), RoomMachine(driver.schema)
    driver.machine.restore(snapshot)
    driver.commit(last)
    assert driver.state == {"noise": random.Random(1).randbytes(150_000)}


def test_the_parts_that_a_lost_host_left_behind_are_discarded():
    driver = Driver(Anything)
    for entry in (*fill(driver, 1)[:2], *fill(driver, 2)):
        driver.commit(entry)
    assert driver.state == {"noise": random.Random(2).randbytes(150_000)}


def test_a_change_applies_only_to_its_own_revision():
    driver = Driver(Diary)
    first, second = (driver.change(["move", 1, "write", encode({"text": text})]) for text in "ab")
    assert driver.commit(*first) != NOT_APPLIED
    assert (driver.commit(*second), driver.state.lines) == (NOT_APPLIED, ["Ada: a"])


@given(st.sampled_from([b"P", b"C", b"M"]), st.sampled_from([0, 0, 9]), st.binary() | STATES.map(repr).map(encode))
def test_a_malformed_change_is_ignored(kind, offset, data):
    driver = Driver(Diary)
    before = driver.room
    for entry in (kind + offset.to_bytes(4) + data, *encode_change(None, b"", data, b"")):
        driver.commit(entry)
    assert driver.room == before


def test_a_state_over_the_limit_rejects_the_move():
    driver = Driver(Anything)
    assert "state is too large: 10,000,012 bytes, and the limit is 10,000,000" in driver.move(
        "fill", size=10**7, seed=0
    )
    assert "the result of the match is too large" in driver.move("finish", size=10**7)
    assert (driver.state, driver.room.phase) == ({}, "playing")


def test_the_format_of_a_change_is_unchanged():
    """Saved rooms contain such commands. If this test fails, add a protocol."""
    driver = Driver(Diary)
    old = driver.machine.view().encoded
    at = old.index(b"match") + len("match")
    change = encode([driver.room.revision, [[0, at], b"\x07", [at + 1, len(old) - at - 1]], b"reply", b""])
    before = driver.room
    assert (driver.commit(b"P\0\0\0\0" + change[:5]), driver.commit(b"C\0\0\0\5" + change[5:])) == (b"", b"reply")
    assert driver.room == replace(before, match=7)
