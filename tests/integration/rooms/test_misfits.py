"""A player whose classes do not fit the room gets a clear message, and the others play on."""

import pygame
import pytest

from failover import WrongVersion
from failover.rooms import RoomClosed, adapter
from failover.rooms.rules.migration import check_readable, migrated
from failover.rooms.rules.schema import schema_of
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
import enum
from dataclasses import dataclass

class Side(enum.Enum):
    RED = 1
    BLUE = 2

class Dragon:
    pass

@dataclass
class World:
    side: Side = Side.RED
    turn: int = 0

    def __post_init__(self):
        return
"""


@pytest.fixture
def edited(monkeypatch):
    return lambda old="", new="": module_of(monkeypatch, MODEL.replace(old, new))


async def start(party, game, other_game):
    ada, _ = await party.lobby(game, ["Ada", "Ben"])
    cyn = await party.open(other_game, "Cyn", ada.room.code)
    await ada.room.start()
    return ada, cyn


async def closing_reason(laptop):
    await laptop.until(lambda room: (room.view, room.is_closed)[1])
    (closed,) = laptop.seen(RoomClosed)
    assert closed.cause == "refused"
    assert "same release" in closed.reason and "migrat" not in closed.reason
    return closed.reason


async def test_a_player_who_joined_in_the_lobby_is_notified_when_the_match_starts(party, edited):
    game = game_of(edited())
    ada, cyn = await start(party, game, game_of(edited("return", "self.shield = 1")))
    assert "lacks World.shield" in await closing_reason(cyn)
    await ada.room.send(game.run, "world.turn += 1")


@pytest.mark.parametrize(
    ("name", "code", "attributes"),
    [
        ("Dragon", "world.boss = Dragon()", {}),
        ("BLUE", "world.side = Side.BLUE", {}),
        ("BLUE", "world.side = Side.BLUE", {"state_types": None}),
    ],
)
async def test_a_misfit_can_first_appear_during_a_match(party, edited, name, code, attributes):
    game = game_of(edited(), **attributes)
    ada, cyn = await start(party, game, game_of(edited(name, "__other__"), **attributes))
    await ada.room.send(game.run, "world.turn += 1")
    await cyn.until(lambda room: room.view and room.view.turn == 1)
    await ada.room.send(game.run, code)
    await closing_reason(cyn)
    await ada.room.send(game.run, "world.turn += 1")
    assert (ada.room.view.turn, cyn.room.view.turn) == (2, 1)


@pytest.mark.parametrize(("name", "expected"), [("Dragon", 0), ("Wyrm", 2)])
async def test_a_state_with_nothing_new_is_not_loaded_for_the_check(party, edited, monkeypatch, name, expected):
    game = game_of(edited())
    other_game = game_of(edited("Dragon", name))
    loads = []
    monkeypatch.setattr(schema_of(other_game), "load_world", lambda room, **_: loads.append(room))
    ada, _ = await start(party, game, other_game)
    for _ in range(10):
        await ada.room.send(game.run, "world.turn += 1")
    assert len(loads) == expected


async def test_a_computer_whose_adapter_fails_raises_a_public_error_and_does_not_host(party, edited):
    model = edited()
    game = game_of(model, adapter(model.Dragon, dump=lambda _: 0, load=lambda _: model.Dragon()))
    broken = game_of(model, adapter(model.Dragon, dump=lambda _: 0, load=lambda _: 1 / 0))
    ada, cyn = await start(party, game, broken)
    await ada.room.send(game.run, "world.boss = Dragon()")
    with pytest.raises(WrongVersion, match="Dragon that cannot be loaded"):
        await cyn.until(lambda room: hasattr(room.view, "boss"))

    await ada.until(lambda room: all(each.votes for each in room._link.member.status().members))
    await ada.room._link.member.hand_over(cyn.room._link.id)
    await cyn.until(lambda room: room.is_closed)
    await ada.room.send(game.run, "world.turn += 1")
    assert ada.room.view.turn == 1


def imitate_classic_pygame(monkeypatch):
    def init(self):
        self._Sprite__g = set()

    monkeypatch.delattr(pygame, "IS_CE")
    monkeypatch.delattr(pygame.sprite.Sprite, "rect")
    monkeypatch.delattr(pygame.sprite.Sprite, "image")
    monkeypatch.setattr(pygame.sprite.Sprite, "__init__", init)


@pytest.mark.parametrize("check", [check_readable, migrated])
def test_a_computer_with_plain_pygame_is_advised_to_install_pygame_ce(edited, monkeypatch, check):
    host = Driver(game_of(edited(), pygame.sprite))
    assert host.move("run", code="import pygame; world.ship = pygame.sprite.Sprite()") is None
    check(schema_of(game_of(edited("Dragon", "Wyrm"), pygame.sprite)), host.room)
    imitate_classic_pygame(monkeypatch)
    with pytest.raises(WrongVersion, match="The room uses pygame-ce, but this computer has pygame,"):
        check(schema_of(game_of(edited(), pygame.sprite)), host.room)
