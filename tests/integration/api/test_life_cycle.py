"""Tests a member's life cycle: creating a cluster, joining, closing, resuming and leaving."""

import math
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.node.bootstrap.startup import NOTE_CLUSTER
from failover.state.log_records import MemberInfo, UpdateAddresses
from tests.support.tiers import long_after
from tests.support.waiting import until
from tests.support.world import Ledger, host_of, settled, voters


async def test_the_creator_of_a_cluster_hosts_and_commits(world):
    founder = await world.open(create=True, name="Ada")
    await until(lambda: founder.member.is_host)
    assert await founder.member.request(b"first") == b"0"
    assert founder.member.state == (b"first",)
    status = founder.member.status()
    assert (status.name, status.role, status.host) == ("Ada", "leader", founder.member.id)
    assert status.epoch == founder.member.epoch
    assert [info.name for info in status.members] == ["Ada"]


async def test_members_that_join_get_the_state_and_vote(world):
    founder = await world.open(create=True)
    await until(lambda: founder.member.is_host)
    await founder.member.request(b"early")
    guest = await world.open(ticket=await founder.member.invite(), name="Bob")
    assert guest.member.state == (b"early",), "a joiner must have the state when open_member yields"
    assert await guest.member.request(b"late") == b"1"
    await until(lambda: voters(founder) == 2)
    await settled([founder, guest])
    assert [event.name for event in founder.events(failover.MemberJoined)] == ["Bob"]
    assert founder.machine.contexts[-1].sender == guest.member.id


@pytest.mark.parametrize("size", long_after(6, range(1, 8)))
async def test_clusters_of_all_sizes_commit_requests_from_every_member(world, size):
    """Raft, 5.1; Raft, 8."""
    players = await world.cluster(size)
    for player in players:
        await player.member.request(player.member.id)
    await settled(players)
    assert sorted(players[-1].machine.commands) == sorted(player.member.id for player in players)


async def test_a_joiner_removed_before_receiving_the_state_raises_not_admitted(world):
    founder = (await world.cluster(1))[0]
    ticket = await founder.member.invite()

    async def remove_at_once() -> None:
        await until(lambda: len(founder.member.status().members) == 2)
        await trio.sleep(0.002)  # the joiner has been admitted, and its state is in flight
        (newcomer,) = (info.member for info in founder.member.status().members if info.member != founder.member.id)
        await founder.member.remove(newcomer)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(remove_at_once)
        with pytest.raises(failover.NotAdmitted, match="removed before it received the state"):
            await world.open(ticket=ticket)


async def test_a_single_use_invite_admits_one_member(world):
    founder = (await world.cluster(1))[0]
    ticket = await founder.member.invite()
    joined, refused = [], []

    async def join() -> None:
        try:
            joined.append(await world.open(ticket=ticket))
        except failover.NotAdmitted as error:
            refused.append(str(error))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(join)
        nursery.start_soon(join)
    assert (len(joined), len(refused)) == (1, 1)
    assert "used up" in refused[0]
    assert len(founder.member.status().members) == 2


async def test_an_invite_with_three_uses_admits_three_members(world):
    founder = (await world.cluster(1))[0]
    ticket = await founder.member.invite(uses=3)
    for _ in range(3):
        await world.open(ticket=ticket)
    with pytest.raises(failover.NotAdmitted):
        await world.open(ticket=ticket)


@pytest.mark.parametrize("uses", [0, 65])
async def test_an_invite_must_have_one_to_sixty_four_uses(world, uses):
    founder = (await world.cluster(1))[0]
    with pytest.raises(failover.UsageError):
        await founder.member.invite(uses=uses)


async def test_a_ticket_from_any_member_works_after_a_host_migration(world):
    players = await world.cluster(3)
    ticket = await players[2].member.invite()
    await players[0].close()
    await until(lambda: host_of(players[1:]))
    newcomer = await world.open(ticket=ticket)
    await settled([*players[1:], newcomer])


async def test_a_member_that_is_closed_stays_a_member_and_resumes(world):
    storage = failover.MemoryStorage()
    founder = (await world.cluster(1))[0]
    guest = await world.open(ticket=await founder.member.invite(), storage=storage)
    await guest.member.request(b"before")
    name, old = guest.member.id, guest.member
    await guest.close()
    with pytest.raises(failover.Closed):
        await old.request(b"too late")
    with pytest.raises(failover.Closed):
        await old.read_barrier()
    assert name in {info.member for info in founder.member.status().members}
    again = await world.open(storage=storage)
    assert again.member.id == name
    await settled([founder, again])
    assert again.machine.commands == [b"before"]
    assert await again.member.request(b"after") == b"1"


