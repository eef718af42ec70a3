"""The `SqliteStorage` file: exclusive locking, atomic creation, permissions, size limits and unusual paths."""

import gc
import os
import shutil
import signal
import stat
import subprocess
import sys
import threading
from contextlib import closing
from itertools import pairwise
from pathlib import PureWindowsPath
from unittest.mock import Mock
from urllib.parse import unquote, urlsplit

import psutil
import pytest

from failover.errors import Closed, StorageCorrupt, StorageFailed, StorageInUse, UsageError
from failover.ids import LogIndex, Term
from failover.raft.effects import HardState, Write
from failover.storage import sqlite_file
from failover.storage.file_location import file_system_name
from failover.storage.sqlite import CHUNK_SIZE, FREED_BYTES, SqliteStorage
from failover.storage.sqlite_file import uri_of

SECOND_PROCESS = """
import sys
from failover.errors import StorageInUse
from failover.storage.sqlite import SqliteStorage
try:
    SqliteStorage(sys.argv[1])
except StorageInUse as error:
    print(error)
"""


def in_second_process(path) -> str:
    command = [sys.executable, "-c", SECOND_PROCESS, str(path)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=os.getcwd())
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_a_second_process_fails_immediately_with_storage_in_use(path, samples):
    storage = SqliteStorage(path)
    storage.write(samples.append(1, 3))
    text = in_second_process(path)
    assert str(path) in text and "another process" in text
    assert storage._connection().execute("PRAGMA busy_timeout").fetchone() == (0,), "opening never waits"
    storage.write(samples.append(4, 4))
    storage.close()
    assert in_second_process(path) == ""


@pytest.mark.slow
def test_a_second_object_in_the_same_process_is_kept_out_and_does_not_break_the_lock(path, samples):
    """Closing any descriptor of a file releases all of the process's POSIX locks on that file."""
    storage = SqliteStorage(path)
    with pytest.raises(StorageInUse):
        SqliteStorage(path)
    assert "another process" in in_second_process(path)
    storage.write(samples.append(1, 1))
    storage.close()


def test_directories_are_created_and_the_file_is_owner_only(tmp_path):
    folder = "games #2?" if os.name == "posix" else "games #2"  # Windows does not allow "?" in names
    path = tmp_path / "player one" / folder / "50% ö.db"
    storage = SqliteStorage(path)
    assert sorted(os.listdir(path.parent)) == [
        "50% ö.db",
        *(["50% ö.db-lock"] if os.name == "posix" else []),
        "50% ö.db-wal",
    ]
    if os.name == "posix":
        for name in os.listdir(path.parent):
            assert stat.S_IMODE((path.parent / name).stat().st_mode) == 0o600
    storage.close()
    assert os.listdir(path.parent) == ["50% ö.db"]


def test_the_path_may_be_a_string(tmp_path, samples):
    storage = SqliteStorage(str(tmp_path / "game.db"))
    storage.write(samples.append(1, 1))
    storage.close()


def test_a_relative_path_survives_a_change_of_working_directory(tmp_path, samples, monkeypatch):
    monkeypatch.chdir(tmp_path)
    storage = SqliteStorage("game.db")
    monkeypatch.chdir("/")
    storage.write(samples.append(1, 1))
    storage.close()
    storage = SqliteStorage(tmp_path / "game.db")
    assert storage.load().entries == samples.entries(1, 1)
    storage.close()


def test_using_closed_storage_raises_closed(path, samples):
    storage = SqliteStorage(path)
    storage.close()
    for call in (storage.load, storage.identity, lambda: storage.write(samples.append(1, 1))):
        with pytest.raises(Closed):
            call()


def test_storage_can_be_used_from_different_threads_in_turn(path, samples):
    storage = SqliteStorage(path)
    for index in range(1, 4):
        thread = threading.Thread(target=storage.write, args=(samples.append(index, index),))
        thread.start()
        thread.join()
    assert storage.load().entries == samples.entries(1, 3)
    storage.close()


