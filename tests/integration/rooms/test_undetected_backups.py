"""A backup that no handshake exposes costs no player a confirmed move, unless that player consents."""

import pytest
import trio

from failover import Settings, Timing
from failover.node.recovery.forks import conflicts
from failover.rooms import MovesDiscarded, OutOfSync, saved_rooms
from tests.integration.rooms.support.backups import back_up
from tests.support.tiers import grid
from tests.support.waiting import until
from tests.unit.rooms.support.games import Diary, OpenDiary

SHORT_LOG = Settings(timing=Timing(snapshot_entries=20, kept_entries=2))


def save_of(name, game=Diary):
    [room] = [each for each in saved_rooms(game) if each.name == name]
    return room


async def resume(party, laptop, name, game=Diary):
    return await party.open(game, name, save_of(name, game), at=laptop.transport.address, settings=SHORT_LOG)


async def write(laptop, text, count):
    for _ in range(count):
        await laptop.room.send(Diary.write, text)


async def close_in_order(*laptops):
    for each in laptops:
        await trio.sleep(3)
        await each.close()


def moves_of(laptop):
    laptop.seen()
    return [each for each in laptop.room.view.lines if ": " in each]


# 50 moves compact the log. Each start of the backup begins another term.
@pytest.mark.parametrize(
    ("last_to_close", "lost_moves", "later_moves", "starts"),
    grid(
        ["Ada", "Ben"],
        [1, 50],
        [0, 1, 100],
        [1, 2, 3],
        in_ci=[("Ben", 1, 0, 1), ("Ben", 50, 1, 1), ("Ben", 1, 100, 1), ("Ada", 50, 0, 2), ("Ada", 1, 100, 2)],
    ),
)
async def test_a_backup_of_the_only_voter_causes_a_split(party, last_to_close, lost_moves, later_moves, starts):
    ada, ben = await party.match(Diary, ("Ada", "Ben"))
    await ada.close()
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))  # from a run that Ada is about to see, so she finds no unknown one
    ada = await resume(party, ada, "Ada")
    await write(ada, "gold", lost_moves)
    await close_in_order(*((ben, ada) if last_to_close == "Ada" else (ada, ben)))
    restore()
    for _ in range(starts - 1):
        await close_in_order(await resume(party, ben, "Ben"))
    ben = await resume(party, ben, "Ben")
    await write(ben, "later", later_moves)
    ada = await resume(party, ada, "Ada")
    await trio.sleep(20)
    assert moves_of(ada) == ["Ada: gold"] * lost_moves
    assert moves_of(ben) == ["Ben: later"] * later_moves
    assert (ada.room.is_split, ben.room.is_split) == (True, True)
    assert all("restored a backup" in each.room.prompt.text for each in (ada, ben))
    await ben.room.rejoin()
    await until(lambda: moves_of(ben) == moves_of(ada), 60)
    await write(ben, "together", 1)
    await until(lambda: moves_of(ada) == ["Ada: gold"] * lost_moves + ["Ben: together"], 60)


async def test_the_moves_that_both_copies_have_do_not_count_as_discarded(party):
    ada, ben = await party.match(Diary, ("Ada", "Ben"))
    await write(ben, "shared", 3)
    await ada.close()
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    ada = await resume(party, ada, "Ada")
    await write(ada, "gold", 1)
    await close_in_order(ada, ben)
    restore()
    ben = await resume(party, ben, "Ben")
    await write(ben, "later", 1)
    await resume(party, ada, "Ada")
    await ben.until(lambda room: room.prompt and room.prompt.find("rejoin"))
    await ben.room.rejoin()
    (discarded,) = await until(lambda: ben.seen(MovesDiscarded), 60)
    assert "Some moves were discarded" in str(discarded)


