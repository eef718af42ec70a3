"""Storage in a single SQLite file that survives crashes and power failures.

Each change is one transaction with one disk sync. The file has three tables:

- `record` holds named values, each with a checksum.
- `entry` holds the log. The record `log_first` gives the index at which the log starts. Rows with a lower index
  are left over from compaction, and are deleted gradually.
- `chunk` holds snapshot data. The record `snapshot` identifies the chunks of the current snapshot. A crash while
  writing a new snapshot is therefore harmless: it only leaves unreferenced chunks behind.
"""

import os
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path
from zlib import crc32

from failover.errors import Closed, StorageCopied, StorageFailed, UsageError
from failover.raft.effects import HardState, SnapshotMeta, Write
from failover.raft.messages import Entry
from failover.storage import record_format as records
from failover.storage.contract import Identity, SnapshotWriter, Stored
from failover.storage.file_location import location_of, pack_location, unpack_location_untrusted
from failover.storage.log_range import LogRange
from failover.storage.machine_id import machine_id
from failover.storage.sqlite_file import PAGE_SIZE, LockedConnection, corrupt, open_exclusive, translate_errors
from failover.storage.sqlite_reader import check_records, find_log_range, load_entries, read_record

CHUNK_SIZE = 256 * 1024
"""The size in bytes of the rows in which a snapshot is stored.

Each row is written in its own transaction, so a log write never waits for more than one row to be written.
"""

CHUNKS_PER_SYNC = 4
"""Number of snapshot chunks to write between two disk syncs.

For durability, one sync at the end of the snapshot would be enough. However, every log write also syncs the file,
and must then wait for all unsynced snapshot data to reach the disk. Periodic syncs limit that data to 1 MiB, which
keeps the wait short.
"""

FREED_BYTES, FREED_ENTRIES = 256 * 1024, 1024
"""The maximum number of bytes and entries that one write deletes from the compacted part of the log.

The limits are higher for a write that appends entries. For each byte or entry that it appends, the write may
delete two more.

Compacted entries are deleted gradually because deleting 16 MiB in one transaction takes about 72 ms. All members
compact at the same index, so that delay would hit every member at the same time.
"""

_INSERT_ENTRY = "INSERT INTO entry VALUES (?, ?, ?, ?, ?)"
_INSERT_ENTRIES = {rows: _INSERT_ENTRY + ", (?, ?, ?, ?, ?)" * (rows - 1) for rows in (128, 16, 4, 1)}
"""INSERT statements for several log entries at once, keyed by the number of rows.

`sqlite3` releases the GIL for every statement or row that it processes, and must then wait to reacquire it from
the main thread. Inserting many rows per statement avoids most of those waits. The largest statement stays within
the limit of 999 parameters in old SQLite versions.
"""
_SYNC_NORMAL = 1


