"""What the rules keep outside the state is stored or reported, and what the drawing code keeps is left alone."""

import re
import sys
import threading

import pygame
import pytest

from failover import UsageError
from failover.rooms import LocalRoom, static, stored, transient
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import schema_of
from failover.worlds.catalog.snapshots import Snapshot
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

pytestmark = pytest.mark.filterwarnings("error")

MODEL = """
import numpy, pygame
import library, store
from random import shuffle

class Item:
    def __init__(self): self.phase = self.price = 0

class World:
    def __init__(self):
        self.bag = [GRASS]
        shuffle([1, 2, 3])

GRASS, WATER, torch = Item(), Item(), Item()
tiles = [Item() for _ in range(2000)]
dice = {"shuffle": shuffle}
manager = store.Manager()
"""
STORE = """
import random
rng = random.Random()
parts = {}
LEVEL = [0]

class Manager:
    made = 0
    def __init__(self): self.turn = 0
"""


@pytest.fixture
def model(monkeypatch, tmp_path):
    module_of(monkeypatch, STORE, "store")
    module_of(monkeypatch, "cache = {}; entities = []", "library").__file__ = str(
        tmp_path / "site-packages/library.py"
    )
    return module_of(monkeypatch, MODEL)


def play(model, *statements, entries=()):
    game = game_of(model, *entries)
    room = LocalRoom(game, ["Ada"])
    for each in statements:
        room.send(0, game.run, each)
    return room


def pasted(warnings, pattern):
    (warning,) = warnings
    assert warning.filename == __file__
    return eval(re.search(pattern, str(warning.message))[0], sys.modules | {"stored": stored})


@pytest.mark.parametrize(
    "code",
    [
        "shuffle([1, 2, 3])",
        "store.rng.random()",
        "library.cache['key'] = [1]",
        "tiles[0] = Item()",
        "GRASS.image = pygame.Surface((1, 1))",
        "world.bag += tiles[:3]",
        "world.bag += list(numpy.zeros((2, 2)))",
    ],
)
def test_harmless_code_raises_no_alarm(model, code, recwarn):
    play(model, code)
    assert not recwarn


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "value"),
    [
        ("store.parts[len(store.parts)] = Item()", "len(store.parts)"),
        ("store.Manager.made += 1", "store.Manager.made"),
        ("library.entities.append(Item())", "len(library.entities)"),
    ],
)
def test_a_change_outside_the_state_warns_once_with_an_entry_that_stores_it(model, change, value):
    with pytest.warns(match="the next host would not have") as warnings:
        play(model, change, change)
    room = play(model, change, change, f"world.found = {value}", entries=[pasted(warnings, r"stored\(.*?\)")])
    assert (room.state.found, eval(value, vars(model))) == (4, 2)


@pytest.mark.parametrize(("name", "change"), [("manager", "manager.turn += 1"), ("tiles", "tiles[-1].price += 1")])
def test_any_change_to_the_games_data_in_a_listed_module_is_an_error(model, name, change):
    with pytest.raises(UsageError, match=rf"model\.{name} has changed"):
        play(model, change)
    play(model, change, entries=[transient(model, name)])


def test_a_change_inside_a_librarys_object_only_warns(model):
    exec("class Cache: hits = 0", vars(model.library))
    model.paths = model.library.Cache()
    with pytest.warns(match=r"model\.paths has changed"):
        play(model, "paths.hits += 1")


def test_a_module_that_only_a_function_imports_is_watched(model, monkeypatch):
    module_of(monkeypatch, "total = 0", "scores")
    exec("def score():\n import scores\n scores.total += 1", vars(model))
    with pytest.warns(match=r"scores\.total has changed"):
        play(model, "score()")


@pytest.mark.slow
@pytest.mark.parametrize("item", ["store.KEY", "store.ITEMS['key']", "torch"])
def test_a_global_that_would_lose_its_identity_warns_with_an_entry_that_keeps_it(model, item):
    model.store.KEY = model.Item()
    model.store.ITEMS = {"key": model.Item()}
    moves = f"world.bag.append({item})", f"world.found = {item} in world.bag"
    with pytest.warns(match="stored as a copy") as warnings:
        assert not play(model, *moves).state.found
    assert play(model, *moves, entries=[pasted(warnings, r"\{.*\}")]).state.found


def test_a_real_host_logs_that_warning_and_keeps_the_global_as_before(model, caplog):
    model.store.KEY = model.Item()
    host = Driver(game_of(model))
    host.move("run", code="world.bag.append(store.KEY)")
    host.move("run", code="world.found = store.KEY in world.bag")
    assert host.state.found and caplog.text.count('{"KEY": store.KEY}') == 1


def test_the_host_copies_a_list_from_a_module_that_is_not_listed(model):
    host = Driver(game_of(model))
    host.move("run", code="world.level = store.LEVEL")
    host.move("run", code="world.level.pop()")
    assert (model.store.LEVEL, host.state.level) == ([0], [])


@pytest.mark.parametrize(
    "code",
    [
        "world.board = numpy.zeros((2, 2)); world.row = world.board[0]",
        "world.a = Item(); world.a.__dict__ = vars(world)",
    ],
)
def test_shared_memory_warns(model, code):
    with pytest.warns(match="after loading"):
        play(model, code)


