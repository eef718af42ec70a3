"""The parts of taking and receiving snapshots that need no running member."""

import hashlib
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import IO, cast
from unittest.mock import Mock, patch

import pytest

from failover.ids import LogIndex
from failover.node.recovery.snapshots import BACKLOG_MAX, CHUNK_SIZE, IN_MEMORY_MAX, FileSink, Spool, _blocks
from failover.state.replica import Replica
from failover.storage.memory import MemoryStorage
from failover.storage.sqlite import SqliteStorage
from tests.support.tally import Tally, new_replica


def test_a_snapshot_excludes_changes_made_before_its_first_chunk_is_read() -> None:
    """Raft, 7."""
    replica, machine = new_replica()
    machine.items.append("before")
    pieces = replica.snapshot()
    machine.items.append("after")
    restored = Tally()
    Replica(restored).restore(LogIndex(1), pieces)
    assert restored.items == ["before"]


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


def test_a_temporary_file_that_loses_its_end_fails_the_transfer() -> None:
    disk = LateDisk()
    sink = FileSink(disk.run, MemoryStorage())
    for offset in (CHUNK_SIZE, 0):  # out of order, so that the file must be read again
        sink.write(offset, bytes(CHUNK_SIZE))
        disk.catch_up()
    sink._file.truncate(CHUNK_SIZE)
    sink.finish(hashlib.sha256(bytes(2 * CHUNK_SIZE)).digest())
    disk.catch_up()
    with pytest.raises(OSError, match="truncated"):
        sink.outcome()


@pytest.mark.parametrize("sizes", [[CHUNK_SIZE - 1], [CHUNK_SIZE], [CHUNK_SIZE, 1]], ids=str)
def test_a_snapshot_is_written_in_full_blocks_and_a_nonempty_rest(sizes) -> None:
    writer = Mock()
    for step in _blocks(iter([bytes(sum(sizes))]), lambda: 0.0):
        step(writer)
    assert [len(call.args[0]) for call in writer.add.call_args_list] == sizes
