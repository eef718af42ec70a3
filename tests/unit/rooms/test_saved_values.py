"""Every value in a saved room keeps its meaning when the library or the game's types are updated."""

import shutil
from pathlib import Path

import pytest
import trio

from failover.rooms import saved, saved_rooms
from tests.unit.api.programs.make_guest_rooms import DELAY_S, TOKEN, TURNS, Attack, Heal, cards_game

pytestmark = [pytest.mark.virtual_time, pytest.mark.slow]

DATA = Path(__file__).parents[1] / "api" / "data"
Cards = cards_game()
ORDERED = {"_type": "Heal", "points": 9}

released_rooms = pytest.mark.parametrize(
    "folder", sorted(DATA.glob("guests-*/*")), ids=lambda path: f"{path.parent.name}-{path.name}"
)


def install(folder):
    path = saved.new_path(Cards)
    for suffix in (".db", ".json"):
        shutil.copyfile(folder / f"room{suffix}", path.with_suffix(suffix))


async def resume(wifi, game):
    return await wifi.screen("Ada", saved_rooms(game)[0], game, plays=True)


def phone_of_gus(wifi, laptop):
    phone = wifi.phone(laptop)
    phone.token = TOKEN
    return phone


async def check_whole(wifi, game):
    """Resume the saved room, check every value in it, and return the response to the guest's first poll."""
    ada = await resume(wifi, game)
    table = ada.room.view
    assert [(each.name, each.is_guest) for each in ada.room.players] == [("Ada", False), ("Gus", True)]
    assert table.hand == [Attack(2), Heal(5)]
    assert (table.hero.health, table.hero.gold, table.turns) == (7, 250, TURNS)
    assert ada.room.lobby.prizes == [Heal(1)]
    assert 0 < ada.room.time_left(game.deliver, Heal(9)) <= DELAY_S
    gus = phone_of_gus(wifi, ada)
    assert (await gus.move("order"))["value"] == ORDERED  # a retry, which gets the saved reply
    response = await gus.poll(wait=False)
    await trio.sleep(DELAY_S)
    await ada.until(lambda room: room.view.hand == [Attack(2), Heal(5), Heal(9)])
    return response


@released_rooms
@pytest.mark.parametrize("version", [1, 2])
async def test_a_released_room_with_a_guest_and_a_lobby_opens_whole(wifi, folder, version):
    install(folder)
    response = await check_whole(wifi, cards_game(version=version))
    assert response["events"] == [ORDERED]
    assert response["state"]["seat"] == 1
