"""A fork, a restart or a kick on either side of a split neither ends it falsely nor repeats the question."""

import pytest
import trio

from failover.rooms import PlayerChanged, SplitEnded
from tests.integration.rooms.test_continuing import Table, resume
from tests.unit.rooms.support.games import Diary


async def split_off(laptop, other):
    """Let one player continue apart, let both sides move, and reconnect them."""
    laptop.turn_wifi_off()
    await trio.sleep(5)
    for each in (laptop, other):
        each.seen()
        if each.room.is_paused:
            await each.room.continue_alone()
        await each.room.send(Diary.write, "apart")
    laptop.turn_wifi_on()
    await trio.sleep(20)


async def keep(*laptops):
    for laptop in laptops:
        await laptop.until(lambda room: room.prompt and room.prompt.find("keep"))
        await laptop.room.prompt.find("keep").choose()
        laptop.seen()
        laptop.events.clear()


def endings(laptop):
    return [str(each) for each in laptop.seen(SplitEnded)]


def is_asked(laptop):
    laptop.seen()
    return laptop.room.prompt.find("keep") is not None


@pytest.fixture
async def sides(party):
    """Return Ada, who has one copy, and Ben and Cyn, who have the other. All have kept their games."""
    ben, cyn, ada = await party.match(Table, ("Ben", "Cyn", "Ada"))
    await split_off(ada, ben)
    await keep(ada, ben, cyn)
    return ada, ben, cyn


async def test_a_copy_that_continues_alone_is_still_the_same_copy(sides):
    ada, ben, cyn = sides
    cyn.turn_wifi_off()
    await trio.sleep(10)
    await ben.room.continue_alone()
    await trio.sleep(20)
    assert endings(ada) == endings(ben) == []
    assert not is_asked(ada) and not is_asked(ben)
    assert ada.room.prompt.find("rejoin") is not None
    assert not any(each.name == "Ada" for each in ben.seen(PlayerChanged))


async def test_a_quick_restart_of_the_other_copy_ends_nothing(party, sides):
    ada, ben, _ = sides
    await ada.close()
    await trio.sleep(3)
    await resume(party, "Ada")
    await trio.sleep(10)
    assert endings(ben) == [] and not is_asked(ben)


async def test_a_third_copy_is_asked_about_while_a_kept_one_is_running(sides):
    _, ben, cyn = sides
    await split_off(cyn, ben)
    assert is_asked(ben)
    assert ben.room.prompt.text == "The game has split: Cyn continued separately."
    await keep(ben)
    await trio.sleep(10)
    assert not is_asked(ben)


async def test_a_player_who_has_returned_and_splits_off_again_is_asked_about(sides):
    ada, ben, _ = sides
    await ada.room.rejoin()
    await trio.sleep(10)
    assert (endings(ada), endings(ben)) == (
        ["You are switching to another copy of the game."],
        ["The game is no longer split."],
    )
    await split_off(ada, ben)
    assert is_asked(ada) and is_asked(ben)


async def test_a_kick_does_not_count_as_a_reunion(sides):
    _, ben, cyn = sides
    await ben.room.kick("Ada")
    await trio.sleep(10)
    await ben.room.kick("Cyn")
    await trio.sleep(10)
    assert endings(ben) == endings(cyn) == ["Ada's game can no longer be reached."]


async def test_a_player_who_is_kicked_in_a_strangers_copy_does_not_read_that_it_is_paused(party):
    ada, ben = await party.match(Table, ("Ada", "Ben"))
    await ben.room.send(Diary.write, "shared")
    ben.turn_wifi_off()
    await ada.until(lambda room: room.is_paused)
    await ada.room.continue_alone()
    cyn = await party.open(Table, "Cyn", ada.room.ticket)
    await trio.sleep(3)
    await ada.close()
    await cyn.room.send(Diary.write, "apart")
    await ben.room.continue_alone()
    await ben.room.send(Diary.write, "apart")
    ben.turn_wifi_on()
    await ben.until(lambda room: room.is_split)
    cyn.seen()
    await cyn.room.kick("Ben")
    await trio.sleep(10)
    assert endings(ben) == ["Cyn's game can no longer be reached."]


async def test_the_game_is_not_called_whole_while_a_newcomer_stays_in_the_other_copy(party, sides):
    ada, ben, _ = sides
    await party.open(Table, "Dev", ada.room.ticket)
    await trio.sleep(10)
    await ada.room.rejoin()
    await trio.sleep(10)
    assert endings(ben) == ["Ada has left the other game."]
