"""Loads forged object graphs. Loading may only raise Mismatch, and must call nothing and import nothing.

An input that starts with a zero byte seeds a mutation of a valid state's tables, which gets past the outer checks
more often than changed bytes do. Any other input is the state itself.
"""

import functools
import random
import sys

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.format import (
    LINK,
    Tables,
    decode_tables_untrusted,
    encode_tables,
    join_sections,
    split_sections_untrusted,
)
from failover.worlds.graph.reader import read_untrusted
from tests.unit.rooms.support import zoo
from tests.unit.rooms.support.graphs import CATALOG, CONSTANTS, dump, dump_sections, foreign_values, generators

ODD_VALUES = (None, True, -1, 0, 1, 2, 3, 2**31, 10**12, 2**200, 0.5, float("nan"), "", "|O", "<U1", b"", bytes(8))


@functools.cache
def samples() -> list[list[object]]:
    plain = zoo.Plain(x=1)
    named = zoo.Named((1, "a"))
    named.others = {named: frozenset([named]), zoo.Frozen(1, plain): {plain}}
    own = [named, zoo.Pair(plain, 1), zoo.Hand([1]), zoo.Registry(a=1), zoo.Box([plain]), zoo.Mixed(), plain.act]
    cell = zoo.Frozen(1, zoo.Suit.HEARTS)
    edge = zoo.Frozen(cell, zoo.Frozen(2, 3))
    boards = [{cell: [1], edge: {"a": 1, "b": (2, 3)}}, {(cell, 1), (1, 2), (1, 3)}, frozenset([cell, edge])]
    own += [*boards, zoo.Pair(1, 2), {"units": [{"x": 1.5, "bag": ["rope"]}, {1, 2}]}]
    return [[plain, plain, each, each] for each in (*own, own, CONSTANTS, *foreign_values(), *generators())]


@functools.cache
def states() -> list[bytes]:
    return list(map(dump, samples()))


@functools.cache
def split_states() -> list[bytes]:
    return [dump_sections(each, [each[2], zoo.Box(each), {(each[0], ())}]) for each in samples()]


def seeds() -> list[bytes]:
    return [*states(), *split_states()[:3], b"\0seed"]


def mutated(rng: random.Random) -> bytes:
    if rng.random() < 0.75:
        return mutated_section(rng, rng.choice(states()))
    sections = list(split_sections_untrusted(rng.choice(split_states())))
    at = rng.randrange(2)
    sections[at] = mutated_section(rng, sections[at])
    return join_sections(*sections)


def mutated_section(rng: random.Random, data: bytes) -> bytes:
    forms, links, values = map(list, decode_tables_untrusted(data)[:3])
    for _ in range(rng.choice([1, 1, 2, 4])):
        at = rng.randrange(1, len(values))
        link = values[:at].count(LINK)
        if rng.random() < 0.2:
            forms[rng.randrange(len(forms))] = rng.choice(decode_tables_untrusted(rng.choice(states())).forms)
            continue
        if values[at] is LINK:
            del links[link]
        values[at] = LINK if rng.random() < 0.4 else rng.choice(ODD_VALUES)
        if values[at] is LINK:
            links.insert(link, rng.randrange(4))
    return encode_tables(Tables(forms, links, values, has_variables=rng.random() < 0.05))


def run(data: bytes) -> bool:
    """Return whether the state was accepted."""
    if data.startswith(b"\0"):
        data = mutated(random.Random(data))
    zoo.calls.clear()
    modules = len(sys.modules)
    try:
        read_untrusted(CATALOG, data, time_share=0.25)
    except Mismatch as error:
        assert not isinstance(error.__cause__, MemoryError | SystemError)
        return False
    finally:
        assert not zoo.calls, zoo.calls
        assert len(sys.modules) == modules
    return True
