"""A released save keeps its map, its constants and its stored variables, in a room and with `share_hosting`."""

import hashlib

import pytest
import trio

from failover.hosting import saved_games
from failover.hosting.opening import _listing_class
from failover.rooms import saved_rooms
from tests.integration.hosting.support.programs import Program, host_among
from tests.integration.rooms.support.players import Party
from tests.integration.rooms.support.released import install_save
from tests.support.paths import RELEASED_DATA
from tests.unit.api.programs.mine import DIGS, HOSTED_ID, HOSTED_TYPES, ROCK, TUNNEL, Mine, Mining, Tile


def released_saves(kind):
    folders = sorted(RELEASED_DATA.glob(f"map-*/{kind}/*"))
    return pytest.mark.parametrize("folder", folders, ids=lambda path: f"{path.parents[1].name}-{path.name}")


def check_dug(mine, count):
    expected = [(TUNNEL, number) for number in range(count)] + [(ROCK, None)] * (500 - count)
    assert [(each.terrain, each.number) for each in mine.tiles] == expected
    assert mine.face is mine.tiles[count]


@released_saves("room")
async def test_a_released_streamed_room_resumes(nursery, rooms_folder, folder):
    install_save(folder, Mining)
    ada = await Party(nursery).open(Mining, "Ada", saved_rooms(Mining)[0])
    await ada.room.send(Mining.dig)
    ada.room.poll()
    ticks = ada.room.view.ticks
    await ada.until(lambda room: room.view.ticks > ticks)
    check_dug(ada.room.view, DIGS + 1)
    await ada.close()


@released_saves("hosted")
async def test_a_released_game_with_its_own_server_resumes(arena, nursery, monkeypatch, folder):
    monkeypatch.setattr(Tile, "dug", 0)
    install_save(folder, _listing_class(HOSTED_ID, version=1))
    ada = Program(await arena.party.open(HOSTED_ID, "Ada", saved_games(HOSTED_ID)[0], state_types=HOSTED_TYPES))
    nursery.start_soon(ada.run)
    await host_among(ada)
    ada.world.dig()
    check_dug(ada.world, DIGS + 1)


async def test_each_save_has_the_same_bytes_as_under_release_e036e98b(arena, monkeypatch):
    monkeypatch.setattr(Tile, "dug", 0)
    ada = await host_among(await arena.open("Ada", state_types=Mining.state_types))
    digest = hashlib.sha256()
    mine = Mine()
    for number in range(30):
        mine.ticks += 1
        if number % 3 == 0:
            mine.dig()
        await ada.save(mine)
        await trio.sleep(0.5)  # the program polls meanwhile
        room = ada.hosting._room._frame.room
        digest.update(room.game + room.constants)
        if number % 10 == 0:
            mine = ada.hosting.load()
    assert digest.hexdigest()[:16] == "a959c5029f52c151"