async def test_a_player_who_has_crashed_keeps_her_moves_too(party):
    ada, ben = await party.match(Diary, ("Ada", "Ben"))
    await ada.close()
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    ada = await resume(party, ada, "Ada")
    await write(ada, "gold", 1)
    await trio.sleep(conflicts.STORE_S)
    await ada.crash()
    await close_in_order(ben)
    restore()
    ben = await resume(party, ben, "Ben")
    ada = await resume(party, ada, "Ada")
    await ada.until(lambda room: room.is_split)
    assert moves_of(ada) == ["Ada: gold"]


@pytest.mark.parametrize("later_moves", [1, 100])
async def test_a_friend_who_has_followed_a_backup_does_not_overwrite_the_intact_copy(party, later_moves):
    ada, ben, cyn = await party.match()
    for each in (ada, ben, cyn):
        await each.crash()
    restore = back_up(save_of("Ben"))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(resume, party, ben, "Ben")
        nursery.start_soon(resume, party, ada, "Ada")
    both = party.laptops[-2:]
    await write(next(each for each in both if each.room.player.name == "Ada"), "gold", 5)
    await close_in_order(*both)
    restore()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(resume, party, ben, "Ben")
        nursery.start_soon(resume, party, cyn, "Cyn")
    ben, cyn = sorted(party.laptops[-2:], key=lambda each: each.room.player.name)
    await write(cyn, "later", later_moves)
    await ben.close()
    ada = await resume(party, ada, "Ada")
    await trio.sleep(20)
    assert moves_of(ada) == ["Ada: gold"] * 5
    assert moves_of(cyn) == ["Cyn: later"] * later_moves
    assert (ada.room.is_split, cyn.room.is_split) == (True, True)


async def test_a_backup_from_before_an_evening_splits_from_a_player_who_has_it_second_hand(party):
    ada, ben, cyn = await party.match()
    await close_in_order(ada, cyn, ben)
    restore = back_up(save_of("Ben"))
    ben = await resume(party, ben, "Ben")
    cyn = await resume(party, cyn, "Cyn")
    await write(cyn, "gold", 10)
    await close_in_order(ben)
    ada = await resume(party, ada, "Ada")
    await close_in_order(cyn, ada)
    restore()
    ben = await resume(party, ben, "Ben")
    await write(ben, "later", 2)
    party.air.blocked.add(frozenset((ada.transport.address, ben.transport.address)))
    ada = await resume(party, ada, "Ada")
    party.air.blocked.clear()
    for each in (ada, ben):
        await each.until(lambda room: room.is_split)
    assert (moves_of(ada), moves_of(ben)) == (["Cyn: gold"] * 10, ["Ben: later"] * 2)


async def test_a_friend_who_got_a_backup_as_a_snapshot_does_not_overwrite_the_intact_copy(party):
    ada, ben, cyn = await party.match()
    await close_in_order(ada, cyn, ben)
    restore = back_up(save_of("Ben"))
    ben = await resume(party, ben, "Ben")
    ada = await resume(party, ada, "Ada")
    await write(ada, "gold", 5)
    await close_in_order(ada, ben)
    restore()
    ben = await resume(party, ben, "Ben")
    await write(ben, "later", 100)
    cyn = await resume(party, cyn, "Cyn")
    await close_in_order(ben)
    ada = await resume(party, ada, "Ada")
    await ada.until(lambda room: room.is_split and room.view)
    assert moves_of(ada) == ["Ada: gold"] * 5


async def test_the_digests_of_two_histories_are_not_taken_for_a_bug(party, monkeypatch):
    ada, ben, cyn = await party.match()
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    arrive = cyn.transport.arrive

    def arrive_if_small(at, data, source):
        if len(data) < 150:
            arrive(at, data, source)

    with monkeypatch.context() as patch:  # Cyn gets the commit index and the digests, but no entries
        patch.setattr(cyn.transport, "arrive", arrive_if_small)
        await write(ada, "gold" * 50, 100)
        await trio.sleep(1)
        party.air.cut.add(ada.transport.address)
        await ben.crash()
    restore()
    await resume(party, ben, "Ben")
    await trio.sleep(10)
    await write(cyn, "later", 100)
    party.air.cut.clear()
    await ada.until(lambda room: room.is_split)
    assert not ada.seen(OutOfSync) + cyn.seen(OutOfSync)


