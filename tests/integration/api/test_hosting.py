"""Tests the host role: the `Host` methods, hand-over, related events, and the ways in which hosting ends."""

import pytest
import trio

import failover
from tests.support.waiting import until
from tests.support.world import Ledger, host_of, settled, virtual_wall_clock, voters


class Tenures:
    """Provides a server function that records each `Host` it receives."""

    def __init__(self) -> None:
        self.hosts: list[failover.Host] = []
        self.node = 0

    async def serve(self, host: failover.Host) -> None:
        """Propose every request, except that `b"raise"` raises and `b"return"` returns."""
        self.hosts.append(host)
        self.node += 1
        assert self.node == 1, "two server functions at once"
        try:
            async for request in host.requests():
                if request.body == b"raise":
                    raise RuntimeError("enough")
                if request.body == b"return":
                    return
                await request.propose()
        finally:
            self.node -= 1


async def test_a_host_commits_and_proposes(world):
    tenures = Tenures()
    players = await world.cluster(3, serve=tenures.serve)
    host = tenures.hosts[0]
    assert await host.commit(b"one") == b"0"
    indexes = [host.propose(b"two"), host.propose(b"three")]
    assert indexes[1] == indexes[0] + 1
    assert await host.commit(b"four") == b"3"
    assert host.state == (b"one", b"two", b"three", b"four")
    assert host.is_running()
    assert host.id == players[0].member.id
    assert players[0].machine.contexts[0].sender is None
    with pytest.raises(failover.UsageError):
        host.propose(b"")


@pytest.mark.parametrize("named", [False, True])
async def test_a_host_hands_over(world, named):
    tenures = Tenures()
    players = await world.cluster(3, serve=tenures.serve)
    target = players[2]
    await players[0].member.hand_over(target.member.id if named else None)
    await until(lambda: (host_of(players) or players[0]) is not players[0])
    if named:
        assert host_of(players) is target
    with pytest.raises(failover.NotHost):
        tenures.hosts[0].propose(b"stale")
    with pytest.raises(failover.NotHost):
        await tenures.hosts[0].commit(b"stale")
    with pytest.raises(failover.NotHost):
        tenures.hosts[0].alive()
    assert not tenures.hosts[0].is_running()
    stop = players[0].events(failover.StopHost)[-1]
    assert (stop.epoch, stop.reason, stop.error) == (tenures.hosts[0].epoch, "handed over", None)
    await until(lambda: players[1].events(failover.HostChanged)[-1].reason == "handed over")
    assert tenures.hosts[1].epoch > tenures.hosts[0].epoch


async def test_any_member_may_ask_for_a_hand_over(world):
    players = await world.cluster(3)
    await players[1].member.hand_over(players[2].member.id)
    await until(lambda: host_of(players) is players[2])


async def test_hand_over_fails_in_a_single_member_cluster(world):
    founder = (await world.cluster(1))[0]
    with pytest.raises(failover.NotHost):
        await founder.member.hand_over()
    assert await founder.member.request(b"still here") == b"0"


async def test_hand_over_to_a_non_member_fails_and_changes_nothing(world):
    players = await world.cluster(3)
    with pytest.raises(failover.NotHost):
        await players[0].member.hand_over(failover.MemberId(b"s" * 32))
    await trio.sleep(2)
    assert players[0].member.is_host


async def test_a_host_that_closes_hands_over(world):
    players = await world.cluster(3)
    await players[0].close()
    await until(lambda: host_of(players[1:]), 0.5)
    assert await players[1].member.request(b"after") == b"0"


async def test_a_disconnected_host_stops_before_the_next_host_starts(world):
    tenures = Tenures()
    players = await world.cluster(3, serve=tenures.serve)
    commits = []

    async def commit() -> None:
        with pytest.raises(failover.OutcomeUnknown):
            await tenures.hosts[0].commit(b"lost")
        commits.append("unknown")

    async with trio.open_nursery() as nursery:
        world.air.cut.add(players[0].address)
        nursery.start_soon(commit)
        await until(lambda: host_of(players) not in (None, players[0]))
    assert commits == ["unknown"]
    assert players[0].events(failover.StopHost)[-1].reason == "lease lost"
    await until(lambda: players[0].events(failover.QuorumLost))
    assert not players[1].events(failover.QuorumLost)
    world.air.cut.clear()
    await until(lambda: players[0].events(failover.QuorumRegained))
    await settled(players)
    assert players[0].events(failover.HostChanged)[-1].reason == "silent"
    assert b"lost" not in players[0].machine.commands


async def test_the_creator_of_a_cluster_emits_the_expected_first_events(world):
    players = await world.cluster(2)
    kinds = [type(event) for event in players[0].events()]
    assert kinds.index(failover.BecomeHost) < kinds.index(failover.MemberJoined)
    changed = players[0].events(failover.HostChanged)[0]
    assert (changed.host, changed.name, changed.reason) == (players[0].member.id, "member 1", "founded")
    assert players[0].events(failover.BecomeHost)[0].epoch == changed.epoch == players[0].member.epoch


async def test_host_changed_carries_the_name_of_the_new_host(world):
    players = await world.cluster(2)
    ticket = await players[0].member.invite()
    players.append(await world.open(ticket=ticket, name="Chloé"))
    await until(lambda: voters(players[0]) == 3)
    await players[0].member.hand_over(players[2].member.id)
    await until(lambda: players[2].member.is_host)
    for player in players:
        await until(lambda player=player: player.events(failover.HostChanged)[-1].host == players[2].member.id)
        assert player.events(failover.HostChanged)[-1].name == "Chloé"
    assert players[2].events(failover.HostChanged)[0].name == "member 1"
    assert players[0].member.status().timeline[-1].event.name == "Chloé"


