"""A damaged save is named and kept, and its player gets the seat back as a new member. No one else does."""

import os
import shutil
import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from failover import NotAdmitted, StorageCopied, StorageCorrupt
from failover.node.bootstrap.archives import archive_storage
from failover.rooms import MoveRejected, PlayerChanged, move, saved, saved_rooms
from failover.rooms.host import referee
from failover.rooms.machine import RoomMachine
from failover.rooms.player import link
from failover.rooms.protocol import commands
from failover.storage.inspection import inspect_storage
from failover.storage.sqlite import SqliteStorage
from tests.integration.rooms.support.backups import back_up
from tests.unit.rooms.support.games import Diary, OpenDiary

THREE = ("Ada", "Ben", "Cyn")


class FullDiary(Diary):
    max_players = 3


def save_of(name, game=FullDiary):
    [room] = [each for each in saved_rooms(game) if each.name == name]
    return room


def overwrite(path):
    path.write_bytes(b"damaged" * 1000)


def empty(path):
    path.unlink()
    SqliteStorage(path).close()
    path.with_name(f"{path.name}-wal").write_bytes(bytes(32) + b"the rest of the game")


def zero_first_page_of_an_older_release(path):
    path.write_bytes(bytes(4096) + path.read_bytes()[4096:])
    edit_summary(path, private_key="", has_peers=None)


def edit_summary(path, **changes):
    saved.write_summary(path, replace(saved.read_summary(path), **changes))


async def match_without_ben(party, game=FullDiary):
    ada, ben, cyn = await party.match(game, THREE)
    await ben.room.send(Diary.write, "gold")
    await ben.close()
    await ada.until(lambda room: not room.players[1].is_connected)
    return ada, cyn, save_of("Ben", game)


@pytest.mark.parametrize(
    ("damage", "way"), [(overwrite, "code"), (empty, "ticket"), (zero_first_page_of_an_older_release, "continue")]
)
async def test_a_player_with_a_damaged_save_gets_the_seat_back_in_a_full_game(party, monkeypatch, damage, way):
    if damage is zero_first_page_of_an_older_release:
        monkeypatch.delattr(RoomMachine, "storage_page_size")
    ada, _, save = await match_without_ben(party)
    old_id = inspect_storage(save.path).member
    damage(save.path)
    contents = save.path.read_bytes()
    ben = await party.open(FullDiary, "Ben", save if way == "continue" else getattr(ada.room, way))
    assert ben.room.seat == 1
    assert ben.room.players[1].id != old_id
    assert any(str(save.path) in each.reason for each in ben.seen(MoveRejected))
    await ben.room.send(Diary.write, "back")
    await trio.sleep(5)
    changes = [each.change for each in ada.seen(PlayerChanged) if each.name == "Ben"]
    assert changes == ["joined", "disconnected", "reconnected"]
    assert ada.room.view.lines == ["Ben: gold", "disconnect Ben", "reconnect Ben", "Ben: back"]
    assert old_id not in [each.id for each in ada.room._link.member.members]
    [kept] = [each for each in saved_rooms(FullDiary, everything=True) if each.kind == "damaged"]
    assert kept.path == save.path
    if damage is empty:
        assert save.path.with_suffix(".db-wal.damaged").read_bytes().endswith(b"the rest of the game")
    else:
        assert save.path.read_bytes() == contents
    await ben.close()
    assert not saved.read_summary(save_of("Ben").path).former_key
    assert (await party.open(FullDiary, "Ben", save.code)).room.seat == 1


class Ledger(FullDiary):
    @move
    def sign(self, journal, ctx):
        journal.lines.append(ctx.player.id.hex())


async def test_what_the_rules_have_stored_under_the_players_id_stays_with_the_player(party):
    ada, ben = await party.match(Ledger, THREE[:2])
    await ben.room.send(Ledger.sign)
    await ben.close()
    overwrite(save_of("Ben", Ledger).path)
    ben = await party.open(Ledger, "Ben", ada.room.code)
    assert ben.room.view.lines[0] == ben.room.player.id.hex()


