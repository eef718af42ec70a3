"""Stores object graphs without a room, and compares them."""

import array
import datetime
import decimal
import enum
import fractions
import itertools
import pathlib
import random
import sys
import types
import uuid
from collections import Counter, OrderedDict, defaultdict, deque
from textwrap import dedent

import numpy as np
import pygame

from failover.rooms import Game, Player, adapter, move
from failover.rooms.rules.type_codecs import TYPE_CODECS
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.constants.guard import Constants
from failover.worlds.format import Numbering, join_sections
from failover.worlds.graph.reader import read_untrusted
from failover.worlds.graph.writer import write
from tests.unit.rooms.support import zoo

ENTRIES = [zoo, zoo.listed, zoo.Plain.act, adapter(zoo.Box, dump=lambda box: box.contents, load=zoo.Box)]
CATALOG = Catalog(ENTRIES, type_codecs=TYPE_CODECS)
CONSTANTS = (zoo.NOTHING, zoo.EMPTY, zoo.Suit.SPADES, zoo.Wall.NORTH | zoo.Wall.SOUTH, zoo.Plain, zoo.listed, list)


def dump(state):
    return write(CATALOG, Constants(CATALOG), state, Numbering()).data


def dump_sections(static, state):
    first = write(CATALOG, Constants(CATALOG), static, Numbering())
    rows = {key: row for row, key in enumerate(first.objects)}
    return join_sections(first.data, write(CATALOG, Constants(CATALOG), state, Numbering(), static_rows=rows).data)


def reloaded(state):
    return read_untrusted(CATALOG, dump(state)).state


def foreign_values():
    """Return a value of each built-in type whose `repr` shows all of it."""
    zone = datetime.timezone(datetime.timedelta(hours=-3), "West")
    return [
        *(1j, bytearray(b"ab"), range(1, 9, 2), itertools.count(5, 2), pathlib.Path("maps/one"), -(2**64), 2**70),
        *(array.array("i", [1, 2]), Counter("aab"), OrderedDict(b=1, a=2), defaultdict(list, a=[1])),
        *(deque([1], maxlen=3), types.SimpleNamespace(x=1), Player(0, "Ada", b"id"), zoo.Coins(7)),
        *(datetime.datetime(2020, 1, 2, 3, 4, 5, 6, zone, fold=1), datetime.time(1, 2, tzinfo=datetime.UTC)),
        *(datetime.date(2020, 1, 2), datetime.timedelta.max, decimal.Decimal("1.50"), fractions.Fraction(1, 3)),
        *(uuid.UUID(int=5), pygame.Rect(1, 2, 3, 4), pygame.FRect(0.5, 2, 3, 4), pygame.Color(1, 2, 3, 4)),
        *(pygame.Vector2(0.1, 2), pygame.Vector3(1, 2, 3), np.arange(6, dtype=">i2").reshape(2, 3).T),
        *(np.zeros((0, 2)), np.array(5), np.array(["é", "ab"]), np.array([[None, 1], [{}, "a"]], dtype=object)),
        *(
            np.int64(3),
            np.uint8(3),
            np.float32(0.1),
            np.float64(0.1),
            np.bool_(True),
            np.str_(""),
            np.bytes_(b"a"),
        ),
        np.datetime64("2020-01-02"),
    ]


def generators():
    algorithms = (np.random.MT19937, np.random.PCG64, np.random.PCG64DXSM, np.random.Philox, np.random.SFC64)
    return [random.Random(1), np.random.RandomState(1), *(np.random.Generator(each(1)) for each in algorithms)]


def assert_same_graph(original, copy):
    """Check values, types, order and identities. The members of a set must also be reachable in another way."""
    copies = {}
    sets = []
    queue = [(original, copy)]
    for old, new in queue:
        assert type(old) is type(new)
        if type(old) in (type(None), bool, int, float, str, bytes):
            assert repr(old) == repr(new)
        elif isinstance(old, enum.Enum) or any(old is each for each in (*CONSTANTS, ())):
            assert old is new
        elif id(old) in copies:
            assert copies[id(old)] is new
        else:
            assert old is not new
            copies[id(old)] = new
            queue += zip(_parts(old), _parts(new), strict=True)
            if isinstance(old, set | frozenset | dict):
                sets.append((old, new))
    assert len(set(map(id, copies.values()))) == len(copies)
    for old, new in sets:
        assert len(old) == len(new) and all(copies.get(id(each), each) in new for each in old)
        assert {id(copies[id(each)]) for each in old if id(each) in copies} <= set(map(id, new))


def _parts(value):
    parts = list(itertools.chain(*getattr(value, "__dict__", {}).items()))
    if isinstance(value, zoo.Slotted):
        parts += [getattr(value, name, "unset") for name in zoo.Slotted.__slots__]
    elif isinstance(value, dict):
        parts += itertools.chain(*value.items())
    elif isinstance(value, list | tuple | deque):
        parts += value
    return parts


def module_of(monkeypatch, source, name="model"):
    """Import a module that has this source, in place of any earlier version."""
    module = types.ModuleType(name)
    monkeypatch.setitem(sys.modules, name, module)
    exec(dedent(source), vars(module))
    return module


def game_of(model, *entries, **attributes):
    """Return a game whose state is `model.World()`, and whose only move runs a statement."""

    class Rules(Game[model.World]):
        id = "org.example.objects"
        min_players = 1
        state_types = (model, *entries)

        def setup(self, ctx):
            return model.World()

        @move
        def run(self, world, ctx, code: str):
            exec(code, vars(model) | {"world": world, "ctx": ctx})

    return type("Rules", (Rules,), attributes)