async def test_two_sides_that_both_have_a_quorum_report_the_split(party):
    ada, ben, cyn, dan = await party.match(Diary, ("Ada", "Ben", "Cyn", "Dan"))
    await close_in_order(ada, cyn, dan)
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    ada = await resume(party, ada, "Ada")
    await write(ada, "gold", 1)
    await close_in_order(ben)
    dan = await resume(party, dan, "Dan")
    restore()
    party.air.blocked = {
        frozenset((one.transport.address, other.transport.address)) for one in (ben, cyn) for other in (ada, dan)
    }
    ben = await resume(party, ben, "Ben")
    cyn = await resume(party, cyn, "Cyn")
    await write(cyn, "later", 1)
    await trio.sleep(10)
    party.air.blocked.clear()
    await trio.sleep(60)
    assert [moves_of(each) for each in (ada, ben, cyn, dan)] == [
        ["Ada: gold"],
        *[["Cyn: later"]] * 2,
        ["Ada: gold"],
    ]
    assert all(each.room.is_split for each in (ada, ben, cyn, dan))


@pytest.mark.parametrize("lost_moves", [1, 50])
async def test_a_backup_catches_up_with_the_host_that_had_sent_it_more(party, lost_moves):
    ada, ben, _ = await party.match()
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    await write(ada, "gold", lost_moves)
    await close_in_order(ben)
    restore()
    with trio.fail_after(10):
        ben = await resume(party, ben, "Ben")
        await write(ben, "back", 1)
    assert moves_of(ben) == ["Ada: gold"] * lost_moves + ["Ben: back"]


async def test_players_who_have_ignored_a_backup_stay_in_one_game_after_it_has_gone(party):
    ada, ben = await party.match(OpenDiary, ("Ada", "Ben"))
    await ada.close()
    await trio.sleep(3)
    restore = back_up(save_of("Ben", OpenDiary))
    ada = await resume(party, ada, "Ada", OpenDiary)
    await write(ada, "gold", 1)
    await close_in_order(ben)
    cyn = await party.open(OpenDiary, "Cyn", ada.room.code)
    restore()
    await trio.sleep(5)
    party.air.blocked = {frozenset((ben.transport.address, each.transport.address)) for each in (ada, cyn)}
    ben = await resume(party, ben, "Ben", OpenDiary)
    await write(ben, "later", 1)
    party.air.blocked.clear()
    await ada.until(lambda room: room.is_split)
    await cyn.room.hand_over("Ada")  # only she has met Ben
    await trio.sleep(30)
    await ben.close()
    await trio.sleep(20)
    await close_in_order(cyn)
    await trio.sleep(5)
    cyn = await resume(party, cyn, "Cyn", OpenDiary)
    with trio.fail_after(30):
        await write(cyn, "back", 1)
    await until(lambda: moves_of(ada) == ["Ada: gold", "Cyn: back"], 30)


async def test_a_backup_that_continues_alone_does_not_replace_later_moves_without_consent(party):
    ada, ben = await party.match(Diary, ("Ada", "Ben"))
    await trio.sleep(3)
    restore = back_up(save_of("Ben"))
    await ada.room.send(Diary.write, "gold")
    for each in (ada, ben):
        await trio.sleep(3)
        await each.close()
    restore()
    ben = await party.open(Diary, "Ben", save_of("Ben"), at=ben.transport.address)
    await ben.room.continue_alone()
    await ben.room.send(Diary.write, "alone")
    ada = await party.open(Diary, "Ada", save_of("Ada"))
    await trio.sleep(20)
    ada.seen()
    assert ada.room.is_split
