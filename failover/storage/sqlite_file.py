"""Creates and opens SQLite storage files with exclusive access and durable commits, and translates SQLite errors.

A file is validated before anything is written to it, so a damaged file or another program's database is never
modified.
"""

import os
import secrets
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path, PurePath

from failover.errors import FailoverError, StorageCorrupt, StorageFailed, StorageInUse
from failover.storage.drive_cache import flush_after_commit, is_apple_build
from failover.storage.file_lock import FileLock
from failover.storage.scanned_files import retry_if_locked

APPLICATION_ID = 0x464F5652
"""The ASCII bytes "FOVR" in the SQLite header, which distinguish storage files from other programs' databases."""

FORMAT_VERSION = 1
"""The version of the schema below, stored as SQLite's `user_version`."""

PAGE_SIZE = 4096
CHECKPOINT_PAGES_MIN = 1000
CHECKPOINT_SIZE_MIN = 1024 * 1024
"""SQLite copies the write-ahead log into the main file (a checkpoint) once the log has reached both limits.

No other connection can block a checkpoint, so the write-ahead log stays small.
"""

QUICK_CHECK_SIZE_MAX = 64 * 1024 * 1024
"""Files up to this size, in bytes, are verified with `PRAGMA quick_check` when they are opened.

The check takes 1.5 ms per MiB even if the operating system has cached the file, so it would noticeably slow down
opening a larger file. Larger files rely on the row checksums, which are verified on every read.
"""

_SCHEMA = f"""
BEGIN IMMEDIATE;
PRAGMA application_id = {APPLICATION_ID};
PRAGMA user_version = {FORMAT_VERSION};
CREATE TABLE entry (
    log_index INTEGER PRIMARY KEY, term INTEGER NOT NULL, command BLOB NOT NULL, membership BLOB,
    checksum INTEGER NOT NULL);
CREATE TABLE chunk (number INTEGER PRIMARY KEY, data BLOB NOT NULL, checksum INTEGER NOT NULL);
CREATE TABLE record (name TEXT PRIMARY KEY, sealed BLOB NOT NULL) WITHOUT ROWID;
COMMIT;
"""

_PRAGMAS = (
    # Hold the lock until the connection closes, so that no other process can write between transactions. This also
    # keeps the write-ahead log's index in private memory, with no -shm file or shared mapping.
    ("locking_mode", "EXCLUSIVE"),
    # In WAL mode, a commit is a single append to the write-ahead log. With the default rollback journal, a commit
    # needs three disk syncs.
    ("journal_mode", "WAL"),
    # Sync to disk on every commit. With the setting NORMAL, a power failure could undo a stored Raft vote.
    ("synchronous", "FULL"),
    # On macOS, a plain fsync leaves the data in the drive's cache. The next two pragmas make SQLite flush that
    # cache. They have no effect on other systems. Apple's build of SQLite does not flush the cache even with these
    # pragmas; see `drive_cache`.
    ("fullfsync", "ON"),
    ("checkpoint_fullfsync", "ON"),
    # If a very large transaction grows the write-ahead log beyond 16 MiB, SQLite shrinks the log back to that size
    # after the next checkpoint.
    ("journal_size_limit", str(16 * 1024 * 1024)),
    # Detect damaged pages as they are read.
    ("cell_size_check", "ON"),
    # Do not let an untrusted schema call functions with side effects.
    ("trusted_schema", "OFF"),
    # Disable memory-mapped reads, because with them an I/O error would kill the process with SIGBUS.
    ("mmap_size", "0"),
    # Keep any temporary tables in memory, not in a directory that other users can read.
    ("temp_store", "MEMORY"),
)

_MOVE_AWAY = "move it elsewhere and join again as a new member (the file was not modified)"

