"""A pydantic model's private attributes behave like those of any other class."""

from importlib.util import find_spec

import pytest

from failover import UsageError
from failover.hosting.save_queue import SaveQueue
from failover.hosting.world import Keeper
from failover.rooms import LocalRoom, static, transient
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import selectors
from pydantic import BaseModel, PrivateAttr

def deal():
    return [1, 2]

class Seat(BaseModel):
    name: str = "Ada"
    {}

class World(BaseModel):
    seat: Seat = Seat()
"""
HAND_AND_TOOL = "_hand: list = []; _tool: object = PrivateAttr(default_factory=selectors.SelectSelector)"


@pytest.fixture
def model_with(require, monkeypatch):
    require(find_spec("pydantic"), "needs the `frameworks` extra")
    return lambda attributes: module_of(monkeypatch, MODEL.format(attributes))


def saved(world, *entries):
    saves = SaveQueue(None, lambda: None)
    keeper = Keeper("attach", entries, 1, None, lambda: 0.0)
    keeper.load(saves)
    keeper.save(world, saves)
    return keeper.seal(saves.world)


def loaded(sealed, *entries, migrate=None):
    keeper = Keeper("attach", entries, 2 if migrate else 1, migrate, lambda: 0.0)
    fitted, _ = keeper.fit(sealed, is_from_peer=False, is_droppable=True)
    return keeper.load(SaveQueue(sealed, lambda: None), lambda _: fitted)


@pytest.mark.parametrize("before", ["", "_old: int = 1"])
def test_a_new_attribute_gets_its_default(model_with, before):
    old = model_with(before)
    sealed = saved(old.Seat(), old)
    seat = loaded(sealed, model_with("_old: int = 1; _lies: int = 0; _hand: list = [(0, 1)]"))
    seat._lies += 1
    assert (seat._old, seat._lies, seat._hand) == (1, 1, [(0, 1)])


def test_a_new_attribute_with_a_computed_default_is_left_to_a_migration(model_with):
    def migrate(seat, version):
        seat._hand = [3]
        return seat

    old = model_with("")
    sealed = saved(old.Seat(), old)
    new = model_with("_hand: list = PrivateAttr(default_factory=deal)")
    assert not hasattr(loaded(sealed, new), "_hand")
    assert loaded(sealed, new, migrate=migrate)._hand == [3]


@pytest.mark.parametrize("rebuild", [None, lambda seat: len(seat._hand)])
def test_the_advice_names_one_attribute_and_keeps_the_others(model_with, rebuild):
    model = model_with(HAND_AND_TOOL)
    seat = model.Seat()
    seat._hand.append(7)
    with pytest.raises(UsageError, match=r'transient\(model.Seat, "_tool"'):
        saved(seat, model)
    entries = model, transient(model.Seat, "_tool", rebuild=rebuild)
    copy = loaded(saved(seat, *entries), *entries)
    assert (copy._hand, copy._tool) == ([7], 1 if rebuild else None)
    assert isinstance(seat._tool, model.selectors.SelectSelector)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("is_static", [False, True])
def test_a_room_keeps_the_stored_attributes_and_resets_the_transient_ones(model_with, is_static):
    model = model_with("_hand: list = []; _shown: int = 0")
    game = game_of(model, transient(model.Seat, "_shown"), *[static(model.World, "seat")] * is_static)
    room = LocalRoom(game, ["Ada"])
    room.send(0, game.run, "world.seat._hand.append(7); world.seat._shown = 5")
    room.send(0, game.run, "assert (world.seat._hand, world.seat._shown) == ([7], 0)")
