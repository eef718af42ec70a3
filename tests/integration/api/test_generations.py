"""Tests `continue_alone` after quorum loss: the reported data loss, rejoining, and the isolation of
generations.
"""

import json
import math
import os
from pathlib import Path

import pytest
import trio

import failover
from failover.events import GenerationBegan, GenerationMet, MemberJoined, QuorumLost, Rejoined, Stopped
from failover.node.bootstrap.rejoin import NOTE_VOTES_FROM
from failover.node.membership.changes import MembershipChanges
from failover.state.log_records import TERMS_MAX, Readmit
from failover.storage.memory import MemoryStorage
from tests.support.waiting import until
from tests.support.world import Air, Player, World, host_of, settled, voters


async def pair(world: World, first: failover.Storage | str | None, second: failover.Storage | str) -> list[Player]:
    """Open a two-member cluster with these storages. The first member is the host."""
    founder = await world.open(storage=first, create=True, name="A")
    await until(lambda: founder.member.is_host)
    ticket = await founder.member.invite()
    other = await world.open(storage=second, ticket=ticket, name="B")
    await until(lambda: voters(founder) == 2)
    await settled([founder, other])
    return [founder, other]


async def crash(player: Player) -> None:
    """Close a member without letting it send anything."""
    player.member._parts.engine._peers._context.transmit = lambda data, address: None
    await player.close()


async def lost(player: Player) -> None:
    """Wait until the member reports `QuorumLost`."""
    await until(lambda: player.events(QuorumLost))


async def go_alone(world: World, player: Player) -> None:
    """Disconnect a member and make it continue alone."""
    world.air.cut.add(player.address)
    await lost(player)
    await player.member.continue_alone()


async def test_the_survivor_of_two_members_continues_alone_with_its_full_state() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        await other.member.request(b"before")
        await settled([host, other])
        await crash(host)
        await lost(other)
        before = other.member.status().generation
        loss = await other.member.continue_alone()
        assert (loss.entries, loss.left_behind) == (0, (host.member.id,))
        assert other.member.is_host and other.member.epoch is not None
        assert other.member.epoch.generation == other.member.status().generation != before
        assert await other.member.request(b"after") == b"1"
        assert other.machine.commands == [b"before", b"after"]
        [began] = other.events(GenerationBegan)
        assert (began.parent, began.generation) == (before, other.member.epoch.generation)
        assert [info.member for info in other.member.status().members] == [other.member.id]
        assert other.member.status().left_behind == (host.member.id,)
        await other.close()


async def test_continue_alone_is_refused_while_a_host_exists_or_may_exist() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        for player in (host, other):
            with pytest.raises(failover.Refused, match="there is a host"):
                await player.member.continue_alone(accept_loss=True)
        world.air.cut.add(host.address)
        await until(lambda: other.member.status().host is None)
        with pytest.raises(failover.Refused, match="wait for QuorumLost"):
            await other.member.continue_alone(accept_loss=True)
        for player in (host, other):
            await player.close()


@pytest.mark.parametrize("snapshot_entries", [40, 20_000], ids=["snapshot", "log"])
async def test_a_member_rejoins_through_a_history_that_lists_it_but_not_the_host(snapshot_entries) -> None:
    """The first snapshot or batch of entries that the member receives ends before the host's admission."""
    timing = failover.Timing(snapshot_entries=snapshot_entries, kept_entries=0, snapshot_replay_s=math.inf)
    settings = failover.Settings(timing=timing)
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        founder = await world.open(storage=storage, create=True, settings=settings)
        for _ in range(40):
            await founder.member.request(bytes(30_000))
        other = await world.open(ticket=await founder.member.invite(), settings=settings)
        await until(lambda: voters(founder) == 2)
        await settled([founder, other])
        await crash(founder)
        await lost(other)
        await other.member.continue_alone()
        back = await world.open(storage=storage, settings=settings)
        await until(lambda: back.events(Stopped))
        await back.close()
        again = await world.open(storage=storage, settings=settings)
        await settled([again, other])
        assert await again.member.request(b"back") == b"40"
        for player in (again, other):
            await player.close()


