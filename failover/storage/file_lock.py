"""A separate lock file that keeps other processes from opening a storage file.

SQLite's own lock is not enough. On POSIX, a process loses that lock when it closes any descriptor for the storage
file (https://www.sqlite.org/howtocorrupt.html, section 2.2). For example, a game loses the lock when it copies or
zips its own directory. A second process could then run as the same member, and the two processes would corrupt the
file.
"""

import os
import sys
from contextlib import suppress
from pathlib import Path

from failover import inherited_files
from failover.errors import StorageInUse

if sys.platform != "win32":
    import fcntl


class FileLock:
    """An exclusive lock on a storage file, held from construction until `release` or process exit.

    On Windows, this class does nothing. SQLite's own lock is enough there, because it belongs to SQLite's file
    handle rather than to the whole process.

    Raises:
        StorageInUse: Another process, or another `FileLock` in this process, holds the lock.
    """

    def __init__(self, path: Path) -> None:
        self._path = _lock_file(path)
        self._descriptor: int | None = None
        if sys.platform == "win32":
            return
        while self._descriptor is None:
            descriptor = os.open(self._path, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
            try:
                if not _lock(descriptor):
                    raise StorageInUse(f"{path} is open in another process; close it there, or use another file")
                # The previous holder deletes the lock file when it releases the lock. If that happened after we
                # opened the file, we have locked a deleted file and must retry.
                if _is_at(descriptor, self._path):
                    self._descriptor = descriptor
                    inherited_files.close_on_fork(descriptor)
            finally:
                if self._descriptor is None:
                    os.close(descriptor)

    @property
    def descriptor(self) -> int | None:
        """The lock file's descriptor; None on Windows and after `release`."""
        return self._descriptor

    def release(self) -> None:
        """Release the lock and delete the lock file. Idempotent."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            if _is_at(descriptor, self._path):
                with suppress(OSError):
                    self._path.unlink()
            inherited_files.unregister(descriptor)
            os.close(descriptor)


def is_locked(path: Path) -> bool:
    """Return whether a process has a storage file open. This creates no file, and changes no timestamp.

    A process that opens the storage during the few microseconds of the check can get `StorageInUse`.
    """
    try:
        if sys.platform == "win32":
            path.rename(path)  # Windows refuses this while SQLite has the file open
        else:
            with _lock_file(path).open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError | PermissionError)
    return False


def _lock_file(path: Path) -> Path:
    return path.absolute().with_name(f"{path.name}-lock")


if sys.platform != "win32":

    def _lock(descriptor: int) -> bool:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
        except OSError:
            pass  # the file system does not support flock, so rely on SQLite's lock
        return True


def _is_at(descriptor: int, path: Path) -> bool:
    try:
        return os.path.samestat(os.fstat(descriptor), path.stat())
    except OSError:
        return False
