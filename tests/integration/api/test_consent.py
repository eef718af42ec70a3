"""A member gives up confirmed commands only with consent, and what it gives up can be opened again."""

from pathlib import Path

import pytest
import trio

import failover
from failover import GenerationMet, QuorumLost, Rejoined, Stopped
from failover.messages import Lineage
from failover.node.bootstrap import archives
from failover.node.runtime.disk_writer import InlineWriter
from failover.raft.messages import AppendEntries
from failover.state.log_records import TERMS_MAX, Ancestor, NewGeneration
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Air, Ledger, World, crash, host_of, settled, voters

COMPACTING = failover.Settings(timing=failover.Timing(snapshot_entries=10, kept_entries=0))


class Game:
    """A cluster whose members have storage files. The first member starts as the host."""

    def __init__(self, nursery, folder):
        self.nursery, self.folder = nursery, folder
        self.world = World(nursery, Air())
        self.cut = self.world.air.cut
        self.paths = {}

    async def start(self, count, **options):
        self.options = options
        players = [await self.open(self.folder / "0.db", create=True)]
        for number in range(1, count):
            players.append(await self.open(self.folder / f"{number}.db", ticket=await players[0].member.invite()))
        await until(lambda: voters(players[0]) == count)
        await players[0].member.request(b"shared")
        await settled(players)
        return players

    async def open(self, path, **how):
        player = await self.world.open(storage=path, **how, **self.options)
        self.paths[player] = path
        return player

    async def restart(self, player):
        await crash(self.world, player)
        return await self.open(self.paths[player], at=player.address)

    async def rejoined(self, player):
        await until(lambda: player.events(Stopped), 60)
        assert isinstance(player.events(Stopped)[0].error, failover.Superseded)
        player = await self.restart(player)
        await player.member.read_barrier()
        return player

    async def go_alone(self, player):
        self.cut.add(player.address)
        await until(lambda: player.events(QuorumLost) and player.member.missing_voters)
        await player.member.continue_alone()

    async def leave_in_flight(self, player, command):
        with trio.move_on_after(0.05):
            await player.member.request(command)

    async def give_up(self, host, player, command):
        """Let both of two members play alone, and the second one rejoin the first."""
        await until(lambda: voters(host) == 2)
        await settled([host, player])
        for each in (player, host):
            await self.go_alone(each)
        await host.member.request(b"kept")
        if command:
            await player.member.request(command)
        self.cut.clear()
        if command:
            await until(lambda: is_split(player), 60)
            player.member.rejoin(host.member.status().generation)
        return await self.rejoined(player)


@pytest.fixture
async def game(nursery, tmp_path):
    game = Game(nursery, tmp_path)
    yield game
    for player in game.paths:
        await player.close()


def is_split(player):
    return any(each.is_split for each in player.events(GenerationMet)[-1:])


@pytest.mark.parametrize("restarts", [*long(False), True])
async def test_a_side_without_a_quorum_keeps_its_commands_and_the_idle_copy_joins_it_later(game, restarts):
    ada, ben, cyn = await game.start(3)
    await game.go_alone(cyn)
    await ben.member.request(b"played")
    game.cut.add(ben.address)
    await until(lambda: ada.events(QuorumLost))
    if restarts:
        ada = await game.restart(ada)
    game.cut.remove(cyn.address)
    await trio.sleep(60)
    assert is_split(ada) and is_split(cyn) and not ada.events(Stopped)
    game.cut.clear()
    cyn = await game.rejoined(cyn)
    assert cyn.member.state == (b"shared", b"played")


async def test_an_entry_is_kept_if_another_quorum_may_have_confirmed_it(game):
    ada, ben, cyn = await game.start(3)
    game.cut |= {ben.address, cyn.address}
    await game.leave_in_flight(ada, b"in flight")
    await game.go_alone(ben)
    game.cut.remove(ben.address)
    await until(lambda: is_split(ada), 60)
    assert not ada.events(Stopped)
    # Once the third member has also left without the entry, no quorum can have had it.
    game.cut ^= {ada.address, cyn.address}
    await game.rejoined(cyn)
    game.cut.clear()
    ada = await game.rejoined(ada)
    assert not ada.events(Rejoined)[0].had_play


async def test_one_of_two_returns_unasked_with_a_command_in_flight(game):
    ada, ben = await game.start(2)
    game.cut.add(ben.address)
    await game.leave_in_flight(ada, b"in flight")
    await game.go_alone(ben)
    game.cut.clear()
    again = await game.rejoined(ada)
    assert not any(each.is_split for player in (ada, ben) for each in player.events(GenerationMet))
    assert again.member.state == (b"shared",)