@pytest.mark.parametrize("game", [FullDiary, OpenDiary])
async def test_a_namesake_with_another_key_does_not_get_the_seat(party, game):
    ada, _, save = await match_without_ben(party, game)
    overwrite(save.path)
    edit_summary(save.path, private_key="42" * 32)
    if game is FullDiary:
        with pytest.raises(NotAdmitted, match="already started"):
            await party.open(game, "Ben", ada.room.code)
        assert len(ada.room._link.member.members) == 3
    else:
        assert (await party.open(game, "Ben", ada.room.code)).room.seat == 3
    ada.seen()
    assert not ada.room.players[1].is_connected


async def test_without_any_key_the_damage_is_reported_before_the_player_joins_as_a_newcomer(party):
    ada, _, save = await match_without_ben(party, OpenDiary)
    overwrite(save.path)
    edit_summary(save.path, private_key="")
    with pytest.raises(StorageCorrupt, match=f"is damaged.*{save.path.name}.*as a new player"):
        await party.open(OpenDiary, "Ben", ada.room.code)
    assert (await party.open(OpenDiary, "Ben", ada.room.code)).room.seat == 3
    assert save.path.exists()


async def test_the_way_back_stays_open_while_the_game_is_not_running(party):
    ada, cyn, save = await match_without_ben(party)
    await ada.close()
    await cyn.close()
    overwrite(save.path)
    with pytest.raises(StorageCorrupt, match=f"{save.path.name}.*ask another player to open the game"):
        await party.open(FullDiary, "Ben", save)
    await party.open(FullDiary, "Cyn", save.code, at=cyn.transport.address)
    ada = await party.open(FullDiary, "Ada", save.code, at=ada.transport.address)
    await ada.until(lambda room: room.phase == "playing" and not room.is_paused)
    await trio.sleep(5)
    assert (await party.open(FullDiary, "Ben", ada.room.code)).room.seat == 1


async def test_a_host_that_cannot_move_the_seat_does_not_give_the_player_a_second_one(party, monkeypatch):
    ada, _, save = await match_without_ben(party, OpenDiary)
    overwrite(save.path)
    dispatch = referee.Referee._dispatch

    def older_dispatch(self, draft, command, sender):
        is_unknown = isinstance(command, commands.Reclaim)
        return dispatch(self, draft, commands.Malformed() if is_unknown else command, sender)

    with monkeypatch.context() as patch:
        patch.setattr(referee.Referee, "_dispatch", older_dispatch)
        with pytest.raises(NotAdmitted, match="too old to give your seat back"):
            await party.open(OpenDiary, "Ben", ada.room.code)
    await trio.sleep(5)
    assert (await party.open(OpenDiary, "Ben", ada.room.code)).room.seat == 1


@pytest.mark.parametrize("contents", [bytes(300), None])
async def test_a_lost_summary_is_rebuilt(party, contents):
    ada, _, save = await match_without_ben(party)
    old_id = inspect_storage(save.path).member
    summary = save.path.with_suffix(".json")
    if contents is None:
        summary.unlink()
        assert save_of("Ben").players == THREE
    else:
        summary.write_bytes(contents)
    ben = await party.open(FullDiary, "Ben", ada.room.code)
    assert (ben.room.seat, ben.room.players[1].id) == (1, old_id)


async def test_the_attribute_files_of_macos_are_no_saves(party):
    _, _, save = await match_without_ben(party)
    for suffix in (".db", ".json", ".db.left-01234567-1.archive"):
        overwrite(save.path.with_name(f"._{save.path.stem}{suffix}"))
    assert sorted(each.name for each in saved_rooms(FullDiary, everything=True)) == list(THREE)


async def test_a_save_whose_two_files_are_damaged_is_still_listed_and_named(party):
    _, _, save = await match_without_ben(party)
    overwrite(save.path)
    overwrite(save.path.with_suffix(".json"))
    with pytest.raises(StorageCorrupt, match=save.path.name):
        await party.open(FullDiary, "Ben", save_of("Unknown player"))


