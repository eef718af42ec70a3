"""`run_member` keeps a member running, and reopens it when the game has continued without it."""

import pytest
import trio

import failover
from tests.support.waiting import until
from tests.support.world import Ledger, virtual_surroundings, voters


class Guest:
    """Runs the second member of Ada's cluster with `run_member`."""

    def __init__(self, world, ticket, *, is_witness=False):
        self.world, self.ticket, self.is_witness = world, ticket, is_witness
        self.storage, self.address = failover.MemoryStorage(), None
        self.members, self.events = [], []
        self.outcome = "running"

    def open(self):
        transport = self.world.air.transport(self.address)
        self.address = transport.address
        options = {"storage": self.storage, "ticket": self.ticket, "transport": transport}
        if self.is_witness:
            return failover.open_witness(surroundings=virtual_surroundings(), **options)
        return failover.open_member(Ledger(), surroundings=virtual_surroundings(), **options)

    async def run(self, main):
        async def record_and_run(member):
            self.members.append(member)
            await main(member)

        try:
            self.outcome = await failover.run_member(self.open, record_and_run, self.events.append)
        except Exception as error:
            self.outcome = error

    def count(self, kind):
        return sum(isinstance(event, kind) for event in self.events)


async def idle(member):
    await trio.sleep_forever()


async def keep_requesting(member):
    """Fail with an exception group as soon as the member stops, before its events have been read."""
    async with trio.open_nursery() as nursery:
        for _ in range(2):
            nursery.start_soon(request_forever, member)


async def fail_while_canceled(member):
    """Fail with a group of `Closed` and `Cancelled`, as when a call runs just before its task is canceled."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(trio.sleep_forever)
        try:
            await trio.sleep_forever()
        finally:
            member.check_open()


async def request_forever(member):
    while True:
        await member.request(b"move", timeout=1e6)
        await trio.sleep(0.5)


async def start(world, nursery, main, **options):
    [ada] = await world.cluster(1)
    guest = Guest(world, await ada.member.invite(), **options)
    nursery.start_soon(guest.run, main)
    await until(lambda: guest.members)
    return ada, guest


@pytest.mark.parametrize("main", [idle, keep_requesting, fail_while_canceled])
async def test_the_member_rejoins_each_time_the_game_continues_without_it(world, nursery, main):
    ada, guest = await start(world, nursery, main)
    for count in (1, 2):
        await until(lambda: voters(ada) == 2)
        await trio.sleep(1)
        world.air.cut.add(guest.address)
        await until(lambda: len(ada.events(failover.QuorumLost)) == count)  # noqa: B023 - called at once
        await ada.member.continue_alone(accept_loss=True)
        await ada.member.request(b"alone %d" % count)
        world.air.cut.clear()
        await until(lambda: b"alone %d" % count in guest.members[-1].state, 60)  # noqa: B023 - called at once
        assert (len(guest.members), guest.count(failover.Stopped)) == (1 + count, count)
    assert guest.count(failover.Rejoined) == 2 and guest.outcome == "running"
    assert len({member.id for member in guest.members}) == 1


@pytest.mark.parametrize(("main", "is_witness"), [(idle, False), (keep_requesting, False), (idle, True)])
async def test_a_removal_ends_the_run_without_an_error(world, nursery, main, is_witness):
    ada, guest = await start(world, nursery, main, is_witness=is_witness)
    await ada.member.remove(guest.members[0].id)
    await until(lambda: guest.outcome is None)
    assert isinstance(guest.events[-1], failover.Stopped) and len(guest.members) == 1


async def test_the_error_that_stops_the_member_is_raised_instead_of_its_consequences(world, nursery):
    _, guest = await start(world, nursery, keep_requesting)
    error = failover.StorageFailed("disk full")
    guest.members[0]._lifecycle.stop(error)
    await until(lambda: guest.outcome != "running")
    assert guest.outcome is error and guest.events[-1].error is error


async def test_an_error_of_the_program_is_raised_if_the_member_is_still_running(world, nursery):
    async def main(member):
        raise failover.OutcomeUnknown("timed out")

    _, guest = await start(world, nursery, main)
    await until(lambda: isinstance(guest.outcome, failover.OutcomeUnknown))


async def test_the_member_is_closed_when_the_program_returns(world, nursery):
    _, guest = await start(world, nursery, lambda member: member.request(b"only move"))
    await until(lambda: guest.outcome is None)
    with pytest.raises(failover.Closed):
        guest.members[0].check_open()


async def test_leaving_returns_normally_although_it_stops_the_member(world):
    [ada], has_left = await world.cluster(1), []

    async def main(member):
        await member.leave()
        has_left.append(True)

    for _ in range(8):  # the order in which trio runs the tasks after the stop is random
        await Guest(world, await ada.member.invite()).run(main)
    assert len(has_left) == 8


async def test_without_a_main_function_the_member_runs_until_it_is_removed(world):
    [ada] = await world.cluster(1)
    guest = Guest(world, await ada.member.invite())
    async with trio.open_nursery() as nursery:
        nursery.start_soon(failover.run_member, guest.open, None, guest.events.append)
        await until(lambda: voters(ada) == 2)
        [other] = [each.member for each in ada.member.status().members if each.member != ada.member.id]
        await ada.member.remove(other)
    assert isinstance(guest.events[-1], failover.Stopped)


async def test_the_last_event_is_delivered_if_main_notices_the_stop_first(world, nursery, monkeypatch):
    _, never_ready = trio.open_memory_channel(0)
    monkeypatch.setattr(failover.Member, "events", lambda _: never_ready)  # the reader always loses the race
    error = failover.StorageFailed("the disk is gone")

    async def stop_and_fail(member):
        await trio.sleep(1)
        member._lifecycle.stop(error)
        member.check_open()

    _, guest = await start(world, nursery, stop_and_fail)
    await until(lambda: guest.outcome is error)
    assert guest.events[-1].error is error