@pytest.mark.slow
def test_the_write_ahead_log_stays_bounded(path, samples):
    storage = SqliteStorage(path)
    log = path.with_name(path.name + "-wal")
    largest = 0
    for index in range(1, 201):
        storage.write((Write(index, entries=(samples.entry(index, 1, b"x" * 100_000),)),))
        largest = max(largest, log.stat().st_size)
    storage.close()
    assert largest < 6 * 1024 * 1024


@pytest.mark.slow
def test_space_freed_by_compaction_is_reused(path, samples):
    storage = SqliteStorage(path)
    for round_ in range(6):
        first = round_ * 100 + 1
        for index in range(first, first + 100):
            storage.write((Write(index, entries=(samples.entry(index, 1, b"x" * 10_000),)),))
        storage.save_snapshot(samples.meta(first + 99), [b"y" * 500_000], replaces_log=False)
        storage.write((Write(1, compact_to=LogIndex(first + 99)),))
    storage.close()
    # 9 MB were written, but at most 1 MB of entries and two snapshots of 0.5 MB were live at once.
    assert path.stat().st_size < 2_500_000


def rows_of_the_log(storage):
    return storage._connection().execute("SELECT min(log_index), count(*) FROM entry").fetchone()


@pytest.fixture
def compacted(path, samples):
    """Yield a storage file with 64 entries of 64 KiB, 60 of which have just been compacted."""
    storage = SqliteStorage(path)
    for index in range(1, 65):
        storage.write((Write(index, entries=(samples.entry(index, 1, b"x" * 65_536),)),))
    storage.save_snapshot(samples.meta(62), [b"y"], replaces_log=False)
    storage.write((Write(65, compact_to=LogIndex(60)),))
    yield storage
    storage.close()


def test_compacted_entries_are_deleted_incrementally(compacted, samples):
    """All members compact at the same index, so one large deletion would delay the next commit on all of them."""
    left = [rows_of_the_log(compacted)[1]]
    while rows_of_the_log(compacted)[0] <= 60:
        index = 65 + len(left) - 1
        compacted.write((Write(index, entries=(samples.entry(index),)),))
        left.append(rows_of_the_log(compacted)[1] - len(left))
    assert left[0] == 64 and left[-1] == 4
    assert max(before - after for before, after in pairwise(left)) <= FREED_BYTES // 65_536 + 1


@pytest.mark.parametrize("count", [1, 3, 4, 17, 128, 2 * 128 + 3 * 16 + 2 * 4 + 3])
def test_a_write_of_any_size_stores_each_entry_once(path, samples, count):
    entries = tuple(samples.entry(index, 1, b"%d" % index) for index in range(1, count + 1))
    with closing(SqliteStorage(path)) as storage:
        storage.write((Write(1, entries=entries),))
    with closing(SqliteStorage(path)) as storage:
        assert tuple(storage.load().entries) == entries


def test_a_large_write_deletes_more_compacted_entries_than_it_adds(compacted, samples):
    compacted.write((Write(1, entries=tuple(samples.entry(index, 1, b"x" * 65_536) for index in range(65, 75))),))
    assert rows_of_the_log(compacted) == (25, 74 - 24)


def test_compacted_entries_awaiting_deletion_are_not_loaded(compacted, path, samples):
    compacted.close()
    storage = SqliteStorage(path)
    assert [entry.index for entry in storage.load().entries] == [61, 62, 63, 64]
    assert rows_of_the_log(storage)[0] == 1
    for number in range(20):
        storage.set_note("a", b"b")
        storage.write((Write(number, HardState(Term(number + 1))),))
    assert rows_of_the_log(storage) == (61, 4)
    storage.close()


def test_a_received_snapshot_replaces_a_log_with_pending_deletions(compacted, path, samples):
    compacted.save_snapshot(samples.meta(100), [b"z"], replaces_log=True)
    compacted.write((Write(1, entries=samples.entries(101, 102)),))
    compacted.close()
    storage = SqliteStorage(path)
    assert [entry.index for entry in storage.load().entries] == [101, 102]
    storage.close()


