"""Saved rooms survive edits of the rules, new versions of the game and updates of the library."""

import shutil
from dataclasses import dataclass, field

import pytest
import trio

import failover
from failover import NotAdmitted, StorageFailed, WrongVersion
from failover.rooms import (
    Game,
    InvalidMove,
    RoomClosed,
    move,
    saved,
    saved_rooms,
    timer,
)
from tests.support.paths import RELEASED_DATA
from tests.unit.api.programs.make_rooms import ROLLS, Dice, Table, describe
from tests.unit.rooms.support.games import OpenDiary

RELEASED = sorted(RELEASED_DATA.glob("rooms-*/*"))
BONUS_AFTER_S = 25
OFTEN = failover.Settings(timing=failover.Timing(snapshot_entries=20, kept_entries=5))


@dataclass
class Tally:
    total: int = 0
    note: str = ""


class Rules(Game[Tally]):
    id = "org.example.tally"
    min_players = 1

    def setup(self, ctx):
        ctx.start_timer(self.bonus, BONUS_AFTER_S, 5)
        return Tally()

    @move
    def add(self, tally, ctx):
        tally.total += 1

    @timer
    def bonus(self, tally, ctx, points: int):
        tally.total += points


@dataclass
class Extended:
    total: int
    history: list[int] = field(default_factory=list)
    note: str = ""


class Edited(Game[Extended]):
    """The move is renamed and changed, the timer has a new parameter, and the state has a new field."""

    id, min_players, setup = Rules.id, 1, Rules.setup

    @move
    def increase(self, tally, ctx):
        tally.history.append(tally.total)
        tally.total += 10

    @timer
    def bonus(self, tally, ctx, points: int, factor: int = 100):
        tally.total += points * factor


@dataclass
class Split:
    totals: list[int]


class Unfit(Game[Split]):
    id, min_players, setup = Rules.id, 1, Rules.setup


class Unmigrated(Unfit):
    version = 2


class Migrated(Unmigrated):
    calls = []  # noqa: RUF012

    def migrate(self, state, version):
        self.calls.append((dict(state), version))
        return {"totals": [state["total"]]}


async def play(party, names=("Ada",), moves=3, **options):
    laptops = await party.lobby(Rules, names, **options)
    await laptops[0].room.start()
    for _ in range(moves):
        await laptops[0].room.send(Rules.add)
    for laptop in laptops:
        await laptop.close()
    return laptops


async def reopen(party, game, laptop, name="Ada", **options):
    (room,) = [each for each in saved_rooms(game) if each.name == name]
    return await party.open(game, name, room, at=laptop.transport.address, **options)


@pytest.mark.parametrize("moves", [3, 50], ids=["log", "snapshot"])
async def test_editing_the_rules_does_not_change_what_has_happened(party, moves):
    (ada,) = await play(party, moves=moves, settings=OFTEN)
    ada = await reopen(party, Edited, ada, settings=OFTEN)
    assert ada.room.view == Extended(moves, [])
    await ada.room.send(Edited.increase)
    await trio.sleep(BONUS_AFTER_S + 1)
    await ada.until(lambda room: room.view == Extended(moves + 510, [moves]))


@pytest.mark.parametrize(("game", "remedy"), [(Unfit, "Set version = 2 and define"), (Unmigrated, "Define")])
async def test_a_state_that_does_not_fit_is_reported_and_its_files_are_untouched(party, game, remedy):
    message = f"from version 1 .* fit version {game.version}: state.totals is missing.* {remedy} Un.*migrate"
    (ada,) = await play(party)
    files = sorted(saved_rooms(Rules)[0].path.parent.glob("*.[dj][bs]*"))
    before = [each.read_bytes() for each in files]
    with pytest.raises(WrongVersion, match=message):
        await reopen(party, game, ada)
    assert [each.read_bytes() for each in files] == before
    assert (await reopen(party, Rules, ada)).room.view == Tally(3)


