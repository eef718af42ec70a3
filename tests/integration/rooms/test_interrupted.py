"""Which saved rooms count as interrupted, so that a start screen leads with them."""

import os

import pytest
import trio

from failover.rooms import saved_rooms
from failover.rooms.saved import RECENT_S
from tests.unit.rooms.support.games import Diary, League


def saved_room(name, game=Diary):
    return next(each for each in saved_rooms(game) if each.name == name)


@pytest.mark.parametrize(("game", "has_more_matches"), [(Diary, False), (League, True)])
async def test_a_finished_match_counts_only_if_a_lobby_keeps_its_result(party, game, has_more_matches):
    ada, ben = await party.match(game, names=("Ada", "Ben"))
    await ada.room.send(game.finish)
    await ben.until(lambda room: room.phase == "over")
    await trio.sleep(1)
    await ben.crash()
    assert saved_room("Ben", game).was_interrupted() == has_more_matches


async def test_opening_an_old_game_counts_only_once_it_is_played(party):
    ada, ben = await party.match(names=("Ada", "Ben"))
    await ada.room.send(Diary.write, "first")
    for each in (ben, ada):
        await each.crash()
    old = saved_room("Ben")
    for file in old.path.parent.iterdir():
        os.utime(file, (old.saved_at - 2 * RECENT_S,) * 2)

    for _ in range(2):
        ben = await party.open(Diary, "Ben", old, at=ben.transport.address)
        await trio.sleep(5)
        await ben.close()
        assert saved_room("Ben").saved_at >= old.saved_at
        assert not saved_room("Ben").was_interrupted()

    ben = await party.open(Diary, "Ben", old, at=ben.transport.address)
    await party.open(Diary, "Ada", saved_room("Ada"), at=ada.transport.address)
    await ben.until(lambda room: room.host_name)
    await trio.sleep(1)
    await ben.crash()
    assert saved_room("Ben").was_interrupted()