@pytest.mark.slow
def test_chunks_of_an_unfinished_snapshot_are_removed_at_the_next_load(path, samples):
    storage = SqliteStorage(path)
    storage.write(samples.append(1, 3))
    storage.save_snapshot(samples.meta(2), [b"good" * 100_000], replaces_log=False)
    storage.snapshot_writer().add(b"x" * 2_000_000)
    storage.close()
    before = path.stat().st_size
    for index in range(4):
        storage = SqliteStorage(path)
        storage.load()
        assert b"".join(storage.read_snapshot()) == b"good" * 100_000
        if index < 3:
            storage.snapshot_writer().add(b"x" * 2_000_000)
        storage.close()
    assert path.stat().st_size <= before + 50_000


@pytest.mark.parametrize("suffix", ["-wal", "-journal"])
def test_a_leftover_journal_is_not_applied_to_a_new_file(path, suffix):
    left_over = path.with_name(path.name + suffix)
    left_over.write_bytes(b"something")
    with pytest.raises(StorageCorrupt, match="missing"):
        SqliteStorage(path)
    assert left_over.read_bytes() == b"something"
    assert not path.exists()


def test_a_directory_that_cannot_be_created_is_reported(tmp_path):
    (tmp_path / "file").write_text("no directory")
    with pytest.raises(StorageFailed, match="file"):
        SqliteStorage(tmp_path / "file" / "game.db")


def test_an_overlong_file_name_raises_a_one_line_error(tmp_path):
    with pytest.raises(StorageFailed) as caught:
        SqliteStorage(tmp_path / ("x" * 10_000))
    assert "\n" not in str(caught.value)


def test_snapshot_chunks_are_synced_periodically_and_other_writes_immediately(tmp_path, samples):
    """A chunk lost to a power failure does no harm, but a lost vote could elect two leaders."""
    storage = SqliteStorage(tmp_path / "game.db")
    connection, full, normal = storage._connection(), 2, 1
    level, levels = full, []

    def note(statement):
        nonlocal level
        if statement.startswith("PRAGMA synchronous ="):
            level = int(statement.split()[-1])
        elif statement == "COMMIT":
            levels.append(level)

    connection.set_trace_callback(note)
    storage.write(samples.append(1, 4))
    writer = storage.snapshot_writer()
    for number in range(8):
        writer.add(bytes([number]) * CHUNK_SIZE)
    writer.finish(samples.meta(3), replaces_log=False)
    connection.set_trace_callback(None)
    assert levels[0] == levels[-1] == full
    assert sorted(levels[1:-1]) == [normal] * 6 + [full] * 2
    assert connection.execute("PRAGMA synchronous").fetchone() == (full,)
    storage.close()


@pytest.mark.long
def test_two_hundred_thousand_small_writes_with_snapshots_leave_file_and_memory_flat(path, samples):
    """Mimics a game of several hours: small writes, with occasional snapshots and compaction."""
    storage = SqliteStorage(path)
    storage._connection().execute("PRAGMA synchronous = OFF")  # disk speed is irrelevant here
    sizes, held = [], []
    for number in range(1, 200_001):
        storage.write((Write(number, entries=(samples.entry(number, command=b"%0100d" % number),)),))
        if number % 5_000 == 0:
            storage.save_snapshot(samples.meta(number), [bytes(100_000)], replaces_log=False)
            storage.write((Write(number, compact_to=LogIndex(number - 1_000)),))
        if number % 20_000 == 0:
            log = path.with_name(path.name + "-wal")
            sizes.append(path.stat().st_size + log.stat().st_size)
            held.append(psutil.Process().memory_info().rss)
    assert max(sizes[1:]) <= 1.1 * sizes[1], sizes
    assert max(held[1:]) <= held[1] + 4 * 2**20, held
    storage.close()


