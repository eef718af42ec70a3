"""What the author of a game with `state_types` sees: failed moves, errors with remedies, and small changes."""

import enum
import re
from dataclasses import dataclass, make_dataclass
from functools import partial

import pygame
import pytest

from failover import UsageError
from failover.rooms import Game, LocalRoom, adapter, transient
from failover.worlds.annotated.conversion import encode
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import collections, enum, itertools, socket, threading
import pygame

ids = itertools.count()
cache = {}
LEVEL = [0]

class Unit:
    made = 0

    def __init__(self, world):
        self.world = world
        self.health = 10

class Key:
    def __init__(self, name): self.name = name
    def __hash__(self): return hash(self.name)
    def __eq__(self, other): return self.name == other.name

class Ship(pygame.sprite.Sprite):
    def __init__(self, *groups):
        super().__init__(*groups)
        self.rect = pygame.Rect(0, 0, 4, 6)
        self.image = pygame.Surface(self.rect.size)

class Paddle(pygame.Rect):
    pass

class World:
    def __init__(self):
        self.target = None
        self.units = [Unit(self), Unit(self)]
        self.current = self.units[0]
        self.level = LEVEL

    def heal(self): pass

def score(): pass

class Team(enum.Enum):
    RED = 1
    def __init__(self, value): self.points = 0