async def test_a_new_storage_requires_a_ticket_or_create(world):
    """Related bug: NuRaft#629/#631."""
    with pytest.raises(failover.StorageMissing):
        await world.open()


async def test_a_ticket_for_another_cluster_is_refused(world):
    """Related bugs: NuRaft#640, #504, #224."""
    one, other = (await world.cluster(1))[0], (await world.cluster(1))[0]
    storage = failover.MemoryStorage()
    guest = await world.open(ticket=await one.member.invite(), storage=storage)
    await guest.close()
    with pytest.raises(failover.BadTicket):
        await world.open(ticket=await other.member.invite(), storage=storage)


async def test_the_unreachable_error_lists_the_addresses_that_were_tried(world):
    founder = (await world.cluster(1))[0]
    ticket = await founder.member.invite()
    await founder.close()
    with pytest.raises(failover.Unreachable, match=r"no response from 10\.0\.0\.1:1"):
        await world.open(ticket=ticket)


async def test_control_and_bidi_characters_in_names_are_replaced(world, monkeypatch):
    """Names are shown in terminals and windows. The second member misbehaves and sends its name unsanitized."""
    founder = await world.open(create=True, name="\x1b[2JAda\u202e")
    await until(lambda: founder.member.is_host)
    monkeypatch.setattr(
        "failover.node.bootstrap.startup.MemberInfo",
        lambda *said: SimpleNamespace(sanitized=lambda: MemberInfo(*said)),
    )
    bob = await world.open(ticket=await founder.member.invite(), name="Bob\r\n\N{SNOWMAN} \u0417\u043e\u044f")

    def names():
        return {info.name for info in founder.member.status().members}

    assert names() == {"?[2JAda?", "Bob??\N{SNOWMAN} \u0417\u043e\u044f"}
    assert founder.events(failover.MemberJoined)[-1].name == "Bob??\N{SNOWMAN} \u0417\u043e\u044f"
    await bob.member._parts.requests.act(UpdateAddresses(MemberInfo(bob.member.id, "\u202eboB", ())))
    await until(lambda: names() == {"?[2JAda?", "?boB"})


async def test_leaving_ends_a_membership_permanently(world):
    players = await world.cluster(3)
    leaver, others = players[2], players[:2]
    await leaver.member.leave()
    await until(lambda: len(others[0].member.status().members) == 2)
    await settled(others)
    assert leaver.events()[-1] == failover.Stopped(None)
    name = leaver.member.status().name
    assert others[1].events(failover.MemberLeft) == [failover.MemberLeft(leaver.member.id, name)] and name
    assert voters(others[0]) == 2
    assert await others[1].member.request(b"after") == b"0"


async def test_a_host_that_leaves_hands_over_first(world):
    players = await world.cluster(3)
    await players[0].member.leave()
    await until(lambda: host_of(players[1:]))
    await until(lambda: len(players[1].member.status().members) == 2)
    assert await players[1].member.request(b"after") == b"0"
    assert players[1].events(failover.HostChanged)[-1].reason == "handed over"


async def test_the_only_voter_cannot_leave(world):
    founder = (await world.cluster(1))[0]
    with pytest.raises(failover.Refused):
        await founder.member.leave()
    assert await founder.member.request(b"still here") == b"0"


@pytest.mark.parametrize("victim", [0, 1])
async def test_a_removed_member_is_notified_and_cannot_return(world, victim):
    """Related bug: ClickHouse/ClickHouse#118740."""
    storages = [failover.MemoryStorage() for _ in range(3)]
    founder = await world.open(create=True, storage=storages[0])
    await until(lambda: founder.member.is_host)
    ticket = await founder.member.invite(uses=2)
    players = [founder, *[await world.open(ticket=ticket, storage=storage) for storage in storages[1:]]]
    await until(lambda: voters(founder) == 3)
    removed = players.pop(victim)
    await players[1].member.remove(removed.member.id)
    await until(lambda: any(isinstance(event, failover.Stopped) for event in removed.events()))
    name = removed.member.status().name
    assert removed.events(failover.MemberLeft) == [failover.MemberLeft(removed.member.id, name)] and name
    (left,) = players[0].events(failover.MemberLeft)
    assert left == failover.MemberLeft(removed.member.id, name) and left.was_removed
    await until(lambda: host_of(players))
    await removed.close()
    again = await world.open(storage=storages[victim])
    with pytest.raises(failover.Closed):  # the member learns of its removal before it finds a host
        await again.member.request(b"from outside", timeout=5)
    assert await players[0].member.request(b"inside") == b"0"


