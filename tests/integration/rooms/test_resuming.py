"""A saved room opens with every code that it has had, and is never deleted while other players need it."""

import json
import os
import time
from dataclasses import replace

import pytest
import trio

import failover
from failover import NotAdmitted, StorageInUse, Unreachable, WrongVersion
from failover.net.secrets import SECRETS_MAX
from failover.net.tickets import Ticket
from failover.rooms import codes, saved, saved_rooms
from failover.rooms.session.replacement import TRY_THEIR_CODE
from tests.support.tiers import grid, long
from tests.unit.rooms.support.games import Diary, OpenDiary, SecretDiary

TWO = ("Ada", "Ben")


class NewerDiary(Diary):
    version = 2


async def close(*laptops):
    for laptop in laptops:
        await laptop.close()
        await trio.sleep(2)


async def resume(party, code, laptops, names=TWO, game=Diary):
    """Start each player's program again with `code`, and wait until the match continues."""
    pairs = zip(names, laptops, strict=True)
    laptops = [await party.open(game, name, code, at=each.transport.address) for name, each in pairs]
    for laptop in laptops:
        await laptop.until(lambda room: room.phase == "playing" and not room.is_paused and room.code)
    await trio.sleep(2)
    return laptops


def listed(game=Diary):
    return {room.name: room for room in saved_rooms(game)}


def age(room, days):
    for file in room.path.parent.glob(f"{room.path.stem}.*"):
        os.utime(file, (time.time() - days * 86_400,) * 2)


# --- codes ---


@pytest.mark.parametrize("kind", ["code", *long("ticket")])
async def test_every_code_that_a_room_has_had_reopens_it(party, kind):
    ada, ben, *guests = await party.match(names=[*TWO, "Cyn", "Dev"])
    had, laptops = [], [ada, ben]
    for guest in guests:  # each kick replaces the code and the ticket
        had.append(getattr(ada.room, kind))
        ada.seen()
        await ada.room.kick(ada.room.players[guest.room.seat])
        await trio.sleep(5)
    for day, index in enumerate([0, 0, 1, 2, 0]):
        had.append(getattr(laptops[0].room, kind))
        for laptop in laptops:
            await (laptop.crash() if day % 2 else laptop.close())
        laptops = await resume(party, had[index], laptops)
        assert [each.room.seat for each in laptops] == [0, 1]
    assert len(set(had[:3])) == 3


@pytest.mark.parametrize("is_listed", [*long(False), True])
async def test_a_resumed_room_keeps_its_code_and_its_listing(party, is_listed):
    laptops = await party.lobby(OpenDiary, TWO, listed=is_listed)
    await laptops[0].room.start()
    code = laptops[0].room.code
    await trio.sleep(1)
    for _ in range(3):
        await close(*laptops)
        laptops = await resume(party, code, laptops, game=OpenDiary)
        assert [each.room.code for each in laptops] == [code, code]
        assert len(await party.titles(OpenDiary)) == is_listed


class WatchedDiary(Diary):
    max_spectators = 1


@pytest.mark.parametrize(
    ("kind", "is_alone"),
    grid(["code", "ticket", "saved"], [False, True], in_ci=[("code", False), ("saved", True)]),
)
async def test_a_player_who_missed_many_departures_gets_the_seat_back(party, kind, is_alone):
    ada, ben, *_ = await party.match(WatchedDiary, TWO if is_alone else (*TWO, "Cyn"))
    code = ada.room.code
    await ben.crash()
    if is_alone:
        await ada.until(lambda room: room.is_paused)
        await ada.room.continue_alone()
    for number in range(SECRETS_MAX + 1):  # each departure rotates the secrets
        await close(await party.open(WatchedDiary, f"Guest {number}", code))
    target = {"code": code, "ticket": ada.room.ticket, "saved": listed(WatchedDiary)["Ben"]}[kind]
    [ben] = await resume(party, target, [ben], ["Ben"], WatchedDiary)
    assert ben.room.seat == 1 and await ben.room.send(Diary.write, "back")