async def test_a_member_that_missed_many_hosts_and_snapshots_returns_unasked(game):
    ada, ben, cyn = await game.start(3, settings=COMPACTING)
    game.cut.add(cyn.address)
    for _ in range(2 * TERMS_MAX):
        await host_of([ada, ben]).member.hand_over()
        await ada.member.request(b"later")
    await crash(game.world, ada)
    await game.go_alone(ben)
    game.cut -= {ben.address, cyn.address}
    [report] = (await game.rejoined(cyn)).events(Rejoined)
    assert (report.had_play, report.kept_in) == (False, "")
    assert not [*game.folder.glob("*.left-*")]


async def test_a_confirmed_command_is_not_left_to_a_peer_whose_leader_will_overwrite_it(game):
    ada, ben, *majority = await game.start(5)
    air = game.world.air
    air.blocked = {frozenset((one.address, other.address)) for one in (ada, ben) for other in majority}
    await game.leave_in_flight(ada, b"confirmed alone")
    await game.go_alone(ada)
    await until(lambda: host_of(majority))
    engine = host_of(majority).member._parts.engine
    send = engine._send

    def without_entries_for_ben(messages, now):
        send([each for each in messages if (each[0], type(each[1])) != (ben.member.id, AppendEntries)], now)

    engine._send = without_entries_for_ben
    air.blocked = {frozenset((ada.address, other.address)) for other in majority}
    game.cut.clear()
    await until(lambda: any(each.has_host for each in ada.events(GenerationMet)), 60)
    await trio.sleep(10)
    assert ada.member.state == (b"shared", b"confirmed alone") and not ada.events(Stopped)


async def test_nothing_is_confirmed_while_the_decision_to_leave_is_being_stored(game, nursery):
    class SlowJobs(InlineWriter):
        def run(self, job, done):
            async def later():
                await trio.sleep(1)
                done(job())

            nursery.start_soon(later)

    ada, ben = await game.start(2)
    for each in (ada, ben):
        await game.go_alone(each)
    await ada.member.request(b"played")
    parts = ben.member._parts
    parts.engine.writer.__class__ = SlowJobs
    game.cut.clear()
    await until(lambda: parts.generations.is_leaving, 60)
    with pytest.raises(failover.OutcomeUnknown):
        await ben.member.request(b"too late")


async def test_rejoin_gives_up_only_the_copy_of_the_caller(game):
    ada, ben, cyn = await game.start(3)
    await game.go_alone(cyn)
    for player in (ada, cyn):
        await player.member.request(player.member.id)
    game.cut.clear()
    await until(lambda: is_split(ada), 60)
    ada.member.rejoin(cyn.member.status().generation)
    await game.rejoined(ada)
    await trio.sleep(60)
    assert ben.events(QuorumLost) and not ben.events(Stopped)
    ben.member.rejoin(cyn.member.status().generation)
    assert (await game.rejoined(ben)).member.state == cyn.member.state


async def test_rejoin_works_just_after_one_member_of_the_other_side_has_come_over(game):
    ada, _, _, dan, eve = await game.start(5)
    await game.go_alone(eve)
    for player in (ada, eve):
        await player.member.request(player.member.id)
    game.cut.clear()
    await trio.sleep(20)
    dan.member.rejoin(eve.member.status().generation)
    await game.rejoined(dan)
    eve.member.rejoin(ada.member.status().generation)
    assert (await game.rejoined(eve)).member.state == ada.member.state


async def test_a_stored_plan_does_not_cover_what_an_older_library_has_confirmed_since(game, monkeypatch):
    ada, ben = await game.start(2)
    for each in (ada, ben):
        await game.go_alone(each)
    await ada.member.request(b"played")
    game.cut.clear()
    await until(lambda: ben.events(Stopped), 60)
    game.cut.add(ada.address)
    with monkeypatch.context() as older:
        older.setattr("failover.node.bootstrap.startup.stored_rejoin", lambda storage: None)
        ben = await game.restart(ben)
    await ben.member.request(b"later")
    game.cut.clear()
    ben = await game.restart(ben)
    await ben.member.read_barrier()
    assert ben.member.state == (b"shared", b"later")


async def test_an_idle_copy_returns_unasked_after_both_logs_were_compacted(game, monkeypatch):
    monkeypatch.setattr(Ledger, "is_move", lambda self, command, sender: command != b"tick", raising=False)
    ada, ben = await game.start(2, settings=COMPACTING)
    for player, command in (ada, b"move"), (ben, b"tick"):
        await game.go_alone(player)
        for _ in range(30):
            await player.member.request(command)
    await trio.sleep(1)  # after a crash in the middle of a snapshot, all of the previous one counts as play
    ben = await game.restart(ben)
    game.cut.clear()
    assert (await game.rejoined(ben)).member.state == ada.member.state


