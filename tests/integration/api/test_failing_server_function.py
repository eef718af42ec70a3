"""A server function that fails is logged, and is restarted after a backoff that doubles."""

import itertools
import logging

import pytest
import trio

import failover
from failover.node.hosting import server_runner
from failover.raft.core import Core
from tests.support.waiting import until


def logged_errors(caplog):
    return [record.exc_info[1] for record in caplog.records if record.exc_info]


@pytest.mark.parametrize(
    ("error", "is_logged"),
    [
        (RuntimeError("the save failed"), True),
        (ExceptionGroup("tasks", [failover.NotHost(), RuntimeError("the save failed")]), True),
        (failover.NotHost(), False),
        (ExceptionGroup("tasks", [failover.NotHost(), failover.OutcomeUnknown()]), False),
    ],
)
async def test_an_error_during_cancellation_is_logged_unless_losing_the_role_explains_it(
    world, caplog, error, is_logged
):
    async def serve(host):
        try:
            await trio.sleep_forever()
        finally:
            raise error

    first = await world.open(create=True, serve=serve)
    second = await world.open(ticket=await first.member.invite())
    await until(lambda: all(each.votes for each in first.member.status().members))
    await first.member.hand_over()
    await until(lambda: second.member.is_host)
    assert len(logged_errors(caplog)) == is_logged
    assert ("the save failed" in caplog.text) == is_logged


async def test_an_error_from_cancelling_a_hung_server_function_is_logged_too(world, caplog):
    async def serve(host):
        host.alive()
        try:
            await trio.sleep_forever()
        finally:
            raise RuntimeError("the save failed")

    await world.open(create=True, serve=serve)
    await until(lambda: len(logged_errors(caplog)) == 2)
    assert [type(error) for error in logged_errors(caplog)] == [server_runner.ServeHung, RuntimeError]


@pytest.mark.parametrize("failure", ["hangs", "raises"])
async def test_the_backoff_doubles_with_each_consecutive_failure(world, failure):
    periods = []

    async def serve(host):
        began = trio.current_time()
        try:
            if failure == "raises":
                raise RuntimeError("broken")
            host.alive()
            await trio.sleep_forever()
        finally:
            periods.append((began, trio.current_time()))

    await world.open(create=True, serve=serve, settings=failover.Settings(serve_back_off_s=1.0, alive_s=0.1))
    await until(lambda: len(periods) == 4)
    pauses = [began - ended for (_, ended), (began, _) in itertools.pairwise(periods)]
    assert pauses == pytest.approx([1, 2, 4], abs=0.2)


async def test_the_backoff_starts_over_after_a_period_as_host_without_a_failure(world):
    starts = []

    async def serve(host):
        starts.append(trio.current_time())
        if len(starts) != 3:
            raise RuntimeError("broken")
        await trio.sleep_forever()

    alone = await world.open(create=True, serve=serve, settings=failover.Settings(serve_back_off_s=1.0))
    await until(lambda: len(starts) == 3)
    alone.member._parts.loop.command(Core.resign)
    await until(lambda: len(starts) == 5)
    assert starts[4] - starts[3] == pytest.approx(1, abs=0.2)


async def test_a_member_survives_more_failures_than_a_float_can_be_doubled(world, monkeypatch, caplog):
    starts = itertools.count(1)
    recovered = trio.Event()

    async def serve(host):
        if next(starts) <= 1_030:
            raise RuntimeError("broken")
        recovered.set()
        await trio.sleep_forever()

    caplog.set_level(logging.CRITICAL, "failover")
    monkeypatch.setattr(server_runner, "BACKOFF_MAX_S", 0.001)
    await world.open(create=True, serve=serve)
    with trio.fail_after(600):
        await recovered.wait()
