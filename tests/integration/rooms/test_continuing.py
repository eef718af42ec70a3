"""Paused players who are connected continue as one game, from the newest of their copies."""

import pytest
import trio

from failover import Refused, Settings
from failover.messages import Waiting
from failover.node.member_internals import MemberInternals
from failover.node.recovery.pauses.continuation import Continuation
from failover.rooms import MoveRejected, MovesDiscarded, Paused, Split, saved_rooms
from tests.support.tiers import grid, long
from tests.unit.rooms.support.games import Diary, OpenDiary

ONLY_THE_MISSING = "You lose any moves that only the missing players have."
ASK_CYN = "Cyn has a newer copy of the game. Ask Cyn to continue, and you will follow."


class Table(OpenDiary):
    max_players = 8


def moves(laptop):
    laptop.seen()
    lines = laptop.room.view.lines if laptop.room.view else ()
    return [line.partition(": ")[2] for line in lines if ": " in line]


def offer(laptop):
    laptop.seen()
    return laptop.room.prompt and laptop.room.prompt.find("alone")


async def quit_in_turn(*laptops):
    """Each player makes a move and quits, so each copy is newer than the one before."""
    for laptop in laptops:
        await laptop.room.send(Diary.write, laptop.room.player.name)
        await trio.sleep(1)
        await laptop.close()
        await trio.sleep(1)


async def resume(party, *names, **options):
    """Reopen each room at the address that its player had."""
    addresses = {each.room.player.name: each.transport.address for each in party.laptops}
    rooms = {each.name: each for each in saved_rooms(Table)}
    laptops = [await party.open(Table, name, rooms[name], at=addresses[name], **options) for name in names]
    await trio.sleep(5)
    return laptops


async def without_ada(party, **options):
    ada, ben, cyn = await party.match(Table)
    await quit_in_turn(ben, cyn, ada)
    return await resume(party, "Ben", "Cyn", **options)


async def check_play_together(laptops, expected):
    """Check that the players have one game with these moves, and were neither asked nor deprived of a move."""
    await trio.sleep(10)
    await laptops[0].room.send(Diary.write, "together")
    await trio.sleep(1)
    for laptop in laptops:
        assert moves(laptop) == [*expected, "together"]
        assert laptop.seen(Split, MovesDiscarded, MoveRejected) == []
        assert laptop.room.prompt is None


@pytest.mark.parametrize(
    ("chooser", "way"), grid([0, 1], ["prompt", "method"], in_ci=[(0, "prompt"), (0, "method"), (1, "prompt")])
)
async def test_any_player_can_continue_from_the_newest_copy(party, chooser, way):
    pair = await without_ada(party)
    assert [offer(each).loss for each in pair] == [ONLY_THE_MISSING] * 2
    await (offer(pair[chooser]).choose() if way == "prompt" else pair[chooser].room.continue_alone())
    await check_play_together(pair, ["Ben", "Cyn"])


async def test_a_choice_reaches_the_newest_of_several_copies(party):
    ada, *others = await party.match(Table, ("Ada", "Ben", "Cyn", "Dev", "Eve"))
    await quit_in_turn(*others, ada)
    laptops = await resume(party, "Ben", "Cyn", "Dev", "Eve")
    await offer(laptops[0]).choose()
    await check_play_together(laptops, ["Ben", "Cyn", "Dev", "Eve"])


@pytest.mark.parametrize("gap_s", [0.0, *long(0.001, 0.05), 0.13, *long(0.3)])
async def test_two_players_with_equal_copies_who_both_choose_start_one_game(party, gap_s):
    *others, dev, eve = await party.match(Table, ("Ada", "Ben", "Cyn", "Dev", "Eve"))
    await trio.sleep(5)
    for laptop in others:
        laptop.turn_wifi_off()
    await trio.sleep(5)
    replies = []
    for laptop in (dev, eve):
        replies.append(laptop.room.continue_alone())
        laptop.room.send(Diary.write, "at once")  # a real-time server also plays as soon as it runs
        await trio.sleep(gap_s)
    await replies[0]
    await trio.sleep(10)
    assert moves(dev) == moves(eve) == ["at once"] * 2
    assert dev.seen(Split) == eve.seen(Split) == []


async def test_a_copy_that_has_forked_since_counts_as_newer(party):
    ada, ben, cyn = await party.match(Table)
    await quit_in_turn(ben)
    cyn.turn_wifi_off()
    await ada.until(lambda room: room.is_paused)
    await ada.room.continue_alone()
    cyn.turn_wifi_on()
    await quit_in_turn(cyn, ada)
    pair = await resume(party, "Ben", "Cyn")
    await offer(pair[0]).choose()
    await check_play_together(pair, ["Ben", "Cyn"])