def test_unchanged_globals_are_not_copied_again(model, monkeypatch):
    game = game_of(model)
    room = LocalRoom(game, ["Ada"])
    copied = []
    monkeypatch.setattr(Snapshot, "_walk", lambda snapshot: copied.append(snapshot.root))
    room.send(0, game.run, "world.turn = 1")
    assert copied == []


def draw(item):
    item.image = pygame.Surface((2, 2))
    item.rect = item.image.get_rect()


def test_drawing_code_keeps_its_images_and_counters_on_constants(model):
    host = Driver(game_of(model))
    for code in ("world.turn = 1", "world.bag.append(WATER)", "world.turn = 2"):
        for item in (model.GRASS, model.WATER):
            draw(item)
            item.phase += 1
        assert host.move("run", code=code) is None

    assert "has changed" in host.move("run", code="GRASS.price = 5")
    grass = model.GRASS
    assert (grass.price, grass.phase, grass.rect.size, grass.image.get_size()) == (0, 3, (2, 2), (2, 2))


def test_drawing_code_may_run_in_the_middle_of_a_move(model):
    def frame():
        draw(model.GRASS)
        model.GRASS.phase += 1

    host = Driver(game_of(model))
    model.GRASS.phase += 1
    model.renderer = threading.Thread(target=frame)
    assert host.move("run", code="renderer.start(); renderer.join()") is None
    assert (model.GRASS.phase, model.GRASS.rect.size) == (2, (2, 2))


def test_the_rules_cannot_change_a_constant_before_it_enters_the_state(model):
    host = Driver(game_of(model))
    assert host.move("run", code="WATER.price = 5") is None
    assert "has changed" in host.move("run", code="world.bag.append(WATER)")


def test_a_change_to_a_constant_that_leaves_the_state_excuses_no_other(model):
    host = Driver(game_of(model))
    assert host.move("run", code="world.bag.append(WATER)") is None
    assert host.move("run", code="world.bag.pop().price = 5") is None
    assert "has changed" in host.move("run", code="GRASS.price = 5")
    assert (model.GRASS.price, model.WATER.price) == (0, 5)


@pytest.mark.parametrize("is_static", [False, True])
def test_a_new_hosts_first_move_leaves_the_constants_unchanged_if_it_fails(model, is_static):
    entries = [static(model.World, "bag")] * is_static
    room = play(model, entries=entries)._room
    store = schema_of(game_of(model, *entries)).new_working_copy()
    with pytest.raises(ZeroDivisionError):
        store.edit(saved_world(room), lambda world: exec("GRASS.price = 5; 1 / 0", vars(model)))
    assert model.GRASS.price == 0


def test_a_test_reports_a_change_to_an_attribute_that_the_drawing_code_also_changes(model):
    game = game_of(model)
    room = LocalRoom(game, ["Ada"])
    model.GRASS.phase += 1
    with pytest.raises(UsageError, match=r"model\.GRASS has changed"):
        room.send(0, game.run, "GRASS.phase += 1")


def test_many_global_cards_get_one_warning_and_one_entry(model):
    vars(model).update({name: model.Item() for name in "abcde"})
    moves = "world.bag += [a, b, c]", "world.bag.append(d)", "world.bag.remove(a); world.bag.remove(d)"
    with pytest.warns(match="globals such as") as warnings:
        play(model, *moves[:2])
    assert play(model, *moves, entries=[pasted(warnings, r"\{.*\}")]).state.bag == [model.GRASS, model.b, model.c]


@pytest.mark.slow
@pytest.mark.parametrize("change", ["hero['hp'] -= 1", "shots.append([hero['image'], 3])", "hero['at'].x = 1"])
def test_an_image_does_not_hide_a_change_beside_it(model, change):
    model.hero = {"hp": 9, "image": pygame.Surface((1, 1)), "at": pygame.Vector2()}
    model.shots = []
    with pytest.raises(UsageError, match="has changed"):
        play(model, change)


def test_drawing_code_keeps_only_its_own_keys_in_a_constant_dict(model):
    orc = model.orc = {"hp": 9}
    host = Driver(game_of(model, {"MONSTERS": [orc]}))
    orc.update(image=pygame.Surface((1, 1)), frame=1)
    assert host.move("run", code="world.bag.append(orc)") is None
    assert "has changed" in host.move("run", code="orc['hp'] -= 1; orc['shadow'] = orc['image']")
    assert (orc["hp"], orc["frame"], orc["shadow"]) == (9, 1, orc["image"])


@pytest.mark.parametrize("change", ["bags[1]['key'] = bags[0].pop('key')", "bags[0]['map'] = bags[0].pop('map')"])
def test_moving_a_key_is_a_change(model, change):
    model.bags = [{"map": 1, "key": 1}, {"map": 1}]
    with pytest.raises(UsageError, match=r"model\.bags has changed"):
        play(model, change)


def test_an_image_can_be_attached_together_with_other_data(model):
    host = Driver(game_of(model))
    assert host.move("run", code="GRASS.frames = [(pygame.Surface((1, 1)), 100)]") is None


@pytest.mark.parametrize("method", ["__eq__", "__getattr__"])
def test_a_class_that_resists_inspection_does_not_stop_the_game(model, method):
    def fail(cls, other):
        raise KeyError(other)

    odd = type("Meta", (type,), {method: fail})("Odd", (), {"__module__": "store"})
    vars(model.store).update(Odd=odd, odd=odd(), odds=[odd()])
    assert play(model, "world.turn = 1").state.turn == 1