class SqliteStorage:
    """A `Storage` in a SQLite file.

    The file and its parent directories are created if necessary. Only the file's owner can read the file, because
    it contains the member's private key. The file stays locked until `close` is called.

    Args:
        path: The path of the storage file.
        machine: A function that returns this computer's id, which is used to detect copied files. If the function
            returns None, that check is skipped.
        page_size: The size of a new file's pages, in bytes: a power of two from 512 to 65,536. An existing file
            keeps its own. With 512, a small commit writes 5 kB to the disk instead of 8.5 kB, but a large one
            takes about 2.5 times the CPU time.

    Raises:
        StorageCopied: The file is a copy of another storage file on this computer.
        StorageInUse: The file is already open, in this process or another.
        StorageCorrupt: The file is damaged or was not written by this library.
        StorageFailed: The file cannot be created, read or written.
    """

    def __init__(
        self,
        path: str | os.PathLike[str],
        *,
        machine: Callable[[], bytes | None] = machine_id,
        page_size: int = PAGE_SIZE,
    ) -> None:
        if type(page_size) is not int or page_size.bit_count() != 1 or not 512 <= page_size <= 65_536:
            raise UsageError(f"page_size must be a power of two from 512 to 65536, got {page_size!r}")
        self.path = Path(path)
        self._open: LockedConnection | None = open_exclusive(self.path, page_size)
        self.file = self.path.absolute()
        """The absolute path of the storage file, which stays valid if the working directory changes."""
        self._file_stat = self.file.stat()
        self._writer: _SqliteSnapshotWriter | None = None
        self._garbage: list[int] = []  # the numbers of unreferenced snapshot chunks that have yet to be deleted
        try:
            with translate_errors(self.path):
                check_records(self._connection(), self.path)
                self._log_range = find_log_range(self._connection(), self.path)
                self._oldest = self._find_oldest()
                self._refuse_copy(machine())
        except BaseException:
            self.close()
            raise

    def identity(self) -> Identity | None:
        """See `Storage.identity`."""
        return self._read("identity", records.unpack_identity_untrusted)

    def found(self, identity: Identity, hard_state: HardState) -> None:
        """See `Storage.found`."""
        assert self.identity() is None, "the storage already has an identity"
        with self._transaction():
            self._put("identity", records.pack_identity(identity))
            self._put("hard_state", records.pack_hard_state(hard_state))

    def begin_incarnation(self, at_least: int) -> tuple[int, int]:
        """See `Storage.begin_incarnation`."""
        previous = self._read("incarnation", records.unpack_number_untrusted) or 0
        new = max(previous + 1, at_least)
        with self._transaction():
            self._put("incarnation", records.pack_number(new))
        return previous, new

    def load(self) -> Stored:
        """See `Storage.load`."""
        hard_state = self._read("hard_state", records.unpack_hard_state_untrusted) or HardState()
        meta = self.snapshot_meta()
        entries = load_entries(self._connection(), self.path, self._log_range, meta)
        if self._writer is None and not self._garbage:
            # Delete the snapshot chunks that a crash left behind. Do this only after validating the file, so that
            # a damaged file is never modified.
            self._delete_unreferenced_chunks()
        return Stored(hard_state, meta, entries)

    def write(self, batch: tuple[Write, ...]) -> None:
        """See `Storage.write`."""
        log_range = self._log_range
        with self._transaction() as connection:
            oldest = self._delete_compacted(batch)
            for write in batch:
                log_range = log_range.after_write(write)
                if write.truncate_from is not None:
                    connection.execute("DELETE FROM entry WHERE log_index >= ?", (write.truncate_from,))
                _insert_entries(connection, write.entries)
            if log_range.first != self._log_range.first:
                self._put("log_first", records.pack_number(log_range.first))
            hard_states = [write.hard_state for write in batch if write.hard_state is not None]
            if hard_states:
                self._put("hard_state", records.pack_hard_state(hard_states[-1]))
        self._log_range, self._oldest = log_range, oldest

    def snapshot_writer(self) -> SnapshotWriter:
        """See `Storage.snapshot_writer`."""
        if self._writer is not None:
            self._writer.abandon()
        with translate_errors(self.path):
            last = self._connection().execute("SELECT max(number) FROM chunk").fetchone()[0]
        self._writer = _SqliteSnapshotWriter(self, (last or 0) + 1)
        return self._writer

    def save_snapshot(self, meta: SnapshotMeta, chunks: Iterable[bytes], *, replaces_log: bool) -> None:
        """See `Storage.save_snapshot`."""
        writer = self.snapshot_writer()
        try:
            for chunk in chunks:
                writer.add(chunk)
            writer.finish(meta, replaces_log=replaces_log)
        except BaseException:
            writer.abandon()
            raise

    def snapshot_meta(self) -> SnapshotMeta | None:
        """See `Storage.snapshot_meta`."""
        snapshot = self._read("snapshot", records.unpack_snapshot_untrusted)
        return snapshot[0] if snapshot else None

    def read_snapshot(self) -> Iterator[bytes]:
        """See `Storage.read_snapshot`."""
        begun_with = self._read("snapshot", records.unpack_snapshot_untrusted)
        if begun_with is None:
            return
        _, first, count = begun_with
        for number in range(first, first + count):
            if self._read("snapshot", records.unpack_snapshot_untrusted) != begun_with:
                raise StorageFailed("the snapshot was replaced while it was being read; read it again")
            yield self._read_chunk(number)

    def get_note(self, key: str) -> bytes | None:
        """See `Storage.get_note`."""
        return self._read(f"note/{key}", bytes)

    def set_note(self, key: str, value: bytes) -> None:
        """See `Storage.set_note`."""
        with self._transaction():
            self._put(f"note/{key}", value)

    def begin_anew(self, hard_state: HardState, notes: Mapping[str, bytes | None]) -> None:
        """See `Storage.begin_anew`."""
        with self._transaction() as connection:
            connection.execute("DELETE FROM entry")
            connection.execute("DELETE FROM chunk")
            connection.execute("DELETE FROM record WHERE name IN ('snapshot', 'log_first')")
            self._put("hard_state", records.pack_hard_state(hard_state))
            for key, value in notes.items():
                if value is None:
                    connection.execute("DELETE FROM record WHERE name = ?", (f"note/{key}",))
                else:
                    self._put(f"note/{key}", value)
        self._log_range, self._oldest, self._writer, self._garbage = LogRange(), 1, None, []

    def close(self) -> None:
        """Close the file, merging SQLite's write-ahead log into it so that only one file remains. Idempotent."""
        connection, self._open = self._open, None
        if connection is not None:
            connection.close()

    # --- helpers -----------------------------------------------------------------------------------------

    def _refuse_copy(self, computer_id: bytes | None) -> None:
        """Raise StorageCopied if the storage file is a copy. Otherwise, record the file's current location."""
        recorded = self._read("place", unpack_location_untrusted)
        now = location_of(self.path, computer_id, None if recorded is None else recorded.salt)
        if recorded is not None and now.is_copy_of(recorded):
            raise StorageCopied(
                f"{self.path} is a copy of another storage file on this computer; move the copy elsewhere "
                "and join again as a new member, with a new storage file"
            )
        if now != recorded:
            with self._transaction():
                self._put("place", pack_location(now))
            # The location record is still only in SQLite's write-ahead log. A user might copy the main file
            # without that log, and the copy would then go undetected. So move the record into the main file now.
            self._connection().execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchall()

    def _connection(self) -> LockedConnection:
        if self._open is None:
            raise Closed(f"the storage file {self.path} is closed")
        return self._open

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Run the block in a transaction: commit if it succeeds, and roll back if it raises."""
        connection = self._connection()
        self._check_not_moved()
        with translate_errors(self.path):
            try:
                connection.execute("BEGIN IMMEDIATE")
                yield connection
                connection.commit_durably()
            except BaseException:
                if connection.in_transaction:  # SQLite rolls back automatically after some errors
                    with suppress(sqlite3.Error):  # do not mask the original error
                        connection.execute("ROLLBACK")
                raise

    def _check_not_moved(self) -> None:
        """Raise StorageFailed if the storage file is no longer at its path.

        Without this check, writes to a deleted file would be lost silently.
        """
        try:
            is_there = os.path.samestat(self._file_stat, self.file.stat())
        except OSError:
            is_there = False
        if not is_there:
            raise StorageFailed(
                f"{self.path}: the storage file was deleted, moved or replaced while in use; put the "
                "original file back, or restart with the file's new path"
            )

    @contextmanager
    def _synced(self, at_once: bool) -> Iterator[None]:
        """Control whether the transaction in the `with` block is synced to disk when it commits.

        If `at_once` is false, the sync is skipped. The transaction then becomes durable only when a later commit
        is synced. A power failure before that sync rolls the whole transaction back. See the description of
        `synchronous=NORMAL` at https://www.sqlite.org/pragma.html#pragma_synchronous.
        """
        connection = self._connection()
        (level,) = connection.execute("PRAGMA synchronous").fetchone()
        if at_once or level <= _SYNC_NORMAL:
            yield
            return
        connection.execute(f"PRAGMA synchronous = {_SYNC_NORMAL}")
        try:
            yield
        finally:
            connection.execute(f"PRAGMA synchronous = {level}")

    def _find_oldest(self) -> int:
        """Return the lowest log index in the `entry` table, counting compacted rows that still exist.

        If the table is empty, return the index at which the log starts.
        """
        with translate_errors(self.path):
            (oldest,) = self._connection().execute("SELECT min(log_index) FROM entry").fetchone()
        return self._log_range.first if oldest is None else int(oldest)

    def _delete_compacted(self, batch: tuple[Write, ...]) -> int:
        """Delete a limited number of compacted log entries, and return the index of the oldest remaining row."""
        if self._oldest >= self._log_range.first:
            return self._oldest
        appended = [entry for write in batch for entry in write.entries]
        budget = FREED_BYTES + 2 * sum(len(entry.command) for entry in appended)
        rows = (
            "SELECT log_index, length(command) AS size FROM entry WHERE log_index < ? ORDER BY log_index LIMIT ?"
        )
        bounds = (self._log_range.first, FREED_ENTRIES + 2 * len(appended))
        totals = f"SELECT ifnull(max(log_index), 0), total(size) FROM ({rows})"  # noqa: S608  # constant SQL
        upto, total_size = self._connection().execute(totals, bounds).fetchone()
        # If the rows add up to more than the byte budget, read them one by one until the budget is used up.
        # Reading rows one by one is slow, but only large rows can exceed the budget, so few rows are read.
        if total_size > budget:
            for index, size in self._connection().execute(rows, bounds):  # pragma: no branch
                upto, budget = index, budget - size
                if budget <= 0:
                    break
        self._connection().execute("DELETE FROM entry WHERE log_index <= ?", (upto,))
        return upto + 1 if upto else self._log_range.first

    def _put(self, name: str, record: bytes) -> None:
        row = (name, records.seal(record, name))
        self._connection().execute("INSERT OR REPLACE INTO record VALUES (?, ?)", row)

    def _read[T](self, name: str, unpack_untrusted: Callable[[bytes], T]) -> T | None:
        return read_record(self._connection(), self.path, name, unpack_untrusted)

    # --- snapshots ---------------------------------------------------------------------------------------

    def _read_chunk(self, number: int) -> bytes:
        query = "SELECT data, checksum FROM chunk WHERE number = ?"
        with translate_errors(self.path):
            row = self._connection().execute(query, (number,)).fetchone()
        if row is None or not isinstance(row[0], bytes) or row[1] != crc32(row[0], number & 0xFFFFFFFF):
            raise corrupt(
                self.path, f"the file is damaged (snapshot chunk {number} is missing or has the wrong checksum)"
            )
        return row[0]

    def _add_chunk(self, writer: _SqliteSnapshotWriter, number: int, data: bytes) -> None:
        self._require_newest(writer)
        with self._synced(number % CHUNKS_PER_SYNC == 0), self._transaction() as connection:
            row = (number, data, crc32(data, number & 0xFFFFFFFF))
            connection.execute("INSERT INTO chunk VALUES (?, ?, ?)", row)
            # Delete two obsolete chunks for each new chunk, to spread out the work. Deleting a whole 16 MiB
            # snapshot at once would delay commits by about 50 ms.
            freed = [(old,) for old in self._garbage[-2:]]
            connection.executemany("DELETE FROM chunk WHERE number = ?", freed)
        del self._garbage[-2:]

    def _finish_snapshot(
        self, writer: _SqliteSnapshotWriter, meta: SnapshotMeta, chunks: range, *, replaces_log: bool
    ) -> None:
        self._require_newest(writer)
        before = self._read("snapshot", records.unpack_snapshot_untrusted)
        stored, old_first, old_count = before or (None, 0, 0)
        if stored and stored.last_index > meta.last_index and not replaces_log:
            writer.abandon()
            return
        matches = self._log_matches(meta, stored)
        log_range = self._log_range.after_snapshot(meta, replaces_log=replaces_log, log_matches=matches)
        with self._transaction() as connection:
            self._put("snapshot", records.pack_snapshot(meta, chunks.start, len(chunks)))
            if replaces_log:
                self._put("log_first", records.pack_number(log_range.first))
                connection.execute("DELETE FROM entry WHERE log_index > ?", (log_range.last,))
        self._log_range, self._writer = log_range, None
        self._garbage += range(old_first, old_first + old_count)

    def _log_matches(self, meta: SnapshotMeta, stored: SnapshotMeta | None) -> bool:
        if stored and (stored.last_index, stored.last_term) == (meta.last_index, meta.last_term):
            return True
        query = "SELECT term FROM entry WHERE log_index = ?"
        with translate_errors(self.path):
            row = self._connection().execute(query, (meta.last_index,)).fetchone()
        return row is not None and row[0] == meta.last_term

    def _require_newest(self, writer: _SqliteSnapshotWriter) -> None:
        if self._writer is not writer:
            raise StorageFailed("cannot write this snapshot: it was abandoned, or a newer snapshot was started")

    def _abandon(self, writer: _SqliteSnapshotWriter, chunks: range) -> None:
        if self._writer is writer:
            self._writer = None
            self._garbage += chunks

    def _delete_unreferenced_chunks(self) -> None:
        """Delete the chunks of obsolete and unfinished snapshots, a few per transaction."""
        snapshot = self._read("snapshot", records.unpack_snapshot_untrusted)
        first, count = snapshot[1:] if snapshot else (0, 0)
        query = "SELECT number FROM chunk WHERE number NOT BETWEEN ? AND ?"
        connection = self._connection()
        numbers = connection.execute(query, (first, first + count - 1)).fetchall()
        for start in range(0, len(numbers), 16):
            with self._transaction():
                connection.executemany("DELETE FROM chunk WHERE number = ?", numbers[start : start + 16])


class _SqliteSnapshotWriter:
    """Buffers snapshot data, and writes a database row whenever `CHUNK_SIZE` bytes have accumulated."""

    def __init__(self, storage: SqliteStorage, first_chunk: int) -> None:
        self._storage = storage
        self._chunks = range(first_chunk, first_chunk)
        self._pending = bytearray()

    def add(self, chunk: bytes) -> None:
        self._storage._require_newest(self)
        for start in range(0, len(chunk), CHUNK_SIZE):
            held = len(self._pending)
            self._pending += chunk[start : start + CHUNK_SIZE]
            try:
                while len(self._pending) >= CHUNK_SIZE:
                    self._store(CHUNK_SIZE)
            except StorageFailed:
                del self._pending[held:]  # undo the append, so that the caller can retry this chunk
                if start:
                    self.abandon()
                raise

    def finish(self, meta: SnapshotMeta, *, replaces_log: bool) -> None:
        if self._pending:
            self._store(len(self._pending))
        self._storage._finish_snapshot(self, meta, self._chunks, replaces_log=replaces_log)

    def abandon(self) -> None:
        self._pending.clear()
        self._storage._abandon(self, self._chunks)

    def _store(self, size: int) -> None:
        self._storage._add_chunk(self, self._chunks.stop, bytes(self._pending[:size]))
        del self._pending[:size]
        self._chunks = range(self._chunks.start, self._chunks.stop + 1)


def _insert_entries(connection: sqlite3.Connection, entries: tuple[Entry, ...]) -> None:
    start = 0
    for rows, statement in _INSERT_ENTRIES.items():
        while len(entries) - start >= rows:
            connection.execute(statement, list(chain.from_iterable(map(_row, entries[start : start + rows]))))
            start += rows


def _row(entry: Entry) -> tuple[int, int, bytes, bytes | None, int]:
    membership = None if entry.membership is None else records.pack_membership(entry.membership)
    checksum = records.entry_checksum(entry.index, entry.term, entry.command, membership)
    return entry.index, entry.term, entry.command, membership, checksum