async def test_a_witness_follows_once_its_players_have_left(game):
    ada, ben = await game.start(2)
    witness = await game.open(game.folder / "witness.db", is_witness=True, ticket=await ada.member.invite())
    await trio.sleep(2)
    await game.go_alone(ben)
    for player in (ada, ben):
        await player.member.request(player.member.id)
    game.cut ^= {ada.address, ben.address}
    await trio.sleep(60)
    assert not witness.events(Stopped), "it may hold the only other copy of Ada's command"
    game.cut.clear()
    await until(lambda: is_split(ada), 60)
    ada.member.rejoin(ben.member.status().generation)
    await game.rejoined(ada)
    await until(lambda: witness.events(Stopped), 60)
    await witness.close()
    witness = await game.open(game.paths[witness], is_witness=True, at=witness.address)
    assert witness.events(Rejoined)


@pytest.mark.parametrize("settings", [*long(failover.Settings()), COMPACTING], ids=["log", "snapshot"])
async def test_an_archive_opens_as_a_separate_cluster(game, settings):
    ada, ben = await game.start(2, settings=settings)
    ben = await game.give_up(ada, ben, b"given up")
    copy = await game.open(ben.events(Rejoined)[0].archive)
    await copy.member.request(b"continued")
    friend = await game.open(None, ticket=await copy.member.invite())
    await trio.sleep(30)
    await ben.member.request(b"unaffected")
    assert copy.member.id == ben.member.id and not copy.events(GenerationMet, Stopped)
    assert friend.member.state == (b"shared", b"given up", b"continued")
    assert ada.member.state == (b"shared", b"kept", b"unaffected")


async def test_archives_are_bounded_and_idle_ones_displace_none_with_play(game, monkeypatch):
    monkeypatch.setattr(archives, "PLAYED_MAX", 2)
    ada, ben = await game.start(2)
    paths = []
    for command in (b"reopened", b"1", b"2", b"3", None, None, None):
        ben = await game.give_up(ada, ben, command)
        paths.append(Path(ben.events(Rejoined)[0].archive))
        if command == b"reopened":
            copy = await game.open(paths[0])
            await copy.member.request(b"continued")
            await copy.close()
    assert [path.exists() for path in paths] == [True, False, True, True, False, True, True]
    assert len([*game.folder.glob("*.jsonl")]) == 3


async def test_a_game_that_cannot_be_archived_is_not_given_up(game, monkeypatch):
    def fail(*_):
        raise failover.StorageFailed("the disk is full")

    monkeypatch.setattr(archives, "copy_detached", fail)
    ada, ben = await game.start(2)
    ben = await game.give_up(ada, ben, None)
    with pytest.raises(failover.StorageFailed, match="full"):
        await game.give_up(ada, ben, b"played")
    ben = await game.restart(ben)
    await ben.member.read_barrier()
    assert ben.member.state[-1] == b"played"


def hosted(line):
    return Lineage(line, has_host=True, has_played=None, matched=0, committed=0, departures=(), given_up=None)


async def test_a_command_that_arrives_during_the_decision_to_leave_cancels_it(game, monkeypatch):
    ada, ben = await game.start(2)
    for each in (ada, ben):
        await game.go_alone(each)
    await ada.member.request(b"played")
    histories = ben.member._parts.meetings._histories
    theirs = hosted(ada.member._parts.generations.lineage())
    outdated = histories.compare(theirs, ())
    assert not outdated.needs_consent

    await ben.member.request(b"just in time")
    monkeypatch.setattr(histories, "compare", lambda *_: outdated)  # as if another thread had appended it
    game.cut.clear()
    await until(lambda: is_split(ben), 60)
    assert not ben.events(Stopped)


async def test_a_snapshot_that_is_being_installed_counts_as_play(game, monkeypatch):
    ada, ben = await game.start(2)
    for each in (ada, ben):
        await game.go_alone(each)
    parts = ben.member._parts
    theirs = hosted(ada.member._parts.generations.lineage())
    assert not parts.meetings._histories.compare(theirs, ()).needs_consent
    with monkeypatch.context() as patch:
        patch.setattr(parts.replica, "applied_index", 1000)  # the state is restored before the log is replaced
        assert parts.meetings._histories.compare(theirs, ()).needs_consent


async def test_a_report_of_no_generation_or_of_the_current_one_is_ignored(game):
    ada, ben = await game.start(2)
    for line in ((), ben.member._parts.generations.lineage()):
        ada.member._parts.meetings.on_lineage(ben.member.id, hosted(line))
    with pytest.raises(failover.UsageError, match="not met any of its members"):
        ada.member.rejoin(ben.member.status().generation)


async def test_a_fork_without_terms_is_no_evidence_of_where_its_founder_left(game):
    [ada] = await game.start(1)
    generations = ada.member._parts.generations
    parent = Ancestor(b"p" * 16, 7, ())
    generations._record_fork(NewGeneration(b"g" * 16, ada.member.id, parent))
    assert not generations.departures_from(parent.generation)