@pytest.mark.parametrize("names", [THREE, THREE[:1]])
async def test_a_log_that_has_lost_its_end_never_runs_again(party, names):
    game = type("Short", (FullDiary,), {"min_players": 1})
    *others, last = await party.match(game, names)
    path = save_of(names[-1], game).path
    log = path.with_name(f"{path.name}-wal")
    await last.room.send(Diary.write, "kept")
    await trio.sleep(1)
    size = log.stat().st_size
    await last.room.send(Diary.write, "cut")
    await trio.sleep(1)
    old_id = last.room.player.id
    crashed = {each: each.read_bytes() for each in (path, log, path.with_suffix(".mark"))}
    await last.crash()
    for file, data in crashed.items():
        file.write_bytes(data[: size + 100] if file == log else data)

    if others:
        again = await party.open(game, names[-1], save_of(names[-1], game))
        assert (again.room.seat, again.room.view.lines[1]) == (2, "Cyn: cut")
        assert again.room.player.id != old_id
    else:
        for _ in range(2):
            with pytest.raises(StorageCorrupt, match="without the latest moves"):
                await party.open(game, "Ada", save_of("Ada", game))
        (earlier,) = saved_rooms(game, given_up=True)
        assert (await party.open(game, "Ada", earlier)).room.view.lines == ["Ada: kept"]


async def test_a_log_that_has_lost_every_entry_is_replaced_without_an_earlier_copy(party):
    ada, _, save = await match_without_ben(party)
    with closing(sqlite3.connect(save.path)) as connection, connection:
        connection.execute("DELETE FROM entry")
    save.path.with_suffix(".mark").write_text("5")
    ben = await party.open(FullDiary, "Ben", ada.room.code)
    assert (ben.room.seat, saved_rooms(FullDiary, given_up=True)) == (1, [])


async def test_a_player_whose_storage_file_is_missing_gets_the_seat_back(party):
    ada, _, save = await match_without_ben(party)
    save.path.unlink()
    with pytest.raises(NotAdmitted, match=f"{save.path.name} is damaged or missing.* remove that seat"):
        await party.open(FullDiary, "Dev", ada.room.code)
    ben = await party.open(FullDiary, "Ben", ada.room.code)
    assert (ben.room.seat, ben.room.view.lines[0]) == (1, "Ben: gold")
    assert any(str(save.path) in each.reason for each in ben.seen(MoveRejected))


async def test_a_missing_file_is_replaced_although_its_room_has_an_archive(party):
    ada, _, save = await match_without_ben(party)
    archive_storage(save.path, save.path, os.urandom)
    save.path.unlink()
    assert (await party.open(FullDiary, "Ben", ada.room.code)).room.seat == 1


async def test_a_deleted_room_that_has_an_archive_is_not_taken_for_a_missing_file(party):
    ada, _, save = await match_without_ben(party, OpenDiary)
    archive_storage(save.path, save.path, os.urandom)
    save.delete()
    assert (await party.open(OpenDiary, "Ben", ada.room.code)).room.seat == 3


@pytest.mark.parametrize("damage", [overwrite, Path.unlink])
async def test_a_copy_that_was_played_alone_leads_back_to_the_running_game(party, damage):
    ada, _, save = await match_without_ben(party)
    edit_summary(save.path, has_peers=False)
    damage(save.path)
    assert (await party.open(FullDiary, "Ben", ada.room.code)).room.seat == 1


async def test_an_interrupted_recovery_continues_with_the_member_that_was_admitted(party, monkeypatch):
    ada, _, save = await match_without_ben(party)
    overwrite(save.path)

    async def stall(*_):
        await trio.sleep_forever()

    with monkeypatch.context() as patch:
        patch.setattr(link, "_wait_until_absent", stall)
        with trio.move_on_after(3):
            await party.open(FullDiary, "Ben", ada.room.code)
    ben = await party.open(FullDiary, "Ben", save)
    await trio.sleep(5)
    assert (ben.room.seat, len(ada.room._link.member.members)) == (1, 3)
    assert save_of("Ben").players == THREE


async def test_a_player_who_restores_a_backup_gets_the_seat_back_and_keeps_the_backup(party):
    ada, _, save = await match_without_ben(party)
    restore = back_up(save)
    ben = await party.open(FullDiary, "Ben", save)
    await ben.room.send(Diary.write, "after the backup")
    await ben.close()
    restore()
    ben = await party.open(FullDiary, "Ben", save)
    assert ben.room.seat == 1
    assert "Ben: after the backup" in ben.room.view.lines
    assert any("old backup" in each.reason for each in ben.seen(MoveRejected))
    await ben.room.send(Diary.write, "back")
    await ada.until(lambda room: "Ben: back" in room.view.lines)
    assert [each.name for each in saved_rooms(FullDiary, given_up=True)] == ["Ben"]