OPENS_AND_FORKS = """
import os, sys, time
from failover.storage.sqlite import SqliteStorage
storage = SqliteStorage(sys.argv[1])
if os.fork() == 0:
    time.sleep(60)
print(os.getpgid(0), flush=True)
os._exit(1)
"""


@pytest.mark.slow
def test_the_lock_survives_when_the_game_reads_its_own_file(tmp_path):
    """Copying, zipping or hashing the file in this process closes a descriptor, which releases SQLite's own
    lock.
    """
    path = tmp_path / "a.db"
    with closing(SqliteStorage(path)):
        shutil.copy2(path, tmp_path / "copy.db")
        assert "another process" in in_second_process(path)
    assert in_second_process(path) == ""
    SqliteStorage(path).close()
    assert sorted(each.name for each in tmp_path.iterdir()) == ["a.db", "copy.db"]


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(os, "fork"), reason="this system does not fork")
def test_a_helper_process_that_outlives_the_game_does_not_keep_the_lock(tmp_path):
    path = tmp_path / "a.db"
    program = [sys.executable, "-c", OPENS_AND_FORKS, str(path)]
    with subprocess.Popen(program, stdout=subprocess.PIPE, text=True, start_new_session=True) as game:
        group = int(game.stdout.readline())
        try:
            assert in_second_process(path) == ""
        finally:
            os.killpg(group, signal.SIGKILL)


@pytest.mark.skipif(sys.platform == "win32", reason="Windows does not let an open file be deleted or moved")
@pytest.mark.parametrize("what", ["deleted", "moved", "replaced"])
def test_a_write_fails_if_the_file_was_deleted_moved_or_replaced(tmp_path, what):
    path, elsewhere = tmp_path / "a.db", tmp_path / "elsewhere.db"
    with closing(SqliteStorage(path)) as storage:
        storage.set_note("a", b"1")
        if what == "replaced":
            shutil.copy2(path, elsewhere)
            elsewhere.replace(path)
        elif what == "moved":
            path.rename(elsewhere)
        else:
            path.unlink()
        with pytest.raises(StorageFailed, match="deleted, moved or replaced"):
            storage.set_note("a", b"2")
        if what == "moved":
            elsewhere.rename(path)
            storage.set_note("a", b"3")
            assert storage.get_note("a") == b"3"


@pytest.mark.skipif(os.name != "posix", reason="file modes apply only on POSIX systems")
def test_opening_a_world_readable_file_makes_it_owner_only(tmp_path):
    path = tmp_path / "a.db"
    SqliteStorage(path).close()
    path.chmod(0o644)
    SqliteStorage(path).close()
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_a_file_opens_even_if_its_mode_cannot_be_changed(tmp_path, monkeypatch):
    """The file systems on USB sticks often do not support modes."""
    path = tmp_path / "a.db"
    SqliteStorage(path).close()
    path.chmod(0o644)

    def refuse(*_):
        raise PermissionError(1, "Operation not permitted")

    monkeypatch.setattr("pathlib.Path.chmod", refuse)
    SqliteStorage(path).close()


@pytest.mark.parametrize(
    ("path", "as_sqlite_takes_it"),
    [
        (r"C:\Users\Zoë 100%\save#1\game.db", "/C:/Users/Zoë 100%/save#1/game.db"),
        (r"\\server\homes\Zoë #1\game.db", "//server/homes/Zoë #1/game.db"),
        (r"\\?\C:\Users\ada\game.db", "//?/C:/Users/ada/game.db"),
    ],
)
@pytest.mark.filterwarnings("ignore:pathlib.PurePath.as_uri:DeprecationWarning")  # the library passes a Path
def test_the_server_of_a_unc_path_goes_in_the_uri_path(path, as_sqlite_takes_it):
    """SQLite rejects a URI with an authority, and that error would be reported as corruption."""
    uri = urlsplit(uri_of(PureWindowsPath(path)))
    assert (uri.netloc, unquote(uri.path)) == ("", as_sqlite_takes_it)


