"""Tests `MemberConnected`, `MemberDisconnected` and `Host.members`."""

import hashlib

import pytest
import trio

import failover
from failover import MemberConnected, MemberDisconnected, MemberJoined, MemberLeft
from failover.node.membership import absent_members, changes
from failover.node.membership.presence import Presence
from failover.node.runtime.event_queue import EVENTS_MAX, EventQueue
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import Player, host_of


class Hosts:
    """A server function that keeps the latest `Host`, and the member list at each start and request."""

    def __init__(self) -> None:
        self.at_start: list[dict[str, bool]] = []
        self.at_request: list[dict[str, bool]] = []

    async def serve(self, host: failover.Host) -> None:
        self.host = host
        self.at_start.append(self.connected)
        async for request in host.requests():
            self.at_request.append(self.connected)
            await request.propose()

    @property
    def connected(self) -> dict[str, bool]:
        return {each.name: each.is_connected for each in self.host.members}


def history(observer: Player, other: Player) -> str:
    """Return the observer's presence events about the other player: + for a connect and - for a disconnect."""
    events = observer.events(MemberConnected, MemberDisconnected)
    return "".join("+" if type(e) is MemberConnected else "-" for e in events if e.member == other.member.id)


def histories(observers: list[Player], others: list[Player]) -> set[str]:
    return {history(observer, other) for observer in observers for other in others if other is not observer}


async def test_every_member_reports_every_other_member_once(world):
    hosts = Hosts()
    players = await world.cluster(4, serve=hosts.serve)
    await trio.sleep(1)
    assert histories(players, players) == {"+"}
    assert {history(each, each) for each in players} == {""}
    last = players[3].member.id
    assert [e for e in players[1].events(MemberJoined, MemberConnected) if e.member == last] == [
        MemberJoined(last, "member 4"),
        MemberConnected(last, "member 4"),
    ]
    assert hosts.host.members == tuple(
        failover.MemberPresence(each.member.id, f"member {number}", False, True)
        for number, each in enumerate(players, 1)
    )
    assert hosts.host.members is hosts.host.members
    assert {each.member.members for each in players} == {hosts.host.members}


@pytest.mark.parametrize("victim", [0, 1, *long(3)], ids=["host", "voter", "learner"])
async def test_a_stall_is_not_a_disconnect(world, victim):
    players = await world.cluster(4)
    await trio.sleep(5)
    world.air.cut.add(players[victim].address)
    await trio.sleep(2)
    world.air.cut.clear()
    await trio.sleep(10)
    assert histories(players, players) == {"+"}


@pytest.mark.parametrize("victim", [0, *long(1), 3], ids=["host", "voter", "learner"])
async def test_a_silent_member_disconnects_and_reconnects_on_every_member(world, victim):
    hosts = Hosts()
    players = await world.cluster(4, serve=hosts.serve)
    await trio.sleep(5)
    silent = players.pop(victim)
    world.air.cut.add(silent.address)
    await trio.sleep(2.7)
    assert histories(players, [silent]) == {"+"}
    await trio.sleep(0.7)
    assert histories(players, [silent]) == {"+-"}
    await until(lambda: histories([silent], players) == {"+-"}, 3)
    assert [name for name, is_connected in hosts.connected.items() if not is_connected] == [f"member {victim + 1}"]
    world.air.cut.clear()
    await trio.sleep(10)
    assert histories(players, [silent]) == histories([silent], players) == {"+-+"}
    assert histories(players, players) == {"+"}


async def test_the_timeout_is_a_setting(world):
    players = await world.cluster(3, settings=failover.Settings(disconnect_after_s=8))
    await trio.sleep(1)
    world.air.cut.add(players[2].address)
    await trio.sleep(7.5)
    assert history(players[1], players[2]) == "+"
    await trio.sleep(1)
    assert history(players[1], players[2]) == "+-"
    with pytest.raises(failover.BadSettings, match="disconnect_after_s must be from 1"):
        failover.Settings(disconnect_after_s=0.5)


@pytest.mark.parametrize("victim", [0, 1, *long(3)], ids=["host", "voter", "learner"])
async def test_a_member_that_closes_disconnects_promptly(world, victim):
    players = await world.cluster(4)
    await trio.sleep(1)
    closed = players.pop(victim)
    await closed.close()
    await trio.sleep(0.7)
    assert histories(players, [closed]) == {"+-"}
    await trio.sleep(30)
    assert histories(players, [closed]) == {"+-"}
    assert histories(players, players) == {"+"}


async def test_a_host_whose_crash_is_reported_disconnects_at_once(world):
    host, *others = await world.cluster(3)
    secret = bytes(32)
    host.member._parts.loop.command(lambda core, _: core.set_exit_commitment(hashlib.sha256(secret).digest()))
    await trio.sleep(1)
    world.air.lose(host.address)
    for each in others:
        assert each.member._parts.loop.command(lambda core, now: core.receive_exit_notice(secret, now))
    await trio.sleep(0.05)
    assert histories(others, [host]) == {"+-"}
    await trio.sleep(10)
    assert histories(others, [host]) == {"+-"}


