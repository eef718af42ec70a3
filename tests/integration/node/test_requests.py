"""Tests exactly-once requests: sequence numbers, the deduplication window, and the outcome that the caller
sees.
"""

import pytest
import trio
import trio.testing

import failover
from failover.state.deduplication import WINDOW
from tests.support.tally import member


async def refusing(host: failover.Host) -> None:
    async for request in host.requests():
        if request.body == b"no":
            request.refuse("because")
        elif request.body != b"wait":
            await request.propose()


async def test_many_refusals_do_not_block_later_requests() -> None:
    async with member(create=True, serve=refusing) as alone:
        await alone.request(b"a")
        for _ in range(WINDOW + 10):
            with pytest.raises(failover.Refused):
                await alone.request(b"no", timeout=5)
        assert await alone.request(b"b", timeout=5) == b"2"


async def test_one_long_pending_request_does_not_make_other_outcomes_unknown() -> None:
    async with member(create=True, serve=refusing) as alone, trio.open_nursery() as nursery:

        async def give_up_after(seconds: float) -> None:
            with pytest.raises(failover.OutcomeUnknown):
                await alone.request(b"wait", timeout=seconds)

        nursery.start_soon(give_up_after, 0.3)
        await trio.testing.wait_all_tasks_blocked(0.0)
        for number in range(WINDOW + 10):
            assert await alone.request(b"a", timeout=5) == str(number + 1).encode()
