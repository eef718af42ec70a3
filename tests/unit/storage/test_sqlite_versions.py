"""Storage files open with SQLite 3.48 and later, which read the schema before every SELECT."""

import sqlite3
from pathlib import Path

import pytest

from failover.errors import StorageCorrupt
from failover.storage.sqlite import SqliteStorage
from failover.storage.sqlite_file import LockedConnection


@pytest.fixture
def files_seen(path: Path, monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """Make any SQLite behave like a recent one, and collect the files that exist after each statement."""
    seen: set[str] = set()

    def execute(connection: LockedConnection, statement: str, *parameters: object) -> sqlite3.Cursor:
        if statement.startswith("SELECT"):
            sqlite3.Connection.execute(connection, "SELECT count(*) FROM sqlite_master").fetchall()
        cursor = sqlite3.Connection.execute(connection, statement, *parameters)
        seen.update(file.name for file in path.parent.iterdir())
        return cursor

    monkeypatch.setattr(LockedConnection, "execute", execute)
    return seen


def test_opening_never_creates_a_shared_memory_file(path, files_seen):
    """Windows cannot delete that file while it is mapped, so opening would fail with a sharing violation."""
    SqliteStorage(path).close()
    assert "game.db-wal" in files_seen
    assert "game.db-shm" not in files_seen


@pytest.mark.usefixtures("files_seen")
def test_a_damaged_file_is_unlocked_after_it_was_rejected(path):
    SqliteStorage(path).close()
    backup = path.read_bytes()
    path.write_bytes(backup[:100] + b"\xff" * 3000 + backup[3100:])
    with pytest.raises(StorageCorrupt):
        SqliteStorage(path)
    path.write_bytes(backup)
    SqliteStorage(path).close()