async def test_migrate_runs_once_and_a_timer_without_a_method_is_canceled(party, caplog):
    Migrated.calls.clear()
    names = ("Ada", "Ben")
    laptops = await play(party, names)
    for _ in range(2):
        laptops = [await reopen(party, Migrated, *each) for each in zip(laptops, names, strict=True)]
        await trio.sleep(BONUS_AFTER_S + 1)
        for laptop in laptops:
            await laptop.until(lambda room: room.view == Split([3]))
        for laptop in laptops:
            await laptop.close()
    assert Migrated.calls == [({"total": 3, "note": ""}, 1)]
    assert caplog.text.count("canceled the timer bonus") == 1


@pytest.mark.parametrize(
    ("migrate", "message"),
    [
        (lambda self, state, version: state["points"], "Faulty.migrate raised KeyError: 'points'"),
        (lambda self, state, version: Split(["3"]), r"state.totals\[0\] must be an int, got '3'"),
    ],
)
async def test_a_faulty_migration_changes_nothing(party, migrate, message):
    (ada,) = await play(party)
    with pytest.raises(WrongVersion, match=f"{message}. Correct Faulty.migrate"):
        await reopen(party, type("Faulty", (Unmigrated,), {"migrate": migrate}), ada)
    again = await reopen(party, Rules, ada)
    assert again.room.view == Tally(3)


@pytest.mark.parametrize("updated", ["Ada", "Ben"])
async def test_players_who_resume_with_different_versions_learn_who_must_update(party, updated):
    laptops = dict(zip(("Ada", "Ben"), await play(party, ("Ada", "Ben")), strict=True))
    reasons, opened = [], []
    for name, laptop in laptops.items():
        try:
            opened.append(await reopen(party, Migrated if name == updated else Rules, laptop, name))
        except WrongVersion as error:
            reasons.append(str(error))
    await trio.sleep(10)
    reasons += [event.reason for each in opened for event in each.seen(RoomClosed)]
    versions = "The room uses version {} of the game, but this computer has version {}."
    assert reasons in (
        [f"{versions.format(2, 1)} Update the game."],
        [f"{versions.format(1, 2)} The other players must update the game."],
    )
    for laptop in opened:
        await laptop.close()
    for laptop in [await reopen(party, Migrated, laptop, name) for name, laptop in laptops.items()]:
        await laptop.until(lambda room: room.view == Split([3]))


async def test_a_player_with_edited_rules_of_the_same_version_sees_the_state_in_their_own_types(party):
    ada = await party.open(Rules, "Ada")
    ben = await party.open(Edited, "Ben", ada.room.code)
    await ada.room.start()
    await ada.room.send(Rules.add)
    await ben.until(lambda room: room.view == Extended(1, []))


# --- failover 0.2.0 ---


@dataclass
class LargerTable(Table):
    takebacks: int = 0


class Renamed(Game[LargerTable]):
    id, min_players, max_players = Dice.id, 1, 4
    finish, ring, throw = Dice.finish, Dice.ring, Dice.roll

    def setup(self, ctx):
        return LargerTable(**vars(Dice.setup(self, ctx)))


class Larger(Renamed):
    roll = Dice.roll


def install(folder):
    path = saved.new_path(Dice)
    for suffix in (".db", ".json"):
        shutil.copyfile(folder / f"room{suffix}", path.with_suffix(suffix))
    return saved_rooms(Dice)[0]


def released_rooms(test):
    return pytest.mark.parametrize("folder", RELEASED, ids=lambda path: f"{path.parent.name}-{path.name}")(test)


@released_rooms
async def test_a_room_from_a_released_version_opens_whole_and_then_survives_edits(party, folder):
    room = install(folder)
    ada = await party.open(Dice, "Ada", room.code)
    assert describe(ada.room) == (folder / "room.txt").read_text(encoding="utf-8")
    assert 3500 < ada.room.time_left(Dice.ring, "öß") < 3600
    rolls = ada.room.view.rolls
    await ada.close()
    ada = await party.open(Renamed, "Ada", room)
    assert (ada.room.view.rolls, len(rolls)) == (rolls, ROLLS)


@released_rooms
async def test_a_room_from_a_released_version_gains_a_new_field(party, folder):
    ada = await party.open(Larger, "Ada", install(folder))
    assert (len(ada.room.view.rolls), ada.room.view.takebacks) == (ROLLS, 0)


