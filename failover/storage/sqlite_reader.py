"""Reads records and log entries from a storage file, validating everything that it reads."""

import gc
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from zlib import crc32

from failover.errors import MalformedBytes
from failover.ids import Term
from failover.raft.effects import SnapshotMeta
from failover.raft.messages import Entry
from failover.storage import record_format as records
from failover.storage.log_range import LogRange
from failover.storage.sqlite_file import corrupt, translate_errors

_RECORD_NAMES = {"identity", "hard_state", "incarnation", "snapshot", "log_first", "place"}


@contextmanager
def _report_corruption(path: Path) -> Iterator[None]:
    with translate_errors(path):
        try:
            yield
        except MalformedBytes as error:
            raise corrupt(path, f"the file is damaged ({error})") from error


def read_record[T](
    connection: sqlite3.Connection, path: Path, name: str, unpack_untrusted: Callable[[bytes], T]
) -> T | None:
    """Verify and decode the record called `name`, or return None if it does not exist."""
    with _report_corruption(path):
        row = connection.execute("SELECT sealed FROM record WHERE name = ?", (name,)).fetchone()
        return None if row is None else unpack_untrusted(records.unseal_untrusted(row[0], name))


def check_records(connection: sqlite3.Connection, path: Path) -> None:
    """Validate the name and checksum of every row in the `record` table.

    Without this check, a record with a corrupted name would appear never to have been written.
    """
    with _report_corruption(path):
        names = set()
        for name, sealed in connection.execute("SELECT name, sealed FROM record").fetchall():
            if not isinstance(name, str) or not (name in _RECORD_NAMES or name.startswith("note/")):
                raise MalformedBytes("a row in the `record` table has an unknown name")
            records.unseal_untrusted(sealed, name)
            names.add(name)
        if "identity" in names and "hard_state" not in names:
            raise MalformedBytes("the file contains the member's identity, but its Raft term and vote are missing")
        snapshot = read_record(connection, path, "snapshot", records.unpack_snapshot_untrusted)
        if snapshot:
            _, first, count = snapshot
            query = "SELECT count(*) FROM chunk WHERE number BETWEEN ? AND ?"
            if connection.execute(query, (first, first + count - 1)).fetchone()[0] != count:
                raise MalformedBytes("some chunks of the stored snapshot are missing")


def find_log_range(connection: sqlite3.Connection, path: Path) -> LogRange:
    """Return the index range of the stored log. The entries themselves are not validated.

    Rows that are left over from compaction are not part of the range.
    """
    with _report_corruption(path):
        recorded_first = read_record(connection, path, "log_first", records.unpack_number_untrusted)
        query = "SELECT min(log_index), max(log_index) FROM entry WHERE log_index >= ?"
        first, last = connection.execute(query, (recorded_first or 0,)).fetchone()
        snapshot = read_record(connection, path, "snapshot", records.unpack_snapshot_untrusted)
        snapshot_index = snapshot[0].last_index if snapshot else 0
        if first is None:
            first, last = snapshot_index + 1, snapshot_index
        if recorded_first is not None and recorded_first != first:
            raise MalformedBytes(
                f"the log starts at index {first}, but the recorded first index is {recorded_first}"
            )
        try:
            return LogRange(first, last, snapshot_index)
        except AssertionError as error:
            text = (
                f"the log from index {first} to {last} is inconsistent with the snapshot at index {snapshot_index}"
            )
            raise MalformedBytes(text) from error


def load_entries(
    connection: sqlite3.Connection, path: Path, log_range: LogRange, meta: SnapshotMeta | None
) -> tuple[Entry, ...]:
    """Return all stored log entries in order.

    Raises:
        StorageCorrupt: An entry is missing or damaged, or the log does not match the snapshot.
    """
    with _report_corruption(path), _without_collector():
        try:
            entries = tuple(_entries_untrusted(connection, log_range.first))
        except TypeError as error:
            raise MalformedBytes("a stored log entry has a column of the wrong data type") from error
        if log_range.first + len(entries) != log_range.last + 1:
            raise MalformedBytes(
                f"expected entries {log_range.first} to {log_range.last}, found {len(entries)} entries"
            )
        if meta and entries and log_range.first <= meta.last_index:
            term = entries[meta.last_index - log_range.first].term
            if term != meta.last_term:
                raise MalformedBytes(
                    f"the snapshot's last entry has term {meta.last_term}, but the same entry in the log "
                    f"has term {term}"
                )
    return entries


def _entries_untrusted(connection: sqlite3.Connection, first: int) -> list[Entry]:
    """Read and verify the log entries, starting at index `first`.

    This function runs on every restart, so it must be fast. It repeats the code of `records.entry_checksum`
    inline, because calling that function would add 0.1 s per million entries.

    Raises:
        TypeError: A column has the wrong type.
    """
    entries: list[Entry] = []
    expected, term_before, mark = first, Term(0), 0
    query = (
        "SELECT log_index, term, command, membership, checksum FROM entry WHERE log_index >= ? ORDER BY log_index"
    )
    for index, term, command, packed, checksum in connection.execute(query, (first,)):
        if term != term_before:
            if term < term_before:
                raise MalformedBytes(f"entry {index} has a lower term than the previous entry")
            term_before, mark = term, records.term_seed(term)
        found = crc32(command, (index * records.INDEX_FACTOR + mark) & 0xFFFFFFFF)
        membership = None
        if packed is not None:
            found = crc32(packed, found)
        if found != checksum or index != expected:
            raise MalformedBytes(f"entry {expected} is missing or has the wrong checksum")
        if packed is not None:
            membership = records.unpack_membership_untrusted(packed)
        entries.append(Entry(index, term, command, membership))
        expected += 1
    return entries


@contextmanager
def _without_collector() -> Iterator[None]:
    """Pause the garbage collector while the log is loaded.

    The collector would otherwise scan up to a million new entries repeatedly, although they contain no cycles.
    """
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()
