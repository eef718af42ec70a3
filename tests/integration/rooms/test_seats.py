"""Admission, bots, kicks and the lineup agree about who has a seat, and a move lands in the right match."""

import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st

import failover
from failover import NotAdmitted
from failover.rooms import InvalidMove, LocalRoom, MoveRejected
from tests.support.world import virtual_surroundings
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.games import Diary, OpenDiary, SecretDiary

TWO = ["Ada", "Ben"]


def names(players):
    return [each.name for each in players]


class Three(Diary):
    max_players = 3


@given(st.lists(st.sampled_from(["join", "bot", "leave", "crash", "return", "remove bot", "start", "finish"])))
def test_whoever_was_admitted_or_added_between_matches_plays_the_next(steps):
    """The model: a newcomer gets a seat if fewer than three hold one, and keeps it while connected."""
    driver, people, away, holders = Driver(Three, ["Ada"], starts=False), ["Ada"], set(), ["Ada"]
    for number, step in enumerate(steps):
        is_playing, name, others = driver.room.phase == "playing", f"P{number}", people[1:]
        has_space = len(holders) < 3 and not is_playing
        assert (driver.machine.refuse_join() is None) == has_space
        if step == "bot":
            assert (driver.apply(["add bot", name]) is None) == has_space
        elif step == "join" and has_space:
            people.append(name)
        elif step == "leave" and others:
            people.remove(others[0])
        elif step in ("crash", "return"):
            away = set(others[-1:]) if step == "crash" else set()
        elif step == "remove bot" and (bots := [each for each in driver.room.lineup(Three) if each.is_bot]):
            assert driver.apply(["remove bot", bots[0].id]) is None
        elif step == "start" and driver.apply(["start"]) is None:
            assert set(holders) - away <= set(names(driver.room.players))
        elif step == "finish":
            driver.move("finish")
        driver.members(*people, away=away)
        kept = {each for each in holders if each not in away and each in names(driver.room.people)}
        holders = names(driver.room.seat_holders(Three))
        assert kept <= set(holders) and len(holders) <= 3
        assert (name in holders) == (has_space and step in ("bot", "join"))


def test_a_player_who_missed_the_match_does_not_block_a_seat_or_take_a_promised_one():
    driver = Driver(Three, [*TWO, "Cyn"], starts=False)
    driver.members(*TWO, "Cyn", away={"Cyn"})
    driver.apply(["start"])
    driver.move("finish")
    assert driver.apply(["add bot", "Bot"]) is None
    assert driver.machine.refuse_join() == "The room is full."
    driver.members(*TWO, "Cyn")
    assert names(driver.room.lineup(Three)) == [*TWO, "Bot"]


class NoCards(OpenDiary):
    def on_join(self, journal, ctx):
        journal.lines.append("dealt")
        raise InvalidMove("The deck is empty.")

    def view(self, journal, player):
        return journal.secrets[player.seat]


def test_a_local_room_raises_the_refusal_of_on_join():
    room = LocalRoom(NoCards, TWO)
    with pytest.raises(InvalidMove, match="The deck is empty"):
        room.join("Cyn")
    assert (names(room.players), room.state.lines) == (TWO, [])


async def test_a_player_whom_on_join_refuses_learns_why_and_plays_the_next_match(party):
    ada, _ = await party.match(NoCards, TWO)
    cyn = await party.open(NoCards, "Cyn", ada.room.code)
    assert (cyn.room.seat, cyn.room.view) == (None, None)
    await ada.room.send(Diary.finish)
    await ada.room.start()
    await cyn.until(lambda room: room.seat == 2)
    assert cyn.seen(MoveRejected) == [MoveRejected("on_join", "The deck is empty.")]


@pytest.mark.parametrize("by", ["number", "name", "player"])
async def test_the_owner_removes_newcomers_and_bots_between_matches(party, by):
    ada, ben = await party.match(names=TWO)
    await ada.room.send(Diary.finish)
    eve = await party.open(Diary, "Eve", ada.room.code)
    await ada.room.add_bot()
    assert [(each.seat, each.name) for each in ada.room.lineup] == [*enumerate([*TWO, "Eve", "Bot"])]
    assert names(ada.room.players) == TWO, "the view of the last match is indexed by these seats"
    ada.room.ready()
    ben.room.ready()
    for seat, name in ((3, "Bot"), (2, "Eve")):
        await ada.room.kick({"number": seat, "name": name, "player": ada.room.lineup[seat]}[by])
    assert (ada.room.phase, names(ada.room.players), ada.room.spectators) == ("playing", TWO, ())
    await eve.until(lambda room: room.is_closed)


