"""Detects copied storage files by recording the file's computer, file system and inode inside the file.

A file is rejected only if it is certainly a copy: it is on the same computer and file system as recorded, but has
a different inode. Moving a file within a file system keeps its inode. On another computer, another file system, or
one without stable inodes, a move cannot be distinguished from a copy. The member then starts, and its peers detect
a copy from the incarnation numbers that they have seen.
"""

from __future__ import annotations

import os
import secrets
import sys
from hashlib import blake2s
from pathlib import Path
from struct import Struct

import psutil

from failover.errors import MalformedBytes
from failover.ids import immutable

_SALT_SIZE, _HASH_SIZE = 16, 16
_UNKNOWN = bytes(_HASH_SIZE)
_LOCATION = Struct(f">{_SALT_SIZE}s{_HASH_SIZE}sQQ16s")
_MASK = 2**64 - 1

STABLE_INODE_FILE_SYSTEMS = frozenset({
    "ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "jfs", "zfs", "bcachefs", "apfs", "hfs", "ntfs", "refs",
})  # fmt: skip
"""File systems whose inode numbers are stable and unique. FAT and FUSE assign new numbers on each mount, overlay
file systems sometimes do, and network shares depend on the server.
"""


@immutable
class FileLocation:
    """Identifies a file and the computer that holds it, without revealing the computer's id."""

    salt: bytes
    machine: bytes
    """A salted hash of the computer's id; all zeros if it has none."""
    device: int
    file_system: int
    """The file system's id (`f_fsid`). Unlike it, `device` (`st_dev`) may change on reboot."""
    file: int
    """The inode number; 0 if the file system has no stable inode numbers."""

    def is_copy_of(self, recorded: FileLocation) -> bool:
        """Return whether this is certainly a different file from the one whose location `noted` recorded."""
        is_known = _UNKNOWN not in (self.machine, recorded.machine) and 0 not in (self.file, recorded.file)
        is_same_disk = (self.machine, self.device, self.file_system) == (
            recorded.machine,
            recorded.device,
            recorded.file_system,
        )
        return is_known and is_same_disk and self.file != recorded.file


def location_of(path: Path, machine: bytes | None, salt: bytes | None = None) -> FileLocation:
    """Return the current location of a file.

    Args:
        path: the file, which must exist.
        machine: the computer's id, or None if it has none.
        salt: the salt of the location that the result will be compared with; None generates a new salt.
    """
    salt = secrets.token_bytes(_SALT_SIZE) if salt is None else salt
    hashed = _UNKNOWN if machine is None else blake2s(machine, key=salt, digest_size=_HASH_SIZE).digest()
    found = path.stat()
    file = found.st_ino if file_system_name(path) in STABLE_INODE_FILE_SYSTEMS else 0
    disk = os.statvfs(path).f_fsid & _MASK if sys.platform != "win32" else 0
    return FileLocation(salt, hashed, found.st_dev & _MASK, disk, file)


def file_system_name(path: Path) -> str:
    """Return the type of the file system that contains `path`, such as "ext4", or "" if it is unknown."""
    real = Path(os.path.realpath(path))
    best, name = -1, ""
    try:
        for mounted in psutil.disk_partitions(all=sys.platform == "linux"):
            depth = len(Path(mounted.mountpoint).parts)
            if depth >= best and real.is_relative_to(mounted.mountpoint):  # a later mount hides earlier ones
                best, name = depth, mounted.fstype.lower()
    except (OSError, psutil.Error):
        return ""
    return name


def pack_location(location: FileLocation) -> bytes:
    """Encode a location as its salt, computer hash, device, file system id and 16-byte inode number."""
    number = location.file.to_bytes(16, "big")
    return _LOCATION.pack(location.salt, location.machine, location.device, location.file_system, number)


def unpack_location_untrusted(data: bytes) -> FileLocation:
    if len(data) != _LOCATION.size:
        raise MalformedBytes("file location has the wrong length")
    salt, machine, device, file_system, number = _LOCATION.unpack(data)
    return FileLocation(salt, machine, device, file_system, int.from_bytes(number, "big"))
