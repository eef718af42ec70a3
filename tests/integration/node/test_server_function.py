"""Tests how a server function handles requests, and what happens when its lease ends or it fails."""

from collections.abc import Callable

import pytest
import trio

import failover
from tests.support.tally import air, member, voters
from tests.support.waiting import until
from tests.support.world import virtual_surroundings


async def test_several_tasks_may_take_requests() -> None:
    async def serve(host: failover.Host) -> None:
        async def take_one() -> None:
            async for request in host.requests():
                await request.propose()
                return

        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(take_one)
            await trio.sleep_forever()

    async with member(create=True, serve=serve) as alone:
        for number in (b"1", b"2", b"3"):
            assert await alone.request(number, timeout=2) == number


async def test_a_request_can_be_answered_only_once() -> None:
    heard: list[bytes] = []

    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"propose":
                await request.propose()
            else:
                request.refuse("no")
            with pytest.raises(failover.UsageError):
                request.refuse("after all")
            with pytest.raises(failover.UsageError):
                host.propose(b"x", answering=request)
            heard.append(request.body)

    async with member(create=True, serve=serve) as alone:
        assert await alone.request(b"propose", timeout=2) == b"1"
        with pytest.raises(failover.Refused):
            await alone.request(b"refuse", timeout=2)
        assert alone.state == ("propose",)
    assert heard == [b"propose", b"refuse"]


async def test_a_cancelled_proposal_has_no_effect() -> None:
    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"cancelled":
                with trio.CancelScope() as scope:
                    scope.cancel()
                    await request.propose()
                request.refuse("cancelled")
            else:
                await request.propose()

    async with member(create=True, serve=serve) as alone:
        with pytest.raises(failover.Refused):
            await alone.request(b"cancelled", timeout=2)
        assert await alone.request(b"a", timeout=2) == b"1"


async def test_a_backlog_of_uncommitted_requests_does_not_depose_the_host() -> None:
    timing = failover.Timing(uncommitted_bytes=100_000)
    async with member(create=True, settings=failover.Settings(timing=timing)) as alone:
        await alone.request(b"first")
        epoch = alone.epoch
        async with trio.open_nursery() as nursery:
            for _ in range(40):
                nursery.start_soon(alone.request, b"x" * 60_000)
        assert alone.epoch == epoch and len(alone.state) == 41  # type: ignore[arg-type]


async def test_every_host_method_raises_not_host_once_the_lease_has_expired() -> None:
    """Related bug: NuRaft#294."""
    now = [0.0]
    kept: list[failover.Host] = []
    taken: list[failover.Request] = []

    async def serve(host: failover.Host) -> None:
        kept.append(host)
        async for request in host.requests():
            taken.append(request)

    def clock() -> float:
        return now[0] + trio.current_time()

    surroundings = virtual_surroundings(clock=clock)
    async with (
        member(create=True, serve=serve, surroundings=surroundings) as founder,
        member(ticket=await founder.invite()) as other,
        trio.open_nursery() as nursery,
    ):
        await voters(2, founder, other)
        nursery.start_soon(founder.request, b"a")
        await until(lambda: taken)
        host, request = kept[0], taken[0]
        host.propose(b"b")
        now[0] += 10.0  # simulate a pause that the member has not noticed yet
        calls: list[Callable[[], object]] = [
            lambda: host.state,
            lambda: host.propose(b"c"),
            host.alive,
            lambda: request.refuse("no"),
        ]
        for call in calls:
            with pytest.raises(failover.NotHost):
                call()
        for wait in (lambda: host.commit(b"d"), request.propose, host.requests().__anext__):
            with pytest.raises(failover.NotHost):
                await wait()
        assert not host.is_running() and not founder.is_host
        nursery.cancel_scope.cancel()


async def test_a_failed_host_is_replaced_even_if_its_chosen_successor_is_unreachable() -> None:
    """Related bugs: hashicorp/nomad#8470, hashicorp/consul#5047."""

    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            await request.propose()
            if request.body == b"fail":
                for _ in range(100):  # so that no follower is caught up
                    host.propose(b"n")
                raise RuntimeError("the server function")

    settings = failover.Settings(timing=failover.Timing(hand_over_s=0.2))
    async with (
        member(create=True, serve=serve, settings=settings) as founder,
        member(ticket=await founder.invite(), settings=settings) as one,
        member(ticket=await founder.invite(), settings=settings) as two,
    ):
        await voters(3, founder, one, two)
        chosen = max(one, two, key=lambda each: each.id)
        left = min(one, two, key=lambda each: each.id)
        air().cut.add(chosen.address)
        await founder.request(b"fail", timeout=2)
        # Of the 100 unawaited proposals, only those that reached the other voter survive.
        assert 2 <= int(await founder.request(b"a", timeout=4)) <= 102
        assert left.is_host
