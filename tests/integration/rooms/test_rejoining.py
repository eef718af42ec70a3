"""Players close, crash, continue alone and return in every order. They end up in one game, or all are notified."""

import base64
import json
from itertools import combinations, permutations, product
from pathlib import Path

import pytest
import trio

from failover import Settings, Timing
from failover.rooms import InvalidMove, MovesDiscarded, Paused, Split, SplitEnded, saved_rooms
from tests.support.tiers import long
from tests.support.waiting import until
from tests.unit.rooms.support.games import Diary

SETTLE_S = 60

NAMES = ("Ada", "Ben", "Cyn", "Dev")


class Match:
    """A match whose players come and go. It records every move that was confirmed to a player."""

    def __init__(self, party, laptops):
        self.party, self.laptops = party, dict(zip(NAMES, laptops, strict=False))
        self.present = dict(self.laptops)
        self.confirmed = []

    @classmethod
    async def start(cls, party, players):
        return cls(party, await party.match(names=NAMES[:players]))

    def rooms(self):
        for laptop in self.present.values():
            laptop.seen()
        return {name: laptop.room for name, laptop in self.present.items()}

    async def depart(self, name, how):
        laptop = self.present.pop(name)
        await (laptop.crash() if how == "crashes" else laptop.close())

    async def come_back(self, name):
        saved = next(each for each in saved_rooms(Diary) if each.name == name)
        with trio.fail_after(60):
            laptop = await self.party.open(Diary, name, saved, at=self.laptops[name].transport.address)
        self.laptops[name] = self.present[name] = laptop

    async def act(self, name, how):
        """Make a move if the room runs. In a paused room, a player who does not wait continues alone first."""
        await trio.sleep(3)  # a room that has lost its quorum is paused by then
        room = self.rooms()[name]
        if room.is_paused and how != "waits":
            await room.continue_alone()
            await until(lambda: self.rooms()[name].phase == "playing" and not room.is_paused, SETTLE_S)
        if not room.is_paused and how == "plays":
            await self.move(name)

    async def move(self, name):
        text = f"move {len(self.confirmed)}."
        with trio.fail_after(60):
            await self.present[name].room.send(Diary.write, text)
        self.confirmed.append(text)

    def separate(self):
        addresses = [each.transport.address for each in self.laptops.values()]
        self.party.air.blocked = set(map(frozenset, combinations(addresses, 2)))

    def is_one_game(self):
        rooms = self.rooms().values()
        is_running = all(not room.is_paused and not room.is_split and room.view for room in rooms)
        is_complete = all(player.is_connected for room in rooms for player in room.players)
        return is_running and is_complete and sum(room.is_host for room in rooms) == 1

    async def reunite(self):
        """Wait for one game. If it is split instead, check that all are notified, and let a minority give up."""
        self.party.air.blocked.clear()
        for _ in range(len(self.laptops)):
            await until(lambda: self.is_one_game() or self.is_stuck() or self.is_split(), SETTLE_S)
            if self.is_one_game():
                break
            await trio.sleep(8)  # players who have nothing to lose move first
            if self.is_stuck():
                await self.act(next(iter(self.present)), "continues")
            elif self.is_split():
                assert all(laptop.seen(Split) for laptop in self.present.values())
                able = [each.room for each in self.present.values() if each.seen(Split)[-1].can_rejoin]
                able = [room for room in able if room.is_paused] or able
                fewest = min(map(count_connected, able))
                able = [room for room in able if count_connected(room) == fewest]
                await able[len(self.confirmed) % len(able)].rejoin()
                await trio.sleep(8)
        await until(self.is_one_game, SETTLE_S)

    def is_split(self):
        return all(room.is_split for room in self.rooms().values())

    def is_stuck(self):
        return all(room.is_paused for room in self.rooms().values())

    async def check_moves(self):
        """Check that all players share one game, which has every confirmed move that was not reported lost."""
        for name in self.present:
            await self.move(name)
        await trio.sleep(1)
        lines, *others = (room.view.lines for room in self.rooms().values())
        assert all(each == lines for each in others)
        reports = [event for laptop in self.party.laptops for event in laptop.seen(MovesDiscarded)]
        saved = b"".join(discarded_commands(event.path) for event in reports)
        for text in self.confirmed:
            count = sum(line.endswith(text) for line in lines)
            assert count == 1 or (count == 0 and text.encode() in saved), text


def count_connected(room):
    return sum(player.is_connected for player in room.players)


