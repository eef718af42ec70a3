"""Tests that requests of any valid size are applied exactly once, even across host migrations."""

import pytest
import trio

import failover
from tests.support.waiting import until
from tests.support.world import Air, World, host_of, settled


@pytest.mark.parametrize("body", [b"", b"x" * 65_537, "text", None])
async def test_an_invalid_request_body_raises_usage_error(world, body):
    founder = (await world.cluster(1))[0]
    with pytest.raises(failover.UsageError):
        await founder.member.request(body)


@pytest.mark.parametrize("size", [1, 1_200, 65_536])
async def test_requests_of_all_sizes_arrive(world, size):
    players = await world.cluster(3)
    assert await players[2].member.request(b"x" * size) == b"0"
    await settled(players)
    assert players[1].machine.commands == [b"x" * size]


async def test_a_request_without_a_host_ends_with_outcome_unknown(world):
    players = await world.cluster(2)
    world.air.cut.add(players[0].address)
    with pytest.raises(failover.OutcomeUnknown):
        await players[1].member.request(b"to nobody", timeout=2)


async def test_requests_in_flight_raise_outcome_unknown_when_the_member_closes(world):
    players = await world.cluster(2)
    world.air.cut.add(players[0].address)
    outcomes = []

    async def ask() -> None:
        with pytest.raises(failover.OutcomeUnknown):
            await players[1].member.request(b"open")
        outcomes.append("unknown")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        await trio.sleep(0.5)
        await players[1].close()
    assert outcomes == ["unknown"]


async def test_requests_are_applied_once_despite_lost_and_duplicated_datagrams(nursery):
    """Dissertation, 6.3."""
    world = World(nursery, Air(loss=0.1, doubled=0.2))
    players = await world.cluster(3)

    async def play(number: int) -> None:
        for turn in range(40):
            await players[number].member.request(b"%d %d" % (number, turn))

    async with trio.open_nursery() as games:
        for number in range(3):
            games.start_soon(play, number)
    await settled(players)
    assert sorted(players[0].machine.commands) == sorted(b"%d %d" % (n, t) for n in range(3) for t in range(40))


async def test_requests_are_applied_once_while_hosts_are_disconnected(nursery):
    """Dissertation, 6.3."""
    world = World(nursery, Air(doubled=0.1))
    players = await world.cluster(3)
    over = trio.Event()
    sent: list[bytes] = []

    async def play(number: int) -> None:
        turn = 0
        while not over.is_set():
            await players[number].member.request(b"%d %d" % (number, turn))
            sent.append(b"%d %d" % (number, turn))
            turn += 1
            await trio.sleep(0.01)

    async with trio.open_nursery() as games:
        for number in range(3):
            games.start_soon(play, number)
        for _ in range(5):
            await until(lambda: host_of(players))
            host = host_of(players)
            assert host is not None
            world.air.cut.add(host.address)
            await until(lambda host=host: (host_of(players) or host) is not host)
            await trio.sleep(0.3)
            world.air.cut.clear()
            await trio.sleep(0.5)
        over.set()
    await settled(players)
    assert sorted(players[0].machine.commands) == sorted(sent)
    assert len(sent) > 100


async def test_a_server_function_may_refuse_or_rewrite_a_request(world):
    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"bad":
                request.refuse("not today")
            else:
                await request.propose(b"<" + request.body + b">")

    players = await world.cluster(2, serve=serve)
    with pytest.raises(failover.Refused, match="not today"):
        await players[1].member.request(b"bad")
    assert await players[1].member.request(b"good") == b"0"
    await settled(players)
    assert players[1].machine.commands == [b"<good>"]


async def test_a_dropped_request_is_redelivered_only_to_the_next_host(world):
    """If the server function takes a request and never answers it, the same host does not receive it again."""
    taken: list[tuple[bytes, int]] = []

    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            taken.append((request.body, host.epoch.term))
            if len(taken) > 1:
                await request.propose()

    players = await world.cluster(3, serve=serve)
    outcome = []

    async def ask() -> None:
        outcome.append(await players[1].member.request(b"dropped"))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        await trio.sleep(2)
        assert len(taken) == 1
        await players[0].member.hand_over()
    assert outcome == [b"0"]
    assert [body for body, _ in taken] == [b"dropped", b"dropped"]
    assert taken[0][1] < taken[1][1]


async def test_requests_beyond_the_concurrency_limit_wait_for_a_slot(world):
    players = await world.cluster(2)
    async with trio.open_nursery() as nursery:
        for number in range(300):
            nursery.start_soon(players[1].member.request, b"%d" % number)
    assert sorted(players[0].machine.commands) == sorted(b"%d" % number for number in range(300))


async def test_a_cancelled_request_is_applied_at_most_once(world):
    players = await world.cluster(2)
    for number in range(20):
        with trio.move_on_after(0.0003 * number):
            await players[1].member.request(b"%d" % number)
    assert await players[1].member.request(b"last")
    await settled(players)
    commands = players[0].machine.commands
    assert len(commands) == len(set(commands))


async def test_a_read_barrier_shows_all_previously_committed_requests(world):
    """Dissertation, 6.4."""
    players = await world.cluster(3)
    for number in range(20):
        await players[number % 3].member.request(b"%d" % number)
        reader = players[(number + 1) % 3].member
        await reader.read_barrier()
        assert b"%d" % number in reader.state


async def test_a_read_barrier_waits_while_there_is_no_host(world):
    players = await world.cluster(2)
    world.air.cut.add(players[0].address)
    await trio.sleep(1)
    with trio.move_on_after(3) as waiting:
        await players[1].member.read_barrier()
    assert waiting.cancelled_caught
    world.air.cut.clear()
    with trio.fail_after(10):
        await players[1].member.read_barrier()


async def test_cluster_time_never_goes_back(world):
    players = await world.cluster(3)
    for number in range(10):
        await players[number % 3].member.request(b"%d" % number)
        await trio.sleep(0.05)
        if number % 4 == 3:
            await players[0].member.hand_over()
            await trio.sleep(0.3)
    times = [context.time for context in players[0].machine.contexts]
    assert times == sorted(times)
    assert times[-1] - times[0] < 10 * 0.05 + 3 * 0.3 + 1


async def test_a_refusal_does_not_hit_the_request_with_the_same_number_after_a_restart(nursery, tmp_path):
    async def serve(host):
        async for request in host.requests():
            if request.body == b"bad":
                request.refuse("no")
            else:
                await request.propose()

    world = World(nursery, Air())
    ada = await world.open(create=True, serve=serve)
    ben = await world.open(ticket=await ada.member.invite(), storage=tmp_path / "ben.db", serve=serve)
    await trio.sleep(2)
    for _ in range(3):  # several numbers, because the library sends requests of its own
        nursery.start_soon(_expect_refusal, ben.member)
    await trio.sleep(1)
    await ben.close()
    ben = await world.open(storage=tmp_path / "ben.db", serve=serve, at=ben.address)
    async with trio.open_nursery() as requests:
        for _ in range(10):
            requests.start_soon(ben.member.request, b"good")
    await until(lambda: ada.member.state == (b"good",) * 10)
    await ben.close()
    await ada.close()


async def _expect_refusal(member):
    with pytest.raises(failover.Refused):
        await member.request(b"bad")
