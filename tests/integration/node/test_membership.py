"""Membership records and changes in a running cluster."""

import pytest
import trio

import failover
from failover.errors import StorageFailed
from failover.state.log_records import (
    MemberInfo,
    UpdateAddresses,
)
from failover.storage.memory import MemoryStorage
from tests.support.tally import member, voters
from tests.support.waiting import until


class FailsOnce(MemoryStorage):
    """Fails the first write of the cluster metadata, as if the joiner had crashed right after being admitted."""

    def __init__(self) -> None:
        super().__init__()
        self.has_failed = False

    def set_note(self, key: str, value: bytes) -> None:
        if key == "cluster" and not self.has_failed:
            self.has_failed = True
            raise StorageFailed("crashed")
        super().set_note(key, value)


async def test_a_joiner_that_crashed_after_admission_can_reuse_its_single_use_ticket() -> None:
    storage = FailsOnce()
    async with member(create=True) as founder:
        ticket = await founder.invite(uses=1)
        with pytest.raises(StorageFailed):
            async with member(ticket=ticket, storage=storage):
                pass
        with trio.fail_after(5):
            async with member(ticket=ticket, storage=storage) as newcomer:
                assert await newcomer.request(b"a", timeout=2) == b"1"
                with pytest.raises(failover.NotAdmitted, match="used up"):
                    async with member(ticket=ticket):
                        pass


async def test_a_member_cannot_update_another_members_addresses() -> None:
    async with member(create=True) as founder, member(ticket=await founder.invite()) as other:
        with pytest.raises(failover.Refused):
            await other._parts.requests.act(UpdateAddresses(MemberInfo(founder.id, "x", ("127.0.0.1:1",))))


async def test_ignored_requests_never_stop_the_host_from_receiving_new_ones() -> None:
    async def serve(host: failover.Host) -> None:
        async for request in host.requests():
            if request.body == b"answer me":
                await request.propose()

    async with member(create=True, serve=serve) as alone:
        await until(lambda: alone.is_host)
        for _ in range(18):
            with trio.move_on_after(0.01):
                async with trio.open_nursery() as nursery:
                    for _ in range(64):
                        nursery.start_soon(alone.request, b"ignore me")
        assert await alone.request(b"answer me", timeout=2) == b"1"


async def test_only_one_of_two_concurrent_joiners_can_use_a_single_use_ticket() -> None:
    """Related bug: Tailscale, TS-2025-007."""
    async with member(create=True) as founder:
        ticket, outcomes = await founder.invite(uses=1), []

        async def join() -> None:
            try:
                async with member(ticket=ticket) as newcomer:
                    outcomes.append("joined")
                    await voters(2, founder, newcomer)
            except failover.NotAdmitted:
                outcomes.append("refused")

        async with trio.open_nursery() as nursery:
            nursery.start_soon(join)
            nursery.start_soon(join)
        assert sorted(outcomes) == ["joined", "refused"]
        assert len(founder.status().members) == 2