def discarded_commands(path):
    return b"".join(base64.b64decode(json.loads(line)["command"]) for line in Path(path).read_text().splitlines())


def departures(players):
    """Yield each order of closing and crashing.

    Ada is the host, and Ben and Cyn are interchangeable. Of three, the last one always crashes, because no peer is
    left to notice the difference.
    """
    for order in permutations(NAMES[:players]):
        if players == 2 or order.index("Ben") < order.index("Cyn"):
            for ways in product(("closes", "crashes"), repeat=players):
                if players == 2 or ways[-1] == "crashes":
                    yield tuple(zip(order, ways, strict=True))


def returns(players):
    """Yield each order of returning, and each choice that players who cannot reach each other can make."""
    for order in permutations(NAMES[:players]):
        for ways in product(("waits", "plays"), repeat=players - 1):
            yield False, tuple(zip(order, (*ways, "waits"), strict=True))
    for ways in product(("waits", "continues", "plays"), repeat=players):
        yield True, tuple(zip(NAMES, ways, strict=False))


def orders(players, *, every):
    """Return all scenarios as parameters. One in `every` runs in CI, and the rest only in the long tier."""
    found = []
    for number, (leaving, (is_apart, returning)) in enumerate(product(departures(players), returns(players))):
        words = [" ".join(step) for step in (*leaving, ("apart" if is_apart else "together",), *returning)]
        marks = pytest.mark.long if number % every else ()
        found.append(pytest.param(leaving, is_apart, returning, id=", ".join(words), marks=marks))
    return found


@pytest.mark.parametrize(("leaving", "is_apart", "returning"), [*orders(2, every=23), *orders(3, every=211)])
async def test_players_end_up_in_one_game(party, leaving, is_apart, returning):
    match = await Match.start(party, len(leaving))
    for name, how in leaving:
        await trio.sleep(2)
        if not match.rooms()[name].is_paused:
            await match.move(name)
        await match.depart(name, how)
    if is_apart:
        match.separate()
    for name, how in returning:
        await match.come_back(name)
        await match.act(name, how)
    await match.reunite()
    await match.check_moves()


async def test_the_player_who_closed_last_joins_the_one_who_continued_alone_without_a_question(party):
    match = await Match.start(party, 2)
    await match.present["Ben"].room.send(Diary.set_alarm, 500.0)  # the host now writes ticks
    for name in ("Ada", "Ben"):
        await match.depart(name, "closes")
    await match.come_back("Ada")
    await match.act("Ada", "plays")
    match.separate()
    await match.come_back("Ben")
    await trio.sleep(10)
    assert match.rooms()["Ben"].is_host
    party.air.blocked.clear()
    await until(match.is_one_game, SETTLE_S)
    assert "Ada: move 0." in match.rooms()["Ben"].view.lines
    assert not any(laptop.seen(Split, MovesDiscarded) for laptop in match.present.values())
    assert not match.present["Ben"].seen(Paused)


@pytest.mark.parametrize("has_moved", [False, True])
async def test_a_snapshot_does_not_count_as_a_move(party, has_moved):
    match = await Match.start(party, 2)
    await match.present["Ben"].room.send(Diary.set_alarm, 500.0)  # the host now writes ticks
    for name in ("Ada", "Ben"):
        await match.depart(name, "closes")
    often = Settings(timing=Timing(snapshot_entries=60, kept_entries=60))
    address = match.laptops["Ben"].transport.address
    ben = await party.open(Diary, "Ben", match.laptops["Ben"].room.code, at=address, settings=often)
    if has_moved:
        await ben.room.send(Diary.write, "mine")
    await trio.sleep(60)
    await ben.close()
    await match.come_back("Ada")
    await match.act("Ada", "plays")
    match.separate()
    await match.come_back("Ben")
    await trio.sleep(10)
    party.air.blocked.clear()
    await until(match.is_split if has_moved else match.is_one_game, SETTLE_S)
    assert has_moved or not any(laptop.seen(Split, MovesDiscarded) for laptop in match.present.values())


async def test_a_player_whose_membership_is_outdated_learns_who_is_missing(party):
    """Ada reaches a majority of the voters that she knows, but Cyn has since become the only voter."""
    match = await Match.start(party, 3)
    await match.depart("Ada", "crashes")
    await match.act("Ben", "plays")
    for name in ("Ben", "Cyn"):
        await match.depart(name, "closes")
    for name in ("Ben", "Ada"):
        await match.come_back(name)
    assert match.present["Ada"].seen(Paused) == [Paused(("Cyn",))]


