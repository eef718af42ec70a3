"""What counts as play when two copies of a room meet, and what becomes of the copy that is given up."""

import pytest
import trio

from failover import Refused, StorageCorrupt
from failover.node.bootstrap import archives, fallback
from failover.rooms import InvalidMove, MoveRejected, MovesDiscarded, Split, saved, saved_rooms, timer
from tests.support.tiers import grid, long
from tests.unit.rooms.support.games import Diary, OpenDiary


class Blitz(Diary):
    @timer
    def ring(self, journal, ctx, label: str) -> None:
        journal.lines.append(label)
        if label == "time is up":
            ctx.end("won on time")


async def go_alone(party, *laptops):
    party.air.cut |= {each.transport.address for each in laptops}
    for laptop in laptops:
        await laptop.until(lambda room: room.is_paused)
        await laptop.room.continue_alone()


async def split_match(party):
    laptops = await party.match(names=("Ada", "Ben"))
    await go_alone(party, *laptops)
    for laptop in laptops:
        await laptop.room.send(Diary.write, "alone")
    party.air.cut.clear()
    for laptop in laptops:
        await laptop.until(lambda room: room.is_split)
    return laptops


def lines(laptop):
    laptop.seen()
    return [line for line in laptop.room.view.lines if ": " in line] if laptop.room.view else []


@pytest.mark.parametrize("restarts", [*long(False), True])
@pytest.mark.parametrize(("label", "is_play"), [("time is up", True), ("hurry", False)])
async def test_a_timer_is_play_only_if_it_ends_the_match(party, label, is_play, restarts):
    ada, ben, cyn = await party.match(Blitz)
    await ada.room.send(Blitz.set_alarm, 10.0, label)
    await trio.sleep(1)
    await go_alone(party, cyn)
    await cyn.room.send(Blitz.write, "in time")
    for reply in [ada.room.send(Blitz.write, "invalid") for _ in range(3)]:  # rejected moves are never play
        with pytest.raises(InvalidMove):
            await reply
    await ada.until(lambda room: label in room.view.lines)
    if restarts:  # without a quorum, Ada has to judge entries that she cannot apply
        party.air.cut.add(ada.transport.address)
        await ben.crash()
        await ada.crash()
        ada = await party.open(Blitz, "Ada", ada.room.code, at=ada.transport.address)
    party.air.cut.remove(cyn.transport.address)
    await ada.until(lambda room: room.is_split or lines(ada) == ["Cyn: in time"])
    assert bool(ada.seen(Split, MovesDiscarded)) == ada.room.is_split == is_play


@pytest.mark.parametrize(
    ("what", "is_play"), [("join", True), ("kick", True), ("move", True), ("rejected", False)]
)
async def test_guests_play_by_moving_joining_and_being_kicked(wifi, what, is_play):
    first, second = await wifi.screens(2)
    ann, bob = await wifi.guest(first, "Ann"), await wifi.guest(second, "Bob")
    if what != "join":
        await first.room.start()
    await go_alone(wifi.party, first, second)
    await (bob.move("choose_theme", theme="sea") if what == "join" else bob.move("say", word="sea"))
    if what == "join":
        await wifi.guest(first, "Eve")
    elif what == "kick":
        await first.room.kick("Ann")
    else:
        await ann.move("say", word="sky" if is_play else "")
    wifi.party.air.cut.clear()
    await first.until(lambda room: room.is_split or "sea" in f"{room.view} {room.lobby}")
    assert first.room.is_split == is_play


async def test_a_tap_survives_a_fork_but_does_not_run_in_a_copy_that_lacks_what_the_guest_saw(wifi):
    first, second = await wifi.screens(2)
    ann = await wifi.guest(first, "Ann")
    await first.room.start()

    async def say(word, basis):
        return await ann.call("move", move="say", match=1, arguments={"word": word}, basis=basis)

    shared = (await ann.poll(wait=False))["basis"]
    await go_alone(wifi.party, first, second)
    assert (await say("one", shared))["rejected"] is None
    forked = (await ann.poll(wait=False))["basis"]
    ann.laptop = second
    assert "another copy" in (await say("two", forked))["rejected"]
    assert (await say("three", "nonsense"))["status"] == 400
    assert (await say("four", (await ann.poll(wait=False))["basis"]))["value"] == 1


async def test_a_tap_that_waits_on_a_paused_laptop_does_not_run_in_a_fork_that_lacks_its_basis(wifi, nursery):
    first, _, third = await wifi.screens(3)
    ann = await wifi.guest(first, "Ann")
    await first.room.start()
    await trio.sleep(1)
    wifi.party.air.cut.add(third.transport.address)
    await third.until(lambda room: room.is_paused)
    await ann.move("say", word="seen")
    basis = (await ann.poll(wait=False))["basis"]

    async def continue_soon():
        await trio.sleep(0.5)
        await third.room.continue_alone()

    nursery.start_soon(continue_soon)
    ann.laptop = third
    response = await ann.call("move", move="say", match=1, arguments={"word": "reply"}, basis=basis)
    assert "another copy" in response["rejected"]


@pytest.mark.parametrize("host_fails", [False, True])
async def test_the_copy_of_a_returning_player_is_listed_until_the_game_has_arrived(party, monkeypatch, host_fails):
    ada, ben = await party.match(names=("Ada", "Ben"))
    await ben.room.send(Diary.write, "shared")
    await go_alone(party, ada)
    monkeypatch.setattr(fallback, "SIZE_MAX", 0)  # the game is too large to be kept anywhere else
    if host_fails:  # while Ben writes his archive
        monkeypatch.setattr(archives, "delete_oldest", lambda _: party.air.lose(ada.transport.address))
    party.air.cut.clear()
    await trio.sleep(60)
    await ben.close()
    assert len(saved_rooms(Diary, given_up=True)) == host_fails
    if host_fails:
        ben = await party.open(Diary, "Ben", ben.room.code)
        with pytest.raises(Refused, match=r"^You cannot .* yet\. Your earlier game is saved in .*archive"):
            await ben.room.continue_alone()
        assert lines(await party.open(Diary, "Ben", saved_rooms(Diary, given_up=True)[0])) == ["Ben: shared"]


