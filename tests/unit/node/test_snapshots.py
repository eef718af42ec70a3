"""Tests taking, storing, transferring and restoring snapshots, with every command applied exactly once."""

from __future__ import annotations

import hashlib
import signal
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import IO, cast
from unittest.mock import patch

import pytest
import trio

import failover
from failover.ids import LogIndex, MemberId
from failover.net.transfers.protocol import MemorySource, SnapshotSource
from failover.node.recovery.snapshots import BACKLOG_MAX, CHUNK_SIZE, IN_MEMORY_MAX, FileSink, Spool
from failover.state.replica import Replica
from failover.storage.memory import MemoryStorage
from failover.storage.sqlite import SqliteStorage
from tests.unit.support.tally import Tally, member, new_replica, until

pytestmark = pytest.mark.virtual_time

SOON = failover.Settings(timing=failover.Timing(snapshot_entries=16, kept_entries=8))


@pytest.mark.parametrize("where", ["memory", "disk"])
async def test_a_restart_from_a_snapshot_applies_what_followed_it_exactly_once(where: str, tmp_path: Path) -> None:
    storage = MemoryStorage() if where == "memory" else tmp_path / "a.db"
    async with member(found=True, storage=storage, settings=SOON) as alone, trio.open_nursery() as nursery:
        for number in range(100):
            nursery.start_soon(alone.request, str(number).encode())
        await until(lambda: alone.status().snapshot_index >= 16)  # the snapshot is stored while requests continue
    before = alone.state
    async with member(storage=storage, settings=SOON) as again:
        assert again.status().snapshot_index >= 16
        await again.read_barrier()
        assert again.state == before
        assert sorted(again.state) == sorted(map(str, range(100)))  # type: ignore[call-overload]


def test_a_snapshot_excludes_changes_made_before_its_first_chunk_is_read() -> None:
    replica, machine = new_replica()
    machine.items.append("before")
    pieces = replica.snapshot()
    machine.items.append("after")
    restored = Tally()
    Replica(restored).restore(LogIndex(1), pieces)
    assert restored.items == ["before"]


