"""Tests eviction from a long-running cluster, which fills up because members that close remain members."""

import pytest
import trio

import failover
from failover.ids import LogIndex, Term
from failover.messages import WIRE
from failover.net.frames import HEADER_SIZE_MAX
from failover.net.transfers.protocol import SNAPSHOT_SIZE_MAX
from failover.node.membership import absent_members, changes
from failover.node.membership.absent_members import EVICT_AFTER_CLOSE_S, EVICT_AFTER_S, INACTIVE_MAX
from failover.raft.membership import Membership
from failover.raft.messages import InstallSnapshot
from failover.state.cluster_info import MEMBERS_MAX
from failover.storage.memory import MemoryStorage
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Ledger, settled

SOON = failover.Settings(timing=failover.Timing(snapshot_entries=30, kept_entries=5))


async def test_closed_visitors_are_evicted_for_new_ones_and_the_ticket_stays_valid(world, monkeypatch):
    monkeypatch.setattr(changes, "MEMBERS_MAX", 6)
    monkeypatch.setattr(absent_members, "EVICT_AFTER_S", 1.0)
    monkeypatch.setattr(absent_members, "CONNECTED_S", 0.5)
    friends = await world.cluster(3, settings=SOON)
    names = {friend.member.id for friend in friends}
    ticket = await friends[0].member.invite(uses=64)
    for number in range(12):
        visitor = await world.open(ticket=ticket, name=f"visitor {number}", settings=SOON)
        await visitor.member.request(b"hello")
        await visitor.close()
        await trio.sleep(0.6)
        await friends[number % 3].member.hand_over()
    members = {info.member for info in friends[1].member.status().members}
    assert len(members) == 6 and names < members
    await settled(friends)
    late = await world.open(ticket=ticket, settings=SOON)
    assert await late.member.request(b"hello") == b"12"


@pytest.mark.long
async def test_brief_visitors_are_evicted_promptly_and_never_become_voters(world):
    host = await world.open(create=True)
    ticket = await host.member.invite(uses=64)
    began = trio.current_time()
    for number in range(MEMBERS_MAX + 12):
        visitor = await world.open(ticket=ticket, name=f"visitor {number}")
        await visitor.member.request(b"hello")
        await trio.sleep(0.2)
        assert info(host, visitor).kind == "learner"
        await visitor.close()
    assert trio.current_time() - began < 20


async def test_the_longest_absent_member_is_evicted_even_after_a_full_restart(world, monkeypatch):
    monkeypatch.setattr(changes, "MEMBERS_MAX", 5)
    storages = [MemoryStorage() for _ in range(4)]
    host = await world.open(create=True, storage=storages[0])
    ticket = await host.member.invite(uses=8)
    friends = [host] + [await world.open(ticket=ticket, storage=storage) for storage in storages[1:]]
    visitor = await world.open(ticket=ticket)
    await visitor.member.request(b"hello")
    await visitor.close()
    await friends[3].close()
    friends[3] = await world.open(storage=storages[3], at=friends[3].address)
    await friends[3].member.request(b"here again")
    for friend in reversed(friends):
        await friend.close()
    friends[:3] = [
        await world.open(storage=storage, at=friend.address)
        for storage, friend in zip(storages, friends[:3], strict=False)
    ]
    await trio.sleep(EVICT_AFTER_S)
    await world.open(ticket=await friends[1].member.invite())
    members = {info.member for info in friends[0].member.status().members}
    assert friends[3].member.id in members and visitor.member.id not in members


def test_a_snapshot_can_be_announced_to_a_full_cluster():
    ids = [bytes([number]) * 32 for number in range(MEMBERS_MAX)]
    membership = Membership(frozenset(ids[:5]), learners=frozenset(ids[5:]), witnesses=frozenset(ids[:1]))
    end = LogIndex(2**31)
    message = InstallSnapshot(Term(2**15), end, Term(2**15), membership, end, SNAPSHOT_SIZE_MAX)
    assert len(WIRE.encode(message)) <= HEADER_SIZE_MAX


async def test_a_full_cluster_of_connected_members_rejects_a_joiner_with_a_reason(world, monkeypatch):
    monkeypatch.setattr(changes, "MEMBERS_MAX", 4)
    players = await world.cluster(4)
    with pytest.raises(failover.NotAdmitted, match="the cluster is full: all 4 members are connected"):
        await world.open(ticket=await players[1].member.invite())
    gone = next(player for player in players if info(players[0], player).kind == "learner")
    ticket = await players[0].member.invite()
    began = trio.current_time()
    await gone.close()
    late = await world.open(ticket=ticket)
    assert EVICT_AFTER_CLOSE_S < trio.current_time() - began < EVICT_AFTER_CLOSE_S + 5, (
        "a member that closed gets a grace period before it is evicted"
    )
    assert len(late.member.status().members) == 4


def info(here, player):
    return next(each for each in here.member.status().members if each.member == player.member.id)


