"""`stored` makes variables a part of the state, and `room_clock` gives a model the room's time."""

import datetime
import re
import time
from contextlib import suppress
from functools import partial

import pytest

from failover import UsageError, WrongVersion
from failover.rooms import LocalRoom, room_clock, stored
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.migration import migrated
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import schema_of
from failover.worlds import World
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
class Bullet:
    count = 0
    def __init__(self):
        Bullet.count += 1
        self.id = Bullet.count
        flying.append(self)

class Board:
    turn = 0

class World:
    def __init__(self): self.last = Bullet()

flying = []
BOARD = Board()
"""
FIRE = "world.last = Bullet()"


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, MODEL)


def shooter(model, *entries, **attributes):
    return game_of(model, stored(model.Bullet, "count"), stored(model), *entries, **attributes)


def local(game):
    room = LocalRoom(game, ["Ada"])
    return room, partial(room.send, 0, game.run)


def test_each_match_has_its_own_values_and_a_failed_move_changes_none(model):
    game = shooter(model)
    first, run_first = local(game)
    run_first(FIRE)
    second, run_second = local(game)
    with pytest.raises(ZeroDivisionError):
        run_first(f"{FIRE}; 1 / 0")
    run_first(FIRE)
    run_second(FIRE)
    assert (first.state.last.id, second.state.last.id) == (3, 2)
    assert (model.Bullet.count, model.flying) == (0, [])

    run_first("ctx.end(None)")
    first.rematch()
    assert first.state.last.id == 1


def test_variables_share_objects_with_the_state_and_a_view_can_read_them(model):
    room, run = local(shooter(model, view=lambda self, world, player: [each.id for each in model.flying]))
    run(FIRE)
    room.state.last.id = 20
    run(FIRE)
    assert room.view(0) == [1, 20, 3]


def test_an_uppercase_variable_is_no_constant_if_it_is_stored(model):
    room, run = local(shooter(model, stored(model, "BOARD")))
    run("BOARD.turn += 1; world.board = BOARD")
    run("BOARD.turn += 1")
    assert (room.state.board.turn, model.BOARD.turn) == (2, 0)


def test_a_variable_that_cannot_be_stored_is_named(model):
    _, run = local(shooter(model))
    with pytest.raises(UsageError, match=r"model\.flying\[1\] is a generator"):
        run("flying.append(each for each in ())")


def test_saved_variables_follow_a_renamed_module_and_migrate_can_change_them(model, monkeypatch):
    def migrate(self, world, version):
        renamed.Bullet.count += 10

    room, run = local(shooter(model))
    run(FIRE)
    renamed = module_of(monkeypatch, MODEL + "score = 7", "arena")
    schema = schema_of(shooter(renamed, version=2, migrate=migrate))
    with schema.reading(migrated(schema, room._room)) as world:
        assert (renamed.Bullet.count, renamed.flying[-1], renamed.score) == (12, world.last, 7)


def test_a_module_that_has_imported_a_stored_list_sees_the_same_one(model, monkeypatch):
    model.radar = module_of(monkeypatch, "from model import flying", "radar")
    room, run = local(shooter(model))
    run("world.seen = len(radar.flying)")
    assert (room.state.seen, model.radar.flying) == (1, [])
    with pytest.warns(match=r'add stored\(radar, "flying"\)'):
        run("radar.flying = [1]")


@pytest.mark.parametrize(("ending", "expected"), [("pass", 1), ("1 / 0", 2)])
def test_an_import_that_is_rebound_together_with_its_stored_list_still_follows_it(
    model, monkeypatch, ending, expected
):
    model.radar = module_of(monkeypatch, "from model import flying", "radar")
    room, run = local(shooter(model))
    with suppress(ZeroDivisionError):
        run(f"import model; radar.flying = model.flying = []; {ending}")
    run("radar.flying.append(1); world.seen = len(flying)")
    assert (room.state.seen, model.radar.flying) == (expected, [])


def test_a_whole_modules_variables_may_differ_between_runs(model, caplog):
    model.font = None
    room, _ = local(shooter(model))
    del model.font
    model.score = 0
    schema = schema_of(shooter(model))
    saved = migrated(schema, room._room)
    data, _ = schema.new_working_copy().edit(saved_world(saved), lambda world: None)
    assert "model.font" in schema.load_world(schema.with_state(saved, data)).variables
    assert "saved without model.score" in caplog.text


def test_a_saved_constant_keeps_its_identity_when_it_becomes_a_stored_variable(model):
    room, run = local(shooter(model))
    run("world.board = BOARD")
    schema = schema_of(shooter(model, stored(model, "BOARD")))
    with schema.reading(migrated(schema, room._room)) as world:
        assert world.board is model.BOARD


def test_only_a_new_version_drops_a_stored_variable(model, caplog):
    room, _ = local(shooter(model))
    outdated = game_of(model, stored(model), stored(model.Board, "count"))
    with pytest.raises(WrongVersion, match=r"model\.Bullet\.count"):
        migrated(schema_of(outdated), room._room)

    schema = schema_of(game_of(model, version=2))
    assert schema.load(migrated(schema, room._room)).last.id == 1
    assert "dropped 'model.Bullet.count'" in caplog.text


CLOCKS = {
    "import time": "time.time()",
    "import time as clock": "clock.perf_counter_ns() / 1e9",
    "from time import monotonic": "monotonic()",
    "import time; read = lambda clock=time.time: clock()": "read()",
    "import time\nclass Fuse: read = time.time": "Fuse().read()",
    "import pygame": "pygame.time.get_ticks() / 1000",
    "from pygame import time": "time.get_ticks() / 1000",
    "import datetime": "(datetime.datetime.now() - datetime.datetime(2000, 1, 1)).total_seconds()",
    "from datetime import datetime": "(datetime.utcnow() - datetime(2000, 1, 1)).total_seconds()",
}


@pytest.mark.parametrize("imports", CLOCKS)
def test_the_rules_and_the_drawing_code_read_the_rooms_clock(monkeypatch, imports):
    model = module_of(monkeypatch, f"{imports}\nWorld = list\ndef now(): return {CLOCKS[imports]}")
    room, run = local(game_of(model, room_clock(model)))
    room.advance(3)
    run("world.append(now())")
    room.advance(2)
    assert (room.view(0), model.now()) == ([3], 5)
    assert time.time() > 1e9


def test_a_dataclass_takes_its_default_from_the_rooms_clock(monkeypatch):
    source = """
    import time
    from dataclasses import dataclass, field
    from datetime import datetime

    @dataclass
    class World:
        seconds: float = field(default_factory=time.time)
        moment: datetime = field(default_factory=datetime.now)
    """
    model = module_of(monkeypatch, source)
    room, _ = local(game_of(model, room_clock(model)))
    assert model.World().seconds > 1e9  # the program has not read a room yet
    assert vars(room.state) == {"seconds": 0, "moment": datetime.datetime(2000, 1, 1)}
    assert isinstance(room.state.moment, model.datetime)


def test_readings_that_predate_the_rooms_clock_are_reported(monkeypatch, caplog):
    model = module_of(monkeypatch, "import time; World = list; started = time.time()")
    saved = schema_of(game_of(model)).store(RoomState(version=1, match=1), World([model.started]))
    schema_of(game_of(model, room_clock(model))).new_working_copy().prepare(saved_world(saved))
    assert "model.started holds the system's time" in caplog.text
    assert "convert such readings in migrate" in caplog.text


def test_mistaken_entries_are_explained(model):
    with pytest.raises(UsageError, match=r"room_clock\(model\) found no clock"):
        local(shooter(model, room_clock(model)))
    with pytest.raises(UsageError, match="the module of your game"):
        room_clock(time)
    with pytest.raises(UsageError, match=r'as in stored\(Bullet, "count"\)'):
        stored(model.Bullet.count)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    "reading",
    [
        "time.time() + 600",
        "int(time.time() * 1000)",
        "time.monotonic_ns()",
        "datetime.datetime.now()",
        "pygame.time.get_ticks()",
    ],
)
def test_storing_the_system_clock_warns_but_only_reading_it_does_not(monkeypatch, reading):
    model = module_of(monkeypatch, "import datetime, time, pygame\nWorld = list")
    _, run = local(game_of(model))
    run("world.append(time.time() - time.time())")
    with pytest.warns(match=r"add room_clock\(model\) to state_types"):
        run(f"world.append({reading})")
    _, run = local(game_of(model, room_clock(model)))
    run(f"world.append({reading})")


ATTRS = "import attrs\n@attrs.define\nclass Bomb: at: float = attrs.Factory({})\nread = lambda: Bomb().at"
MISSED_READINGS = {
    "timestamp": ("read = lambda: {}", "datetime.now().timestamp()", "datetime.now(timezone.utc).timestamp()"),
    "today": ("read = lambda: {}.second", "datetime.today()", "datetime.now()"),
    "attrs": (ATTRS, "time.time", "lambda: time.time()"),
    "inner import": ("read = {}", "lambda: __import__('time').time()", "lambda: time.time()"),
}


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", MISSED_READINGS)
def test_a_reading_that_room_clock_misses_gets_advice_that_works(monkeypatch, name):
    template, mistake, remedy = MISSED_READINGS[name]

    def time_seven_seconds(expression):
        imports = "import time\nfrom datetime import datetime, timezone\nWorld = list\n"
        model = module_of(monkeypatch, imports + template.format(expression))
        room, run = local(game_of(model, room_clock(model)))
        for _ in range(2):
            run("world.append(read())")
            room.advance(7)
        return room.state[1] - room.state[0]

    with pytest.warns(match=re.escape(remedy)):
        time_seven_seconds(mistake)
    assert time_seven_seconds(remedy) == 7