@pytest.mark.parametrize("how", [*long("closes"), "crashes"])
@pytest.mark.parametrize("order", [NAMES[:3], *long(NAMES[2::-1])], ids=" ".join)
@pytest.mark.long
async def test_a_pause_stops_naming_the_players_who_have_returned(party, order, how):
    match = await Match.start(party, 4)
    for name in NAMES:
        await match.depart(name, how)
        await trio.sleep(0.5)
    for name in (*order, "Dev"):
        back = {each: (laptop, len(laptop.seen(Paused))) for each, laptop in match.present.items()}
        await match.come_back(name)
        await trio.sleep(30)
        for laptop, count in back.values():
            assert not any(set(each.missing) & back.keys() for each in laptop.seen(Paused)[count:])
        for laptop in match.present.values():
            if laptop.seen(Paused) and laptop.room.is_paused:
                missing = set(laptop.seen(Paused)[-1].missing)
                assert missing and not missing & match.present.keys()
    assert match.is_one_game()


async def test_a_pause_names_a_player_who_returned_and_left_again(party):
    match = await Match.start(party, 4)
    for name in NAMES:
        await match.depart(name, "closes")
    for name in ("Ben", "Ada"):
        await match.come_back(name)
    await trio.sleep(5)
    await match.depart("Ben", "crashes")
    await trio.sleep(5)
    assert "Ben" in match.present["Ada"].seen(Paused)[-1].missing


async def test_a_returning_player_with_later_moves_is_asked_while_paused_and_learns_what_was_discarded(party):
    match = await Match.start(party, 3)
    await match.depart("Ada", "crashes")
    await match.act("Ben", "plays")
    party.air.cut.add(match.present["Cyn"].transport.address)
    for name in ("Ben", "Cyn"):
        await match.depart(name, "crashes")
    await match.come_back("Ada")
    await match.act("Ada", "plays")
    await match.come_back("Ben")
    await until(match.is_split, SETTLE_S)
    await trio.sleep(30)
    assert match.rooms()["Ben"].is_paused
    assert match.present["Ada"].seen(Split) == [Split(("Ben",), can_rejoin=False)]
    with pytest.raises(InvalidMove, match="Ben's game is paused"):
        await match.rooms()["Ada"].rejoin()
    await match.rooms()["Ben"].rejoin()
    await until(lambda: "Ada: move 1." in getattr(match.rooms()["Ben"].view, "lines", ()), SETTLE_S)
    [report] = match.present["Ben"].seen(MovesDiscarded)
    assert report.count == 1 and b"move 0." in discarded_commands(report.path)
    assert "1 move was discarded" in str(report)


async def test_moves_that_were_sent_together_are_each_counted_as_discarded(party):
    match = await Match.start(party, 2)
    match.separate()
    for laptop in match.present.values():
        await laptop.until(lambda room: room.is_paused)
        await laptop.room.continue_alone()
        await [laptop.room.send(Diary.write, str(number)) for number in range(5)][-1]
    party.air.blocked.clear()
    await until(match.is_split, SETTLE_S)
    await match.rooms()["Ben"].rejoin()
    await until(match.is_one_game, SETTLE_S)
    assert [each.count for each in match.present["Ben"].seen(MovesDiscarded)] == [5]


@pytest.mark.parametrize("gives_up", [("Ada",), *long(("Ben",)), ("Ada", "Ben")])
async def test_either_side_of_a_split_can_give_up(party, gives_up):
    match = await Match.start(party, 2)
    with pytest.raises(InvalidMove, match="not split"):
        await match.rooms()["Ada"].rejoin()
    for name in ("Ada", "Ben"):
        await match.depart(name, "closes")
    match.separate()
    for name in ("Ada", "Ben"):
        await match.come_back(name)
        await match.act(name, "plays")
    party.air.blocked.clear()
    await until(match.is_split, SETTLE_S)
    assert [laptop.seen(Split) for laptop in match.present.values()] == [[Split(("Ben",))], [Split(("Ada",))]]
    for name in gives_up:
        match.present[name].room.rejoin()
    await until(lambda: all(laptop.seen(SplitEnded) for laptop in match.present.values()), SETTLE_S)
    await until(match.is_one_game, SETTLE_S)
    assert [event.count for name in gives_up for event in match.present[name].seen(MovesDiscarded)] == [1]
    await match.check_moves()