async def test_a_joiner_starts_from_the_snapshot_and_the_entries_after_it() -> None:
    async with member(found=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
            assert newcomer.state == founder.state == tuple(map(str, range(50)))
            await founder.request(b"50")
            await newcomer.read_barrier()
            assert newcomer.state == founder.state


async def test_a_replaced_snapshot_is_never_sent_under_the_old_index() -> None:
    """Otherwise the joiner would apply the entries between the two snapshots a second time."""
    storage = MemoryStorage()
    async with member(found=True, storage=storage, settings=SOON) as founder:
        stored, newest = [None], storage.snapshot_meta
        while len(stored) < 4:
            await founder.request(b"move")
            if newest() != stored[-1]:
                stored.append(newest())
        just_before = [stored[-2]]
        storage.snapshot_meta = lambda: just_before.pop() if just_before else newest()
        peers = founder._parts.engine._peers
        with patch.object(peers, "send_snapshot", wraps=peers.send_snapshot) as send:
            async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
                assert not just_before and newcomer.state == founder.state
        assert {call.args[1].last_index for call in send.call_args_list} == {stored[-1].last_index}


async def test_an_unreadable_snapshot_is_dropped_and_the_retry_is_installed() -> None:
    async with member(found=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        peers, sent = founder._parts.engine._peers, list[object]()
        send = peers.send_snapshot

        def spoilt_once(to: MemberId, header: object, source: SnapshotSource, now: float) -> None:
            sent.append(to)
            send(to, header, source if len(sent) > 1 else MemorySource(bytes(source.size)), now)

        peers.send_snapshot = spoilt_once  # type: ignore[method-assign]
        async with member(ticket=await founder.invite(), settings=SOON) as newcomer:
            assert newcomer.state == founder.state
            assert newcomer.status().dropped["message: snapshot that cannot be read"] == 1


class Choosy(Tally):
    """Rejects every snapshot with `MalformedBytes`, the error that the built-in state machines use."""

    def restore(self, chunks: Iterable[bytes]) -> None:
        raise failover.errors.MalformedBytes("not in this form")


async def test_a_failed_restore_leaves_the_storage_unchanged() -> None:
    storage = MemoryStorage()
    async with member(found=True, settings=SOON) as founder:
        for number in range(50):
            await founder.request(str(number).encode())
        with pytest.raises(failover.MachineFailed, match="restore raised"):
            async with member(Choosy(), ticket=await founder.invite(), storage=storage, settings=SOON):
                pass
        assert storage.snapshot_meta() is None
        async with member(storage=storage, settings=SOON) as repaired:
            await until(lambda: repaired.state == founder.state)


async def test_an_unreadable_stored_snapshot_raises_storage_corrupt() -> None:
    storage = MemoryStorage()
    async with member(found=True, storage=storage, settings=SOON) as alone:
        for _ in range(40):
            await alone.request(b"a")
        await until(lambda: storage.snapshot_meta() is not None)
    meta = storage.snapshot_meta()
    assert meta is not None
    storage.save_snapshot(meta, [b"\1\0\0\0\x80"], replaces_log=False)  # older versions stored such data unchecked
    with pytest.raises(failover.StorageCorrupt, match="cannot read the storage's snapshot"):
        async with member(storage=storage):
            pass


async def test_a_renamed_member_without_a_quorum_closes_cleanly() -> None:
    storage = MemoryStorage()
    async with (
        member(found=True, settings=SOON) as founder,
        member(ticket=await founder.invite(), storage=storage, settings=SOON) as other,
    ):
        for _ in range(40):
            await other.request(b"a")
        assert other.status().snapshot_index
    async with member(storage=storage, settings=SOON, name="new") as alone:
        assert len(alone.status().members) == 2
        await trio.sleep(0.05)


async def test_calls_that_need_a_host_time_out_without_one() -> None:
    storage = MemoryStorage()
    patient = failover.Settings(request_timeout_s=0.1)
    async with member(found=True) as founder, member(ticket=await founder.invite(), storage=storage) as other:
        await other.request(b"a")
    async with member(storage=storage, settings=patient) as alone:
        for call in (alone.leave, alone.invite, lambda: alone.remove(founder.id)):
            with trio.fail_after(2), pytest.raises(failover.OutcomeUnknown):
                await call()


class LateDisk:
    """A fake disk writer that queues jobs until `catch_up` is called."""

    def __init__(self) -> None:
        self.jobs: list[tuple[Callable[[], object], Callable[[object], None]]] = []

    def run(self, job: Callable[[], object], done: Callable[[object], None]) -> None:
        self.jobs.append((job, done))

    def catch_up(self) -> None:
        while self.jobs:
            job, done = self.jobs.pop(0)
            done(job())


@pytest.mark.parametrize("is_right", [True, False])
def test_a_received_snapshot_is_reassembled_in_any_order_and_its_digest_is_checked(is_right: bool) -> None:
    content = bytes(range(256)) * 24_000  # 6 MB, too large to be kept in memory
    disk = LateDisk()
    sink = FileSink(disk.run, MemoryStorage())
    offsets = list(range(0, len(content), 1000))
    for offset in offsets[::2] + offsets[1::2][::-1]:
        sink.write(offset, content[offset : offset + 1000])
        if sink.is_busy:
            disk.catch_up()
    sink.finish(hashlib.sha256(content if is_right else b"other").digest())
    assert sink.outcome() is None
    disk.catch_up()
    file = sink.outcome()
    if is_right:
        cast(IO[bytes], file).seek(0)
        assert cast(IO[bytes], file).read() == content
    else:
        assert file is False
    sink.abort()


def test_the_backlog_for_a_slow_disk_is_bounded() -> None:
    disk = LateDisk()
    sink = FileSink(disk.run, MemoryStorage())
    taken = 0
    while not sink.is_busy:
        sink.write(taken, bytes(1000))
        taken += 1000
    assert BACKLOG_MAX <= taken < BACKLOG_MAX + 2 * CHUNK_SIZE
    disk.catch_up()
    assert not sink.is_busy
    sink.abort()
    disk.catch_up()


def test_a_full_temporary_directory_fails_the_transfer_but_not_the_member() -> None:
    disk = LateDisk()
    sink = FileSink(disk.run, MemoryStorage())
    sink._file.write = _full  # type: ignore[method-assign]
    sink.write(0, bytes(CHUNK_SIZE))
    disk.catch_up()
    with pytest.raises(OSError, match="no room"):
        sink.write(CHUNK_SIZE, b"more")
    sink.finish(bytes(32))
    disk.catch_up()
    with pytest.raises(OSError, match="no room"):
        sink.outcome()


@pytest.mark.skipif(sys.platform == "win32", reason="no limits on the size of files there")
def test_a_failure_to_write_the_last_bytes_is_detected_before_the_snapshot_is_used(tmp_path: Path) -> None:
    """The last chunk is still in Python's write buffer when the transfer completes, and no read flushes it."""
    import resource

    content = bytes(6 * 1024 * 1024 + 100)
    disk = LateDisk()
    storage = SqliteStorage(tmp_path / "a.db")
    sink = FileSink(disk.run, storage)
    before, handler = resource.getrlimit(resource.RLIMIT_FSIZE), signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (len(content) - 50, before[1]))
    try:
        for offset in range(0, len(content), 1000):
            sink.write(offset, content[offset : offset + 1000])
        sink.finish(hashlib.sha256(content).digest())
        disk.catch_up()
        with pytest.raises(OSError, match="large"):
            sink.outcome()
        sink.abort()
        disk.catch_up()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
        signal.signal(signal.SIGXFSZ, handler)
        storage.close()


def _full(data: bytes) -> int:
    raise OSError("no room")


@pytest.mark.parametrize("where", ["memory", "disk"])
def test_spooling_a_snapshot_needs_no_temporary_directory(
    where: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    storage = MemoryStorage() if where == "memory" else SqliteStorage(tmp_path / "a.db")
    with patch.object(tempfile, "tempdir", str(tmp_path / "missing")), Spool(storage) as spool:
        spool.write(bytes(IN_MEMORY_MAX + 1))
        assert spool.tell() == IN_MEMORY_MAX + 1
    storage.close()