async def test_an_older_summary_opens_and_a_session_that_never_connects_erases_nothing(party):
    laptops = await party.match(names=TWO)
    code, ticket = laptops[0].room.code, laptops[0].room.ticket
    await close(*laptops)
    for room in saved_rooms(Diary):
        summary = {"version": 1, "name": room.name, "players": TWO, "code": code}
        room.path.with_suffix(".json").write_text(json.dumps(summary))
    for target in (ticket, code, listed()["Ada"]):
        alone = await party.open(Diary, "Ada", target)
        assert alone.room.is_paused
        await alone.close()
        assert (listed()["Ada"].code, listed()["Ada"].players) == (code, TWO)
    await close(*await resume(party, code, laptops))
    await resume(party, code, laptops)


async def test_a_stranger_with_an_old_code_changes_nothing(party):
    laptops = await party.match(names=TWO)
    code, ticket = laptops[0].room.code, laptops[0].room.ticket
    await close(*laptops)
    before = saved_rooms(Diary)
    for target in (code, ticket):
        with pytest.raises(Unreachable):
            await party.open(Diary, "Dev", target)
    assert saved_rooms(Diary) == before


async def test_a_player_who_was_kicked_and_joined_again_has_one_copy_with_all_codes(party):
    ada, _, cyn = await party.match(OpenDiary)
    code = ada.room.code
    await cyn.close()
    await ada.room.kick(2)
    await ada.until(lambda room: room.code != code)
    again = await party.open(OpenDiary, "Cyn", ada.room.code)
    await again.close()
    await resume(party, code, [again], ["Cyn"], OpenDiary)
    assert len(saved_rooms(Diary)) == 3


async def test_a_player_who_was_kicked_while_away_is_told_so_when_using_the_old_code(party):
    ada, _, cyn = await party.match(OpenDiary)
    code = ada.room.code
    await cyn.close()
    await ada.room.kick(2)
    await ada.until(lambda room: room.code != code)
    with pytest.raises(NotAdmitted, match="no longer in this room"):
        await party.open(OpenDiary, "Cyn", code)
    assert listed().keys() == set(TWO)


async def test_all_tickets_to_one_room_have_the_same_key(party):
    ticket = Ticket.parse((await party.open(Diary, "Ada")).room.ticket)
    later = replace(ticket, contacts=ticket.contacts * 3, entry_key=bytes(32), invite_id=bytes(16))
    other = replace(ticket, cluster=bytes(16))
    assert codes.key_of(ticket.text()) == codes.key_of(later.text().upper()) != codes.key_of(other.text())


def full_width(text):
    return "".join(chr(ord(each) + 0xFEE0) for each in text)


@pytest.mark.parametrize("typed", ["{}.".format, '"{}".'.format, "\u300c{}\u300d\u3002".format, full_width])
async def test_a_code_may_have_punctuation_or_full_width_letters(party, typed):
    ada = await party.open(Diary, "Ada")
    assert (await party.open(Diary, "Ben", typed(ada.room.code))).room.seat == 1
    assert (await party.open(Diary, "Cyn", typed(ada.room.ticket))).room.seat == 2


async def test_a_name_with_a_combining_accent_returns_to_its_seat(party):
    ada, zoe = await party.match(names=["Ada", "Zo\u00eb"])
    await zoe.close()
    assert (await party.open(Diary, "Zoe\u0308", ada.room.code)).room.seat == 1


# --- errors of the right saved room ---


async def test_a_second_start_is_told_at_once_that_the_room_is_open(party):
    ada, _ = await party.lobby(names=TWO)
    for target in (ada.room.code, ada.room.ticket, listed()["Ben"]):
        with trio.fail_after(0.1), pytest.raises(StorageInUse, match="already open on this computer, as Ben"):
            await party.open(Diary, "Ben", target)
    other = await party.open(Diary, "Dev")
    assert (await party.open(Diary, "Ben", other.room.ticket)).room.seat == 1, "another room is not affected"


