"""`Room.prompt` shows each pause and split, and its choices do only what they showed."""

from dataclasses import astuple, replace

import pytest
import trio

from failover import Settings, Timing
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.interruption import REJOIN_LOSS
from failover.node.recovery.pauses.countdown import Wait
from failover.rooms import InvalidMove, MovesDiscarded, Paused
from failover.rooms.player.connectivity import STALE_CHOICE
from failover.rooms.player.printer import Printer
from tests.integration.rooms.support.phones import Parlor
from tests.unit.rooms.support.games import Diary


class Impatient(Diary):
    continue_after_s = 5


class Large(Impatient):
    max_players = 4


class ImpatientParlor(Parlor):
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


@pytest.mark.parametrize("reads_prompt", [False, True])
async def test_a_new_offer_repeats_the_event_but_not_the_printed_line(party, monkeypatch, reads_prompt):
    ada, ben = await pair(party)
    printed = []
    party.nursery.start_soon(Printer(ben.room._link.notifier).run, printed.append)
    if reads_prompt:
        assert ben.room.prompt is None
    real_loss = Generations._loss
    monkeypatch.setattr(Generations, "_loss", lambda *args: replace(real_loss(*args), own_requests=2))
    ada.turn_wifi_off()
    await trio.sleep(5)
    before = list(printed)
    monkeypatch.setattr(Generations, "_loss", lambda *args: replace(real_loss(*args), own_requests=3))
    await trio.sleep(1)
    assert printed == before != []
    *_, first, repeated = ben.seen(Paused)
    assert astuple(repeated) == astuple(first)


async def test_a_full_disk_leaves_no_choice_until_its_computer_is_gone(party):
    ada, ben = await pair(party)
    ben.disk.fill()
    pending = ada.room.send(Diary.write, "pending")
    assert "Ben's computer" in (await prompt_with(ada)).text
    ben.turn_wifi_off()
    assert "Play continues" in (await prompt_with(ada, "wait", "alone")).text
    await pending
    assert "disk of this computer" in (await prompt_with(ben)).text


async def test_joining_the_other_copy_names_a_kicked_guest(party, wifi):
    ada, ben = await wifi.screens(2, ImpatientParlor)
    await wifi.guest(ada, "Mal", stays_awake=False)
    party.air.blocked = {frozenset(each.transport.address for each in (ada, ben))}
    await trio.sleep(10)
    await wifi.guest(ben, "Eve", stays_awake=False)
    ada.seen()
    await ada.room.kick("Mal")
    party.air.blocked = set()
    prompt = await prompt_with(ada, "keep", "rejoin")
    assert "undoes the kick of Mal" in prompt.find("rejoin").loss


async def test_a_player_who_has_skipped_a_kick_is_warned_without_a_name(party):
    short_log = Settings(timing=Timing(snapshot_entries=4, kept_entries=2))
    ada, ben, cyn, mal = await party.lobby(Large, ("Ada", "Ben", "Cyn", "Mal"), settings=short_log)
    await ada.room.start()
    await trio.sleep(1)
    await cyn.close()
    await mal.close()
    await split(party, ada, ben)
    await ada.room.kick("Mal")
    for number in range(20):
        await ada.room.send(Diary.write, str(number))
    cyn = await party.open(Large, "Cyn", ada.room.ticket, at=cyn.transport.address)
    prompt = await prompt_with(cyn, "keep", "rejoin")
    assert prompt.find("rejoin").loss.endswith("Any kicks that you have missed since the split are undone too.")


async def test_joining_the_other_copy_names_the_kicks_that_it_undoes(party):
    ada, ben, _, mal = await party.match(Large, ("Ada", "Ben", "Old", "Mal"))
    await ada.room.kick("Old")
    await mal.close()
    ours, theirs = await split(party, ada, ben)
    assert ours.find("rejoin").loss == theirs.find("rejoin").loss == REJOIN_LOSS

    await ada.room.kick("Mal")
    loss = f"{REJOIN_LOSS} This undoes the kick of Mal, who may then return."
    await ada.until(lambda room: room.prompt.find("rejoin").loss == loss)
    await check_is_stale(ours.find("rejoin"))
    assert ben.room.prompt.find("rejoin").loss == REJOIN_LOSS

    await ada.close()
    ada = await party.open(Large, "Ada", ada.room.code, at=ada.transport.address)
    assert (await prompt_with(ada, "keep", "rejoin")).find("rejoin").loss == loss
