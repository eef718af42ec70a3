"""A simulated disk that runs the real storage code and keeps its contents across process crashes.

The disk is backed by a `MemoryStorage`, or by a `SqliteStorage` in a real file. To simulate a crash with SQLite,
the disk copies the database files while they are still open. The next process opens the copy, which exercises
SQLite's crash recovery.

A process accesses the disk through a `MountedStorage`, which rejects every call once that process has died.
"""

import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from failover.errors import StorageFailed
from failover.ids import LogIndex, Term
from failover.raft.effects import HardState, SnapshotMeta, Write
from failover.raft.messages import Entry
from failover.storage.contract import Identity, SnapshotWriter, Storage, Stored
from failover.storage.memory import MemoryStorage
from failover.storage.sqlite import SqliteStorage
from failover.testing.checkers import Violation


class ProcessDied(BaseException):
    """Raised to abort a simulated process in the middle of an operation.

    It derives from `BaseException` so that `except Exception` in the code under test does not catch it.
    """


@dataclass(slots=True)
class DurableState:
    """An in-memory record of what one member's disk should contain after a crash."""

    hard_state: HardState
    entries: dict[LogIndex, Entry] = field(default_factory=dict)
    snapshot: SnapshotMeta | None = None

    def write(self, write: Write) -> None:
        """Apply one write to the model."""
        self.hard_state = write.hard_state or self.hard_state
        if write.truncate_from is not None:
            self._keep_below(write.truncate_from)
        self.entries.update((entry.index, entry) for entry in write.entries)
        if write.compact_to is not None:
            self._keep_above(write.compact_to)

    def save_snapshot(self, meta: SnapshotMeta, *, replaces_log: bool) -> None:
        """Record a snapshot, following the rules of `Storage.save_snapshot`."""
        if replaces_log:
            if self._term_at(meta.last_index) == meta.last_term:
                self._keep_above(meta.last_index)
            else:
                self.entries.clear()
        elif self.snapshot is not None and meta.last_index < self.snapshot.last_index:
            return  # ignore this snapshot, because a newer one has already arrived from another member
        self.snapshot = meta

    def holds(self, index: LogIndex, term: Term) -> bool:
        """Return True if the entry with this index and term is stored, or if the snapshot covers the index.

        The result is always True for index 0, which stands for the empty log.
        """
        covered = self.snapshot is not None and index <= self.snapshot.last_index
        return covered or index == 0 or self._term_at(index) == term

    def _term_at(self, index: LogIndex) -> Term | None:
        entry = self.entries.get(index)
        return entry.term if entry is not None else None

    def _keep_below(self, index: LogIndex) -> None:
        while self.entries and (last := next(reversed(self.entries))) >= index:
            del self.entries[last]

    def _keep_above(self, index: LogIndex) -> None:
        while self.entries and (first := next(iter(self.entries))) <= index:
            del self.entries[first]


class SimulatedDisk:
    """The disk of one simulated computer.

    Args:
        directory: The directory for a real SQLite file, or None to keep the data in memory.
    """

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._number = 0
        self._memory = MemoryStorage() if directory is None else None
        self._mounted: MountedStorage | None = None
        self.durable = DurableState(HardState())
        """An independent record of the durable data, used to verify the storage code under test."""
        self.is_full = False
        self.stalled_until = 0.0
        """The simulation time until which all writes are stalled."""

    @property
    def _path(self) -> Path:
        assert self._directory is not None
        return self._directory / f"{self._number}.db"

    def mount(self) -> MountedStorage:
        """Open the storage for a new process, and check that its contents match `self.durable`."""
        assert self._mounted is None, "the disk is already mounted by another process"
        real: Storage
        if self._memory is not None:
            real = self._memory
        else:
            # After a crash, `_path` points to a copy of the crashed process's file. Pass no computer id, so that
            # the storage does not reject the file as a copy.
            real = SqliteStorage(self._path, machine=lambda: None)
            # Skip syncs to the real disk. A simulated crash does not lose unsynced data in real files.
            real._connection().execute("PRAGMA synchronous = OFF")
        try:
            self._compare(real.load())
        except BaseException:
            real.close()  # Windows cannot delete a file that is still open
            raise
        self._mounted = MountedStorage(self, real)
        return self._mounted

    def unmount(self) -> None:
        """Close the storage after the process has exited cleanly."""
        if self._mounted is not None:
            self._mounted.real.close()
            self._mounted = None

    def crash(self) -> None:
        """Simulate a crash or power failure: leave the files as they are, without a clean close."""
        mounted, self._mounted = self._mounted, None
        if mounted is None:
            return
        mounted.is_dead = True
        if self._directory is not None:
            before = self._path
            self._number += 1
            for suffix in ("", "-wal"):
                lies = before.with_name(before.name + suffix)
                if lies.exists():
                    shutil.copyfile(lies, self._path.with_name(self._path.name + suffix))
            mounted.real.close()
            for suffix in ("", "-wal", "-shm"):
                before.with_name(before.name + suffix).unlink(missing_ok=True)

    def holds(self, index: LogIndex, term: Term) -> bool:
        """Return True if the entry is durable on this disk or covered by its snapshot."""
        return self.durable.holds(index, term)

    def _compare(self, found: Stored) -> None:
        disk = self.durable
        entries = [(index, entry.term, entry.command) for index, entry in disk.entries.items()]
        if (
            found.hard_state != disk.hard_state
            or found.snapshot != disk.snapshot
            or [(entry.index, entry.term, entry.command) for entry in found.entries] != entries
        ):
            raise Violation(
                f"the storage loaded different data than was written to it: expected {disk}, got {found}"
            )