async def test_copies_that_have_diverged_still_need_consent(party):
    ada, ben, cyn = await party.match(Table)
    ben.turn_wifi_off()
    await ben.until(lambda room: room.is_paused)
    await ben.room.continue_alone()
    await quit_in_turn(ben, cyn, ada)
    ben.turn_wifi_on()
    ben, cyn = await resume(party, "Ben", "Cyn")
    await trio.sleep(30)
    assert moves(ben) == ["Ben"]
    assert ben.room.prompt.text.startswith("The game has split: Cyn's copy may have moves that yours lacks")
    await offer(cyn).choose()
    await trio.sleep(30)
    assert (moves(ben), moves(cyn)) == (["Ben"], ["Cyn"])
    assert ben.room.prompt.find("rejoin") and cyn.room.prompt.find("rejoin")


async def test_a_player_is_told_whom_to_ask_if_the_newest_copy_has_an_older_library(party, monkeypatch):
    monkeypatch.setattr(Continuation, "_send_report", lambda *_: None)
    ben, cyn = await without_ada(party)
    await trio.sleep(20)  # a long wait has advice of its own
    assert offer(ben) is None
    assert ben.room.prompt.text.endswith(ASK_CYN)
    assert str(ben.seen(Paused)[-1]).endswith(ASK_CYN)
    with pytest.raises(Refused, match=ASK_CYN):
        await ben.room.continue_alone()
    ben.seen()
    ben.events.clear()
    await offer(cyn).choose()
    await check_play_together([ben, cyn], ["Ben", "Cyn"])


async def test_the_choice_returns_when_the_player_with_the_newest_copy_is_lost(party, monkeypatch):
    monkeypatch.setattr(Continuation, "_send_report", lambda *_: None)
    ben, cyn = await without_ada(party)
    await ben.until(lambda room: ASK_CYN in room.prompt.text)
    await cyn.crash()
    await ben.until(lambda room: offer(ben))
    assert "Cyn has" not in ben.room.prompt.text
    await offer(ben).choose()
    await check_play_together([ben], ["Ben"])


async def test_a_choice_is_not_lost_with_the_computer_that_it_was_forwarded_to(party):
    ben, cyn = await without_ada(party)
    cyn.turn_wifi_off()
    await offer(ben).choose()
    await check_play_together([ben], ["Ben"])


async def test_a_newer_copy_with_a_full_disk_is_neither_forked_nor_left_behind(party):
    ben, cyn = await without_ada(party)
    cyn.disk.fill()
    try:
        with pytest.raises(Refused, match=ASK_CYN):
            await offer(ben).choose()
        await cyn.until(lambda room: "disk of this computer is full" in room.prompt.text)
        await trio.sleep(3)
    finally:
        cyn.disk.repair()
    await trio.sleep(10)
    assert ben.room.is_paused and cyn.room.is_paused
    ben.seen()
    ben.events.clear()
    await offer(ben).choose()
    await check_play_together([ben, cyn], ["Ben", "Cyn"])


async def test_requests_that_have_waited_in_the_socket_start_no_game(party):
    ben, cyn = await without_ada(party)
    continuation = MemberInternals(cyn.room._link.member).continuation
    for _ in range(20):
        continuation.on_report(ben.room.player.id, Waiting(cyn.room.player.id))
    await trio.sleep(10)
    assert cyn.room.is_paused


async def test_the_loss_names_a_newer_copy_that_this_member_would_not_follow(party):
    ben, _ = await without_ada(party, settings=Settings(rejoins=False))
    assert offer(ben).loss == "You lose any moves that only Cyn or the missing players have."


async def test_a_move_that_only_the_lost_host_has_is_sent_again_after_continuing_alone(party, monkeypatch):
    ada, ben, cyn = await party.match(Table)
    with monkeypatch.context() as patch:
        patch.setattr(cyn.room._link.member._parts.engine._core._follower_role, "on_append", lambda *_: None)
        reply = cyn.room.send(Diary.write, "answered")
        await ada.until(lambda room: "Cyn: answered" in room.view.lines)
        await trio.sleep(0.1)
        for each in (ada, ben):
            await each.crash()
    await cyn.until(lambda room: room.is_paused)
    await cyn.room.continue_alone()
    with trio.fail_after(10):
        await reply
    assert moves(cyn) == ["answered"]