async def test_a_rejoin_that_finds_no_host_is_reported_and_keeps_the_game(party):
    ada, ben = await split_match(party)
    party.air.cut.add(ada.transport.address)
    await ben.room.rejoin()
    await ben.until(lambda _: ben.seen(MoveRejected))
    await ben.room.send(Diary.write, "still here")
    assert lines(ben) == ["Ben: alone", "Ben: still here"]


async def test_a_damaged_archive_does_not_become_a_saved_room(party):
    _, ben = await split_match(party)
    await ben.room.rejoin()
    await ben.until(lambda _: ben.seen(MovesDiscarded))
    [given_up] = saved_rooms(Diary, given_up=True)
    given_up.path.write_bytes(b"damaged" * 1000)
    with pytest.raises(StorageCorrupt):
        await party.open(Diary, "Ben", given_up)
    assert given_up.path.exists() and len(saved_rooms(Diary)) == 2


async def test_moves_that_were_chosen_on_discarded_play_are_rejected(party):
    ada, ben = await split_match(party)
    await ben.room.rejoin()
    waiting = [ben.room.send(Diary.write, "waiting") for _ in range(3)]
    await trio.sleep(10)
    unaware = ben.room.send(Diary.write, "before the next poll")
    with pytest.raises(InvalidMove, match="another copy of the game"):
        await unaware
    assert all(each.exception(0) for each in waiting)
    ben.seen()
    await ben.room.send(Diary.write, "back")
    assert lines(ada) == ["Ada: alone", "Ben: back"]


@pytest.mark.parametrize(
    ("delay_s", "order"), grid([0.0, 0.003, 0.01, 0.03, 0.3], [1, -1], in_ci=[(0.0, 1), (0.01, -1)])
)
async def test_one_game_remains_if_both_sides_rejoin(party, delay_s, order):
    first, second = (await split_match(party))[::order]
    first.room.rejoin()
    await trio.sleep(delay_s)
    second.room.rejoin()
    await trio.sleep(12)
    assert lines(first) == lines(second) != []
    assert not any(each.room.is_paused or each.room.is_split for each in (first, second))


async def test_a_game_that_was_given_up_can_be_resumed_even_after_leaving_the_room(party):
    ada, ben = await split_match(party)
    await ben.room.rejoin()
    await ben.until(lambda _: lines(ben) == ["Ada: alone"])
    ben.room.leave()
    await ben.close()
    assert [each.name for each in saved_rooms(Diary)] == ["Ada"]
    [given_up] = saved_rooms(Diary, given_up=True)
    ben = await party.open(Diary, "Ben", given_up)
    await ben.room.send(Diary.write, "again")
    assert (lines(ben), ben.room.seat) == (["Ben: alone", "Ben: again"], 1)
    assert ben.room.code not in ("", ada.room.code)
    assert len(saved_rooms(Diary)) == 2 and not saved_rooms(Diary, given_up=True)


async def test_players_who_gave_up_the_same_game_can_resume_it_together(party):
    ada, ben, cyn = await party.match()
    await go_alone(party, cyn)
    for laptop in (ada, cyn):
        await laptop.room.send(Diary.write, "apart")
    party.air.cut.clear()
    for laptop in (ada, ben):
        await laptop.until(lambda room: room.is_split)
        await laptop.room.rejoin()
        await laptop.until(lambda room: "Cyn: apart" in room.view.lines)
        await laptop.close()
    given_up = {each.name: each for each in saved_rooms(Diary, given_up=True)}
    ada = await party.open(Diary, "Ada", given_up["Ada"], at=ada.transport.address)
    await ada.room.send(Diary.write, "again")
    ben = await party.open(Diary, "Ben", given_up["Ben"], at=ben.transport.address)
    await ben.until(lambda _: lines(ben) == ["Ada: apart", "Ada: again"])


async def test_a_player_who_was_kicked_from_the_other_copy_keeps_their_own(party):
    ada, ben = await party.match(OpenDiary, names=("Ada", "Ben"))
    await ada.close()
    await ben.room.send(Diary.write, "alone")
    await ben.close()
    ada = await party.open(OpenDiary, "Ada", ada.room.code)
    await ada.room.continue_alone()
    await ada.until(lambda room: room.is_owner and room.ticket)
    await ada.room.kick("Ben")
    [own] = [each for each in saved_rooms(OpenDiary) if each.name == "Ben"]
    assert lines(await party.open(OpenDiary, "Ben", ada.room.ticket)) == []
    assert lines(await party.open(OpenDiary, "Ben", own)) == ["Ben: alone"]


async def test_the_games_of_deleted_rooms_are_bounded(party, monkeypatch, rooms_folder):
    monkeypatch.setattr(saved, "ORPHANS_MAX", 1)
    for _ in range(2):
        ada, ben = await split_match(party)
        await ben.room.rejoin()
        await ben.until(lambda room: "Ada: alone" in room.view.lines)
        for laptop in (ben, ada):
            laptop.room.leave()
            await laptop.close()
    [kept] = saved_rooms(Diary, given_up=True)
    assert sorted(each.suffix for each in kept.path.parent.iterdir()) == [".archive", ".json"]
    assert saved_rooms(Diary, everything=True) == [kept]
    kept.delete()
    assert list(kept.path.parent.iterdir()) == []
