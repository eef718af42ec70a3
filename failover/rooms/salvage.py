"""Reads what is left of a saved room whose summary or storage file is damaged.

Either file is enough to get the seat back. A lost summary is rebuilt from the storage file. A storage file that is
damaged or is a backup may lack votes that its member has cast, so that member must never run again. The player
joins as a new member instead, and reveals the old private key to the host, which moves the seat of that key's
member to the new one. The new member then removes the old one from the cluster, which makes the key worthless.
"""

import re
import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from failover import SqliteStorage, Storage, StorageFailed
from failover.node.bootstrap.join_client import known_cluster
from failover.node.bootstrap.startup import open_storage
from failover.node.recovery.replay import replay_storage
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.commands import KEY_SIZE
from failover.rooms.rules.schema import Schema
from failover.state.application import member_with_key

_WAL_MAGIC = b"\x37\x7f\x06"
"""How every write-ahead log begins (https://www.sqlite.org/fileformat.html, section 4.1)."""


@dataclass(frozen=True)
class Seat:
    """What a storage file shows about its player. See `Summary` for the fields."""

    version: int
    name: str
    players: tuple[str, ...]
    has_peers: bool


def read_seat(schema: Schema, path: Path) -> Seat | None:
    """Return the seat of a storage file's member, or None if it never entered a room."""
    keep_damaged_log(path)
    with closing(open_storage(path)) as storage:
        identity = storage.identity()
    machine = RoomMachine(schema, on_bug=lambda name, error: None)
    machine.oldest_version = 1
    cluster_version = replay_storage(machine, path)
    room = machine.room
    if identity is None or cluster_version is None or (player := room.find(identity.member)) is None:
        return None
    players = tuple(each.name for each in room.players if not each.has_left)
    return Seat(room.version or cluster_version, player.name, players, room.has_other_computers(player.id))


def is_emptied(source: Storage | Path) -> bool:
    """Return whether a storage file belongs to no cluster. If it has a summary, it has lost its contents."""
    with closing(open_storage(source)) as storage:
        return storage.identity() is None or known_cluster(storage) is None


@contextmanager
def open_duplicate(path: Path) -> Iterator[Storage]:
    """Open a temporary duplicate of a storage file that is refused as a copy. Raises StorageFailed."""
    try:
        with TemporaryDirectory(dir=path.parent) as folder:
            for file in (path, *path.parent.glob(f"{path.name}-wal")):
                shutil.copy(file, folder)
            with closing(SqliteStorage(Path(folder, path.name), machine=lambda: None)) as storage:
                yield storage
    except OSError as error:
        raise StorageFailed(f"cannot read the backup {path}: {error.strerror}") from error


def keep_damaged_log(path: Path) -> None:
    """Copy a write-ahead log that SQLite would take for an empty one, and delete. It may hold the whole game."""
    log = path.with_name(f"{path.name}-wal")
    with suppress(OSError):
        with log.open("rb") as file:
            start = file.read(len(_WAL_MAGIC))
        if start and start != _WAL_MAGIC:
            shutil.copy(log, f"{log}.damaged")


def find_private_key(path: Path) -> bytes:
    """Search a damaged storage file and its logs for the member's private key. Return b"" if it is gone."""
    for file in sorted(path.parent.glob(f"{path.name}*")):
        if file.name.removeprefix(path.name) not in ("", "-wal", "-wal.damaged"):
            continue
        with suppress(OSError):
            data = file.read_bytes()
            for name in re.finditer(b"identity", data):  # the record follows its name; see `pack_identity`
                key_start = name.end() + KEY_SIZE
                key = data[key_start : key_start + KEY_SIZE]
                if len(key) == KEY_SIZE and member_with_key(key) == data[name.end() : key_start]:
                    return key
    return b""