# SQLite's primary result codes (https://www.sqlite.org/rescode.html), grouped by the exception that they map to.
_IN_USE = {sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED}
_FAILED = {
    sqlite3.SQLITE_FULL: "the disk is full; free some space to continue",
    sqlite3.SQLITE_READONLY: "the file or its directory is read-only; make it writable",
    sqlite3.SQLITE_IOERR: "disk I/O error; check the disk, or move the game to another one",
    sqlite3.SQLITE_CANTOPEN: "cannot open or create the file; check the directory and its permissions",
    sqlite3.SQLITE_PERM: "permission denied; check the permissions of the file and its directory",
    sqlite3.SQLITE_AUTH: "permission denied; check the permissions of the file and its directory",
    sqlite3.SQLITE_NOMEM: "out of memory",
    sqlite3.SQLITE_INTERRUPT: "the call was interrupted",
}
_SHORT_READ = 522  # SQLITE_IOERR_SHORT_READ: the file ends in the middle of a page, so it is corrupt


def corrupt(path: Path, found: str) -> StorageCorrupt:
    """Return a StorageCorrupt error with advice on how to recover. `found` describes the problem."""
    return StorageCorrupt(f"{path}: {found}; if this is your game's storage file, {_MOVE_AWAY}")


@contextmanager
def translate_errors(path: Path) -> Iterator[None]:
    """Convert SQLite and OS errors in the block to StorageInUse, StorageFailed or StorageCorrupt."""
    try:
        yield
    except sqlite3.Error as error:
        raise _translate(path, error) from error
    except OSError as error:
        raise StorageFailed(f"{path}: {error.strerror or error}") from error


def _translate(path: Path, error: sqlite3.Error) -> FailoverError:
    # Errors that Python's sqlite3 module raises itself have no SQLite error code.
    code = getattr(error, "sqlite_errorcode", None)
    primary = None if code is None else code & 0xFF
    if primary in _IN_USE:
        return StorageInUse(f"{path} is open in another process; close it there, or use another file")
    if primary in _FAILED and code != _SHORT_READ:
        return StorageFailed(f"{path}: {_FAILED[primary]} ({error})")
    return corrupt(path, f"the file is damaged ({error})")


class LockedConnection(sqlite3.Connection):
    """A SQLite connection that also owns a `FileLock`."""

    lock: FileLock
    flushes_drive = False
    """True if this connection must flush the drive's cache after each commit, because SQLite does not.

    See the `drive_cache` module.
    """

    def commit_durably(self) -> None:
        """Commit the transaction, then flush the drive's cache if this build of SQLite does not do that itself."""
        self.execute("COMMIT")
        if self.flushes_drive and self.lock.descriptor is not None:
            flush_after_commit(self, self.lock.descriptor)

    def close(self) -> None:
        """Close the connection, then release the file lock."""
        super().close()
        self.lock.release()


def open_exclusive(path: Path, page_size: int = PAGE_SIZE) -> LockedConnection:
    """Open and lock the storage file at `path`. If it does not exist, create it with pages of `page_size` bytes.

    Raises:
        StorageInUse: the file is already open, in this process or another. The call does not wait.
        StorageCorrupt: the file is damaged or was not written by this library.
        StorageFailed: the operating system reported an error.
    """
    with translate_errors(path):
        if not path.exists():
            _create(path, page_size)
        check_is_ours(path)
        # Check for write access here. Otherwise, SQLite would silently open the file read-only, and fail later
        # with a vague "disk I/O error".
        if not (os.access(path, os.W_OK) and os.access(path.parent, os.W_OK)):
            raise StorageFailed(f"{path}: {_FAILED[sqlite3.SQLITE_READONLY]}")
        # The file holds the private key, so other users must not have access.
        if os.name == "posix" and path.stat().st_mode & 0o077:
            # Chmod fails if the file system has no permissions or another user owns the file.
            with suppress(OSError):
                path.chmod(0o600)
        lock = FileLock(path)
        try:
            connection = _connect(path, "mode=rw", LockedConnection)
        except BaseException:
            lock.release()
            raise
        assert isinstance(connection, LockedConnection)
        connection.lock = lock
        try:
            # This call sets the exclusive locking mode, and must come before any query. In the default locking
            # mode, any SELECT would memory-map a shared-memory (-shm) file, because recent versions of SQLite read
            # the schema for every SELECT. Windows would then refuse to delete the mapped file.
            _lock_and_check(path, connection)
            connection.flushes_drive = is_apple_build(connection)
        except BaseException:
            connection.close()
            raise
        return connection