def restore_to_new_files(save):
    for file in save.path.parent.glob(f"{save.path.stem}.*"):
        Path(shutil.copy(file, file.with_name("restored"))).replace(file)


async def test_the_backup_of_a_game_of_one_opens(party):
    game = type("Solo", (FullDiary,), {"min_players": 1})
    [ada] = await party.match(game, THREE[:1])
    await ada.room.send(Diary.write, "gold")
    await ada.close()
    restore_to_new_files(save_of("Ada", game))
    for _ in range(2):
        ada = await party.open(game, "Ada", save_of("Ada", game))
        assert ada.room.view.lines == ["Ada: gold"]
        await ada.close()


@pytest.mark.parametrize("is_ben_late", [False, True])
async def test_a_backup_from_before_a_friend_joined_leads_to_the_running_game(party, is_ben_late):
    game = type("Solo", (OpenDiary,), {"min_players": 1})
    [ada] = await party.match(game, THREE[:1])
    await ada.room.send(Diary.write, "gold")
    await ada.close()
    save = save_of("Ada", game)
    restore = back_up(save)
    ada = await party.open(game, "Ada", save)
    code = ada.room.code
    ben = await party.open(game, "Ben", code)
    await ada.room.send(Diary.write, "more gold")
    await ada.close()
    if is_ben_late:
        await ben.close()
    restore()
    restore_to_new_files(save)
    if is_ben_late:
        ada = await party.open(game, "Ada", code)
        assert any("separate game" in each.reason for each in ada.seen(MoveRejected))
        await ada.close()
        await party.open(game, "Ben", code)
        await trio.sleep(3)
    ada = await party.open(game, "Ada", code)
    assert ada.room.seat == 0 and "Ada: more gold" in ada.room.view.lines
    await trio.sleep(3)
    assert [each.name for each in saved_rooms(game)].count("Ada") == 1 + is_ben_late, "the separate game stays"


@pytest.mark.parametrize("game", [FullDiary, OpenDiary])
async def test_a_backup_that_has_already_got_its_seat_back_says_so(party, game):
    ada, _, save = await match_without_ben(party, game)
    restore = back_up(save)
    restore_to_new_files(save)
    ben = await party.open(game, "Ben", save)
    assert not any("new player" in each.reason for each in ben.seen(MoveRejected))
    await ada.until(lambda room: room.code not in ("", save.code))
    await ben.close()
    save_of("Ben", game).delete()
    restore()
    if game is FullDiary:
        with pytest.raises(NotAdmitted, match=r"only once.*remove your old seat"):
            await party.open(game, "Ben", ada.room.code)
    else:
        ben = await party.open(game, "Ben", ada.room.code)
        assert any("as a new player" in each.reason for each in ben.seen(MoveRejected))


async def test_a_backup_can_be_continued_as_a_separate_game_if_the_others_are_not_playing(party):
    ada, cyn, save = await match_without_ben(party)
    await ada.close()
    await cyn.close()
    restore_to_new_files(save)
    for _ in range(2):
        with pytest.raises(StorageCopied, match=r"separate game.*only moved.*ask another player"):
            await party.open(FullDiary, "Ben", save)
    [backup] = saved_rooms(FullDiary, given_up=True)
    assert (await party.open(FullDiary, "Ben", backup)).room.view.lines[0] == "Ben: gold"


async def test_a_copy_does_not_take_the_seat_of_an_original_that_is_playing(party):
    ada, _, save = await match_without_ben(party)
    copy = save.path.with_stem("copy")
    shutil.copy(save.path, copy)
    shutil.copy(save.path.with_suffix(".json"), copy.with_suffix(".json"))
    ben = await party.open(FullDiary, "Ben", save)
    with pytest.raises(NotAdmitted, match="seat is in use"):
        await party.open(FullDiary, "Ben", replace(save, path=copy))
    await ben.room.send(Diary.write, "still here")
    await trio.sleep(5)
    assert len(ada.room._link.member.members) == 3