async def test_the_event_stream_ends_with_stopped(world):
    players = await world.cluster(2)
    heard = []

    async def read() -> None:
        async for event in players[0].member.events():
            heard.append(type(event))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read)
        await players[1].member.leave()
        await trio.sleep(1)
        await players[0].close()
    assert heard[-1] is failover.Stopped
    assert failover.MemberLeft in heard


async def test_wake_is_called_for_every_event(world):
    woken = []
    founder = await world.open(create=True, wake=lambda: woken.append(True))
    await until(lambda: founder.member.is_host)
    await trio.sleep(0.1)
    assert len(woken) >= len(founder.events()) > 0
    before = len(woken)
    await founder.close()
    assert len(woken) > before


async def test_the_queue_of_unread_events_is_bounded(world):
    """Related bugs: hashicorp/raft 9e800fe, #384; vault#8547."""
    players = await world.cluster(2)
    for turn in range(300):
        await players[turn % 2].member.hand_over()
        await until(lambda turn=turn: players[(turn + 1) % 2].member.is_host)
        await trio.sleep(0.05)  # give the other member time to notice each host
    await settled(players)
    events = players[0].member.poll()
    assert isinstance(events[0], failover.EventsDropped)
    presence = [
        each for each in events if isinstance(each, failover.MemberConnected | failover.MemberDisconnected)
    ]
    assert len(presence) == 1, "host migrations are not disconnects"
    assert len(events) - len(presence) <= 257
    assert sum(isinstance(event, failover.BecomeHost) for event in events) <= 1


@pytest.mark.parametrize("body", [b"raise", b"return"])
async def test_a_server_function_that_exits_causes_a_hand_over_and_reports_the_error(world, body):
    """Related bugs: hashicorp/nomad#8470, hashicorp/consul#5047."""
    tenures = Tenures()
    players = await world.cluster(3, serve=tenures.serve)
    with trio.move_on_after(0.3):
        await players[1].member.request(body)  # each new host receives the request again
    stops = [event for player in players for event in player.events(failover.StopHost)]
    errors = {type(stop.error) for stop in stops}
    assert errors == ({RuntimeError} if body == b"raise" else {failover.ServeReturned})


async def test_a_lone_members_failed_server_function_restarts_after_a_backoff(world):
    tenures = Tenures()
    settings = failover.Settings(serve_back_off_s=5.0)
    founder = (await world.cluster(1, serve=tenures.serve, settings=settings))[0]
    with trio.move_on_after(1):
        await founder.member.request(b"raise")
    assert not founder.member.is_host
    began = trio.current_time()
    await until(lambda: founder.member.is_host)
    assert 3 < trio.current_time() - began < 7
    assert await founder.member.request(b"after") == b"0"


async def test_a_server_function_that_takes_no_requests_is_replaced(world):
    async def hang(host: failover.Host) -> None:
        async for request in host.requests():
            await request.propose()
            if request.body == b"hang":
                await trio.sleep_forever()

    players = await world.cluster(3, serve=hang)
    assert await players[1].member.request(b"hang") == b"0"
    assert await players[1].member.request(b"while it hangs") == b"1"
    stop = players[0].events(failover.StopHost)[-1]
    assert isinstance(stop.error, failover.ServeHung)


async def test_a_healthy_host_keeps_its_role_over_a_long_time(world):
    players = await world.cluster(3)
    epoch = players[0].member.epoch
    await trio.sleep(90)
    assert players[0].member.epoch == epoch
    assert [player.events(failover.StopHost) for player in players] == [[], [], []]


async def test_a_lone_host_resumes_immediately_after_system_sleep(world):
    """The member's clock includes time spent asleep, but the server function's trio clock does not."""
    slept_s = 0.0

    async def serve(host):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_alive, host)
            async for request in host.requests():
                await request.propose()

    async def keep_alive(host):
        while True:
            host.alive()
            await trio.sleep(1.0)

    surroundings = failover.Surroundings(
        clock=lambda: trio.current_time() + slept_s,
        unix_time=lambda: virtual_wall_clock() + slept_s,
        freeze_gc=False,
    )
    alone = failover.open_member(
        Ledger(), create=True, serve=serve, surroundings=surroundings, transport=world.air.transport()
    )
    async with alone as member:
        await trio.sleep(2.0)
        for number in range(8):  # sleep at different points between two `alive` calls
            slept_s += 3600.0
            await trio.sleep(1.13)
            began = trio.current_time()
            assert await member.request(b"after") == b"%d" % number
            assert trio.current_time() - began < 0.5
        assert not [event for event in member.poll() if isinstance(event, failover.StopHost) and event.error]


async def test_a_host_with_a_full_backlog_is_overloaded_and_stays_the_host(world):
    tenures = Tenures()
    await world.cluster(
        3, serve=tenures.serve, settings=failover.Settings(timing=failover.Timing(uncommitted_bytes=100))
    )
    host = tenures.hosts[0]
    host.propose(b"x" * 200)
    with pytest.raises(failover.Overloaded):
        host.propose(b"too much")
    with pytest.raises(failover.NotHost):  # programs written for earlier versions catch this
        await host.commit(b"too much")
    await trio.sleep(0.5)
    assert await host.commit(b"later") == b"1"


async def test_a_host_can_hold_the_clusters_time(world):
    tenures = Tenures()
    await world.open(create=True, serve=tenures.serve)
    await until(lambda: tenures.hosts)
    [host] = tenures.hosts
    held_at = host.time
    host.hold_time(True)
    await trio.sleep(5)
    assert host.time == pytest.approx(held_at, abs=0.001)
    host.hold_time(False)
    await trio.sleep(2)
    assert host.time == pytest.approx(held_at + 2, abs=0.001)