# --- versions ---


async def test_an_update_resumes_older_rooms_and_records_its_version_once_connected(party):
    laptops = await party.match(names=TWO)
    code, ticket = laptops[0].room.code, laptops[0].room.ticket
    await close(*laptops)
    await close(await party.open(NewerDiary, "Ada", code))
    assert listed(NewerDiary).keys() == listed(Diary).keys() == set(TWO)
    await close(*await resume(party, code, laptops, game=NewerDiary))
    assert (listed(NewerDiary).keys(), listed(Diary)) == (set(TWO), {})
    room = listed(NewerDiary)["Ada"]
    for target in (code, ticket, room):
        with trio.fail_after(0.1), pytest.raises(WrongVersion, match=f"{room.code} .*version 2 .*version 1"):
            await party.open(Diary, "Ada", target)
    other = await party.open(Diary, "Dev")
    assert (await party.open(Diary, "Ada", other.room.ticket)).room.seat == 1, "another room is not affected"


async def test_a_room_that_does_not_fit_the_rules_is_reported_and_left_unchanged(party, monkeypatch):
    laptops = await party.match(names=TWO)
    targets = laptops[0].room.code, laptops[0].room.ticket
    await close(*laptops)
    before = saved_rooms(Diary)

    def refuse(*args, **kwargs):
        raise WrongVersion("It does not fit.")

    monkeypatch.setattr(failover, "open_member", refuse)
    for target in targets:
        with pytest.raises(WrongVersion, match=rf"^It does not fit\. {TRY_THEIR_CODE}$"):
            await party.open(NewerDiary, "Ada", target)
    assert saved_rooms(Diary) == before


# --- copies that others need ---


@pytest.mark.parametrize("is_leaving", [False, True])
async def test_a_spectator_who_closes_last_keeps_the_copy_that_the_players_need(party, is_leaving):
    ada, ben, cyn = laptops = await party.match(SecretDiary)
    code = ada.room.code
    await close(ada, ben)
    if is_leaving:
        cyn.room.leave()
    await close(cyn)
    assert ("Cyn" in listed()) != is_leaving
    await resume(party, code, laptops, [*TWO, "Cyn"], SecretDiary)
    assert "Cyn" in listed()


@pytest.mark.parametrize("when", ["unconfirmed", "paused", "never connected"])
async def test_a_player_who_leaves_without_confirmation_can_still_help_the_others(party, when):
    ada, ben = laptops = await party.match(names=TWO)
    code = ada.room.code
    await ada.crash()
    if when != "unconfirmed":
        await ben.until(lambda room: room.is_paused)
    if when == "never connected":
        await ben.close()
        ben = await party.open(Diary, "Ben", code, at=ben.transport.address)
    ben.room.leave()
    await ben.close()
    assert list(listed()) == ["Ada"]
    await resume(party, code, laptops)


async def test_a_player_who_continued_alone_and_left_keeps_the_copy(party):
    ada, ben = laptops = await party.match(names=TWO)
    code = ada.room.code
    await ada.crash()
    await ben.until(lambda room: room.is_paused)
    await ben.room.continue_alone()
    await ben.until(lambda room: not room.is_paused)
    ben.room.leave()
    await ben.close()
    await resume(party, code, laptops)


async def test_the_creator_can_leave_right_after_another_player_has_joined(party):
    ada = await party.open(Diary, "Ada")
    ben = await party.open(Diary, "Ben", ada.room.ticket)
    await ada.close()
    await ben.until(lambda room: len(room.players) == 1 and not room.is_paused)
    assert list(listed()) == ["Ben"]


