"""pygame's groups do not grow, and a test warns about what an adapter loses."""

import re
import warnings

import pygame
import pytest

from failover.rooms import LocalRoom, adapter, transient
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import pygame

class Bullet(pygame.sprite.DirtySprite):
    def __init__(self, groups):
        super().__init__(*groups)
        self.rect = pygame.Rect(0, 0, 2, 2)

class Camera(pygame.sprite.LayeredUpdates):
    pass

class Purse:
    def __init__(self, coins=()):
        self.coins = list(coins)
        self.history = {"spent": []}
        self.area = pygame.Rect(0, 0, 1, 1)

class World:
    def __init__(self):
        self.purse = Purse()
"""


@pytest.fixture
def model(monkeypatch):
    return module_of(monkeypatch, MODEL)


@pytest.mark.parametrize("group", ["Camera", "pygame.sprite.LayeredUpdates", "pygame.sprite.LayeredDirty"])
def test_killed_sprites_leave_nothing_in_the_state_or_on_the_host(model, group):
    host = Driver(game_of(model, pygame.sprite))
    assert host.move("run", code=f"world.groups = [{group}(), {group}()]") is None
    empty = host.room.game
    assert host.move("run", code="for _ in range(9): Bullet(world.groups).kill()") is None
    assert host.room.game == empty
    assert host.move("run", code="assert [each.lostsprites for each in world.groups] == [[], []]") is None
    host.state.groups[1].draw(pygame.Surface((4, 4)))


def messages(recorded):
    return [str(each.message) for each in recorded]


def play(model, code, *entries):
    game = game_of(model, adapter(model.Purse, dump=lambda purse: purse.coins, load=model.Purse), *entries)
    room = LocalRoom(game, ["Ada"])
    for _ in range(2):
        room.send(0, game.run, code)


@pytest.mark.parametrize("change", ["history['spent'].append(1)", "area.x = 5", "owner = world"])
def test_an_attribute_that_an_adapter_loses_is_reported_once_until_it_is_declared(model, recwarn, change):
    warnings.simplefilter("always")
    play(model, f"world.purse.{change}")
    (warning,) = messages(recwarn)
    assert "does not restore Purse." + re.match(r"\w+", change)[0] in warning
    play(model, f"world.purse.{change}", eval(re.search(r"transient\(.*\)", warning)[0]))
    assert messages(recwarn) == [warning]


def test_a_complete_adapter_gets_no_warning(model, recwarn):
    play(model, "world.purse.coins += [float('nan'), world, {Purse(): 1}, Purse([1])]")
    assert messages(recwarn) == []


def test_a_class_with_its_own_equality_decides_what_matters(model, recwarn):
    model.Purse.__eq__ = lambda self, other: self.coins == other.coins
    play(model, "world.purse.history['spent'].append(1)")
    assert messages(recwarn) == []


@pytest.mark.parametrize("owner", ["world", "world.purse"])
def test_a_hidden_physics_space_is_reported_once(model, recwarn, owner):
    entries = transient(model.World, "space"), transient(model.Purse, "space")
    play(model, f"import pymunk; {owner}.space = pymunk.Space()", *entries)
    (warning,) = messages(recwarn)
    assert "Space loses its contacts" in warning
