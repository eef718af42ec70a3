"""Tests divergence detection between members, and the delivery of events."""

import trio

import failover
from tests.support.tally import member, voters


async def hear(who: failover.Member, kind: type[failover.Event]) -> failover.Event:
    with trio.fail_after(5):
        async for event in who.events():
            if isinstance(event, kind):
                return event
    raise AssertionError("the events have ended")


async def test_equal_states_are_never_reported_as_diverged() -> None:
    settings = failover.Settings(digest_every=2)
    async with (
        member(create=True, settings=settings) as founder,
        member(ticket=await founder.invite(), settings=settings) as other,
    ):
        await voters(2, founder, other)
        for _ in range(20):
            await other.request(b"a")
        await other.read_barrier()
        heard = [*founder.poll(), *other.poll()]
        assert not [event for event in heard if isinstance(event, failover.StateDiverged)]


async def test_breaking_out_of_the_event_iterator_loses_no_events() -> None:
    async with member(create=True) as founder:
        await founder.request(b"a")
        await hear(founder, failover.HostChanged)
        await hear(founder, failover.BecomeHost)


async def test_an_exception_in_the_wake_callback_does_not_stop_the_member() -> None:
    def wake() -> None:
        raise RuntimeError("the window is closed")

    async with member(create=True, wake=wake) as alone:
        assert await alone.request(b"a", timeout=2) == b"1"
        assert await alone.request(b"b", timeout=2) == b"2"