async def test_a_new_host_starts_from_what_it_knew(world):
    hosts = Hosts()
    *players, absent = await world.cluster(4, serve=hosts.serve)
    await trio.sleep(1)
    await absent.close()
    await trio.sleep(20)
    for _ in range(3):
        await host_of(players).member.hand_over()
        await trio.sleep(4)
    assert hosts.at_start[1:] == 3 * [{"member 1": True, "member 2": True, "member 3": True, "member 4": False}]
    assert histories(players, players) == {"+"}
    assert histories(players, [absent]) == {"+-"}


async def test_a_resumed_member_reports_only_the_members_that_are_online(world, tmp_path):
    hosts = Hosts()
    first = await world.open(create=True, name="Ada", storage=tmp_path / "a")
    second = await world.open(ticket=await first.member.invite(), name="Ben", storage=tmp_path / "b")
    await second.close()
    await first.close()
    first = await world.open(name="Ada", storage=tmp_path / "a", at=first.address, serve=hosts.serve)
    await trio.sleep(5)
    assert hosts.at_start == [{"Ada": True, "Ben": False}]
    assert history(first, second) == ""
    second = await world.open(name="Ben", storage=tmp_path / "b", at=second.address)
    await second.member.request(b"move")
    assert hosts.at_request == [{"Ada": True, "Ben": True}]
    await trio.sleep(5)
    assert histories([first, second], [first, second]) == {"+"}


async def test_members_without_a_quorum_report_whom_they_cannot_reach(world):
    players = await world.cluster(5)
    await trio.sleep(1)
    world.air.cut |= {each.address for each in players[:3]}
    await trio.sleep(20)
    assert host_of(players) is None
    assert histories(players[3:], players[:3]) == {"+-"}
    assert histories(players[3:], players[3:]) == {"+"}


async def test_a_member_that_leaves_disconnects_first(world):
    hosts = Hosts()
    *players, leaver = await world.cluster(3, serve=hosts.serve)
    await trio.sleep(1)
    await leaver.member.leave()
    await trio.sleep(5)
    for each in players:
        events = each.events(MemberConnected, MemberDisconnected, MemberLeft)
        kinds = [type(event) for event in events if event.member == leaver.member.id]
        assert kinds == [MemberConnected, MemberDisconnected, MemberLeft]
    assert list(hosts.connected) == ["member 1", "member 2"]


async def test_the_list_includes_witnesses_and_evicted_members(world, monkeypatch):
    monkeypatch.setattr(changes, "MEMBERS_MAX", 3)
    hosts = Hosts()
    founder, evicted = await world.cluster(2, serve=hosts.serve)
    ticket = await founder.member.invite(uses=2)
    await world.open(is_witness=True, storage=failover.MemoryStorage(), ticket=ticket)
    await evicted.close()
    await trio.sleep(absent_members.EVICT_AFTER_CLOSE_S + 1)
    await world.open(ticket=ticket, name="late")
    await trio.sleep(1)
    assert founder.member.status().inactive == (evicted.member.id,)
    assert hosts.connected == {"member 1": True, "member 2": False, "witness": True, "late": True}
    assert [each.name for each in hosts.host.members if each.is_witness] == ["witness"]


async def test_reports_survive_packet_loss(world):
    *players, silent = await world.cluster(5)
    await trio.sleep(1)
    world.air.loss = world.air.doubled = 0.2
    for expected in ("+-", "+-+", "+-+-"):
        world.air.cut ^= {silent.address}
        await trio.sleep(12)
        assert histories(players, [silent]) == {expected}
    assert histories(players, players) == {"+"}


async def test_an_idle_cluster_sends_no_presence_messages(world, monkeypatch):
    await world.cluster(4)
    await trio.sleep(5)
    received = []
    monkeypatch.setattr(Presence, "on_message", lambda _, sender, message: received.append(message))
    await trio.sleep(20)
    assert received == []


def test_an_overflowing_queue_keeps_presence_events_alternating_and_other_events_intact():
    queue, stable, unstable = EventQueue(), failover.MemberId(b"a" * 32), failover.MemberId(b"b" * 32)
    queue.put(MemberJoined(stable, "Ada"))
    queue.put(MemberConnected(stable, "Ada"))
    flap = [MemberConnected(unstable, "Ben"), MemberDisconnected(unstable, "Ben")]
    for event in flap * EVENTS_MAX:
        queue.put(event)
    events = queue.take()
    assert events == [MemberJoined(stable, "Ada"), MemberConnected(stable, "Ada"), *flap * (EVENTS_MAX // 2 - 1)]
    for event in [MemberConnected(stable, "Ada"), *[failover.QuorumRegained()] * (EVENTS_MAX + 1)]:
        queue.put(event)
    assert queue.take()[:2] == [failover.EventsDropped(1), MemberConnected(stable, "Ada")]
