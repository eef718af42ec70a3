"""`Room.prompt` shows each pause and split, and its choices do only what they showed."""

from __future__ import annotations

from dataclasses import replace

import pytest
import trio

from failover.node.recovery.countdown import Wait
from failover.node.recovery.generations import Generations
from failover.rooms import InvalidMove, MovesDiscarded, Paused
from failover.rooms.player.connectivity import STALE_CHOICE
from tests.unit.rooms.support.games import Diary


class Impatient(Diary):
    continue_after_s = 5


async def pair(party):
    return await party.match(Impatient, ("Ada", "Ben"))


async def prompt_with(laptop, *names):
    await laptop.until(lambda room: room.prompt and tuple(each.name for each in room.prompt.choices) == names)
    return laptop.room.prompt


async def split(party, *laptops):
    await trio.sleep(3)
    party.air.blocked = {frozenset(each.transport.address for each in laptops)}
    for laptop in laptops:
        laptop.seen()
        await laptop.room.send(Diary.write, "apart")
    party.air.blocked = set()
    return [await prompt_with(each, "keep", "rejoin") for each in laptops]


async def check_is_stale(choice):
    with pytest.raises(InvalidMove, match=STALE_CHOICE):
        await choice.choose()


async def test_the_countdown_runs_in_a_program_that_only_waits_for_events(party):
    ada, ben = await pair(party)

    async def read_events():
        async for _ in ben.room.events():
            pass

    party.nursery.start_soon(read_events)
    ada.turn_wifi_off()
    shown = {}
    for _ in range(80):
        await trio.sleep(0.1)
        if prompt := ben.room.prompt:
            shown[prompt.seconds_left] = str(prompt)
    assert list(shown) == [5, 4, 3, 2, 1] and ben.room.prompt is None
    assert shown[3].splitlines() == [
        "The game is paused: waiting for Ada. Play continues within 3 s.",
        "  Type 'wait': Keep waiting.",
        "  Type 'alone': Continue alone. You lose any moves that only the missing players have.",
    ]


async def test_the_prompt_changes_only_in_poll_once_a_program_polls(party):
    ada, ben = await party.lobby(Impatient, ("Ada", "Ben"))
    ben.room.poll()
    ada.turn_wifi_off()
    await trio.sleep(3)
    assert "offline" in ada.room.prompt.text and ben.room.prompt is None
    ben.room.poll()
    assert ben.room.prompt is not None
    await ben.close()
    assert ben.room.prompt is None


async def test_a_player_can_keep_waiting_and_continue_later(party):
    ada, ben = await pair(party)
    ada.turn_wifi_off()
    prompt = await prompt_with(ben, "wait", "alone")
    await prompt.find("wait").choose()
    assert ben.room.prompt.seconds_left is None
    await trio.sleep(10)
    assert Wait.CHOSEN.value in (await prompt_with(ben, "alone")).text
    await prompt.find("alone").choose()
    await ben.room.send(Diary.write, "alone")
    assert ben.room.prompt is None


async def test_players_who_both_keep_their_games_can_still_reunite(party):
    ada, ben = await pair(party)
    for prompt in await split(party, ada, ben):
        assert prompt.is_urgent and "give up all moves" in prompt.find("rejoin").loss
        await prompt.find("keep").choose()
    await trio.sleep(5)
    prompt = await prompt_with(ben, "rejoin")
    assert not prompt.is_urgent
    await prompt.find("rejoin").choose()
    await trio.sleep(8)
    assert [len(each.seen(MovesDiscarded)) for each in (ada, ben)] == [0, 1]
    assert ada.room.prompt is ben.room.prompt is None


async def test_a_choice_from_an_earlier_split_gives_up_nothing(party):
    ada, ben = await pair(party)
    old, other = await split(party, ada, ben)
    await other.find("rejoin").choose()
    await split(party, ada, ben)
    await check_is_stale(old.find("rejoin"))


async def test_a_choice_from_an_earlier_pause_forks_nothing(party):
    ada, _ = await pair(party)
    ada.turn_wifi_off()
    old = await prompt_with(ada, "alone")
    ada.turn_wifi_on()
    await ada.until(lambda room: room.prompt is None)
    ada.turn_wifi_off()
    await prompt_with(ada, "alone")
    await check_is_stale(old.find("alone"))


async def test_a_loss_that_is_discovered_later_cancels_the_countdown_and_the_old_choice(party, monkeypatch):
    ada, ben = await pair(party)
    ada.turn_wifi_off()
    old = await prompt_with(ben, "wait", "alone")
    real_loss = Generations._loss
    monkeypatch.setattr(Generations, "_loss", lambda *args: replace(real_loss(*args), own_requests=2))
    await check_is_stale(old.find("alone"))
    await trio.sleep(10)
    assert ben.seen(Paused)[-1].why_no_countdown == Wait.LOSS.value
    (choice,) = ben.room.prompt.choices
    assert "at least 2 confirmed updates" in choice.loss
    await choice.choose()
    assert ben.room.is_host


async def test_a_full_disk_leaves_no_choice_until_its_computer_is_gone(party):
    ada, ben = await pair(party)
    ben.disk.fill()
    pending = ada.room.send(Diary.write, "pending")
    assert "Ben's computer" in (await prompt_with(ada)).text
    ben.turn_wifi_off()
    assert "Play continues" in (await prompt_with(ada, "wait", "alone")).text
    await pending
    assert "disk of this computer" in (await prompt_with(ben)).text
