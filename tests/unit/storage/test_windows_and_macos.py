"""Workarounds for drive caches on macOS and virus scanners on Windows, tested with fakes of both systems."""

import os
import sqlite3
import sys
from pathlib import Path

import pytest

from failover.errors import StorageFailed
from failover.storage import drive_cache, scanned_files, sqlite_file
from failover.storage.sqlite import CHUNK_SIZE, SqliteStorage

fcntl = pytest.importorskip("fcntl", reason="Windows neither has nor needs fcntl")
REFUSALS = 3


def test_with_apples_sqlite_each_commit_flushes_the_drive_cache(path, samples, monkeypatch):
    """Snapshot chunks are exempt: they may stay in the cache until the next commit."""
    asked = []
    monkeypatch.setattr(sqlite_file, "is_apple_build", lambda connection: True)
    storage = SqliteStorage(path)
    monkeypatch.setattr(fcntl, "fcntl", lambda descriptor, command: asked.append((os.fstat(descriptor), command)))
    storage.write(samples.append(1, 4))
    assert [command for _, command in asked] == [51]
    assert asked[0][0].st_dev == path.stat().st_dev
    storage.snapshot_writer().add(bytes(CHUNK_SIZE))
    assert len(asked) == 1
    storage.close()


def test_other_sqlite_builds_need_no_extra_flush(path, samples, monkeypatch):
    monkeypatch.setattr(fcntl, "fcntl", lambda *_: pytest.fail("asked"))
    storage = SqliteStorage(path)
    storage.write(samples.append(1, 4))
    storage.close()


def test_apples_build_is_recognized_by_its_source_id():
    connection = sqlite3.connect(":memory:")
    assert not drive_cache.is_apple_build(connection)
    source = "2025-06-12 13:14:41 f0ca7bba1c5e232e5d279fad6338121ab55af0c8c68c84cdfb18ba5114dcaapl"
    connection.create_function("sqlite_source_id", 0, lambda: source)
    assert drive_cache.is_apple_build(connection)
    connection.close()


class Scanner:
    """Fails the first attempts to link, rename or delete each new file, as Windows does while a scanner has it
    open.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, refusals: int = REFUSALS) -> None:
        self.tries: dict[tuple[str, str], int] = {}
        self._refusals = refusals
        for owner, name in ((os, "link"), (Path, "rename"), (Path, "unlink")):
            self._stand_before(monkeypatch, owner, name)

    def _stand_before(self, monkeypatch: pytest.MonkeyPatch, owner: object, name: str) -> None:
        real = getattr(owner, name)

        def guarded(path: Path, *others: object, **options: object) -> object:
            key = (name, str(path))
            self.tries[key] = self.tries.get(key, 0) + 1
            if ".new" in path.name and path.exists() and self.tries[key] <= self._refusals:
                raise PermissionError(13, "The process cannot access the file because it is being used")
            return real(path, *others, **options)

        monkeypatch.setattr(owner, name, guarded)


def test_a_virus_scanner_only_delays_the_creation_of_the_file(path, monkeypatch):
    scanner = Scanner(monkeypatch)
    monkeypatch.setattr(scanned_files.time, "sleep", lambda _: None)
    monkeypatch.setattr(scanned_files.sys, "platform", "win32")
    sqlite_file._create(path)
    monkeypatch.setattr(sys, "platform", "linux")
    assert max(scanner.tries.values()) == REFUSALS + 1
    assert [each.name for each in path.parent.iterdir()] == [path.name]
    SqliteStorage(path).close()


def test_a_file_that_stays_locked_is_reported_after_a_timeout(path, monkeypatch):
    Scanner(monkeypatch, refusals=10**9)
    monkeypatch.setattr(scanned_files, "RETRY_TIMEOUT_S", 0.05)
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(StorageFailed, match="cannot access the file"):
        SqliteStorage(path)
