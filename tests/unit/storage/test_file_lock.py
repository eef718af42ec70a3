"""The lock file in races with other processes, and on systems that have no `flock`."""

import errno
import runpy
import sys
from unittest.mock import Mock

import pytest

from failover.errors import StorageInUse
from failover.storage import drive_cache, file_lock
from failover.storage.file_lock import FileLock

fcntl = pytest.importorskip("fcntl", reason="Windows uses no lock file")


def test_a_lock_that_is_released_while_another_is_being_taken_has_one_new_holder(path, monkeypatch):
    first = FileLock(path)
    flock = fcntl.flock

    def release_and_lock(descriptor, operation):
        first.release()  # deletes the file that the second holder has just opened
        flock(descriptor, operation)

    monkeypatch.setattr(fcntl, "flock", release_and_lock)
    second = FileLock(path)
    with pytest.raises(StorageInUse):
        FileLock(path)
    second.release()


def test_releasing_a_deleted_lock_leaves_its_replacement_alone(path):
    first = FileLock(path)
    path.with_name("game.db-lock").unlink()
    second = FileLock(path)
    first.release()
    with pytest.raises(StorageInUse):
        FileLock(path)
    second.release()


def test_a_file_system_without_flock_can_still_be_used(path, monkeypatch):
    monkeypatch.setattr(fcntl, "flock", Mock(side_effect=OSError(errno.ENOLCK, "No locks available")))
    lock = FileLock(path)
    assert lock.descriptor is not None
    lock.release()


def test_windows_needs_neither_fcntl_nor_a_lock_file(path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "win32")
        patch.setitem(sys.modules, "fcntl", None)  # importing it now fails
        runpy.run_path(drive_cache.__file__)
        lock = runpy.run_path(file_lock.__file__)["FileLock"](path)
    assert lock.descriptor is None
    assert list(path.parent.iterdir()) == []