async def test_removing_a_non_member_is_refused(world):
    players = await world.cluster(2)
    with pytest.raises(failover.Refused):
        await players[0].member.remove(failover.MemberId(b"s" * 32))


async def test_a_late_joiner_gets_a_snapshot(world):
    timing = failover.Timing(snapshot_entries=50, kept_entries=10)
    settings = failover.Settings(timing=timing)
    players = await world.cluster(2, settings=settings)
    for number in range(200):
        await players[number % 2].member.request(b"command %d" % number)
    await until(lambda: players[0].member.status().snapshot_index > 100)
    late = await world.open(ticket=await players[1].member.invite(), settings=settings)
    await settled([*players, late])
    assert late.machine.restored == 1
    assert late.machine.commands == players[0].machine.commands
    assert len(late.machine.contexts) < 100, "most commands must come from the snapshot"
    assert await late.member.request(b"after") == b"200"


async def test_a_view_is_unchanged_by_later_commands(world):
    machine = Ledger()
    founder = await world.open(create=True, machine=machine)
    await until(lambda: founder.member.is_host)
    seen = founder.member.state
    await founder.member.request(b"one")
    assert seen == ()
    assert founder.member.state == (b"one",)


async def test_a_joiner_follows_a_host_that_the_early_log_entries_do_not_list(world):
    settings = failover.Settings(timing=failover.Timing(batch_bytes=300))
    players = await world.cluster(2, settings=settings)
    for number in range(50):
        await players[0].member.request(b"%d" % number)
    host = await world.open(ticket=await players[0].member.invite(), settings=settings)
    await until(lambda: voters(host) == 3)
    await settled([*players, host])
    await host.member.hand_over(host.member.id)
    await until(lambda: host.member.is_host)
    newcomer = await world.open(ticket=await players[1].member.invite(), settings=settings)
    await settled([*players, host, newcomer])
    assert len(newcomer.machine.commands) == 50


async def test_a_returning_member_follows_a_host_that_joined_in_its_absence(world):
    """Related bug: etcd-io/etcd#3699."""
    storage = failover.MemoryStorage()
    players = await world.cluster(2)
    away = await world.open(ticket=await players[0].member.invite(), storage=storage)
    await settled([*players, away])
    await away.close()
    host = await world.open(ticket=await players[0].member.invite())
    await until(lambda: voters(host) == 3)
    await settled([*players, host])
    await host.member.hand_over(host.member.id)
    await until(lambda: host.member.is_host)
    back = await world.open(storage=storage)
    await settled([*players, host, back])
    assert await back.member.request(b"back") == b"0"


async def test_a_moved_member_finds_its_peers_in_the_log_if_its_metadata_is_stale(world):
    """The cluster metadata is written after entries are applied, so a crash can leave it behind the log."""
    storage = failover.MemoryStorage()
    founder = await world.open(create=True, storage=storage)
    await until(lambda: founder.member.is_host)
    before = storage.get_note(NOTE_CLUSTER)
    guest = await world.open(ticket=await founder.member.invite())
    await until(lambda: voters(founder) == 2)
    await founder.close()
    assert before is not None
    storage.set_note(NOTE_CLUSTER, before)
    founder = await world.open(storage=storage)  # at a new address, which the other member does not know
    await until(lambda: founder.member.status().host == guest.member.id)
    assert await founder.member.request(b"here") == b"0"


async def test_counts_and_sizes_may_be_given_as_floats(world):
    timing = failover.Timing(promise_max_s=1, window_bytes=2e5, kept_entries=0.0, snapshot_entries=math.inf)
    host, _ = await world.cluster(2, settings=failover.Settings(timing=timing))
    assert await host.member.request(b"a move")
    with pytest.raises(failover.NotHost):
        await host.member.hand_over("the name of a member")
