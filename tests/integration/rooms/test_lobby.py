"""The lobby of a whole room, as its players see it."""

from dataclasses import dataclass, field

import pytest
import trio

from failover import NotAdmitted, UsageError, WrongVersion
from failover.rooms import PlayerChanged, saved_rooms
from failover.rooms.player.link import Link
from tests.unit.rooms.support.games import Club, Diary, League

TWO = ["Ada", "Ben"]


def names(players):
    return [each.name for each in players]


async def test_closing_before_the_first_match_keeps_what_was_prepared_in_the_lobby(party):
    ada, ben, cyn = await party.lobby(League, [*TWO, "Cyn"])
    await ben.room.send(League.choose, "red")
    await ada.room.send(League.chat, "Until tomorrow.")
    await cyn.close()
    await ben.close()
    assert sorted(each.name for each in saved_rooms(League)) == TWO
    ben = await party.open(League, "Ben", ada.room.code)
    assert ben.room.lobby.teams == {ben.room.player.id: "red"}
    ben.room.leave()
    await ben.close()
    await ada.until(lambda room: names(room.players) == ["Ada"])
    await ada.close()
    [save] = saved_rooms(League)
    assert (await party.open(League, "Ada", save)).room.lobby.chat == ["Until tomorrow."]


async def test_players_who_close_a_changed_lobby_at_once_keep_one_copy(party):
    ada, ben = await party.lobby(League, TWO)
    await ada.room.send(League.chat, "Until tomorrow.")
    await trio.sleep(3)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ada.close)
        nursery.start_soon(ben.close)
    [save] = saved_rooms(League)
    assert (await party.open(League, save.name, save)).room.lobby.chat == ["Until tomorrow."]


async def test_a_screen_that_closes_last_keeps_a_changed_lobby(party):
    ada = await party.open(League, "Ada")
    screen = await party.open(League, "TV", ada.room.code, plays=False)
    await ada.room.send(League.chat, "Until tomorrow.")
    await trio.sleep(3)
    await ada.close()
    await trio.sleep(3)
    await screen.close()
    [save] = saved_rooms(League)
    assert (await party.open(League, save.name, save)).room.lobby.chat == ["Until tomorrow."]


async def test_a_player_who_misses_a_match_keeps_what_the_lobby_holds_under_her_id(party):
    ada, _, cyn = await party.lobby(League, [*TWO, "Cyn"])
    await cyn.room.send(League.choose, "red")
    await cyn.room.watch()
    await ada.room.start()
    await cyn.until(lambda room: room.phase == "playing" and room.seat is None)
    await cyn.close()
    cyn = await party.open(League, "Cyn", ada.room.code)
    assert cyn.room.lobby.teams == {cyn.room.player.id: "red"}


# --- watching ---


class Duel(League):
    max_players = 2


class OpenDuel(Duel):
    min_players, join_in_progress = 1, True


@pytest.mark.parametrize("is_playing", [False, True])
async def test_a_friend_who_joins_to_watch_never_holds_the_opponents_seat(party, is_playing):
    ada = await party.open(OpenDuel, "Ada")
    if is_playing:
        await ada.room.start()
    cyn = await party.open(OpenDuel, "Cyn", ada.room.code, plays=False)
    assert (cyn.room.seat, cyn.room.player.name, cyn.room.player.is_spectator) == (None, "Cyn", True)
    with pytest.raises(NotAdmitted, match="no place for another spectator"):
        await party.open(OpenDuel, "Dev", ada.room.code, plays=False)
    ben = await party.open(OpenDuel, "Ben", ada.room.code)
    await ada.until(lambda room: names(room.players) == TWO)
    assert ada.seen(PlayerChanged) == [PlayerChanged("joined", "Ben", 1), PlayerChanged("joined", "Cyn", None)]
    assert (ben.room.seat, sorted(each.name for each in saved_rooms(OpenDuel))) == (1, [*TWO, "Cyn"])
    assert not is_playing or ada.room.view.lines == ["", "join Ben"]


async def test_a_joiner_who_crashes_before_entering_does_not_keep_the_place(party, monkeypatch):
    game = type("Private", (Duel,), {"max_spectators": 0})
    ada = await party.open(game, "Ada")

    async def never_enter(link):
        await trio.sleep_forever()

    with monkeypatch.context() as patch, trio.move_on_after(1):
        patch.setattr(Link, "_enter", never_enter)
        await party.open(game, "Ghost", ada.room.code)
    await trio.sleep(15)
    ben = await party.open(game, "Ben", ada.room.code)
    assert names(ben.room.players) == TWO
    await ada.until(lambda room: len(room.players) == 2)
    assert ada.seen(PlayerChanged) == [PlayerChanged("joined", "Ben", 1)]


async def test_the_lobby_and_the_choice_to_watch_survive_the_host(party):
    ada, ben, cyn = await party.lobby(League)
    await cyn.room.watch()
    await ben.room.send(League.choose, "blue")
    await ada.crash()
    dev = await party.open(League, "Dev", ben.room.code)
    await dev.room.ready()
    await ben.room.ready()
    await cyn.until(lambda room: room.phase == "playing")
    assert (names(cyn.room.players), cyn.room.view.lines) == (["Ben", "Dev"], ["blue", ""])
    assert cyn.room.lobby.teams == {ben.room.player.id: "blue"}


# --- saving ---


async def play_and_close(party):
    laptops = await party.match(League, TWO)
    await laptops[0].room.send(League.win)
    for laptop in laptops:
        await laptop.close()
    return laptops


async def reopen(party, game, laptops):
    pairs = zip(TWO, laptops, strict=True)
    laptops = [await party.open(game, name, each.room.code, at=each.transport.address) for name, each in pairs]
    for laptop in laptops:
        await laptop.until(lambda room: room.phase == "over")
    return laptops


@dataclass
class LargerClub(Club):
    rounds: int = 3


async def test_a_series_continues_on_another_day_with_a_new_field(party):
    ada, ben = await reopen(
        party, type("Edited", (League,), {"lobby_type": LargerClub}), await play_and_close(party)
    )
    assert (ada.room.seat, ben.room.seat, ben.room.lobby) == (0, 1, LargerClub(wins=1))
    assert ada.emitted() == ben.emitted() == []
    await ada.room.start()
    assert ada.room.match == 2


@dataclass
class Rankings:
    wins: list[int] = field(default_factory=list)


class Unfit(League):
    lobby_type, version = Rankings, 2


class Migrated(Unfit):
    def migrate_lobby(self, lobby, version):
        return Rankings([lobby["wins"], version])


async def test_a_lobby_whose_type_has_changed_needs_a_migration(party):
    laptops = await play_and_close(party)
    with pytest.raises(
        WrongVersion, match=r"room's lobby.* lobby\.wins must be a list.* Define Unfit\.migrate_lobby"
    ):
        await reopen(party, Unfit, laptops)
    assert [each.room.lobby for each in await reopen(party, Migrated, laptops)] == [Rankings([1, 1])] * 2


async def test_a_saved_match_gains_a_lobby(party):
    ada = await party.open(type("Solo", (Diary,), {"min_players": 1}), "Ada")
    await ada.room.start()
    await ada.close()
    ada = await party.open(League, "Ada", ada.room.code)
    await ada.room.send(League.win)
    assert ada.room.lobby == Club(wins=1)


async def test_watching_needs_a_place_for_spectators(party):
    with pytest.raises(UsageError, match=r"set Diary\.max_spectators"):
        await party.open(Diary, "Ada", plays=False)