GHOST = Unit([pygame.Rect(0, 0, 1, 1)])
"""


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, MODEL)


def local(model, *entries):
    game = game_of(model, *entries)
    room = LocalRoom(game, ["Ada"])
    return room, partial(room.send, 0, game.run)


@pytest.mark.parametrize(
    ("failure", "message"),
    [
        ("1 / 0", "ZeroDivisionError"),
        ("raise SystemExit", "SystemExit"),
        ("world.units[1].link = s = socket.socket(); s.close()", r"state.units\[1\].link is a socket"),
        ("world.plans = {'a': (x for x in [])}", r"state.plans\['a'\] is a generator"),
        ("world.d = collections.defaultdict(); world.d.default_factory = 0", "state.d has a default_factory"),
        ("pass\nfor _ in range(34): world.target = (world.target,)", "nested more than 32 deep"),
        ("world.heal = 1", "state.heal hides a method"),
        ("world.name = chr(0xD800)", "state.name is not valid Unicode"),
        ("world.gold = 1 << 70_000", "state.gold has more than 65,536 bits"),
        ("world.map = bytes(10_000_000)", "state is too large"),
        pytest.param(
            "world.map = [[] for _ in range(500_000)]", "more than 500,000 objects", marks=pytest.mark.slow
        ),
        ("k = Key(1); world.keys = {k, Key(2)}; k.name = 2", "set of Key whose keys have become equal"),
        ("k = Key(1); world.keys = {k}; del k.name", "cannot be loaded.*name"),
        ("world.target = GHOST; GHOST.health = 0", "state.target is the constant model.GHOST.* has changed"),
    ],
)
def test_a_failed_move_names_its_cause_and_changes_nothing_on_the_host(model, failure, message):
    host = Driver(game_of(model))
    assert host.move("run", code="world.current.health -= 1") is None
    assert re.search(message, host.move("run", code=f"world.current.health = 0; {failure}"))
    assert host.move("run", code="world.current.health -= 1") is None
    assert [unit.health for unit in host.state.units] == [8, 10]


def test_the_hosts_objects_are_shared_with_no_view_and_no_global(model):
    host = Driver(game_of(model))
    host.move("run", code="world.level[0] += 1")
    view = host.state
    view.current.health = 0
    host.move("run", code="world.level[0] += 1")
    assert (model.LEVEL, view.level, host.state.level, host.state.current.health) == ([0], [1], [2], 10)


def test_the_host_copies_a_global_that_a_move_puts_in_the_state(model):
    host = Driver(game_of(model))
    host.move("run", code="world.level = LEVEL")
    host.move("run", code="world.level.pop()")
    assert (model.LEVEL, host.state.level) == ([0], [])


@pytest.mark.parametrize(
    "change",
    [
        "GHOST.health = 0",
        "GHOST.new = 1; 1 / 0",
        "GHOST.world.pop()",
        "GHOST.world[0].x = 5",
        "Team.RED.points = 1",
    ],
)
def test_a_move_that_changes_a_constant_fails_and_is_undone(model, change):
    host = Driver(game_of(model))
    host.move("run", code="world.target = [GHOST, Team.RED]")
    assert host.move("run", code=change)
    assert host.move("run", code="world.current.health = 1") is None
    assert (vars(model.GHOST), model.Team.RED.points) == ({"world": [(0, 0, 1, 1)], "health": 10}, 0)


def test_a_key_is_found_even_if_its_hash_uses_a_rebuilt_attribute(model):
    room, run = local(model, transient(model.Key, "name", rebuild=lambda key: 7))
    run("world.keys = {Key(7): 1}")
    assert model.Key(7) in room.state.keys


def test_a_state_whose_keys_collide_is_committed_only_if_it_loads_in_time(model, monkeypatch):
    host = Driver(game_of(model))
    assert host.move("run", code="world.keys = set()") is None  # the first object of a class always gets a trial
    monkeypatch.setattr("failover.worlds.trials.TRIAL_TIME_SHARE", 0)
    assert host.move("run", code="world.keys = set(range(2000))") is None
    assert "takes more than" in host.move("run", code="world.keys = {n * (2**61 - 1) for n in range(2000)}")


def test_a_state_whose_adapter_cannot_load_it_is_never_committed(model):
    host = Driver(game_of(model, adapter(model.Key, dump=lambda key: key.name, load=lambda n: model.Key(1 // n))))
    assert host.move("run", code="world.key = Key(1)") is None
    assert "ZeroDivisionError" in host.move("run", code="world.key = Key(0)")
    assert host.state.key.name == 1


@pytest.mark.parametrize(
    "change",
    [
        "world.units[500].health = 1000",
        "world.target = world.units[500]",
        "world.target = Key(1)",
        "world.new = 1",
    ],
)
@pytest.mark.parametrize("sharing", ["pass", "world.alive = set(world.units[1::2])"])
def test_changing_one_attribute_sends_few_bytes_even_after_a_reload(model, change, sharing):
    host = Driver(game_of(model))
    host.move("run", code="world.units = [Unit(world) for _ in range(3000)]")
    host.move("run", code="for at, unit in enumerate(world.units): unit.x = at")
    host.move("run", code=sharing)
    assert host.move("run", code="1 / 0")

    (entry,) = host.change(["move", 1, "run", encode({"code": change})])
    assert len(entry) < 200


def test_one_error_lists_every_problem_and_its_last_line_fixes_them(model):
    code = (
        "world.ships = g = pygame.sprite.Group(); Ship(g); Ship(g); world.f = score; world.e = threading.Event()"
    )
    with pytest.raises(UsageError) as raised:
        local(model)[1](code)
    first, *problems, last = str(raised.value).splitlines()
    assert first == "state has 4 problems:"
    paths = ["state.ships", "state.f", "state.e", "state.ships.spritedict.<key>._Sprite__image"]
    assert [line.split()[1] for line in problems] == paths
    entries = last.partition("state_types: ")[2]
    assert (
        entries
        == 'pygame.sprite, model.score, transient(model.World, "e"), transient(pygame.sprite.Sprite, "image")'
    )

    room, run = local(model, *eval(entries))
    run(code)
    assert (len(room.state.ships), room.state.f, room.state.e) == (2, model.score, None)


def test_sprites_keep_their_groups_and_get_their_images_back(model):
    image = transient(model.Ship, "image", rebuild=lambda ship: pygame.Surface(ship.rect.size))
    room, run = local(model, pygame.sprite, image, transient(pygame.sprite.Sprite, "image"))
    run("world.groups = [pygame.sprite.Group(), pygame.sprite.LayeredUpdates()]")
    run("Ship(*world.groups); world.target = Ship(*world.groups)")
    run("world.target.kill(); world.paddle = Paddle(1, 2, 3, 4); world.paddle.world = world")
    view = room.view(0)
    (ship,) = view.groups[1]
    assert (ship.groups(), ship.image.get_size()) == (view.groups, (4, 6))
    assert (type(view.paddle), view.paddle.bottom, view.paddle.world) == (model.Paddle, 6, view)


def test_transient_takes_several_names(model):
    room, run = local(model, transient(model.World, "first", "second"))
    run("world.first = world.second = open; world.third = 3")
    view = room.view(0)
    assert (view.first, view.second, view.third) == (None, None, 3)
    with pytest.raises(UsageError, match="only as rebuild="):
        transient(model.World, "first", list)


def test_a_failing_rebuild_fails_a_test_but_is_only_logged_in_a_real_room(model, caplog):
    broken = transient(model.Unit, "health", rebuild=lambda unit: 1 / 0)
    with pytest.raises(UsageError, match=r"Unit\.health cannot be rebuilt: ZeroDivisionError"):
        local(model, broken)
    assert Driver(game_of(model, broken)).state.current.health is None
    assert caplog.text.count("cannot rebuild Unit.health") == 1


@pytest.mark.parametrize(
    ("code", "name"),
    [("Unit.made += 1", "model.Unit.made"), ("next(ids)", "model.ids"), ("cache[len(cache)] = 1", "model.cache")],
)
def test_changing_a_global_or_a_class_fails_a_test_unless_it_is_declared(model, code, name):
    with pytest.raises(UsageError, match=f"{name} has changed") as raised:
        local(model)[1](code)
    local(model, eval(re.search(r"transient\(.*\)", str(raised.value))[0]))[1](code)


def test_the_values_of_a_listed_table_keep_their_identity(model):
    model.CARDS = [model.Unit(None)]
    model.EFFECTS = {1: lambda: 0}
    room, run = local(model, {"CARDS": model.CARDS, "EFFECTS": model.EFFECTS})
    run("world.hand = [CARDS[0], EFFECTS[1]]")
    assert room.state.hand == [model.CARDS[0], model.EFFECTS[1]]


def test_each_attribute_that_holds_the_same_image_is_reported(model):
    with pytest.raises(UsageError, match=r"(?s)state\.image is.*state\.frames\[0\] is"):
        local(model)[1]("world.image = pygame.Surface((1, 1)); world.frames = [world.image]")


def test_a_local_room_reloads_the_state_after_every_call(model):
    room, run = local(model)
    run("world.level = LEVEL; world.target = GHOST")
    room.state.current.health = 3
    run("world.found = [world.level is LEVEL, world.target is GHOST, world.units[0].health]")
    assert room.state.found == [False, True, 3]


@dataclass
class Piece:
    row: int


class King(Piece):
    pass


class Tile(enum.IntEnum):
    WALL = 1


def annotated(annotation, state, **attributes):
    class Rules(Game[annotation]):
        id = "org.example.annotated"
        min_players = 1

        def setup(self, ctx):
            return state

    return LocalRoom(type("Rules", (Rules,), attributes), ["Ada"])


def test_a_game_without_state_types_is_told_all_of_its_problems_and_the_line_to_add():
    board = make_dataclass("Board", [("pieces", list[Piece]), ("tile", int), ("name", str)])
    state = board([Piece(0), King(1), King(2)], Tile.WALL, 5)
    state.extra = state.other = 1
    with pytest.raises(UsageError) as raised:
        annotated(board, state)
    _, *problems, advice = str(raised.value).splitlines()
    paths = ["state.extra", "state.other", "state.pieces[1]", "state.tile", "state.name"]
    assert [line.split()[1] for line in problems] == paths
    assert "subclass" in problems[2] and "subclass" in problems[3]
    assert advice.endswith("state_types = [Board, Tile, Piece, King]")
    assert annotated(board, state, state_types=[Tile, Piece, King]).state == state


def test_a_plain_class_a_cycle_and_a_shared_object_all_point_to_state_types(model, caplog):
    for annotation, state in [(model.World, None), (dict, {"world": model.World()})]:
        with pytest.raises(UsageError, match=r"state_types = \[model\]"):
            annotated(annotation, state)
    annotated(list[Piece], [Piece(0)] * 2)
    assert "state_types = [Piece]" in caplog.text
    cycle = []
    cycle.append(cycle)
    with pytest.raises(UsageError, match=r"state_types = \[\]"):
        annotated(list, cycle)
    state = annotated(list, cycle, state_types=[]).state
    assert state[0] is state


@pytest.mark.parametrize("own", [["solid", "liquid"], 3, {"wall": Tile}, Tile, list(Tile), lambda self: []])
def test_state_types_that_list_nothing_are_reported(own):
    with pytest.raises(UsageError, match="state_types must be a list of modules and classes"):
        annotated(list, [], state_types=own)


def test_a_wrong_entry_is_named(model):
    with pytest.raises(UsageError, match=r"state_types can list .* got 'pieces'"):
        local(model, "pieces")