async def test_a_returning_member_is_superseded_and_rejoins_with_the_same_id() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host, other = await pair(world, storage, MemoryStorage())
        await other.member.request(b"1")
        await settled([host, other])
        await crash(host)
        await lost(other)
        await other.member.continue_alone()
        await other.member.request(b"2")
        back = await world.open(storage=storage)
        await until(lambda: back.events(Stopped), 3)
        [met] = back.events(GenerationMet)
        assert met.member == other.member.id and met.has_host
        assert isinstance(back.events(Stopped)[0].error, failover.Superseded)
        await back.close()
        again = await world.open(storage=storage)
        [rejoined] = again.events(Rejoined)
        assert (rejoined.left, rejoined.generation, rejoined.kept_entries) == (
            back.member.status().generation,
            met.generation,
            0,
        )
        assert again.member.id == host.member.id
        await settled([again, other])
        assert again.machine.commands == [b"1", b"2"]
        await until(lambda: voters(other) == 2)
        assert [event.member for event in other.events(MemberJoined)][-1] == host.member.id
        assert other.member.status().left_behind == ()
        assert await again.member.request(b"3") == b"2"
        for player in (again, other):
            await player.close()


async def test_entries_only_the_crashed_host_had_are_saved_to_a_file_and_never_applied(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        world, path = World(nursery, Air()), tmp_path / "a.db"
        host, other = await pair(world, str(path), MemoryStorage())
        await other.member.request(b"shared")
        await settled([host, other])
        world.air.cut.add(other.address)
        async with trio.open_nursery() as asking:
            asking.start_soon(_ask_in_vain, host, b"only here")
            await trio.sleep(0.03)
            await crash(host)
        world.air.cut.discard(other.address)
        await lost(other)
        await other.member.continue_alone()
        back = await world.open(storage=str(path))
        await until(lambda: back.events(Stopped))
        await back.close()
        again = await world.open(storage=str(path))
        [rejoined] = again.events(Rejoined)
        assert rejoined.kept_entries == 1
        [kept] = kept_lines(rejoined.kept_in)
        assert kept["command"] == "b25seSBoZXJl" and kept["sender"] == host.member.id.hex()
        await settled([again, other])
        assert again.machine.commands == other.machine.commands == [b"shared"]
        for player in (again, other):
            await player.close()


def kept_lines(path: str) -> list[dict[str, object]]:
    """Return the saved entries, and check that only the file's owner can read them."""
    if os.name == "posix":  # Windows has no file modes
        assert Path(path).stat().st_mode & 0o077 == 0
    return [json.loads(line) for line in Path(path).read_text().splitlines()]


async def _ask_in_vain(player: Player, body: bytes) -> None:
    with pytest.raises(failover.OutcomeUnknown):
        await player.member.request(body)


async def test_two_forked_generations_stay_separate_until_one_rejoins_the_other() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host, other = await pair(world, MemoryStorage(), storage)
        await other.member.request(b"shared")
        await settled([host, other])
        world.air.cut |= {host.address, other.address}
        for player in (host, other):
            await lost(player)
            await player.member.continue_alone()
            await player.member.request(player.member.id[:4])
        world.air.cut.clear()
        for player in (host, other):
            await until(lambda player=player: player.events(GenerationMet))
        assert all(event.has_host for player in (host, other) for event in player.events(GenerationMet))
        await trio.sleep(30)
        assert host.member.is_host and other.member.is_host, "each member must host its own generation"
        assert host.machine.commands == [b"shared", host.member.id[:4]]
        assert other.machine.commands == [b"shared", other.member.id[:4]]
        theirs = other.events(GenerationMet)[0].generation
        with pytest.raises(failover.UsageError):
            other.member.rejoin(failover.Generation(b"x" * 16))
        other.member.rejoin(theirs)
        await until(lambda: other.events(Stopped))
        await other.close()
        again = await world.open(storage=storage)
        [rejoined] = again.events(Rejoined)
        assert rejoined.kept_entries == 1
        await settled([again, host])
        assert again.machine.commands == host.machine.commands
        for player in (again, host):
            await player.close()


async def test_continuing_alone_with_a_known_loss_requires_accept_loss() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        known = other.member.status().last_log_index
        other.member._parts.engine._core._follower_role.leader_commit_index = failover.LogIndex(known + 3)
        world.air.cut.add(host.address)
        await lost(other)
        assert other.member.loss().entries == 3
        with pytest.raises(failover.LossNotAccepted, match="3 committed commands would be lost; 1 member is left"):
            await other.member.continue_alone()
        assert other.member.status().host is None
        await other.member.continue_alone(accept_loss=True)
        assert other.member.is_host
        for player in (host, other):
            await player.close()


async def test_a_confirmed_request_missing_from_the_local_log_counts_as_a_loss() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        other.member._parts.requests._confirmed.append((1_000, None))
        world.air.cut.add(host.address)
        await lost(other)
        assert other.member.loss().own_requests == 1
        for player in (host, other):
            await player.close()


async def test_a_crash_right_after_continue_alone_leaves_exactly_one_generation() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host, other = await pair(world, MemoryStorage(), storage)
        await other.member.request(b"1")
        await settled([host, other])
        world.air.cut.add(host.address)
        await lost(other)
        other.member._parts.generations.begin(accept_loss=False)
        other.member._parts.loop.flush()  # the entry is stored but not applied
        other.member._parts.engine.stop()
        await crash(other)
        world.air.cut.clear()  # the old host returns, and could otherwise continue the old generation
        back = await world.open(storage=storage)
        await until(lambda: back.member.is_host)
        assert back.machine.commands == [b"1"]
        await until(lambda: host.events(Stopped))
        assert isinstance(host.events(Stopped)[0].error, failover.Superseded)
        for player in (back, host):
            await player.close()


async def trio_with_one_alone(world: World, *commands: bytes, storage=None) -> tuple[list[Player], MemoryStorage]:
    """Open three members, and make the last one continue alone. Return its storage too."""
    players, storage = await world.cluster(2), storage or MemoryStorage()
    players.append(await world.open(storage=storage, ticket=await players[0].member.invite(), name="member 3"))
    await until(lambda: voters(players[0]) == 3)
    for command in commands:
        await players[0].member.request(command)
    await settled(players)
    await go_alone(world, players[2])
    return players, storage


async def reopened(world: World, player: Player, storage: MemoryStorage) -> Player:
    """Wait until a member is superseded, and then reopen it."""
    await until(lambda: player.events(Stopped))
    assert isinstance(player.events(Stopped)[0].error, failover.Superseded)
    await player.close()
    return await world.open(storage=storage, at=player.address)


@pytest.mark.parametrize("commands", [[], [b"by the majority"]])
async def test_a_member_that_did_nothing_alone_returns_to_the_majority(commands: list[bytes]) -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        (*majority, alone), storage = await trio_with_one_alone(world)
        for command in commands:
            await majority[1].member.request(command)
        world.air.cut.clear()
        again = await reopened(world, alone, storage)
        await until(lambda: voters(again) == 3)
        await settled([*majority, again])
        assert again.member.id == alone.member.id and again.machine.commands == commands
        assert not any(player.events(Stopped) for player in majority)
        assert not any(event.is_split for player in majority for event in player.events(GenerationMet))
        nursery.cancel_scope.cancel()


async def test_a_member_that_joined_only_seconds_ago_rejoins_promptly() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host, other = await pair(world, MemoryStorage(), storage)
        await crash(other)
        await lost(host)
        await host.member.continue_alone()
        with trio.fail_after(4):
            again = await reopened(world, await world.open(storage=storage), storage)
        assert again.events(Rejoined)
        nursery.cancel_scope.cancel()


async def test_the_returning_member_knows_what_it_shares_with_a_side_that_has_had_many_hosts() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        (*majority, alone), storage = await trio_with_one_alone(world, b"shared")
        for _ in range(TERMS_MAX + 1):
            await host_of(majority).member.hand_over()
            await trio.sleep(0.5)
        await majority[0].member.request(b"later")
        world.air.cut.clear()
        again = await reopened(world, alone, storage)
        assert again.events(Rejoined)[0].kept_entries == 0
        nursery.cancel_scope.cancel()


async def test_a_member_whose_rejoin_is_interrupted_joins_the_next_generation_and_gets_its_report(
    tmp_path,
) -> None:
    """The host dies after the member has discarded its log, and before it has sent that member any entry."""
    async with trio.open_nursery() as nursery:
        world, path = World(nursery, Air()), str(tmp_path / "c.db")
        (host, other, alone), _ = await trio_with_one_alone(world, storage=path)
        for player in host, alone:
            await player.member.request(player.member.id)
        world.air.cut.clear()
        await until(lambda: alone.events(GenerationMet), 60)
        alone.member.rejoin(alone.events(GenerationMet)[0].generation)
        await until(lambda: alone.events(Stopped))
        await alone.close()
        engine, send = host.member._parts.engine, host.member._parts.engine._send
        engine._send = lambda messages, now: send([each for each in messages if each[0] != alone.member.id], now)
        with trio.move_on_after(0.5) as interrupted:
            async with trio.open_nursery() as attempt:
                await World(attempt, world.air).open(storage=path, at=alone.address)
        assert interrupted.cancelled_caught
        await crash(host)
        await lost(other)
        await other.member.continue_alone()
        empty = await world.open(storage=path, at=alone.address)
        assert empty.events(Rejoined)[0].kept_entries == 1
        again = await reopened(world, empty, path)
        await settled([other, again])
        assert again.machine.commands == [host.member.id] and again.events(Rejoined)[0].kept_entries == 0
        nursery.cancel_scope.cancel()


async def test_a_member_that_the_host_cannot_take_back_keeps_its_game_and_reports_the_split(monkeypatch) -> None:
    """The host has an older library, but another member of its generation does not."""

    def refuse(self, caller, action):
        self._session.refuse(caller, "the host does not support this action")
        return True

    monkeypatch.setattr(MembershipChanges, "_readmit", refuse)
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        (*_, alone), storage = await trio_with_one_alone(world)
        world.air.cut.clear()
        again = await reopened(world, alone, storage)
        await until(lambda: any(event.is_split for event in again.events(GenerationMet)))
        assert again.member.is_host and not again.events(Stopped, Rejoined)
        nursery.cancel_scope.cancel()


async def test_a_member_cannot_turn_another_member_into_a_witness() -> None:
    async with trio.open_nursery() as nursery:
        _, sender, victim = await World(nursery, Air()).cluster(3)
        action = Readmit(victim.member._parts.startup.info, b"nonce", is_witness=True)
        with pytest.raises(failover.Refused, match="cannot become a witness"):
            await sender.member._parts.requests.act(action)
        nursery.cancel_scope.cancel()


async def test_a_witness_stays_with_its_side_of_a_split_during_a_brief_outage() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        witness = await world.open(is_witness=True, storage=MemoryStorage(), ticket=await host.member.invite())
        await trio.sleep(2)
        await go_alone(world, other)
        for player in host, other:
            await player.member.request(player.member.id)
        world.air.cut.clear()
        await until(lambda: any(event.is_split for event in witness.events(GenerationMet)), 60)
        world.air.cut.add(host.address)
        await trio.sleep(4)
        world.air.cut.clear()
        await trio.sleep(10)
        assert host.member.is_host and not witness.events(Stopped)
        nursery.cancel_scope.cancel()


async def test_a_split_is_reported_on_both_sides_until_the_minority_gives_up() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        players, storage = await trio_with_one_alone(world)
        *majority, alone = players
        await majority[1].member.request(b"three")
        await alone.member.request(b"one")
        world.air.cut.clear()
        await until(lambda: all(player.events(GenerationMet) for player in players))
        await trio.sleep(20)
        assert not any(player.events(Stopped) for player in players)
        assert all(event.is_split for player in players for event in player.events(GenerationMet))
        assert [each.is_connected for each in majority[0].member.members] == [True, True, False]
        alone.member.rejoin(alone.events(GenerationMet)[0].generation)
        again = await reopened(world, alone, storage)
        await settled([*majority, again])
        assert again.machine.commands == [b"three"] and again.events(Rejoined)[0].kept_entries == 1
        await until(lambda: not any(player.events(GenerationMet)[-1].is_split for player in majority))
        nursery.cancel_scope.cancel()


async def test_a_returning_member_leaves_the_membership_before_it_forgets_its_votes() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        (host, _, alone), storage = await trio_with_one_alone(world)
        forked_at = host.member.status().last_log_index
        world.air.cut.clear()
        await reopened(world, alone, storage)
        log = host.member._parts.engine._core.log
        changes = [each for each in log.between(forked_at, log.last_index) if each.membership]
        removed = next(each for each in changes if alone.member.id not in each.membership.members)
        assert removed.index < int(storage.get_note(NOTE_VOTES_FROM))
        nursery.cancel_scope.cancel()


async def test_a_member_keeps_its_generation_although_it_started_an_earlier_one() -> None:
    async with trio.open_nursery() as nursery:
        world, storages = World(nursery, Air()), [MemoryStorage(), MemoryStorage()]
        players = await pair(world, *storages)
        for stays, goes in (0, 1), (1, 0):
            await crash(players[goes])
            players[stays].heard.clear()
            await lost(players[stays])
            await players[stays].member.continue_alone()
            back = await world.open(storage=storages[goes], at=players[goes].address)
            players[goes] = await reopened(world, back, storages[goes])
            await until(lambda: voters(players[0]) == 2)
            await settled(players)
        await players[0].close()
        players[0] = await world.open(storage=storages[0], at=players[0].address)
        await settled(players)
        assert not players[0].events(GenerationMet)
        nursery.cancel_scope.cancel()


async def test_a_ticket_from_another_generation_does_not_mix_the_two_logs() -> None:
    """The member needs the ticket, because the other generation has replaced its secrets."""
    async with trio.open_nursery() as nursery:
        world, storages = World(nursery, Air()), [MemoryStorage(), MemoryStorage()]
        first, last = await pair(world, *storages)
        await first.close()
        await last.member.request(b"last")
        await last.close()
        host = await world.open(storage=storages[0])
        await lost(host)
        await host.member.continue_alone()
        await host.member.request(b"first")
        visitor = await world.open(ticket=await host.member.invite())
        await visitor.member.leave()
        await trio.sleep(1)
        again = await world.open(storage=storages[1], ticket=await host.member.invite())
        await until(lambda: any(event.is_split for event in again.events(GenerationMet)))
        assert again.machine.commands == [b"last"]
        nursery.cancel_scope.cancel()


async def test_a_member_that_gives_up_its_generation_drops_the_secrets_that_it_created() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        (*majority, alone), storage = await trio_with_one_alone(world)
        await majority[0].member.request(b"by the majority")
        world.air.blocked = {frozenset((alone.address, each.address)) for each in majority}
        world.air.cut.clear()
        visitor = await world.open(ticket=await alone.member.invite())
        await visitor.member.leave()
        world.air.blocked.clear()
        await until(lambda: alone.events(GenerationMet), 60)
        alone.member.rejoin(alone.events(GenerationMet)[0].generation)
        again = await reopened(world, alone, storage)
        await settled([*majority, again])
        secrets = [each.member._parts.engine._peers.secrets for each in (majority[0], again)]
        assert secrets[0] == secrets[1]
        nursery.cancel_scope.cancel()


async def test_with_rejoins_disabled_a_member_waits_for_an_explicit_rejoin() -> None:
    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host, other = await pair(world, storage, MemoryStorage())
        await crash(host)
        await lost(other)
        await other.member.continue_alone()
        back = await world.open(storage=storage, settings=failover.Settings(rejoins=False))
        await until(lambda: back.events(GenerationMet))
        await trio.sleep(10)
        assert not back.events(Stopped)
        back.member.rejoin(back.events(GenerationMet)[0].generation)
        await until(lambda: back.events(Stopped))
        for player in (back, other):
            await player.close()


async def test_a_rejoin_is_attempted_once_and_never_discards_later_progress() -> None:
    async with trio.open_nursery() as nursery:
        world, storages = World(nursery, Air()), [MemoryStorage(), MemoryStorage()]
        host, other = await pair(world, *storages)
        await crash(other)
        await lost(host)
        await host.member.continue_alone()
        back = await world.open(storage=storages[1])
        await until(lambda: back.events(Stopped))
        await back.close()
        world.air.cut.add(host.address)  # the member to rejoin through is unreachable
        resumed = await world.open(storage=storages[1])
        assert not resumed.events(Rejoined)
        await lost(resumed)
        await resumed.member.continue_alone()
        await resumed.member.request(b"days of play")
        await resumed.close()
        world.air.cut.clear()
        again = await world.open(storage=storages[1])
        await until(lambda: again.events(GenerationMet))
        await trio.sleep(10)
        assert not again.events(Rejoined, Stopped)
        assert again.machine.commands == [b"days of play"]
        for player in (again, host):
            await player.close()


async def test_a_side_that_has_played_keeps_its_game_through_any_outage() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        players = await world.cluster(3)
        alone = host_of(players)
        assert alone is not None
        others = [player for player in players if player is not alone]
        await go_alone(world, alone)
        await others[0].member.request(b"accepted by two")
        await settled(others)
        await alone.member.request(b"accepted by one")
        world.air.cut.clear()
        await until(lambda: others[0].events(GenerationMet), 60)
        world.air.cut.add(others[1].address)
        await trio.sleep(4)
        world.air.cut.clear()
        await trio.sleep(10)
        assert others[0].events(QuorumLost) and not others[0].events(Stopped)
        world.air.cut.add(others[1].address)
        await trio.sleep(60)
        assert not others[0].events(Stopped)
        assert all(event.is_split for event in others[0].events(GenerationMet))
        for player in players:
            await player.close()


async def test_calling_continue_alone_twice_starts_only_one_generation() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host, other = await pair(world, MemoryStorage(), MemoryStorage())
        await crash(host)
        await lost(other)
        other.member._parts.generations.begin(accept_loss=False)
        with pytest.raises(failover.Refused, match="already starting or joining"):
            await other.member.continue_alone()
        await until(lambda: other.member.is_host)
        assert len(other.events(GenerationBegan)) == 1
        await other.close()


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_member_that_was_left_behind_can_be_removed_and_then_needs_a_new_ticket(restarts: bool) -> None:
    async with trio.open_nursery() as nursery:
        world, storages = World(nursery, Air()), (MemoryStorage(), MemoryStorage())
        gone, other = await pair(world, *storages)
        await crash(gone)
        await lost(other)
        await other.member.continue_alone()
        await other.member.remove(gone.member.id)
        assert other.events(failover.MemberLeft) == [failover.MemberLeft(gone.member.id, "A", was_removed=True)]
        if restarts:
            await other.close()
            other = await world.open(storage=storages[1], at=other.address, name="B")
            await until(lambda: other.member.is_host)
        assert [each.name for each in other.member.members] == ["B"]
        assert other.member.status().left_behind == ()
        with pytest.raises(failover.Refused, match="not in the cluster"):
            await other.member.remove(gone.member.id)
        back = await world.open(storage=storages[0], at=gone.address)
        await trio.sleep(10)
        assert not back.events(Stopped, GenerationMet) and not other.events(GenerationMet)
        await back.close()
        new = await world.open(ticket=await other.member.invite(), name="A")
        assert [each.id for each in new.member.members] == [other.member.id, new.member.id]
        for player in (new, other):
            await player.close()


async def test_a_member_that_resumes_after_a_pause_does_not_report_the_forked_leader_as_its_host() -> None:
    async with trio.open_nursery() as nursery:
        world, frozen_at = World(nursery, Air()), [math.inf]
        host = await world.open(create=True)
        await until(lambda: host.member.is_host)
        ticket = await host.member.invite()
        paused = await world.open(ticket=ticket, clock=lambda: min(trio.current_time(), frozen_at[0]))
        await until(lambda: voters(host) == 2)
        await settled([host, paused])
        frozen_at[0] = trio.current_time()  # the member's timers stop, so it keeps following the host
        await go_alone(world, host)
        world.air.cut.clear()
        await until(lambda: host.events(GenerationMet))
        await trio.sleep(1.0)
        assert not any(met.has_host for met in host.events(GenerationMet))
        assert host.member.is_host
        frozen_at[0] = math.inf
        await until(lambda: paused.events(Stopped))
        for player in (host, paused):
            await player.close()
