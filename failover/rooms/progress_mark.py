"""Detects a storage file that has lost its latest entries, which SQLite would take for an interrupted write.

While a room is open, the file `NAME.mark` holds a log index that is both committed and durable. It is never
synced, so after a power failure it can only be too low. A log that ends before it has thus been damaged, and its
member must not run again, because it could help to elect a leader that lacks committed entries.
"""

import os
from contextlib import closing, suppress
from pathlib import Path
from typing import NoReturn

from failover import Member
from failover.node.bootstrap.startup import open_storage
from failover.node.member_internals import MemberInternals
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

INTERVAL_S = 0.2
_DIGITS = 20
_ROLLED_BACK = int("9" * _DIGITS)
"""Replaces the index once the damage has been handled."""


async def keep_marking(path: Path, member: Member[RoomView]) -> NoReturn:
    """Update the mark until canceled, and then remove it, because rejoining a game discards the log."""
    internals = MemberInternals(member)
    poller = Poller(member.state.changed, INTERVAL_S)
    try:
        while True:
            status = internals.log_status()
            _write(path, min(status.commit_index, status.durable_index))
            await poller.wait(is_idle=status.durable_index >= status.commit_index)
    finally:
        clear(path)


def shortened_end(path: Path) -> int | None:
    """Return the last index of a storage file's log if that is before its mark, and otherwise None."""
    marked = _read(path)
    if not marked:
        return None
    with closing(open_storage(path)) as storage:
        stored = storage.load()
    snapshot_index = stored.snapshot.last_index if stored.snapshot else 0
    last_index = max(snapshot_index, stored.entries[-1].index if stored.entries else 0)
    return last_index if last_index < marked else None


def set_rolled_back(path: Path) -> None:
    """Record that what is left of a storage file has been archived."""
    _write(path, _ROLLED_BACK)


def is_rolled_back(path: Path) -> bool:
    """Return whether `set_rolled_back` has been called."""
    return _read(path) == _ROLLED_BACK


def clear(path: Path) -> None:
    """Remove the mark."""
    with suppress(OSError):
        path.with_suffix(".mark").unlink()


def _read(path: Path) -> int:
    with suppress(OSError, ValueError):
        return int(path.with_suffix(".mark").read_bytes())
    return 0


def _write(path: Path, index: int) -> None:
    """Overwrite the file in place. Some file systems sync a file that is truncated or replaced."""
    with suppress(OSError):  # a full disk is reported elsewhere
        descriptor = os.open(path.with_suffix(".mark"), os.O_CREAT | os.O_WRONLY, 0o600)
        try:
            os.write(descriptor, str(index).zfill(_DIGITS).encode())
        finally:
            os.close(descriptor)
