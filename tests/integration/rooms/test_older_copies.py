"""No copy of a game drops a value that another has stored, and an edit that does keeps the earlier save."""

from contextlib import nullcontext
from dataclasses import replace

import pytest
import trio

from failover import Settings, StorageFailed, Timing, WrongVersion
from failover.rooms import RoomClosed, saved, saved_rooms, tick, timer, transient
from failover.rooms.player import fit
from failover.rooms.player.link import Link
from failover.rooms.rules import migration
from failover.rooms.rules.schema import schema_of
from failover.rooms.session.save_slot import SaveSlot
from failover.rooms.session.session import Session
from tests.integration.rooms.support.players import Laptop
from tests.unit.rooms.support.graphs import game_of, module_of

MODEL = """
from dataclasses import dataclass, field
from typing import NamedTuple

class Hex(NamedTuple):
    q: int
    depth: int = 0

@dataclass
class World:
    turn: int = 0
    gold: int = 0
    bag: list[str] = field(default_factory=list)
    mines: dict[Hex, int] = field(default_factory=dict)
"""
PLAY = "world.gold += 50; world.bag += ['key', 'key']; world.mines[Hex(1, 2)] = 3"
NO_GOLD = "    gold: int = 0\n"
NO_LOG = Settings(timing=Timing(snapshot_entries=1, kept_entries=0))
"""A member with these settings replaces its log with a snapshot as soon as it can."""


@pytest.fixture
def copy(monkeypatch):
    """Return a copy of the game with an edit. With `graph`, its state is stored as objects."""

    def copy(old="", new="", *, graph=False, **attributes):
        model = module_of(monkeypatch, MODEL.replace(old, new))
        attributes = {"join_in_progress": True, "min_players": 1, **attributes}
        return game_of(model, **attributes) if graph else game_of(model, state_types=None, **attributes)

    return copy


@pytest.fixture(params=["annotated", "graph"])
def copies(request, copy, monkeypatch):
    """A copy that stores the gold, and one that does not."""
    if request.param == "annotated":
        return copy(), copy(NO_GOLD)
    current = copy(graph=True)
    model = module_of(monkeypatch, MODEL)
    return current, game_of(model, transient(model.World, "gold"), join_in_progress=True, min_players=1)


async def play(party, game, *others):
    ada = await party.open(game, "Ada")
    laptops = [ada, *[await party.open(game, name, ada.room.code) for name in others]]
    await ada.room.start()
    await ada.room.send(game.run, PLAY)
    await trio.sleep(2)
    return laptops


async def resume(party, game, laptop, name="Ada", *, given_up=False, **options):
    (room,) = [each for each in saved_rooms(game, given_up=given_up) if each.name == name]
    return await party.open(game, name, room, at=laptop.transport.address, **options)


async def closing_reason(laptop):
    await laptop.until(lambda room: room.is_closed)
    await laptop.close()
    return laptop.seen(RoomClosed)[0].reason


async def test_an_older_copy_cannot_join(party, copies):
    current, older = copies
    (ada,) = await play(party, current)
    with pytest.raises(WrongVersion, match=r"copies of the game differ: .* no place for \w+.gold. Install"):
        await party.open(older, "Ben", ada.room.code)
    await ada.room.send(current.run, "world.gold += 10")
    assert ada.room.view.gold == 60


@pytest.mark.parametrize(
    ("old", "new", "lost"),
    [
        ("list[str] = field(default_factory=list)", "set[str] = frozenset()", "the repeated items of state.bag"),
        ("    depth: int = 0\n", "", "state.mines.depth"),
    ],
)
async def test_other_types_that_would_lose_a_value_count_too(party, copy, old, new, lost):
    (ada,) = await play(party, copy())
    with pytest.raises(WrongVersion, match=f"no place for {lost}"):
        await party.open(copy(old, new), "Ben", ada.room.code)


async def test_an_older_creator_is_stopped_once_the_state_has_more_and_cannot_resume_alone(party, copy):
    current, older = copy(), copy(NO_GOLD)
    ben = await party.open(older, "Ben")
    ada = await party.open(current, "Ada", ben.room.code)
    await ben.room.start()
    await trio.sleep(2)
    ben.room.hand_over("Ada")
    assert "no place for state.gold" in await closing_reason(ben)
    await ada.room.send(current.run, PLAY)
    await ada.close()
    with pytest.raises(WrongVersion, match=r"no place for state.gold.* unchanged"):
        await resume(party, older, ben, "Ben")
    assert saved_rooms(older, given_up=True) == []
    ada = await resume(party, current, ada)
    ben = await resume(party, current, ben, "Ben")
    await ben.until(lambda room: room.view and room.view.gold == 50)