@pytest.mark.parametrize("names", [TWO, *long((*TWO, "Cyn", "Dev"))])
async def test_players_who_all_close_a_lobby_at_once_leave_no_files(party, rooms_folder, names):
    laptops = await party.lobby(names=names)
    for laptop in laptops:
        laptop.closing.set()
    await close(*laptops)
    assert list(rooms_folder.glob("*/*")) == []


async def test_a_player_whose_departure_took_effect_unnoticed_can_join_again(party):
    ada, _, cyn = await party.match(OpenDiary)
    await cyn.close()
    path = listed()["Cyn"].path
    summary = path.with_suffix(".json")
    code = ada.room.code
    await ada.room.kick(2)
    await ada.until(lambda room: room.code != code)
    summary.write_text(summary.read_text().replace(code, ada.room.code))  # unlike a kick, leaving keeps the code
    again = await party.open(OpenDiary, "Cyn", ada.room.code)
    assert (again.room.phase, again.room.is_closed) == ("playing", False)


async def test_an_unfinished_game_never_expires(party):
    laptops = await party.match(names=TWO)
    await close(*laptops)
    age(listed()["Ben"], days=4000)
    await close(await party.open(Diary, "Dev"))
    assert listed().keys() == set(TWO)


async def test_a_game_that_an_older_release_has_hidden_is_listed_with_its_real_date_and_kept(party):
    await close(*await party.match(names=TWO))
    room = listed()["Ben"]
    age(room, days=400)
    room.path.with_suffix(".hidden").touch()
    assert listed()["Ben"].saved_at < time.time() - 399 * 86_400
    age(room, days=400)
    await close(await party.open(Diary, "Dev"))
    assert listed().keys() == set(TWO)


async def test_only_a_game_that_was_left_or_has_ended_expires(party):
    ada, ben = await party.match(names=TWO)
    await ada.crash()
    ben.room.leave()
    await ben.close()
    rooms = {each.name: each for each in saved_rooms(Diary, everything=True)}
    assert {name: each.kind for name, each in rooms.items()} == {"Ada": "saved", "Ben": "left"}
    saved.write_summary(rooms["Ada"].path, replace(saved.read_summary(rooms["Ada"].path), ending="The end."))
    for days, kept in ((364, 2), (366, 0)):
        for room in rooms.values():
            age(room, days)
        await close(await party.open(Diary, "Dev"))
        assert (listed(), len(saved_rooms(Diary, everything=True))) == ({}, kept)


async def test_a_player_can_delete_a_closed_game_and_learns_whether_others_may_need_it(party, rooms_folder):
    ada, ben = await party.match(SecretDiary, TWO)
    with pytest.raises(StorageInUse, match="Close it"):
        listed()["Ada"].delete()
    await close(ada, ben)
    alone = await party.open(Diary, "Dev")
    await alone.room.add_bot()
    await alone.room.start()
    await alone.close()
    assert {name: each.may_be_needed for name, each in listed().items()} == {
        "Ada": True,
        "Ben": True,
        "Dev": False,
    }
    for room in listed().values():
        room.delete()
    assert list(rooms_folder.glob("*/*")) == []


@pytest.mark.skipif(os.name == "nt", reason="Windows has no file modes")
async def test_other_users_can_read_no_file_of_a_saved_room(party):
    await party.match(names=TWO)
    files = list(listed()["Ada"].path.parent.iterdir())
    assert {".db", ".json"} <= {each.suffix for each in files}
    assert [each.name for each in files if each.stat().st_mode & 0o077] == []


async def test_a_summary_that_could_not_be_written_is_retried_on_closing(party, monkeypatch):
    def fail(*arguments):
        raise OSError("the disk is full")

    with monkeypatch.context() as patch:
        patch.setattr("failover.rooms.saved.json.dump", fail)
        ada, _ = await party.match(names=("Ada", "Ben"))
    await ada.close()
    assert ("Ada", ada.room.code) in [(each.name, each.code) for each in saved_rooms(Diary)]
