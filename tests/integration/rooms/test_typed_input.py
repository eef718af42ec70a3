"""Names and codes work as people type them, and similar names are never taken for one player."""

import pytest

from failover import BadTicket, UsageError
from failover.rooms import InvalidMove, codes, saved_rooms
from tests.unit.rooms.support.games import Diary


def names(laptop):
    laptop.seen()
    return [each.name for each in laptop.room.lineup]


async def test_names_are_cleaned_and_a_returning_player_gets_the_saved_spelling(party):
    ada = await party.open(Diary, "\ufeffAda\r\n")
    ben = await party.open(Diary, " Ben  Lee\n", f"Room code: {ada.room.code}\n")
    await ada.room.add_bot("Rob\n")
    await ada.room.start()
    assert names(ada) == ["Ada", "Ben Lee", "Rob"]
    await ben.until(lambda room: room.phase == "playing")
    await ben.close()
    again = await party.open(Diary, "ben \u200b lee ", ada.room.code)
    assert again.room.player.id == ben.room.player.id
    assert [each.name for each in again.room.computers] == ["Ada", "Ben Lee"]
    assert again.room._link.name == "Ben Lee"


async def test_a_blank_name_is_still_accepted(party):
    assert names(await party.open(Diary, " \n")) == [" "]


async def test_saves_with_similar_names_are_each_reached_by_their_exact_name(party, monkeypatch):
    ada = await party.open(Diary, "Ada")
    with monkeypatch.context() as older_release:
        older_release.setattr(codes, "cleaned_name", str)
        older_release.setattr(codes, "is_same_name", str.__eq__)
        players = {name: await party.open(Diary, name, ada.room.code) for name in ("Ben", "ben ")}
    await ada.room.start()
    for each in players.values():
        await each.until(lambda room: room.phase == "playing")
        await each.close()
    for typed, name in (("Ben", "Ben"), ("ben", "ben "), ("Ben\n", "Ben"), ("ben ", "ben ")):
        again = await party.open(Diary, typed, ada.room.code)
        assert again.room.player.id == players[name].room.player.id
        await again.close()
    assert sorted(each.name for each in saved_rooms(Diary)) == ["Ada", "Ben", "ben "]


async def test_a_kick_takes_a_similar_name_only_if_it_can_mean_nobody_else(party):
    ada = await party.open(Diary, "Ada")
    await ada.room.add_bot("ADA")
    await ada.room.add_bot("Cyn")
    for ambiguous in ("ada", "Ada", "Ada "):
        with pytest.raises(InvalidMove, match="no other player"):
            await ada.room.kick(ambiguous)
    await ada.room.kick("cyn\n")
    await ada.room.kick("ADA ")
    assert names(ada) == ["Ada"]


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"name": ""}, UsageError, "not empty"),
        ({"code": ""}, BadTicket, "the code is empty"),
        ({"code": " \n"}, BadTicket, "the code is empty"),
        ({"code": "192.168.1.5:5555"}, BadTicket, "this is an IP address"),
        ({"max_player": 2}, TypeError, "unknown option 'max_player'"),
    ],
)
async def test_an_error_names_its_cause_and_creates_no_game(party, rooms_folder, arguments, error, message):
    with pytest.raises(error, match=message):
        await party.open(Diary, **{"name": "Ada"} | arguments)
    assert list(rooms_folder.glob("*/*")) == []


@pytest.mark.parametrize("code", ["K7QF-3MDA", "T9XB-K7QF-3MDA", "failover1-abcdefgh"])
@pytest.mark.parametrize("form", ["Code: {}", "code:{}", "`Room {}`", "Code {}", "Ticket: '{}'", "コード\uff1a{}"])
def test_a_label_before_a_code_is_ignored(form, code):
    assert codes.cleaned(form.format(code)) == code


@pytest.mark.parametrize("code", ["CODE-K7QF-3MDA", "code k7qf 3mda", "K7QF:3MDA"])
def test_no_part_of_a_code_is_taken_for_a_label(code):
    assert codes.cleaned(code) == code