async def test_an_older_copy_that_returns_to_a_running_game_is_stopped_and_stays_so(party, copies):
    current, older = copies
    ada, ben = await play(party, current, "Ben")
    await ben.close()
    await ada.room.send(current.run, "world.gold += 10")
    with pytest.raises(WrongVersion, match="no place for"):
        await resume(party, older, ben, "Ben")
    await ada.close()
    with pytest.raises(WrongVersion, match="no place for"):
        await resume(party, older, ben, "Ben")


async def test_the_only_survivor_does_not_host_a_state_that_it_had_not_checked(party, copy):
    """A player does not load each state of a game loop."""
    update = tick(5)(lambda self, world, ctx, dt: None)
    current, older = copy(update=update), copy("    depth: int = 0\n", update=update)
    ada = await party.open(current, "Ada")
    await ada.room.start()
    ben = await party.open(older, "Ben", ada.room.code)
    await ada.room.send(current.run, PLAY)
    await trio.sleep(2)
    await ada.close()
    assert "no place for state.mines.depth" in await closing_reason(ben)
    ben = await resume(party, current, ben, "Ben")
    assert [each.depth for each in ben.room.view.mines] == [2]


async def test_a_copy_without_a_running_timer_does_not_host(party, copy):
    @timer
    def harvest(self, world, ctx):
        world.gold += 1

    def setup(self, ctx):
        ctx.start_timer(self.harvest, 30)
        return older.setup(self, ctx)

    older = copy()
    current = type("Current", (older,), {"harvest": harvest, "setup": setup})
    (ada,) = await play(party, current)
    ben = await party.open(older, "Ben", ada.room.code)
    await trio.sleep(2)
    ada.room.hand_over("Ben")
    assert "no place for the timer harvest" in await closing_reason(ben)
    await ada.until(lambda room: room.view.gold == 51)


@pytest.mark.parametrize("version", [1, 2])
async def test_an_edit_drops_a_field_and_the_earlier_game_reopens_the_earlier_save(party, copies, version, caplog):
    earlier, edited = copies
    edited = type("Edited", (edited,), {"version": version})
    (ada,) = await play(party, earlier)
    await ada.close()
    for _ in range(2):
        ada = await resume(party, edited, ada)
        await ada.room.send(edited.run, "world.turn += 1")
        await ada.close()
    assert caplog.text.count(".gold from the room, because") == 1
    ada = await resume(party, earlier, ada, given_up=True)
    assert (ada.room.view.gold, ada.room.view.turn) == (50, 0)


async def test_an_edit_that_has_to_wait_for_the_others_stays_an_edit(party, copies):
    earlier, edited = copies
    ada, ben = await play(party, earlier, "Ben")
    for laptop in (ada, ben):
        await laptop.crash()
    party.air.cut.clear()
    ada = await party.open(edited, "Ada", next(each for each in saved_rooms(edited) if each.name == "Ada"))
    assert ada.room.is_paused
    await ada.close()
    ada = await resume(party, edited, ada)
    await ada.room.continue_alone()
    await ada.room.send(edited.run, "world.turn += 1")
    assert len(saved_rooms(edited, given_up=True)) == 1


async def test_an_edit_that_drops_nothing_keeps_no_copy(party, copy):
    (ada,) = await play(party, copy())
    await ada.close()
    edited = copy(NO_GOLD, f"{NO_GOLD}    gems: int = 7\n")
    ada = await resume(party, edited, ada)
    assert (ada.room.view.gold, ada.room.view.gems, saved_rooms(edited, given_up=True)) == (50, 7, [])


@pytest.mark.parametrize("graph", [False, True])
async def test_a_rename_needs_a_higher_version(party, copy, graph):
    (ada,) = await play(party, copy(graph=graph))
    await ada.close()
    with pytest.raises(WrongVersion, match=r"gold is gone and World.coins is new.* version = 2 .*\.migrate"):
        await resume(party, copy("gold", "coins", graph=graph), ada)

    def migrate(self, state, version):
        fields = vars(state) if graph else state
        fields["coins"] = fields.pop("gold")

    renamed = copy("gold", "coins", graph=graph, version=2, migrate=migrate)
    ada = await resume(party, renamed, ada)
    assert ada.room.view.coins == 50
    assert len(saved_rooms(renamed, given_up=True)) == 1


