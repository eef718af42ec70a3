"""The checks that run in a real game: those for `stored(module)` always, and the others under `failover try`."""

import itertools
import re
import sys
import threading
from contextlib import closing
from unittest import mock

import pytest

from failover import UsageError
from failover.rooms import LocalRoom, adapter, room_clock, stored, transient
from failover.worlds import LiveWorld, Model, SavedWorld, new_codec, new_observer, new_working_copy, using_clock
from failover.worlds.checks.observers import SAMPLE_SHARE, SampledChecks
from tests.unit.rooms.support.graphs import game_of, module_of


class RoomHost:
    """Calls functions on a list, as a room calls moves."""

    is_live = False

    def __init__(self, *entries, clock=None):
        self.codec = new_codec(Model("Rules", home="rules", entries=entries, is_live=self.is_live))
        self.start(SampledChecks(self.codec, clock) if clock else new_observer(self.codec))

    def start(self, observer):
        self.copy = new_working_copy(self.codec, observer)
        self.data = self.copy.create(list)

    def play(self, move):
        self.data, _ = self.copy.edit(self.saved, move, move.__name__)

    @property
    def saved(self):
        return SavedWorld(self.data, self.codec.shape)


class OwnServer(RoomHost):
    """Saves its list after each function."""

    is_live = True

    def start(self, observer):
        self.live = LiveWorld(self.codec, observer)
        self.state = []
        self.data = self.live.capture(self.state)

    def play(self, move):
        move(self.state)
        self.data = self.live.capture(self.state)


each_host = pytest.mark.parametrize("host_type", [RoomHost, OwnServer])


def stopped_clock():
    """Samples take no time, so every call gets one."""
    return 0.0


def model_with(monkeypatch, definitions, statement):
    return module_of(monkeypatch, f"World = list\n{definitions}\ndef play(world):\n    {statement}")


def suggested_entry(message, function, model):
    source = re.search(rf"add ({function}\(.*?\))", message)[1]
    return eval(source, {"model": model, "stored": stored, "transient": transient, "room_clock": room_clock})


SKIPPED_STATE = {
    "SCORES": ("SCORES = {}", "SCORES['Ada'] = 1"),
    "ROUND": ("ROUND = 0", "global ROUND; ROUND += 1"),
    "GRID": ("GRID = [[0] * 50 for _ in range(50)]", "GRID[-1][-1] = 1"),
    "MAP": ("", "global MAP; MAP = [1]"),
    "turns": ("import itertools; turns = itertools.cycle('ab')", "next(turns)"),
    "DECK": ("DECK = (each for each in range(9))", "next(DECK)"),
    "orders": ("import queue; orders = queue.Queue()", "orders.put(1)"),
    "terrain": ("import pygame; terrain = pygame.mask.Mask((9, 9))", "terrain.set_at((8, 8))"),
    "chat": ("import io; chat = io.StringIO()", "chat.write('hi')"),
    "match": ("import argparse; match = argparse.Namespace(turn=0)", "match.turn += 1"),
    "phase": ("def bid(): pass\nphase = bid", "global phase; phase = play"),
}


@each_host
@pytest.mark.parametrize("name", SKIPPED_STATE)
def test_a_skipped_global_gets_one_warning_and_is_still_not_stored(host_type, name, monkeypatch, caplog):
    model = model_with(monkeypatch, *SKIPPED_STATE[name])
    host = host_type(model, stored(model))
    for _ in range(3):
        host.play(model.play)
    (message,) = caplog.messages
    assert message.startswith(f"model.{name} ")
    assert host.codec.restore(host.saved).variables == {}


def test_a_database_gets_a_warning_only_once_it_changes(monkeypatch, caplog):
    model = model_with(monkeypatch, "import sqlite3; db = sqlite3.connect(':memory:')", "pass")
    with closing(model.db):
        model.db.execute("create table scores (points)")
        host = OwnServer(model, stored(model))
        assert not caplog.messages
        host.play(lambda world: model.db.execute("insert into scores values (1)"))
    assert "model.db has changed" in caplog.text


def test_a_games_module_may_have_the_name_of_a_standard_one(monkeypatch, caplog, tmp_path):
    module_of(monkeypatch, "class Wave: pass", "wave").__file__ = str(tmp_path / "wave.py")
    model = model_with(monkeypatch, "from wave import Wave; current = Wave()", "pass")
    with pytest.raises(UsageError, match="Wave"):
        OwnServer(model, stored(model))


