"""Keeps the histories that a member gives up, in files next to its storage file.

    NAME.left-GENERATION-N.archive     the whole game, as a storage file (see `detached_copy`)
    NAME.left-GENERATION-N.jsonl       the moves that the other generation lacks, if any
    NAME.left-GENERATION-N.snapshot    the snapshot, if it has replaced some of those moves
    NAME.left-GENERATION-N.keep        an empty file that makes an idle archive count as one with play

N counts up. It is followed by "-idle" if the history had no play to lose. The two kinds are limited separately, so
that a player who is often away never displaces a game that was given up. If not even an unconfirmed move was
discarded, the name has "copy" for "left", because users take a "left" file as the sign of discarded moves.

A member discards its log before it downloads the other one. If the host fails in between, even an idle archive is
the only copy of the moves that both sides had. It therefore has a `.keep` file until the download is complete.
"""

import base64
import json
import os
import re
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from failover.errors import FailoverError, StorageFailed
from failover.ids import Generation, LogIndex, immutable
from failover.node.bootstrap.detached_copy import copy_detached
from failover.node.bootstrap.join_client import known_cluster
from failover.node.runtime.surroundings import Entropy
from failover.raft.messages import Entry
from failover.state.log_records import RECORDS, AppCommand, KeyedCommand
from failover.state.machine_calls import is_move
from failover.storage.contract import Storage
from failover.storage.scanned_files import retry_if_locked
from failover.storage.sqlite import SqliteStorage
from failover.storage.sqlite_file import sync_directory

PLAYED_MAX = 8
IDLE_MAX = 2
NOTE_ARCHIVED_TERM = "archived term"
"""The key of the metadata record that stores an archive's first Raft term. Running the archive raises the term."""
_NAME = re.compile(r"(?!\._)(?P<storage>.+)\.(left|copy)-[0-9a-f]{8}-(?P<number>\d+)(?P<idle>-idle)?\.archive")


@immutable
class Archive:
    """A history that was given up."""

    path: Path
    storage: Path
    """The storage file that the history came from."""
    number: int
    has_play: bool


def archives_in(folder: Path) -> list[Archive]:
    """Return the archives in a folder. Those of one storage file are ordered from oldest to newest."""
    found = []
    for path in folder.glob("*.archive"):
        if name := _NAME.fullmatch(path.name):
            has_play = not name["idle"] or path.with_suffix(".keep").exists()
            found.append(Archive(path, folder / name["storage"], int(name["number"]), has_play))
    return sorted(found, key=lambda each: each.number)


def _archives_of(storage: Path) -> list[Archive]:
    return [each for each in archives_in(storage.parent) if each.storage.name == storage.name]


def next_path(storage: Path, left: Generation, *, has_play: bool, has_moves: bool = True) -> Path:
    """Return the path for a storage file's next archive."""
    number = max((each.number for each in _archives_of(storage)), default=0)
    prefix = "left" if has_play or has_moves else "copy"
    kind = "" if has_play else "-idle"
    while True:
        number += 1
        path = storage.with_name(f"{storage.name}.{prefix}-{left.hex()[:8]}-{number}{kind}.archive")
        if not path.with_suffix(".jsonl").exists():
            return path


def is_empty(storage: Storage) -> bool:
    """Return whether a storage has no history, because its member has received nothing since it was admitted."""
    return storage.snapshot_meta() is None and not storage.load().entries


def archive_storage(source: Storage | Path, path: Path, entropy: Entropy, last_index: int | None = None) -> None:
    """Write an archive of a storage that no member is using, next to its file `path`. It counts as having play."""
    with closing(SqliteStorage(source) if isinstance(source, Path) else source) as storage:
        known = known_cluster(storage)
        if known is not None and not is_empty(storage):
            archive = next_path(path, known.generation, has_play=True)
            write_archive(storage, archive, known.generation, entropy, last_index)


