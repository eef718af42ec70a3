"""Tests that a host in a paused virtual machine drops its lease, although its monotonic clock was paused too."""

import trio

import failover
from tests.support.waiting import until
from tests.support.world import settled, voters


class Calendar:
    """A wall clock that can jump ahead of the monotonic clock, as it does after a virtual machine was paused."""

    def __init__(self) -> None:
        self.gained_s = 0.0

    def __call__(self) -> float:
        """Return the time in seconds."""
        return trio.current_time() + self.gained_s


async def test_a_host_steps_down_after_a_virtual_machine_pause(world):
    calendar = Calendar()
    host = await world.open(create=True, unix_time=calendar)
    ticket = await host.member.invite(uses=2)
    others = [await world.open(ticket=ticket) for _ in range(2)]
    await until(lambda: voters(host) == 3)
    await settled([host, *others])
    epoch = host.member.epoch
    calendar.gained_s += 3.0
    assert not host.member.is_host
    assert host.member.epoch is None
    await until(lambda: host.events(failover.StopHost))
    assert await host.member.request(b"after") == b"0"
    await settled([host, *others])
    assert others[0].member.status().term > epoch.term


async def test_a_lone_member_hosts_again_soon_after_a_pause(world):
    calendar = Calendar()
    alone = await world.open(create=True, unix_time=calendar)
    await until(lambda: alone.member.is_host)
    calendar.gained_s += 3.0
    assert not alone.member.is_host
    began = trio.current_time()
    await until(lambda: alone.member.is_host)
    assert trio.current_time() - began < 1.0
    assert await alone.member.request(b"after") == b"0"


async def test_gradual_or_backward_wall_clock_corrections_do_not_depose_the_host(world):
    calendar = Calendar()
    host = await world.open(create=True, unix_time=calendar)
    await until(lambda: host.member.is_host)
    for _ in range(100):
        calendar.gained_s += 0.01
        await trio.sleep(0.1)
        assert host.member.is_host
    calendar.gained_s -= 3600.0
    await trio.sleep(0.1)
    assert host.member.is_host
    assert not host.events(failover.StopHost)