async def test_a_copy_that_was_stopped_returns_once_the_running_game_fits_it(party, copy):
    earlier, edited = copy(), copy(NO_GOLD)
    ada = await party.open(edited, "Ada")
    ben = await party.open(earlier, "Ben", ada.room.code)
    await ada.room.start()
    await trio.sleep(2)
    ada.room.hand_over("Ben")
    await closing_reason(ada)
    await ben.close()
    ben = await resume(party, edited, ben, "Ben")
    ada = await resume(party, edited, ada)
    await ada.room.send(edited.run, "world.turn += 1")


async def test_nothing_is_dropped_if_the_earlier_save_cannot_be_kept(party, copy, monkeypatch):
    earlier = copy()
    (ada,) = await play(party, earlier)
    await ada.close()
    with monkeypatch.context() as patch:
        patch.setattr(saved, "write_summary", lambda path, summary: False)
        with pytest.raises(StorageFailed, match="cannot keep a copy"):
            await resume(party, copy(NO_GOLD), ada)
    assert (await resume(party, earlier, ada)).room.view.gold == 50


@pytest.mark.parametrize("others", [(), ("Ben",)])
async def test_a_save_without_a_record_of_the_types_is_edited_only_if_no_one_else_has_played(party, copy, others):
    ada, *laptops = await play(party, copy(), *others)
    for laptop in (*laptops, ada):
        await laptop.close()
    for each in saved_rooms(copy()):
        saved.write_summary(each.path, replace(saved.read_summary(each.path), types=""))
    with pytest.raises(WrongVersion, match="raise the game's version") if others else nullcontext():
        await resume(party, copy(NO_GOLD), ada)


async def drop_gold_without_ada(party, current, edited, **options):
    """Return Ada and Ben, who is playing on with an edited game after Ada has quit."""
    ada, ben = await play(party, current, "Ben")
    for laptop in (ada, ben):
        await laptop.close()
    ben = await resume(party, edited, ben, "Ben", **options)
    await ben.room.send(edited.run, "world.turn += 1")
    await trio.sleep(2)
    return ada, ben


async def return_and_be_refused(party, game, ada, **options):
    with pytest.raises(WrongVersion, match=r"release of the game has dropped World\.gold"):
        await resume(party, game, ada, **options)


async def assert_both_games_are_kept(party, game, ada):
    ada = await resume(party, game, ada)
    await ada.room.send(game.run, "world.turn += 1")
    assert ada.room.view.gold == 0
    earlier = await resume(party, game, Laptop(party.air), given_up=True)
    assert earlier.room.view.gold == 50


@pytest.mark.parametrize("own", [None, NO_LOG], ids=["own log", "own snapshot"])
@pytest.mark.parametrize("hosts", [None, NO_LOG], ids=["host's log", "host's snapshot"])
async def test_a_player_who_returns_to_a_game_that_has_lost_a_field_keeps_the_earlier_one(party, copy, own, hosts):
    current = copy()
    ada, _ = await drop_gold_without_ada(party, current, copy(NO_GOLD), settings=hosts)
    await return_and_be_refused(party, current, ada, settings=own)
    await assert_both_games_are_kept(party, current, ada)


async def test_a_drop_is_noticed_in_a_snapshot_that_has_the_field_again(party, copy):
    current = copy()
    ada, ben = await drop_gold_without_ada(party, current, copy(NO_GOLD), settings=NO_LOG)
    await ben.close()
    ben = await resume(party, current, ben, "Ben", settings=NO_LOG)
    await ben.room.send(current.run, "world.turn += 1")
    await trio.sleep(2)
    await return_and_be_refused(party, current, ada)
    await ben.close()
    assert [each.name for each in saved_rooms(current, given_up=True)].count("Ada") == 1


