"""A simulation can run inside the caller's own trio run."""

import random

import trio
import trio.lowlevel

from failover.testing.simulation.trio_runs import SteppedRun, deterministic_runs


async def test_guest_runs_work_inside_another_trio_run_and_leave_it_intact():
    async def main():
        await trio.lowlevel.checkpoint()
        return trio.current_time()

    before = trio.current_time()
    with deterministic_runs(random.Random(1)):
        run = SteppedRun(main, lambda: 17.0)
        run.step()
    assert run.outcome.unwrap() == 17.0
    assert trio.current_time() >= before
    await trio.lowlevel.checkpoint()
