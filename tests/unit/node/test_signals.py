"""A `Poller` sleeps while nothing changes, and misses no change."""

import pytest
import trio

from failover.util.signals import Poller, Signal

pytestmark = pytest.mark.virtual_time


async def run_times(changes_at, *, is_idle=True, work_s=0.0):
    """Return when a loop with an interval of 1 s runs its body, in its first 10 s."""
    signal = Signal()
    poller = Poller(signal, 1.0)
    times = []

    async def notify():
        for time in changes_at:
            await trio.sleep_until(time)
            signal.notify()

    with trio.move_on_after(9.9):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(notify)
            while True:
                times.append(trio.current_time())
                await trio.sleep(work_s)
                await poller.wait(is_idle=is_idle)
    return times


async def test_an_idle_loop_runs_only_after_a_change():
    assert await run_times([4.5]) == [0, 4.5]


async def test_a_loop_with_work_polls():
    assert await run_times([], is_idle=False) == list(range(10))


async def test_frequent_changes_cost_one_run_per_interval():
    assert await run_times([0.25, 0.5, 0.75, 1.25, 1.5]) == [0, 1, 2]


async def test_a_change_during_the_body_is_not_lost():
    assert await run_times([0.25], work_s=0.5) == [0, 1.5]
