"""Read-only inspection of a storage file that is not in use, for diagnostic tools."""

import os
import sqlite3
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path

from failover.ids import ClusterId, LogIndex, MemberId
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.storage import record_format as records
from failover.storage.file_location import location_of, unpack_location_untrusted
from failover.storage.machine_id import machine_id
from failover.storage.sqlite_file import open_read_only, translate_errors
from failover.storage.sqlite_reader import check_records, find_log_range, load_entries, read_record


@dataclass(frozen=True, slots=True)
class Inspection:
    """A summary of a storage file's contents. The `notes` field is the only one that contains secrets."""

    member: MemberId | None
    """The id of the member that owns the file; None if it never created or joined a cluster."""
    cluster: ClusterId | None
    """The id of the member's cluster; None if it has none."""
    incarnation: int
    """The member's start counter, which increases by at least one each time the member opens the file."""
    hard_state: HardState
    snapshot: SnapshotMeta | None
    snapshot_size: int
    """The size of the stored snapshot, in bytes."""
    first: LogIndex
    """The index of the first stored log entry. It is greater than `last` if the log is empty."""
    last: LogIndex
    entries_size: int
    """The total size of the commands in the stored log entries, in bytes."""
    membership: Membership | None
    """The latest Raft membership in the stored log or snapshot. It might still be uncommitted."""
    file_size: int
    """The size on disk in bytes, including the write-ahead log."""
    place: str
    """Whether the file has been moved or copied since a member last opened it.

    The value is one of:

    - "here": the file is still in the same location.
    - "copied": the file is a copy of another file on this computer.
    - "elsewhere": the file was moved or copied from another computer or file system.
    - "unknown": the locations could not be compared.
    """
    notes: dict[str, bytes] = field(repr=False)
    """The metadata records by key. Some contain secrets and must not be displayed."""


def inspect_storage(path: str | os.PathLike[str]) -> Inspection:
    """Validate the storage file at `path` and return a summary of its contents.

    Raises:
        StorageInUse: a member has the file open; query the running program's status instead.
        StorageCorrupt: the file is damaged or was not written by this library.
        StorageFailed: the file does not exist or cannot be read.
    """
    file = Path(path)
    with closing(open_read_only(file)) as connection, translate_errors(file):
        check_records(connection, file)
        identity = read_record(connection, file, "identity", records.unpack_identity_untrusted)
        snapshot = read_record(connection, file, "snapshot", records.unpack_snapshot_untrusted)
        meta = snapshot[0] if snapshot else None
        log_range = find_log_range(connection, file)
        entries = load_entries(connection, file, log_range, meta)
        memberships = [entry.membership for entry in entries if entry.membership is not None]
        size = "SELECT coalesce(sum(length(data)), 0) FROM chunk WHERE number BETWEEN ? AND ?"
        chunks = (snapshot[1], snapshot[1] + snapshot[2] - 1) if snapshot else (0, -1)
        wal = file.with_name(file.name + "-wal")
        return Inspection(
            member=identity.member if identity else None,
            cluster=identity.cluster if identity else None,
            incarnation=read_record(connection, file, "incarnation", records.unpack_number_untrusted) or 0,
            hard_state=read_record(connection, file, "hard_state", records.unpack_hard_state_untrusted)
            or HardState(),
            snapshot=meta,
            snapshot_size=connection.execute(size, chunks).fetchone()[0],
            first=LogIndex(log_range.first),
            last=LogIndex(log_range.last),
            entries_size=sum(len(entry.command) for entry in entries),
            membership=memberships[-1] if memberships else meta.membership if meta else None,
            place=_place(connection, file),
            notes=_notes(connection, file),
            file_size=file.stat().st_size + (wal.stat().st_size if wal.exists() else 0),
        )


def _place(connection: sqlite3.Connection, file: Path) -> str:
    recorded = read_record(connection, file, "place", unpack_location_untrusted)
    if recorded is None:
        return "unknown"
    now = location_of(file, machine_id(), recorded.salt)
    if now.is_copy_of(recorded):
        return "copied"
    return "here" if now == recorded else "elsewhere"


def _notes(connection: sqlite3.Connection, file: Path) -> dict[str, bytes]:
    query = "SELECT name FROM record WHERE name LIKE 'note/%' ORDER BY name"
    names = [str(name) for (name,) in connection.execute(query).fetchall()]
    found = {name.removeprefix("note/"): read_record(connection, file, name, bytes) for name in names}
    return {name: value for name, value in found.items() if value is not None}