def open_read_only(path: Path) -> sqlite3.Connection:
    """Open an existing storage file read-only. Raises the same exceptions as `open_exclusive`."""
    with translate_errors(path):
        if not path.exists():
            raise StorageFailed(f"{path}: there is no such file")
        check_is_ours(path)
        # If there is no write-ahead log, open the file as `immutable`, so that SQLite creates no auxiliary files.
        # If there is a write-ahead log, SQLite must read it, because a crash may have left committed data there. A
        # file that is in use also has a write-ahead log. Such a file is locked, so the first read fails.
        left_over = path.with_name(path.name + "-wal").exists()
        connection = _connect(path, "mode=ro" if left_over else "mode=ro&immutable=1")
        try:
            _check_version(path, connection)
        except BaseException:
            connection.close()
            raise
        return connection


def check_is_ours(path: Path) -> None:
    """Raise StorageCorrupt if this library did not write the file. The file is never modified.

    The file is read through an `immutable` SQLite connection, which takes no locks and creates no files. A plain
    `open` would be unsafe: on POSIX, closing any descriptor for a file releases all of the process's locks on that
    file (https://www.sqlite.org/howtocorrupt.html, section 2.2).
    """
    if path.is_dir():
        raise StorageCorrupt(f"{path} is a directory; the storage path must name a file")
    if not path.is_file():
        raise StorageCorrupt(f"{path} is not a regular file; choose another path")
    # This library creates files atomically, so it cannot have left an empty file behind.
    if path.stat().st_size == 0:
        raise corrupt(path, "the file is empty: either it is not a storage file, or the disk lost its contents")
    with closing(_connect(path, "mode=ro&immutable=1")) as connection:
        try:
            found = connection.execute("PRAGMA application_id").fetchone()[0]
        except sqlite3.DatabaseError as error:
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_CORRUPT:
                # The file can appear corrupt while another process is writing to it. It is checked again after it
                # has been locked.
                return
            raise
    if found != APPLICATION_ID:
        raise corrupt(path, "the file is another program's database")


def uri_of(path: PurePath) -> str:
    r"""Return a `file:` URI for an absolute path, in a form that SQLite accepts.

    SQLite rejects a URI with a server name in its authority (host) part, which `as_uri` produces for a Windows
    share such as \\server\homes. This function moves the server name into the URI's path instead. See
    https://www.sqlite.org/uri.html, section 3.1.
    """
    uri = path.as_uri()
    return uri if uri.startswith("file:///") else "file:////" + uri.removeprefix("file://")


def _connect(path: Path, options: str, kind: type[sqlite3.Connection] = sqlite3.Connection) -> sqlite3.Connection:
    return sqlite3.connect(
        f"{uri_of(path.absolute())}?{options}",
        uri=True,
        factory=kind,
        timeout=0,  # fail immediately if the file is locked
        isolation_level=None,  # no implicit transactions
        check_same_thread=False,  # `Storage` calls come from different threads, one at a time
    )


def _set_pragmas(connection: sqlite3.Connection) -> None:
    for name, value in _PRAGMAS:
        # Some pragmas do not commit until their result has been read, so fetch the result. Otherwise, the commit
        # would happen in the cursor's destructor, which ignores errors such as a full disk.
        connection.execute(f"PRAGMA {name} = {value}").fetchall()


