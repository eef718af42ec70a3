"""Flushes the drive's write cache on macOS, so that a power failure cannot undo a commit.

`PRAGMA fullfsync` is documented to flush the cache. In Apple's build of SQLite, however, the pragma only keeps
writes in order: it uses F_BARRIERFSYNC instead of F_FULLFSYNC (https://bonsaidb.io/blog/acid-on-apple/). Ordering
is not enough for Raft, because a vote must be on disk before it is sent. Python from python.org bundles its own
SQLite, in which the pragma works as documented.
"""

import sqlite3
import sys
from contextlib import suppress

if sys.platform != "win32":
    import fcntl

_F_FULLFSYNC = 51
"""The value of `fcntl.F_FULLFSYNC`, which Python defines only on macOS."""
_SYNC_NORMAL = 1


def is_apple_build(connection: sqlite3.Connection) -> bool:
    """Return whether this is Apple's build of SQLite, whose source id ends with "aapl"."""
    (source,) = connection.execute("SELECT sqlite_source_id()").fetchone()
    return str(source).endswith("aapl")


def flush_after_commit(connection: sqlite3.Connection, descriptor: int) -> None:
    """Flush the drive's write cache after a commit.

    Does nothing if `PRAGMA synchronous` is below FULL, because the commit then need not be durable yet.

    Args:
        connection: The connection that has just committed.
        descriptor: The descriptor of any open file on the same drive as the database.
    """
    (level,) = connection.execute("PRAGMA synchronous").fetchone()
    if sys.platform != "win32" and level > _SYNC_NORMAL:
        # Ignore errors, because not every drive supports F_FULLFSYNC. Such a drive gets only a plain fsync, which
        # is also SQLite's own fallback.
        with suppress(OSError):
            fcntl.fcntl(descriptor, _F_FULLFSYNC)