async def test_the_owner_removes_a_spectator_and_a_bot_during_a_match(party):
    ada = await party.open(SecretDiary, "Ada")
    await ada.room.add_bot()
    await ada.room.start()
    await party.open(SecretDiary, "Eve", ada.room.code)
    await ada.until(lambda room: room.spectators == ("Eve",))
    for target in ("Ada", "Nobody", 0, 3, -1):
        with pytest.raises(InvalidMove, match="There is no other player"):
            await ada.room.kick(target)
    await ada.room.kick("Eve")
    await ada.room.kick("Bot")
    assert (ada.room.spectators, ada.room.players[1].has_left) == ((), True)


@pytest.mark.parametrize("is_lost", [False, True])
async def test_the_owner_replaces_the_witness(party, tmp_path, is_lost):
    def open_witness(name, transport):
        options = {"transport": transport, "surroundings": virtual_surroundings()}
        return failover.open_witness(storage=tmp_path / name, ticket=ada.room.ticket, name=name, **options)

    ada, ben = await party.match(names=TWO)
    code, transport = ada.room.code, party.air.transport()
    async with open_witness("old", transport):
        await ada.until(lambda room: room.failures_survived == 1)
        if is_lost:
            party.air.lose(transport.address)
        with pytest.raises(InvalidMove, match="Only the room's owner"):
            await ben.room.kick("old")
        await ada.room.kick("old" if is_lost else "witness")
        assert ada.room.code != code
    with pytest.raises(InvalidMove, match="no other player named 'witness'"):
        await ada.room.kick("witness")
    await ada.until(lambda room: room.failures_survived == 0)
    async with open_witness("new", party.air.transport()):
        await ben.until(lambda room: room.failures_survived == 1)
        await ada.crash()
        assert await ben.room.send(Diary.write, "the new witness broke the tie") == 1


async def test_a_listed_room_refuses_the_name_of_a_kicked_player(party):
    ada, _, _ = await party.lobby(listed=True)
    code = ada.room.code
    ada.seen()
    await ada.room.kick(2)
    await ada.until(lambda room: room.code not in ("", code))
    with pytest.raises(NotAdmitted, match="was removed from this room"):
        await party.open(Diary, "CYN", ada.room.code)
    assert (await party.open(Diary, "Dev", ada.room.code)).room.seat == 2


async def test_a_player_left_behind_by_continue_alone_holds_a_seat_until_kicked(party):
    ada, ben = await party.lobby(Three, TWO)
    await ada.room.add_bot()
    await ben.crash()
    await ada.until(lambda room: room.is_paused)
    await ada.room.continue_alone()
    await trio.sleep(5)
    with pytest.raises(NotAdmitted, match="full"):
        await party.open(Three, "Dev", ada.room.ticket)
    await ada.room.kick("Ben")
    assert names(ada.room.players) == ["Ada", "Bot"]


async def test_a_move_that_was_chosen_in_one_match_does_not_land_in_the_next(party):
    ada, ben = await party.match(names=TWO)
    await ada.room.send(Diary.finish)
    await ada.room.start()
    await trio.sleep(1)
    with pytest.raises(InvalidMove, match="The match is over"):
        await ben.room.send(Diary.write, "for the first match")
    assert await ben.room.send(Diary.write, "for the second") == 1


async def test_a_move_belongs_to_the_match_that_its_player_asked_for(party):
    ada, ben = await party.match(names=TWO)
    for _ in range(2):
        ada.room.send(Diary.finish)
        ada.room.start()
    assert await ada.room.send(Diary.write, "opening") == 1
    ada.room.ready()  # rejected, so it asks for nothing
    assert await ada.room.send(Diary.write, "second") == 2
    await ada.room.send(Diary.finish)
    await ada.room.ready()
    await ben.room.ready()
    assert await ada.room.send(Diary.write, "without polling") == 1