def _lock_and_check(path: Path, connection: sqlite3.Connection) -> None:
    _set_pragmas(connection)
    connection.execute("BEGIN IMMEDIATE")
    connection.execute("COMMIT")
    _check_version(path, connection)
    (page_size,) = connection.execute("PRAGMA page_size").fetchone()
    checkpoint_pages = max(CHECKPOINT_PAGES_MIN, CHECKPOINT_SIZE_MIN // page_size)
    connection.execute(f"PRAGMA wal_autocheckpoint = {checkpoint_pages}").fetchall()
    mode = connection.execute("PRAGMA journal_mode").fetchone()[0]
    if mode != "wal":
        raise StorageFailed(
            f"{path}: this file system does not support SQLite's write-ahead log (journal mode is {mode}); use "
            "a local disk"
        )
    if path.stat().st_size <= QUICK_CHECK_SIZE_MAX:
        verdict = connection.execute("PRAGMA quick_check(1)").fetchone()[0]
        if verdict != "ok":
            raise corrupt(path, f"the file is damaged ({' '.join(verdict.split())})")
    # Delete SQLite's shared-memory (-shm) file, which `inspect_storage` can leave behind after a crash. No other
    # connection can be using the -shm file, because this connection holds the exclusive lock.
    retry_if_locked(partial(path.with_name(path.name + "-shm").unlink, missing_ok=True))


def _check_version(path: Path, connection: sqlite3.Connection) -> None:
    version = connection.execute("PRAGMA user_version").fetchone()[0]
    if version > FORMAT_VERSION:
        raise StorageCorrupt(
            f"{path}: the file was written by a newer version of this library (format {version}); update the game"
        )
    if version != FORMAT_VERSION:
        raise corrupt(path, f"the file has an unknown storage format version ({version})")
    tables = {row[0] for row in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
    if tables != {"entry", "chunk", "record"}:
        raise corrupt(path, "the file does not have the expected tables")


def _create(path: Path, page_size: int = PAGE_SIZE) -> None:
    """Create an empty storage file atomically: build it under a temporary name, then link it to `path`."""
    for suffix in ("-wal", "-journal"):
        left_over = path.with_name(path.name + suffix)
        if left_over.exists():  # SQLite would apply this leftover journal to the new file
            raise corrupt(left_over, f"this SQLite journal was left behind by a missing storage file, {path.name}")
    new_directories = [parent for parent in path.parents if not parent.exists()]
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_name(f"{path.name}.{secrets.token_hex(4)}.new")
    try:
        # Only the owner may read the file, because it holds the private key. SQLite gives its write-ahead log the
        # same mode. Windows ignores the mode, and the directory's permissions apply instead.
        os.close(os.open(temporary, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600))
        with closing(_connect(temporary, "mode=rw")) as connection:
            connection.execute(
                f"PRAGMA page_size = {page_size:d}"
            )  # it cannot change once the file is in WAL mode
            _set_pragmas(connection)
            connection.executescript(_SCHEMA)
        try:
            _link_into_place(temporary, path)
        except FileExistsError:
            return  # another process created `path` first, so the caller opens that file instead
    finally:
        for suffix in ("", "-wal", "-journal"):
            retry_if_locked(partial(temporary.with_name(temporary.name + suffix).unlink, missing_ok=True))
    for directory in [path.parent, *(parent.parent for parent in new_directories)]:
        sync_directory(directory)


def _link_into_place(temporary: Path, path: Path) -> None:
    try:
        # Use a hard link because, unlike a POSIX rename, it never replaces a file that another process has created
        # in the meantime.
        retry_if_locked(partial(os.link, temporary, path))
    except FileExistsError:
        raise
    except OSError:  # the file system does not support hard links
        retry_if_locked(partial(temporary.rename, path))


def sync_directory(directory: Path) -> None:
    """Sync a directory to disk, so that newly created files in it survive a power failure.

    Syncing a new file does not make its directory entry durable.
    """
    if not hasattr(os, "O_DIRECTORY"):
        return  # Windows cannot sync a directory, and NTFS journals directory changes anyway
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
