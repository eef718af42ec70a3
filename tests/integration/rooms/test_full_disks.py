"""Whenever moves cannot be confirmed, every player learns why, even if all computers are connected."""

import random

import pytest
import trio

from failover import Refused, Timing
from failover.node.recovery.pauses.outage_watch import UNEXPLAINED
from failover.node.recovery.pauses.stall_watch import StallWatch
from failover.rooms import MoveRejected, Paused, Resumed, tick
from failover.rooms.player.connectivity import STILL_CONNECTED
from tests.support.tiers import grid, long
from tests.unit.rooms.support.games import Diary

TWO = ("Ada", "Ben")


class Impatient(Diary):
    continue_after_s = 5


class Looping(Impatient):
    @tick(20)
    def update(self, journal, ctx, dt):
        journal.secrets[0] += 1


def blames(computer):
    return f"The game is paused: the disk of {computer} is full or failing. Free some space on it to continue."


def announcements(laptop):
    return [str(each) for each in laptop.seen(Paused, Resumed)]


@pytest.mark.parametrize(
    ("is_host", "game"), grid([True, False], [Impatient, Looping], in_ci=[(True, Looping), (False, Impatient)])
)
async def test_both_players_learn_whose_disk_is_full(party, game, is_host):
    full, other = sorted(await party.match(game, TWO), key=lambda each: each.room.is_host != is_host)
    full.disk.fill()
    pending = other.room.send(Diary.write, "pending")
    await trio.sleep(3)
    assert full.room.is_paused and other.room.is_paused
    await trio.sleep(12)
    full.disk.repair()
    await pending
    await trio.sleep(5)
    assert announcements(full) == [blames("this computer"), str(Resumed())]
    assert announcements(other) == [blames(f"{full.room.player.name}'s computer"), str(Resumed())]


async def test_a_former_host_with_a_full_disk_learns_that_the_next_one_has_a_full_disk_too(party):
    laptops = await party.match(Diary)
    [first] = [each for each in laptops if each.room.is_host]
    first.disk.fill()
    await first.room.send(Diary.write, "committed by the others")
    await first.until(lambda room: room.host_name not in ("", room.player.name))
    [second] = [each for each in laptops if each.room.player.name == first.room.host_name]
    await trio.sleep(1)
    second.disk.fill()
    pending = first.room.send(Diary.write, "pending")
    await trio.sleep(5)
    assert announcements(first) == [blames("this computer")]
    first.disk.repair()
    second.disk.repair()
    await pending


async def test_a_disk_that_hangs_is_named_too(party):
    ada, ben = await party.match(Looping, TWO)
    ben.disk.hang()
    await trio.sleep(7)
    assert str(ada.room.pause) == blames("Ben's computer")


async def test_a_stall_is_a_pause_even_if_an_older_library_does_not_report_its_disk(party, monkeypatch):
    monkeypatch.setattr(StallWatch, "on_report", lambda *_: None)
    ada, ben = await party.match(Looping, TWO)
    ben.disk.fill()
    await trio.sleep(7)
    assert ada.room.pause.problem == UNEXPLAINED


async def test_a_single_laptop_reports_its_disk(party):
    ada = await party.open(Impatient, "Ada")
    ada.disk.fill()
    ada.room.add_bot()
    await trio.sleep(3)
    assert announcements(ada) == [blames("this computer")]


@pytest.mark.parametrize("is_host", [True, *long(False)])
async def test_only_the_player_with_the_full_disk_is_paused_if_the_others_can_play(party, is_host):
    full, *others = sorted(await party.match(Impatient), key=lambda each: each.room.is_host != is_host)
    full.disk.fill()
    await full.room.send(Diary.write, "confirmed by the others")
    await trio.sleep(6)
    assert announcements(full) == []
    for _ in range(2 * Timing().window_messages):  # it follows from memory until flow control stops the host
        await others[0].room.send(Diary.write, random.randbytes(1000).hex())
    await trio.sleep(6)
    assert announcements(full) == [blames("this computer")]
    assert [announcements(each) for each in others] == [[], []]
    full.disk.repair()
    await full.until(lambda room: not room.is_paused)


async def test_a_disk_that_filled_before_a_return_is_blamed_instead_of_the_other_player(party):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    await ben.room.send(Diary.write, "alone")
    ada.disk.fill()
    ada.turn_wifi_on()
    await trio.sleep(10)
    assert str(ada.room.pause) == blames("this computer")
    ada.disk.repair()
    await ada.until(lambda room: not room.is_paused)


async def test_a_player_who_restarts_learns_of_the_other_disk(party):
    ada, ben = await party.match(Looping, TWO)
    ben.disk.fill()
    await trio.sleep(3)
    await ada.crash()
    ada = await party.open(Looping, "Ada", ben.room.code)
    await trio.sleep(10)
    assert str(ada.room.pause) == blames("Ben's computer")


async def test_a_countdown_that_ends_on_a_full_disk_says_so(party):
    ada, ben = await party.match(Impatient, TWO)
    ada.turn_wifi_off()
    await ben.until(lambda room: room.is_paused)
    ben.disk.fill()
    await trio.sleep(8)
    assert announcements(ben)[1:] == [blames("this computer")]


@pytest.mark.parametrize("game", [Impatient, *long(Looping)])
async def test_neither_idling_nor_a_brief_disk_error_is_a_pause(party, game):
    laptops = await party.match(game, TWO)
    await trio.sleep(10)
    laptops[1].disk.fill()
    laptops[0].room.send(Diary.write, "delayed")
    await trio.sleep(1)
    laptops[1].disk.repair()
    await trio.sleep(10)
    assert [announcements(each) for each in laptops] == [[], []]


async def pause_ada_with_bens_disk(party):
    """Leave Ada and Ben connected but unable to elect a host, while Cyn continues offline."""
    ada, ben, cyn = await party.match(Diary)
    await ada.room.send(Diary.write, "shared")
    await trio.sleep(3)
    ben.disk.fill()
    ada.turn_wifi_off()
    cyn.turn_wifi_off()
    await trio.sleep(5)
    await cyn.room.continue_alone()
    ada.turn_wifi_on()
    await ada.until(lambda room: str(room.pause) == blames("Ben's computer"))
    return ada, cyn


async def test_a_pause_for_a_full_disk_also_reports_a_kick_in_another_copy(party):
    ada, cyn = await pause_ada_with_bens_disk(party)
    await cyn.until(lambda room: room.is_owner)
    await cyn.room.kick("Ben")
    await cyn.room.kick("Ada")
    cyn.turn_wifi_on()
    await trio.sleep(30)
    ada.seen()
    assert ada.room.prompt.text.startswith(blames("Ben's computer"))
    assert "you were removed from Cyn's game" in ada.room.prompt.text
    assert sum("you were removed" in str(each) for each in ada.seen(Paused)) == 1


@pytest.mark.parametrize("has_host", [False, True])
async def test_a_player_who_cannot_continue_alone_gets_a_plain_reason(party, has_host):
    if has_host:
        ada, ben = await party.match(Looping, TWO)
        ben.disk.fill()
        await ada.until(lambda room: room.is_paused)
    else:
        ada, _ = await pause_ada_with_bens_disk(party)
    with pytest.raises(Refused):
        await ada.room.continue_alone()
    assert [str(each) for each in ada.seen(MoveRejected)] == [STILL_CONNECTED]