@pytest.mark.parametrize("before", [None, NO_LOG], ids=["log", "snapshot"])
@pytest.mark.parametrize("after", [None, NO_LOG], ids=["then log", "then snapshot"])
async def test_the_earlier_game_survives_a_crash_before_it_is_archived(party, copy, monkeypatch, before, after):
    current, edited = copy(), copy(NO_GOLD)
    ada, ben = await drop_gold_without_ada(party, current, edited, settings=before)
    with monkeypatch.context() as patch:
        patch.setattr(SaveSlot, "keep_earlier", lambda *_: None)
        await return_and_be_refused(party, current, ada, settings=NO_LOG)
    await ben.close()
    ben = await resume(party, edited, ben, "Ben", settings=after)
    await ben.room.send(edited.run, "world.turn += 1")
    await trio.sleep(2)
    await return_and_be_refused(party, current, ada)
    await assert_both_games_are_kept(party, current, ada)


@pytest.mark.parametrize("hosts", [None, NO_LOG], ids=["host's log", "host's snapshot"])
async def test_a_player_who_rejoins_a_copy_without_a_field_can_continue_the_earlier_game(party, copy, hosts):
    current, edited = copy(), copy(NO_GOLD)
    ada, ben = await play(party, current, "Ben")
    for laptop in (ben, ada):
        await laptop.close()
    ben = await resume(party, edited, ben, "Ben", settings=hosts)
    await ben.until(lambda room: room.prompt and room.prompt.find("alone"))
    await ben.room.continue_alone()
    await ben.room.send(edited.run, "world.turn += 1")
    await trio.sleep(2)
    try:
        reason = await closing_reason(await resume(party, current, ada))
    except WrongVersion as error:
        reason = str(error)
    assert "release of the game has dropped World.gold" in reason
    await trio.sleep(5)
    later = await resume(party, current, ada)
    await later.room.send(current.run, "world.turn += 1")
    assert later.room.view.gold == 0
    for laptop in (later, ben):
        await laptop.close()
    earlier = await resume(party, current, Laptop(party.air), given_up=True)
    with trio.fail_after(60):
        await earlier.room.send(current.run, "world.gold += 1")
    assert earlier.room.view.gold == 51


async def test_the_earlier_game_is_kept_if_opening_raises_before_the_link_has_stopped(party, copy, monkeypatch):
    current = copy()
    ada, _ = await drop_gold_without_ada(party, current, copy(NO_GOLD))
    run = Link.run

    async def run_and_linger(link):
        await run(link)
        await trio.sleep(60)

    with monkeypatch.context() as patch:
        patch.setattr(Link, "run", run_and_linger)
        patch.setattr(Session, "connect", wait_for_misfit(Session.connect))
        await return_and_be_refused(party, current, ada)
    await assert_both_games_are_kept(party, current, ada)


def wait_for_misfit(connect):
    """On a slow computer, the room can open as paused just before its link finds the drop."""

    async def wait(session):
        with trio.move_on_after(10):
            await connect(session)

    return wait


async def test_a_field_of_the_lobby_is_missed_even_in_a_later_match(party, monkeypatch):
    games = []
    for source in (MODEL, MODEL.replace(NO_GOLD, "")):
        model = module_of(monkeypatch, source)
        games.append(game_of(model, state_types=None, lobby_type=model.World, min_players=1))
    rooms = []
    for game in games:
        ada = await party.open(game, "Ada")
        await ada.room.start()
        rooms.append(ada.room._link.member.state.room)
    later = replace(rooms[1], match=rooms[1].match + 1)
    assert migration.dropped_by_host(schema_of(games[0]), rooms[0], later) == ["World.gold"]


async def test_an_author_can_remove_a_field_and_add_it_again(party, copy):
    (ada,) = await play(party, copy())
    for game in (copy(NO_GOLD), copy(), copy()):
        await ada.close()
        ada = await resume(party, game, ada)
        await ada.room.send(game.run, "world.turn += 1")


async def test_a_drop_that_arrives_while_the_host_quits_is_reported_on_its_return(party, copy, monkeypatch):
    current = copy()
    ada = await party.open(current, "Ada", settings=NO_LOG)
    await ada.room.start()
    await ada.room.send(current.run, PLAY)
    for module in (migration, fit):  # like failover 0.7.0, the successor drops the field without a check
        monkeypatch.setattr(module, "check_readable", lambda *_, **__: [])
    monkeypatch.setattr(fit, "check_contents", lambda *_, **__: [])
    await party.open(copy(NO_GOLD), "Ben", ada.room.code)
    await trio.sleep(2)
    await ada.close()
    await return_and_be_refused(party, current, ada)
    await assert_both_games_are_kept(party, current, ada)