@each_host
@pytest.mark.parametrize(("function", "expected"), [("stored", {"model.ROUND": 1}), ("transient", {})])
def test_both_remedies_for_a_skipped_global_work_when_pasted(host_type, function, expected, monkeypatch, caplog):
    model = model_with(monkeypatch, *SKIPPED_STATE["ROUND"])
    host_type(model, stored(model)).play(model.play)
    model = model_with(monkeypatch, *SKIPPED_STATE["ROUND"])
    host = host_type(model, stored(model), suggested_entry(caplog.text, function, model))
    host.play(model.play)
    assert len(caplog.messages) == 1
    assert host.codec.restore(host.saved).variables == expected


@pytest.mark.parametrize("name", ["turns", "phase", "terrain"])
def test_a_local_room_also_reports_what_cannot_be_inspected(name, monkeypatch):
    model = model_with(monkeypatch, *SKIPPED_STATE[name])
    game = game_of(model, stored(model))
    with pytest.warns(match=f"model.{name} "):
        LocalRoom(game, ["Ada"]).send(0, game.run, "play(world)")


CONSTANTS = """
import enum, logging, pygame, random, re, socket, struct, sys, threading, typing
from random import choice as pick
WIDTH, NOTHING, COLORS, PRICES, IMAGES = 800, float("nan"), [(1, 2, 3)], {"ore": [1]}, {}
RNG, HEADER, Point, LISTENER = random.Random(), struct.Struct("I"), typing.Optional[int], None
log, lock, word, output = logging.getLogger("model"), threading.Lock(), re.compile("a"), sys.stdout
Suit = enum.Enum("Suit", "A B")
moves = []
MOVES = moves
def use():
    global WIDTH, COLORS, LISTENER
    WIDTH, COLORS = int("800"), list(COLORS)
    IMAGES[len(IMAGES)] = pygame.Surface((1, 1))
    moves.append(RNG.random())
    with socket.socket() as LISTENER: pass
"""


@each_host
@pytest.mark.parametrize("clock", [None, stopped_clock], ids=["play", "try"])
def test_real_constants_and_tools_cause_no_warning(host_type, clock, monkeypatch, caplog):
    model = model_with(monkeypatch, CONSTANTS, "use()")
    host = host_type(model, stored(model), clock=clock)
    for _ in range(3):
        host.play(model.play)
    assert caplog.messages == []


def test_a_change_to_a_large_table_late_in_a_game_is_still_reported(monkeypatch, caplog):
    model = model_with(monkeypatch, *SKIPPED_STATE["GRID"])
    host = OwnServer(stored(model))
    for move in [len] * 130 + [model.play] + [len] * 10:
        host.play(move)
    assert "model.GRID has changed" in caplog.text


BULLET = "class Bullet:\n    count = 0\n    def __init__(self): Bullet.count += 1"
LOST_STATE = {
    "model.Bullet.count has changed": ("stored", BULLET, "world.append(Bullet())"),
    "model.level has changed": ("stored", "level = 0", "global level; level += 1"),
    "model.taken has changed": ("stored", "taken = []", "taken.append(1)"),
    "model calls time()": ("room_clock", "import time", "world.append(time.time() + 5)"),
    "model calls now()": ("room_clock", "import datetime", "world.append(datetime.datetime.now())"),
}


@each_host
@pytest.mark.parametrize("start", LOST_STATE)
def test_a_tryout_warns_once_with_an_entry_that_ends_the_warning(host_type, start, monkeypatch, caplog):
    function, *source = LOST_STATE[start]
    model = model_with(monkeypatch, *source)
    host = host_type(model, clock=stopped_clock)
    for _ in range(3):
        host.play(model.play)
    (message,) = caplog.messages
    assert message.startswith(start)

    model = model_with(monkeypatch, *source)
    host_type(model, suggested_entry(message, function, model), clock=stopped_clock).play(model.play)
    assert caplog.messages == [message]


@each_host
def test_a_tryout_finds_an_incomplete_adapter(host_type, monkeypatch, caplog):
    model = model_with(monkeypatch, "class Box: label = 0", "world.append(Box()); world[0].label = 1")
    entry = adapter(model.Box, dump=lambda box: 0, load=lambda _: model.Box())
    host_type(entry, clock=stopped_clock).play(model.play)
    assert "does not restore Box.label" in caplog.text


def test_a_tryout_ignores_what_the_drawing_thread_changes_during_a_move(monkeypatch, caplog):
    definitions = "x = 0\nclass Ship: pass\nclass Camera: x = 0\ndef draw():\n    global x; Camera.x = x = 1"
    model = model_with(monkeypatch, definitions, "world.append(Ship()); world[0].x = 1")

    def play_while_drawing(world):
        model.play(world)
        thread = threading.Thread(target=model.draw)
        thread.start()
        thread.join()

    RoomHost(model, clock=stopped_clock).play(play_while_drawing)
    assert (model.x, caplog.messages) == (1, [])


