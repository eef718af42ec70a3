"""The new types of Python 3.15 survive a host migration."""

import pytest

from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
EMPTY = sentinel("EMPTY")

class Item:
    pass

ITEMS = frozendict(key=Item())

class World:
    def __init__(self):
        self.prices = frozendict(ore=1)
        self.bag = [EMPTY, ITEMS["key"]]
"""


@pytest.mark.python315
async def test_the_next_host_has_the_frozendicts_and_the_constants(party, monkeypatch):
    model = module_of(monkeypatch, MODEL)
    game = game_of(model, {"ITEMS": model.ITEMS})
    ada, ben, _ = await party.match(game)
    await ben.room.send(game.run, "world.prices |= {'ore': 2}")
    await ada.crash()
    await ben.room.send(game.run, "world.prices |= {'hat': world.bag.index(ITEMS['key'])}")
    assert repr(ben.room.view.prices) == "frozendict({'ore': 2, 'hat': 1})"
    assert ben.room.view.bag[0] is model.EMPTY
