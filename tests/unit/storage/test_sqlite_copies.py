"""A copy of a storage file on the same computer is detected on opening. A file that may have been moved is
accepted.
"""

import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from failover.errors import StorageCopied
from failover.storage import file_location as place
from failover.storage.file_location import (
    STABLE_INODE_FILE_SYSTEMS,
    file_system_name,
    location_of,
    pack_location,
    unpack_location_untrusted,
)
from failover.storage.inspection import inspect_storage
from failover.storage.machine_id import machine_id
from failover.storage.sqlite import SqliteStorage


def one_machine() -> bytes:
    return b"this machine"


def another_machine() -> bytes:
    return b"another machine"


def open_here(path: Path) -> SqliteStorage:
    return SqliteStorage(path, machine=one_machine)


@pytest.fixture
def original(path, samples, monkeypatch):
    """Return the path of a closed storage file, on a file system that appears to have stable inode numbers."""
    monkeypatch.setattr(place, "file_system_name", lambda path: "ext4")
    storage = open_here(path)
    storage.found(samples.identity, samples.hard_state)
    storage.write(samples.append(1, 10))
    storage.close()
    return path


def refused(path: Path) -> str:
    """Check that opening `path` fails without modifying it, and return the error message."""
    before = path.read_bytes()
    with pytest.raises(StorageCopied) as caught:
        open_here(path)
    assert path.read_bytes() == before and "\n" not in str(caught.value) and str(path) in str(caught.value)
    return str(caught.value)


def test_a_copy_of_a_closed_file_is_rejected_with_a_remedy(original):
    copy = original.with_name("copy.db")
    shutil.copy2(original, copy)
    assert "join again as a new member, with a new storage file" in refused(copy)
    open_here(original).close()


def test_a_copy_of_an_open_file_without_its_write_ahead_log_is_rejected(original, samples):
    storage = open_here(original)
    storage.write(samples.append(11, 20))
    copy = original.with_name("copy.db")
    shutil.copyfile(original, copy)
    refused(copy)
    storage.close()


def test_a_copy_of_an_open_file_with_its_write_ahead_log_is_rejected(original, samples):
    storage = open_here(original)
    storage.write(samples.append(11, 20))
    for suffix in ("", "-wal"):
        shutil.copyfile(f"{original}{suffix}", f"{original}.copy{suffix}")
    with pytest.raises(StorageCopied):
        open_here(original.with_name(original.name + ".copy"))
    storage.close()


def test_a_new_file_records_its_location_before_its_identity(path, samples, monkeypatch):
    """Even after a crash, any copy of the file that has an identity also has the location record."""
    monkeypatch.setattr(place, "file_system_name", lambda path: "ext4")
    storage = open_here(path)
    storage.found(samples.identity, samples.hard_state)
    with closing(sqlite3.connect(f"file:{path}?mode=ro&immutable=1", uri=True)) as alone:
        names = {name for (name,) in alone.execute("SELECT name FROM record")}
    assert names == {"place"}, "the location must be in the main file, not only in the write-ahead log"
    storage.close()


def test_a_backup_restored_in_place_is_accepted(original, samples):
    """This case cannot be detected locally. The peers detect it instead."""
    backup = original.read_bytes()
    storage = open_here(original)
    storage.write(samples.append(11, 20))
    storage.close()
    original.write_bytes(backup)
    open_here(original).close()


def test_a_moved_or_renamed_file_is_accepted(original):
    elsewhere = original.parent / "somewhere" / "else.db"
    elsewhere.parent.mkdir()
    original.rename(elsewhere)
    open_here(elsewhere).close()


def test_a_copy_on_another_computer_is_accepted_and_records_its_new_location(original):
    copy = original.with_name("copy.db")
    shutil.copyfile(original, copy)
    SqliteStorage(copy, machine=another_machine).close()
    second = original.with_name("second.db")
    shutil.copyfile(copy, second)
    with pytest.raises(StorageCopied):
        SqliteStorage(second, machine=another_machine)


@pytest.mark.parametrize("change", ["device", "file_system"])
def test_a_copy_on_another_file_system_is_accepted(original, monkeypatch, change):
    copy = original.with_name("copy.db")
    shutil.copyfile(original, copy)
    real = location_of

    def elsewhere(path, machine, salt):
        found = real(path, machine, salt)
        return replace(found, **{change: getattr(found, change) + 1})

    monkeypatch.setattr("failover.storage.sqlite.location_of", elsewhere)
    open_here(copy).close()


@pytest.mark.parametrize("kind", ["vfat", "fuse.sshfs", "overlay", "cifs", "9p", ""])
def test_a_copy_is_accepted_without_stable_inode_numbers(original, monkeypatch, kind):
    copy = original.with_name("copy.db")
    shutil.copyfile(original, copy)
    monkeypatch.setattr(place, "file_system_name", lambda path: kind)
    open_here(copy).close()


def test_a_copy_is_accepted_without_a_machine_id(original):
    copy = original.with_name("copy.db")
    shutil.copyfile(original, copy)
    SqliteStorage(copy, machine=lambda: None).close()


def test_the_file_does_not_reveal_the_machine_id(path):
    found = b"the id of this machine"
    for name in ("a.db", "b.db"):
        SqliteStorage(path.with_name(name), machine=lambda: found).close()
    content = [path.with_name(name).read_bytes() for name in ("a.db", "b.db")]
    assert not any(found in each or found.hex().encode() in each for each in content)
    first, second = (location_of(path.with_name(name), found) for name in ("a.db", "b.db"))
    assert first.machine != second.machine, "two files must not be linkable to one computer"


@pytest.mark.slow
def test_a_copy_made_with_the_system_copy_command_is_rejected(path, samples, require):
    require(machine_id() is not None, "this computer has no machine id")
    require(file_system_name(path.parent) in STABLE_INODE_FILE_SYSTEMS, "inode numbers are not stable here")
    storage = SqliteStorage(path)
    storage.found(samples.identity, samples.hard_state)
    storage.close()
    copy = path.with_name("copy.db")
    program = ["cmd", "/c", "copy"] if sys.platform == "win32" else ["cp", "-p"]
    subprocess.run([*program, path, copy], check=True)
    script = "import sys; from failover.storage.sqlite import SqliteStorage; SqliteStorage(sys.argv[1])"
    ran = subprocess.run([sys.executable, "-c", script, copy], capture_output=True, text=True, check=False)
    assert ran.returncode == 1 and "StorageCopied" in ran.stderr.splitlines()[-1]
    os.replace(copy, path)  # the copy has the original's name but still a different inode
    with pytest.raises(StorageCopied):
        SqliteStorage(path)


def test_inspection_reports_whether_the_file_is_a_copy(path, samples):
    storage = SqliteStorage(path)
    storage.found(samples.identity, samples.hard_state)
    storage.set_note("met", b"")
    storage.close()
    assert inspect_storage(path).place == "here" and inspect_storage(path).notes == {"met": b""}
    copy = path.with_name("copy.db")
    shutil.copyfile(path, copy)
    if file_system_name(path.parent) in STABLE_INODE_FILE_SYSTEMS:
        assert inspect_storage(copy).place == ("copied" if machine_id() is not None else "elsewhere")
    else:  # without inode numbers, a copy on the same file system looks like the original
        assert inspect_storage(copy).place == "here"


def test_a_file_location_round_trips(path):
    path.write_bytes(b"")
    found = replace(location_of(path, b"x"), file=2**127, device=2**64 - 1)
    assert unpack_location_untrusted(pack_location(found)) == found