async def test_after_a_full_crash_a_third_member_introduces_two_that_never_met(world):
    storages = [MemoryStorage() for _ in range(5)]
    players = [await world.open(create=True, storage=storages[0])]
    ticket = await players[0].member.invite(uses=4)
    players += [await world.open(ticket=ticket, storage=storage) for storage in storages[1:4]]
    await settled(players)
    world.air.cut.add(players[3].address)
    players.append(await world.open(ticket=ticket, storage=storages[4]))
    await settled(players[:3] + players[4:])
    world.air.cut.update(player.address for player in players)
    for player in players:
        await player.close()
    back = [await world.open(storage=storages[number], at=players[number].address) for number in (2, 3, 4)]
    await until(lambda: back[1].member._parts.engine._peers.is_connected(back[2].member.id), 5)
    assert back[0].member.status().applied_index == 0, (
        "the third member must know the others only from its stored log"
    )


# --- evicted members return ---


@pytest.fixture
def four_places(monkeypatch):
    monkeypatch.setattr(changes, "MEMBERS_MAX", 4)


async def visit(world, host, visitors, **options):
    for _ in range(visitors):
        visitor = await world.open(ticket=await host.member.invite(), **options)
        await visitor.member.request(b"hello")
        await visitor.close()


async def one_made_room(world, visitors=4, **options):
    """Admit a visitor that commits `b"pay"`, then `visitors` more. Return the host and the first one's id and
    storage.
    """
    host, storage = await world.open(create=True, **options), MemoryStorage()
    first = await world.open(ticket=await host.member.invite(), storage=storage)
    await first.member.request(b"pay", key=b"1")
    await first.close()
    await visit(world, host, visitors)
    return host, first.member.id, storage


@pytest.mark.parametrize("settings", [failover.Settings(), SOON], ids=["by the log", "by a snapshot"])
@pytest.mark.parametrize("has_ticket", [False, *long(True)])
async def test_an_evicted_member_returns_and_no_request_is_applied_twice(world, four_places, settings, has_ticket):
    host, first, storage = await one_made_room(world, 12, settings=settings)
    assert first in host.member.status().inactive
    with trio.fail_after(3):
        again = await world.open(storage=storage, ticket=await host.member.invite() if has_ticket else None)
        assert await again.member.request(b"pay", key=b"1") == b"0"
        assert await again.member.request(b"more") == b"13"
    await settled([host, again])
    assert again.member.id == first and len(host.member.status().members) == 4
    assert bool(again.machine.restored) == (settings is SOON)
    assert not host.events(failover.MemberLeft)


@pytest.mark.long
async def test_an_evicted_member_can_return_to_a_host_that_it_never_met(world):
    founder, _, storage = await one_made_room(world, MEMBERS_MAX)
    host = await world.open(ticket=await founder.member.invite())
    await until(lambda: info(founder, host).votes)
    await founder.member.hand_over()
    again = await world.open(storage=storage)
    assert await again.member.request(b"more", EVICT_AFTER_S + 5) == b"%d" % (MEMBERS_MAX + 1)
    assert host.member.is_host


async def test_an_evicted_member_waits_for_a_free_slot_and_then_continues(world, four_places, caplog):
    players = await world.cluster(4)
    away = next(player for player in players if info(players[0], player).kind == "learner")
    world.air.cut.add(away.address)
    await trio.sleep(EVICT_AFTER_S)
    late = await world.open(ticket=await players[0].member.invite())
    world.air.cut.clear()
    await trio.sleep(10)
    assert players[0].member.status().inactive == (away.member.id,)
    assert caplog.text.count("cannot reactivate a returning member yet: the cluster is full: all 4 members") == 1
    await late.close()
    assert await away.member.request(b"here again") == b"0"


async def test_an_evicted_member_can_be_removed(world, four_places):
    host, first, storage = await one_made_room(world)
    await host.member.remove(first)
    assert first not in host.member.status().inactive
    again = await world.open(storage=storage)
    await until(lambda: again.events(failover.Stopped))


async def test_an_evicted_member_does_not_block_a_version_upgrade(world, four_places):
    class Newer(Ledger):
        version, oldest_version = 2, 1

    own = MemoryStorage()
    host, first, _ = await one_made_room(world, 0, storage=own)
    await host.close()
    host = await world.open(storage=own, machine=Newer())
    await trio.sleep(EVICT_AFTER_S + 1)
    for _ in range(3):
        assert host.member.status().version == 1
        await visit(world, host, 1, machine=Newer())
    await until(lambda: host.member.status().version == 2)
    assert [left.member for left in host.events(failover.MemberLeft)] == [first]


async def test_the_list_of_evicted_members_is_bounded_and_fits_in_a_snapshot(world):
    own = MemoryStorage()
    host, first, storage = await one_made_room(world, MEMBERS_MAX + INACTIVE_MAX + 10, settings=SOON, storage=own)
    assert host.events(failover.MemberLeft)[0].member == first
    again = await world.open(storage=storage)
    await until(lambda: again.events(failover.Stopped))
    await host.close()
    host = await world.open(storage=own)
    await host.member.request(b"next day")
    status = host.member.status()
    assert (len(status.members), len(status.inactive)) == (MEMBERS_MAX, INACTIVE_MAX)