class MountedStorage:
    """The `Storage` through which one process accesses a simulated disk.

    It forwards calls to a real storage implementation, and injects faults.
    """

    def __init__(self, disk: SimulatedDisk, real: Storage) -> None:
        self.real = real
        self.path: Path | None = None
        """The file that this storage stands for, if any. A member that rejoins writes its archives next to it."""
        self.file: Path | None = None
        """The same path, under the other name that `SqliteStorage` has for it."""
        self.is_dead = False
        self.before_call: Callable[[], None] = lambda: None
        """A hook that runs before every read and write."""
        self.before_write: Callable[[], None] = lambda: None
        """A hook that runs before every write. It may raise `ProcessDied` to simulate a crash."""
        self.tears_after: int | None = None
        """How many more snapshot writes succeed before the process crashes, or None if no crash is scheduled."""
        self._disk = disk

    def _check(self) -> None:
        self.before_call()
        if self.is_dead:
            raise ProcessDied

    def _before_change(self) -> None:
        self._check()
        self.before_write()
        if self._disk.is_full:
            raise StorageFailed("no space left on the simulated disk")

    def _before_snapshot_change(self) -> None:
        self._before_change()
        if self.tears_after is not None:
            if self.tears_after == 0:
                raise ProcessDied
            self.tears_after -= 1

    def identity(self) -> Identity | None:
        self._check()
        return self.real.identity()

    def found(self, identity: Identity, hard_state: HardState) -> None:
        self._before_change()
        self.real.found(identity, hard_state)
        self._disk.durable.hard_state = hard_state

    def begin_incarnation(self, at_least: int) -> tuple[int, int]:
        self._before_change()
        return self.real.begin_incarnation(at_least)

    def load(self) -> Stored:
        self._check()
        return self.real.load()

    def write(self, batch: tuple[Write, ...]) -> None:
        self._before_change()
        self.real.write(batch)
        for write in batch:
            self._disk.durable.write(write)

    def snapshot_writer(self) -> SnapshotWriter:
        self._before_change()
        return _MountedSnapshotWriter(self, self.real.snapshot_writer())

    def save_snapshot(self, meta: SnapshotMeta, chunks: Iterable[bytes], *, replaces_log: bool) -> None:
        writer = self.snapshot_writer()
        for chunk in chunks:
            writer.add(chunk)
        writer.finish(meta, replaces_log=replaces_log)

    def snapshot_meta(self) -> SnapshotMeta | None:
        self._check()
        return self.real.snapshot_meta()

    def read_snapshot(self) -> Iterator[bytes]:
        self._check()
        return self.real.read_snapshot()

    def get_note(self, key: str) -> bytes | None:
        self._check()
        return self.real.get_note(key)

    def set_note(self, key: str, value: bytes) -> None:
        self._before_change()
        self.real.set_note(key, value)

    def begin_anew(self, hard_state: HardState, notes: Mapping[str, bytes | None]) -> None:
        self._before_change()
        self.real.begin_anew(hard_state, notes)
        self._disk.durable = DurableState(hard_state)

    def close(self) -> None:
        """Do nothing. The disk closes the real storage when the process exits."""


class _MountedSnapshotWriter:
    """Wraps a real `SnapshotWriter` to inject crashes and record the finished snapshot as durable."""

    def __init__(self, mounted: MountedStorage, real: SnapshotWriter) -> None:
        self._mounted, self._real = mounted, real

    def add(self, chunk: bytes) -> None:
        self._mounted._before_snapshot_change()
        self._real.add(chunk)

    def finish(self, meta: SnapshotMeta, *, replaces_log: bool) -> None:
        self._mounted._before_snapshot_change()
        self._real.finish(meta, replaces_log=replaces_log)
        self._mounted._disk.durable.save_snapshot(meta, replaces_log=replaces_log)

    def abandon(self) -> None:
        self._mounted._check()
        self._real.abandon()