def test_a_file_that_another_process_creates_first_is_opened_and_not_replaced(path, monkeypatch, samples):
    link = os.link

    def lose_the_race(source, target):
        monkeypatch.setattr(os, "link", link)
        with closing(SqliteStorage(path)) as winner:
            winner.found(samples.identity, samples.hard_state)
        link(source, target)

    monkeypatch.setattr(os, "link", lose_the_race)
    with closing(SqliteStorage(path)) as storage:
        assert storage.identity() == samples.identity
    assert os.listdir(path.parent) == [path.name]


def test_an_interrupted_connection_releases_the_lock(path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sqlite_file.LockedConnection, "__init__", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            SqliteStorage(path)
    SqliteStorage(path).close()


def test_a_file_system_without_a_write_ahead_log_is_refused(path, monkeypatch):
    """SQLite silently keeps the previous journal mode on such a file system."""
    monkeypatch.setattr(sqlite_file, "_PRAGMAS", (dict(sqlite_file._PRAGMAS) | {"journal_mode": "DELETE"}).items())
    with pytest.raises(StorageFailed, match="use a local disk"):
        SqliteStorage(path)


def test_a_file_is_created_where_directories_cannot_be_synced_or_mounts_listed(path, monkeypatch, samples):
    monkeypatch.delattr(os, "O_DIRECTORY", raising=False)
    monkeypatch.setattr(psutil, "disk_partitions", Mock(side_effect=PermissionError))
    assert file_system_name(path) == ""
    with closing(SqliteStorage(path)) as storage:
        storage.found(samples.identity, samples.hard_state)
    with closing(SqliteStorage(path)) as storage:
        assert storage.identity() == samples.identity


def test_loading_does_not_enable_a_garbage_collector_that_the_game_has_disabled(path):
    gc.disable()
    try:
        with closing(SqliteStorage(path)) as storage:
            storage.load()
        assert not gc.isenabled()
    finally:
        gc.enable()


def test_a_snapshot_is_abandoned_if_only_a_part_of_a_chunk_was_stored(path, monkeypatch, samples):
    """A retry of that chunk would store its first part twice."""
    with closing(SqliteStorage(path)) as storage:
        storage.save_snapshot(samples.meta(1), [b"old"], replaces_log=True)
        writer = storage.snapshot_writer()
        with monkeypatch.context() as patch:
            patch.setattr(storage, "_add_chunk", Mock(side_effect=[None, StorageFailed("the disk is full")]))
            with pytest.raises(StorageFailed, match="full"):
                writer.add(bytes(2 * CHUNK_SIZE))
        with pytest.raises(StorageFailed):
            writer.add(bytes(2 * CHUNK_SIZE))
        assert b"".join(storage.read_snapshot()) == b"old"


@pytest.mark.parametrize(
    ("created_with", "opened_with", "checkpoint_pages"), [(4096, 512, 1000), (512, 4096, 2048)]
)
def test_an_existing_file_keeps_its_page_size(path, samples, created_with, opened_with, checkpoint_pages):
    with closing(SqliteStorage(path, page_size=created_with)) as storage:
        storage.write(samples.append(1, 3))
    with closing(SqliteStorage(path, page_size=opened_with)) as storage:
        assert storage.load().entries == samples.entries(1, 3)
        assert storage._connection().execute("PRAGMA page_size").fetchone() == (created_with,)
        assert storage._connection().execute("PRAGMA wal_autocheckpoint").fetchone() == (checkpoint_pages,)


@pytest.mark.parametrize("page_size", [0, 256, 1000, 2**17, -512, 512.0, "512"])
def test_an_invalid_page_size_is_refused_before_a_file_is_created(path, page_size):
    with pytest.raises(UsageError, match="page_size must be a power of two"):
        SqliteStorage(path, page_size=page_size)
    assert not path.exists()
