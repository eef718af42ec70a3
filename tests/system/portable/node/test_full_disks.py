"""Tests that a member with a full disk reports it, acknowledges no entries, grants no votes, and later
recovers.
"""

from dataclasses import replace
from functools import partial
from typing import Any

import pytest
import trio

import failover
from failover.raft.core import Core
from failover.raft.messages import AppendResponse, VoteResponse
from failover.storage.memory import MemoryStorage
from tests.support import tally
from tests.support.instrumentation import RELAXED
from tests.support.tally import voters
from tests.support.waiting import DEADLINE_S, until

TIMING = replace(RELAXED.timing, write_stall_s=0.25)
member = partial(tally.member, settings=failover.Settings(timing=TIMING))  # real time: a thread writes to the disk
FULL = "the disk is full; free some space to continue"


class FillingDisk:
    """A `failover.Storage` that fails every write while `is_full` is set. The member writes to it from a
    thread.
    """

    def __init__(self) -> None:
        self.inside = MemoryStorage()
        self.is_full = False
        self.refused = 0

    def __getattr__(self, name: str) -> Any:
        def changing(*arguments: Any, **options: Any) -> Any:
            if self.is_full:
                self.refused += 1
                raise failover.StorageFailed(FULL)
            return getattr(self.inside, name)(*arguments, **options)

        is_reading = name in ("identity", "load", "snapshot_meta", "read_snapshot", "get_note", "close")
        return getattr(self.inside, name) if is_reading else changing


@pytest.fixture
def sent_by(monkeypatch: pytest.MonkeyPatch) -> list[tuple[object, object]]:
    """Record a (sender, message) pair for each message that reaches any Raft core."""
    heard: list[tuple[object, object]] = []
    receive = Core.receive

    def noting(core: Core, sender: Any, message: Any, now: float) -> None:
        heard.append((sender, message))
        receive(core, sender, message, now)

    monkeypatch.setattr(Core, "receive", noting)
    return heard


async def test_a_full_disk_is_reported_blocks_commits_and_recovers(sent_by: list[tuple[object, object]]) -> None:
    disk = FillingDisk()
    async with member(create=True) as host, member(ticket=await host.invite(), storage=disk) as other:
        await voters(2, host, other)
        await host.request(b"before")
        await other.read_barrier()
        assert other.status().trouble == ""
        disk.is_full = True
        sent_by.clear()
        with pytest.raises(failover.OutcomeUnknown):  # the quorum needs both members
            await host.request(b"needs both", 1.0)
        await until(lambda: FULL in other.status().trouble)
        answers = [m for sender, m in sent_by if sender == other.id and isinstance(m, AppendResponse)]
        assert "needs both" not in (*host.state, *other.state), "the entry was committed without being stored"  # type: ignore[misc]
        last = host.status().last_log_index
        assert not [each for each in answers if each.success and each.index >= last], (
            "the member acknowledged an entry that it had not stored"
        )
        await until(lambda: disk.refused >= 2)  # it retries
        disk.is_full = False
        await until(lambda: other.status().trouble == "")
        assert await host.request(b"after") == b"3"
        await other.read_barrier()
        assert host.state == other.state == ("before", "needs both", "after")


async def test_a_member_with_a_full_disk_grants_no_votes_and_the_others_continue(
    sent_by: list[tuple[object, object]],
) -> None:
    disk = FillingDisk()
    async with (
        member(create=True, name="first") as host,
        member(ticket=await host.invite(), name="second") as second,
        member(ticket=await host.invite(), storage=disk, name="full") as other,
    ):
        await voters(3, host, second, other)
        await until(lambda: host.status().failures_survived == 1)  # the voter change is complete
        disk.is_full = True
        for number in range(5):
            await host.request(b"%d" % number)
        await until(lambda: other.status().trouble)
        await trio.sleep(0.3)  # long enough for the disk to count as stalled
        sent_by.clear()
        await host.hand_over()
        await until(lambda: second.is_host)
        votes = [m for sender, m in sent_by if sender == other.id and isinstance(m, VoteResponse) and m.granted]
        assert votes == [], "the member granted a vote that it could not store"
        await host.request(b"5")
        assert not other.is_host
        disk.is_full = False
        await until(lambda: other.state == host.state == tuple("012345"))


@pytest.mark.long
async def test_a_host_with_a_full_disk_steps_down_or_waits_for_space_if_it_is_alone() -> None:
    disk = FillingDisk()
    async with member(create=True, storage=disk) as host:
        await until(lambda: host.is_host)
        await host.request(b"alone")
        disk.is_full = True
        with pytest.raises(failover.OutcomeUnknown):
            await host.request(b"waits", 0.5)
        await until(lambda: FULL in host.status().trouble)
        assert host.state == ("alone",)
        disk.is_full = False
        await until(lambda: host.state == ("alone", "waits"))
        async with (
            member(ticket=await host.invite()) as second,
            member(ticket=await host.invite()) as third,
        ):
            await voters(3, host, second, third)
            await until(lambda: host.status().failures_survived == 1)  # the voter change is complete
            disk.is_full = True
            await second.request(b"goes on", DEADLINE_S)
            await until(lambda: second.is_host or third.is_host)
            disk.is_full = False
            await until(lambda: host.state == second.state == ("alone", "waits", "goes on"))