@pytest.mark.parametrize("folder", [each for each in RELEASED if "b3402e4a" in each.parent.name])
@pytest.mark.parametrize(
    ("game", "message"),
    [(Renamed, "no longer have the move 'roll'"), (type("Newer", (Dice,), {"version": 2}), "from version 1 of")],
)
async def test_a_room_of_moves_is_never_replayed_with_the_wrong_rules(party, folder, game, message):
    room = install(folder)
    with pytest.raises(WrongVersion, match=f"{message}.* Open it once with the rules that it was played with"):
        await party.open(game, "Ada", room)
    assert len((await party.open(Dice, "Ada", room)).room.view.rolls) == ROLLS


class Stricter(Dice):
    @move
    def roll(self, table, ctx, sides: int):
        raise InvalidMove("No more dice.")


@pytest.mark.parametrize("folder", [each for each in RELEASED if "b3402e4a" in each.parent.name])
async def test_moves_that_edited_rules_reject_in_a_replay_can_be_restored(party, folder, caplog):
    room = install(folder)
    for _ in range(2):
        ada = await party.open(Stricter, "Ada", room)
        assert len(ada.room.view.rolls) < ROLLS
        await ada.close()
    backup = room.path.with_suffix(".backup")
    assert caplog.text.count(f"copy the contents of {backup}") == 1
    room.path.write_bytes(backup.read_bytes())
    assert len((await party.open(Dice, "Ada", room)).room.view.rolls) == ROLLS


async def test_an_unknown_code_mentions_the_saved_room(party):
    await play(party)
    code = saved_rooms(Rules)[0].code
    with pytest.raises(failover.Unreachable, match=f"last saved room instead, use {code}") as caught:
        await party.open(Rules, "Ada", "K7QF-3MDA")
    assert caught.value.cause == "code_not_found"
    assert caught.value.player_text.endswith(f"last saved game instead, use {code}.")


async def test_a_refused_joiner_learns_who_must_update(party):
    newer = type("Newer", (OpenDiary,), {"version": 2})
    first, second = await party.open(OpenDiary, "Ada"), await party.open(newer, "Ben")
    with pytest.raises(NotAdmitted, match=r"version 1 of the game, and you have 2. The other players must update"):
        await party.open(newer, "Cyn", first.room.ticket)
    with pytest.raises(NotAdmitted, match=r"version 2 of the game, and you have 1. You must update"):
        await party.open(OpenDiary, "Cyn", second.room.ticket)


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("invitation", ["code", "ticket"])
async def test_a_save_that_an_update_cannot_read_gives_way_to_the_running_game(party, version, invitation):
    ada, ben = await play(party, ("Ada", "Ben"))
    ada = await reopen(party, Migrated, ada)
    if ada.room.is_paused:
        await ada.room.prompt.find("alone").choose()
    await ada.until(lambda room: room.ticket)
    updated = type("Updated", (Unfit,), {"version": version})
    if version == 1:  # only the running game's version admits him
        with pytest.raises(WrongVersion, match="unchanged"):
            await party.open(updated, "Ben", getattr(ada.room, invitation))
        assert "Ben" not in [each.name for each in saved_rooms(Rules, given_up=True)]
        assert (await reopen(party, Rules, ben, "Ben")).room.view.total == 3
        return
    with pytest.raises(WrongVersion, match="enter their code"):
        await reopen(party, updated, ben, "Ben")
    ben = await party.open(updated, "Ben", getattr(ada.room, invitation))
    assert (ben.room.seat, ben.room.view.totals) == (1, [3])
    assert "Ben" in [each.name for each in saved_rooms(Rules, given_up=True)]


async def test_a_save_that_cannot_be_archived_does_not_give_way(party, monkeypatch):
    ada, ben = await play(party, ("Ada", "Ben"))
    ada = await reopen(party, Migrated, ada)
    if ada.room.is_paused:
        await ada.room.prompt.find("alone").choose()
    await ada.until(lambda room: room.ticket)
    await ben.close()
    before = [each.path for each in saved_rooms(Migrated, everything=True)]

    def fail(*args):
        raise StorageFailed("the disk is full")

    monkeypatch.setattr(saved, "keep_earlier", fail)
    with pytest.raises(StorageFailed):
        await party.open(type("Updated", (Unfit,), {"version": 2}), "Ben", ada.room.ticket)
    assert {each.path for each in saved_rooms(Migrated, everything=True)} == set(before)
