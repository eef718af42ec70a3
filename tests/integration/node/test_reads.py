"""Tests `read_barrier` with lease reads and with quorum reads."""

import pytest
import trio

import failover
from tests.support.tally import member


@pytest.mark.parametrize("reads", ["lease", "quorum"])
async def test_a_read_after_a_barrier_sees_all_previously_answered_requests(reads: str) -> None:
    settings = failover.Settings(reads=reads)
    async with (
        member(create=True, settings=settings) as founder,
        member(ticket=await founder.invite(), settings=settings) as other,
    ):
        with trio.fail_after(10):
            for number in range(20):
                await founder.request(str(number).encode())
                await other.read_barrier()
                assert len(other.state) == number + 1  # type: ignore[arg-type]
                await founder.read_barrier()
                assert founder.state == other.state