def test_a_tryout_ignores_a_servers_sockets_and_the_globals_that_it_saves(monkeypatch, caplog):
    definitions = "import socket\nturn, seats, clients = 0, [], []"
    statement = "global turn; turn += 1; seats.append(1); clients.append(socket.socket()); clients[0].close()"
    model = model_with(monkeypatch, definitions, statement)
    server = OwnServer(model, clock=stopped_clock)
    model.play(None)
    server.live.capture({"turn": model.turn, "players": model.seats})
    assert caplog.messages == []


def test_a_frequent_tick_is_sampled_and_a_rare_move_is_always_checked(monkeypatch, caplog):
    model = model_with(monkeypatch, BULLET, "world.append(Bullet())")
    ticks = []

    def tick(world):
        ticks.append(sys.getprofile() is not None)

    host = RoomHost(model, clock=lambda: len(ticks))
    for _ in range(190):
        host.play(tick)
    host.play(model.play)
    assert sum(ticks) == 200 * SAMPLE_SHARE
    assert "Bullet.count" in caplog.text


@each_host
def test_a_single_change_between_two_samples_is_found(host_type, monkeypatch, caplog):
    model = model_with(
        monkeypatch,
        "level = 0\ndef advance():\n    global level; level += 1",
        "world.append(0); len(world) == 5 and advance()",
    )
    host = host_type(model, clock=itertools.count().__next__)
    for _ in range(5):
        host.play(model.play)
    assert (model.level, caplog.messages) == (1, [])
    for _ in range(50):
        host.play(model.play)
    assert "model.level has changed" in caplog.text


@each_host
def test_a_failing_check_fails_no_move(host_type, monkeypatch):
    model = model_with(monkeypatch, "TABLE = [1]", "world.append(1)")
    host = host_type(model, stored(model), clock=stopped_clock)
    monkeypatch.setattr("failover.worlds.catalog.snapshots.Snapshot.is_intact", lambda self: 1 / 0)
    host.play(model.play)
    assert host.codec.restore(host.saved).state == [1]


@each_host
@pytest.mark.parametrize(("reading", "method"), [("now().timestamp()", "timestamp"), ("today()", "today")])
def test_a_tryout_reports_the_readings_that_room_clock_gets_wrong(host_type, reading, method, monkeypatch, caplog):
    model = model_with(monkeypatch, "from datetime import datetime", f"world.append(datetime.{reading})")
    with using_clock(stopped_clock):
        host_type(model, room_clock(model), clock=stopped_clock).play(model.play)
    assert f"model calls {method}()" in caplog.text


def test_a_huge_constant_is_compared_only_a_few_times(monkeypatch):
    host = OwnServer(stored(model_with(monkeypatch, "WORDS = bytearray(1_000_000)", "pass")))
    with mock.patch("failover.worlds.catalog.snapshots.Snapshot.is_intact") as is_intact:
        for _ in range(300):
            host.play(len)
    assert is_intact.call_count == 8


def test_an_unrelated_key_with_the_same_name_does_not_hide_a_skipped_global(monkeypatch, caplog):
    model = model_with(monkeypatch, *SKIPPED_STATE["SCORES"])
    server = OwnServer(stored(model))
    model.play(None)
    server.live.capture({"scores": []})
    assert "model.SCORES has changed" in caplog.text


def test_the_advice_for_an_uppercase_list_of_sockets_is_never_to_store_it(monkeypatch, caplog):
    model = model_with(monkeypatch, "import socket; CLIENTS = []", "with socket.socket() as s: CLIENTS.append(s)")
    OwnServer(stored(model)).play(model.play)
    assert re.findall(r"add (\w+)", caplog.text) == ["transient"]
    with pytest.raises(UsageError, match="remove stored"):
        OwnServer(stored(model), stored(model, "CLIENTS"))


def test_a_tryout_checks_an_unlisted_module_whose_globals_are_in_the_world(monkeypatch, caplog):
    model = model_with(monkeypatch, "players, scores = [], []", "scores.append(1)")
    module_of(monkeypatch, "import model", name="rules")
    server = OwnServer(clock=stopped_clock)
    model.players = server.state = server.live.restore(server.data)
    server.play(len)
    server.play(model.play)
    assert "model.scores has changed" in caplog.text


def test_a_tryout_ignores_a_clock_that_only_animates(monkeypatch, caplog):
    model = model_with(monkeypatch, "import pygame\ndef frame(): return pygame.time.get_ticks() % 4", "pass")
    OwnServer(model, clock=stopped_clock).play(lambda world: world.append(model.pygame.time.get_ticks()))
    assert caplog.messages == []
