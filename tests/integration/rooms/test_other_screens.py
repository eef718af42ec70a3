"""Constants that depend on the computer lock no player out, while an edited game's save is still checked."""

import pytest
import trio

from failover import WrongVersion
from failover.rooms import saved_rooms
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
class Square:
    def __init__(self, x):
        self.x = x

SQUARES = [Square(x) for x in {pixels!r}]

class World:
    def __init__(self):
        self.token = SQUARES[1]
"""
SMALL = (10, 20, 30)
LARGE = (20, 40, 60)
ARMORY = """
class Weapon:
    def __init__(self, kind, damage):
        self.kind = kind
        self.damage = damage

WEAPONS = [Weapon(*each) for each in {!r}]

class World:
    def __init__(self):
        self.held = WEAPONS[1]
"""


@pytest.fixture
def board(monkeypatch):
    def board(pixels, **attributes):
        model = module_of(monkeypatch, MODEL.format(pixels=pixels))
        return game_of(model, {"SQUARES": model.SQUARES}, **attributes)

    return board


@pytest.fixture
async def players(party, board):
    ada = await party.open(board(SMALL), "Ada")
    ben = await party.open(board(LARGE), "Ben", ada.room.code)
    await trio.sleep(2)  # Ben becomes a voter
    await ada.room.start()
    assert await token_of(ben) == 40
    return ada, ben


async def token_of(laptop):
    await laptop.until(lambda room: room.view)
    return laptop.room.view.token.x


async def resume_alone(party, game, target):
    laptop = await party.open(game, "Ben", target)
    if laptop.room.is_paused:
        await laptop.room.continue_alone()
    return laptop


async def test_a_player_with_another_screen_returns_and_becomes_the_host(party, board, players):
    ada, ben = players
    await ben.close()
    game = board(LARGE)
    ben = await party.open(game, "Ben", ada.room.code)
    assert await token_of(ben) == 40
    await ada.room.hand_over("Ben")
    await ben.room.send(game.run, "assert world.token.x == 40; world.token = SQUARES[0]")
    await ada.until(lambda room: room.view.token.x == 10)


@pytest.mark.parametrize(
    ("pixels", "attributes", "expected"),
    [
        (LARGE, {}, 40),
        (LARGE, {"version": 2, "migrate": lambda self, world, version: world}, 40),
        ((30, 10, 20), {}, 20),
    ],
)
async def test_a_save_from_a_host_with_another_screen_resumes(party, board, players, pixels, attributes, expected):
    ada, ben = players
    await ben.close()
    await ada.close()
    assert await token_of(await resume_alone(party, board(pixels, **attributes), ben.room.code)) == expected


async def test_a_copy_that_was_given_up_resumes(party, board, players):
    ada, ben = players
    await ada.room.kick("Ben")
    await ben.until(lambda room: room.is_closed)
    await ben.close()
    await ada.close()
    game = board(LARGE)
    (archive,) = saved_rooms(game, given_up=True)
    assert await token_of(await resume_alone(party, game, archive)) == 40


async def test_an_ambiguous_edit_is_still_refused(party, board, players):
    ada, ben = players
    await ben.close()
    with pytest.raises(WrongVersion, match="point to different constants"):
        await party.open(board((20, 30, 40)), "Ben", ada.room.code)


async def test_a_resuming_host_follows_an_edit_that_keeps_the_length(party, board):
    (ben,) = await party.match(board("abc"), ["Ben"])
    await ben.close()
    assert await token_of(await resume_alone(party, board("bcd"), ben.room.code)) == "b"


async def test_live_players_hold_the_same_one_of_two_swords_in_a_reordered_table(party, monkeypatch):
    def armory(weapons):
        model = module_of(monkeypatch, ARMORY.format(weapons))
        return game_of(model, {"WEAPONS": model.WEAPONS})

    ada = await party.open(armory([("dagger", 1), ("sword", 3), ("sword", 9), ("bow", 7)]), "Ada")
    ben = await party.open(armory([("bow", 6), ("dagger", 1), ("sword", 3), ("sword", 9)]), "Ben", ada.room.code)
    await trio.sleep(2)  # Ben becomes a voter
    await ada.room.start()
    await ben.until(lambda room: room.view)
    assert vars(ben.room.view.held) == {"kind": "sword", "damage": 3}
