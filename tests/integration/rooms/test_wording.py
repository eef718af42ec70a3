"""The sentences of a room's events describe the situation of the player who reads them."""

from failover.rooms import PhaseChanged, PlayerChanged, RoomClosed
from tests.unit.rooms.support.games import Diary


class Impatient(Diary):
    continue_after_s = 5


def texts(laptop, kind):
    return [str(event) for event in laptop.seen(kind)]


async def test_a_player_quits_and_returns_to_a_match_that_goes_on(party):
    ada, _, cyn = await party.match()
    assert texts(cyn, PhaseChanged) == ["The match has started."]
    await cyn.close()
    assert texts(cyn, RoomClosed) == ["You disconnected from the room."]
    assert cyn.seen(RoomClosed) == [RoomClosed("The room was closed.")]
    assert cyn.seen(RoomClosed)[0].cause == "closed"
    cyn = await party.open(Diary, "Cyn", ada.room.code)
    await cyn.until(lambda room: room.phase == "playing")
    assert texts(cyn, PhaseChanged) == ["The match is in progress."]
    assert cyn.seen(PhaseChanged) == [PhaseChanged("playing")]


async def test_the_first_player_to_return_learns_why_the_game_waits(party):
    ada, ben = await party.match(Impatient, ("Ada", "Ben"))
    code = ada.room.code
    await ada.close()
    await ben.close()
    ada = await party.open(Impatient, "Ada", code)
    await ada.until(lambda room: room.pause and room.pause.why_no_countdown)
    assert "because the missing players may have newer moves." in ada.room.prompt.text


async def test_a_namesake_is_not_mistaken_for_the_reader(party, tmp_path, monkeypatch):
    ada, ben = await party.lobby(Diary, ("Ada", "Ben"))
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "another computer"))
    namesake = await party.open(Diary, "Ada", ada.room.code)
    for laptop in (ada, ben):
        await laptop.until(lambda room: len(room.players) == 3)
    await namesake.crash()
    for laptop in (ada, ben):
        await laptop.until(lambda room: not room.players[2].is_connected)
        assert laptop.seen(PlayerChanged)[-1] == PlayerChanged("disconnected", "Ada", 2)
    assert texts(ada, PlayerChanged)[-1] == "Another player named Ada disconnected."
    assert texts(ben, PlayerChanged)[-1] == "Ada disconnected."


async def test_a_code_in_place_of_a_name_does_not_start_a_new_game_silently(party, caplog):
    await party.open(Diary, "Anna-Lena")
    assert not caplog.text
    await party.open(Diary, "k7qf-3mda")
    assert "starting a new game as a player named k7qf-3mda; to join" in caplog.text