def write_archive(
    source: Storage, path: Path, left: Generation, entropy: Entropy, last_index: int | None = None
) -> None:
    """Write an archive of the history in `source`, atomically and durably. Raises StorageFailed."""
    temporary = path.with_suffix(".new")
    try:
        for suffix in ("", "-wal", "-shm"):  # a crash may have interrupted an earlier attempt
            Path(f"{temporary}{suffix}").unlink(missing_ok=True)
        # Without a computer id, the file may be copied until it is first opened.
        with closing(SqliteStorage(temporary, machine=lambda: None)) as target:
            copy_detached(source, target, left, entropy, last_index)
            target.set_note(NOTE_ARCHIVED_TERM, b"%d" % target.load().hard_state.term)
        retry_if_locked(partial(temporary.replace, path))
        sync_directory(path.parent)
    except OSError as error:
        raise StorageFailed(f"cannot write {path}, the archive of the game: {error.strerror}") from error
    finally:
        with suppress(OSError):
            temporary.unlink(missing_ok=True)


def mark_only_copy(path: Path) -> None:
    """Make an idle archive count as one with play."""
    _write_atomically(path.with_suffix(".keep"), ())


def keep_latest(storage: Path) -> None:
    """Make a storage file's latest archive count as one with play, if there is one."""
    for archive in _archives_of(storage)[-1:]:
        mark_only_copy(archive.path)


def unmark_only_copy(path: Path) -> None:
    """Undo `mark_only_copy`. If that fails, the archive is merely kept for longer."""
    with suppress(OSError):
        path.with_suffix(".keep").unlink()


def delete_oldest(storage: Path) -> None:
    """Delete a storage file's archives beyond the limits, except for those that have been opened as a game."""
    archives = _archives_of(storage)
    played = [each for each in archives if each.has_play]
    idle = [each for each in archives if not each.has_play]
    for archive in (*played[:-PLAYED_MAX], *idle[:-IDLE_MAX]):
        with suppress(FailoverError, OSError):  # the file is in use or protected, and the next rejoin tries again
            if _is_unused(archive.path):
                delete_archive(archive)


def delete_archive(archive: Archive) -> None:
    """Delete an archive and the files that go with it, as far as they can be deleted."""
    with suppress(OSError):
        for suffix in (".jsonl", ".snapshot", ".keep", ".archive"):
            archive.path.with_suffix(suffix).unlink(missing_ok=True)


def _is_unused(path: Path) -> bool:
    with closing(SqliteStorage(path)) as storage:
        return storage.get_note(NOTE_ARCHIVED_TERM) == b"%d" % storage.load().hard_state.term


def moves_after(storage: Storage, index: LogIndex, machine: object) -> list[str]:
    """Return a JSON line for each move in the log after `index`."""
    return list(_lines((entry for entry in storage.load().entries if entry.index > index), machine))


def write_moves(storage: Storage, path: Path, lines: Iterable[str], after: LogIndex) -> None:
    """Write the result of `moves_after`, and the snapshot if compaction has removed some of those moves."""
    _write_atomically(path, (f"{each}\n".encode() for each in lines))
    stored = storage.load()
    is_in_log = bool(stored.entries) and stored.entries[0].index <= after + 1
    if stored.snapshot is not None and stored.snapshot.last_index > after and not is_in_log:
        _write_atomically(path.with_suffix(".snapshot"), storage.read_snapshot())


def _lines(entries: Iterable[Entry], machine: object) -> Iterator[str]:
    """Yield a JSON line for each move, skipping system entries, which contain secrets."""
    for entry in entries:
        record = RECORDS.decode_untrusted(entry.command) if entry.command else None
        if isinstance(record, AppCommand | KeyedCommand) and is_move(machine, entry.index, record):
            sender = record.caller.member.hex() if record.caller is not None else None
            command = base64.b64encode(record.body).decode()
            line = {"index": entry.index, "term": entry.term, "time": record.time_us / 1e6}
            yield json.dumps({**line, "sender": sender, "command": command})


def _write_atomically(path: Path, chunks: Iterable[bytes]) -> None:
    """Write a file atomically and durably, readable only by its owner."""
    temporary = path.with_name(path.name + ".new")
    try:
        descriptor = os.open(temporary, os.O_CREAT | os.O_TRUNC | os.O_WRONLY | getattr(os, "O_BINARY", 0), 0o600)
        with os.fdopen(descriptor, "wb") as file:
            for chunk in chunks:
                file.write(chunk)
            file.flush()
            os.fsync(file.fileno())
        retry_if_locked(partial(temporary.replace, path))
        sync_directory(path.parent)
    except OSError as error:
        raise StorageFailed(
            f"cannot write {path}, the backup of the commands that rejoining would discard: {error.strerror}"
        ) from error
