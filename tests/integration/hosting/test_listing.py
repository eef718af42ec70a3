"""A game with its own server can be listed on the local network, and its players never read "room"."""

import pytest
import trio

from failover import NotAdmitted, StorageInUse
from failover.hosting import saved_games
from failover.rooms import InvalidMove, MoveRejected, RoomClosed
from failover.rooms.machine import RoomMachine
from failover.rooms.own_server import game_class
from tests.integration.hosting.support.programs import GAME_ID, host_among
from tests.support.waiting import until

GAME = game_class(GAME_ID, version=1)


async def test_a_listed_game_stays_listed_under_the_next_host_and_keeps_out_a_kicked_name(arena):
    ada, ben, cyn, dev = await arena.gather(4, listed=True, max_players=6)
    await ada.save("world")
    assert await arena.party.titles(GAME) == ["Ada's game (4/6)"]
    await ada.hosting.kick("Dev")
    await until(lambda: dev.hosting.is_closed)
    await trio.sleep(3)
    await ada.laptop.crash()
    await host_among(ben, cyn)
    await trio.sleep(10)
    assert await arena.party.titles(GAME) == ["Ben's game (3/6)"]
    with pytest.raises(NotAdmitted, match=r"your name was removed from this game\.$"):
        await arena.open("dev", ben.hosting.code, max_players=6)


async def test_only_a_new_game_becomes_listed(arena):
    ada = await arena.open("Ada")
    await (await host_among(ada)).save("world")
    ben = await arena.open("Ben", ada.hosting.code, listed=True)
    await trio.sleep(3)
    await ada.laptop.close()
    await host_among(ben)
    assert await arena.party.titles(GAME) == []
    await ben.laptop.close()
    (saved,) = (each for each in saved_games(GAME_ID) if each.name == "Ben")
    await host_among(await arena.open("Ben", saved, listed=True))
    await trio.sleep(3)
    assert await arena.party.titles(GAME) == []


async def test_an_ended_game_is_neither_listed_nor_offered_first(arena):
    ada, ben = await arena.gather(2, listed=True)
    await ada.save("world")
    await trio.sleep(1)
    await ben.laptop.close()
    await ada.hosting._role.period.log.end("Ada wins.")
    await trio.sleep(3)
    assert await arena.party.titles(GAME) == []
    await ada.laptop.close()
    states = {each.name: (each.has_ended, each.was_interrupted()) for each in saved_games(GAME_ID)}
    assert states == {"Ada": (True, False), "Ben": (False, True)}


async def test_refusals_and_a_kick_speak_of_a_game(arena):
    ada, ben, cyn = await arena.gather(3, max_players=3)
    await ada.save("world")
    code = ada.hosting.code
    with pytest.raises(NotAdmitted, match=r"^The game is full\.$"):
        await arena.open("Dev", code, max_players=3)
    with pytest.raises(NotAdmitted, match=r"^This game uses version 1, and you have 2\. The other players must"):
        await arena.open("Dev", code, version=2)
    with pytest.raises(StorageInUse, match=r"^This game is already open .* or play under another name\.$"):
        await arena.open("Ben", code)
    with pytest.raises(InvalidMove, match="Only the game's owner"):
        await ben.hosting.kick("Ada")
    with pytest.raises(InvalidMove):
        await ada.hosting.kick("the room")
    (rejection,) = await until(lambda: ada.seen(MoveRejected))
    assert str(rejection) == "There is no other player named 'the room'."
    await ada.hosting.kick("Ben")
    await until(lambda: ben.hosting.is_closed)
    events = ben.seen(MoveRejected, RoomClosed)
    assert list(map(str, events)) == ["Only the game's owner can do that.", "You were removed from the game."]
    assert events[1].reason == "You were removed from the room."  # released programs may compare this
    assert events[1].cause == "removed"
    await cyn.laptop.close()
    assert [each.players for each in saved_games(GAME_ID)] == [("Ada", "Cyn")] * 2


async def test_an_error_closes_the_game_and_its_own_words_are_kept(arena, monkeypatch):
    def fail(*arguments):
        raise ValueError("no door in the room")

    (ada,) = await arena.gather(1)
    await ada.save("world")
    monkeypatch.setattr(RoomMachine, "apply", fail)
    ada.hosting.save("changed", ada.epoch)
    (closed,) = await until(lambda: ada.seen(RoomClosed))
    assert (closed.cause, str(closed)) == ("error", "The game was closed by an error: no door in the room")
