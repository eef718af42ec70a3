"""Detects whether a storage file is a copy of another one.

Each storage file records its own location: the computer, the file system and the inode number. Moving a file
within a file system keeps its inode. So if only the inode differs from the recorded location, the file is
certainly a copy. Only such a file is rejected.

On another computer or file system, a moved file looks the same as a copy. The same is true on a file system
without stable inodes. In those cases the member is allowed to start, and only its peers can detect a copy. The
peers compare the member's start counter (its incarnation number) with the values that they have seen before.
"""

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
"""The file systems whose inode numbers are stable and unique, and can therefore identify a file.

FAT and FUSE assign new inode numbers on each mount, and overlay file systems sometimes do. On network shares, the
behavior depends on the server.
"""


@immutable
class FileLocation:
    """Identifies a file and the computer that holds it, without revealing the computer's id."""

    salt: bytes
    machine: bytes
    """A salted hash of the computer's id (see `machine_id`), or all zeros if the computer has none."""
    device: int
    file_system: int
    """The file system's id (`f_fsid`). It is stable across reboots, whereas `device` (`st_dev`) may change."""
    file: int
    """The inode number; 0 if the file system has no stable inode numbers."""

    def is_copy_of(self, recorded: FileLocation) -> bool:
        """Return whether the file at this location is certainly a copy of the file at the location `recorded`."""
        is_known = _UNKNOWN not in (self.machine, recorded.machine) and 0 not in (self.file, recorded.file)
        is_same_disk = (self.machine, self.device, self.file_system) == (
            recorded.machine,
            recorded.device,
            recorded.file_system,
        )
        return is_known and is_same_disk and self.file != recorded.file


def location_of(path: Path, machine: bytes | None, salt: bytes | None = None) -> FileLocation:
    """Return the current location of a file: its computer, file system and inode number.

    Args:
        path: The file, which must exist.
        machine: The computer's id, or None if it has none.
        salt: The salt for hashing the computer's id. To compare the result with a recorded location, pass that
            location's salt. None generates a new salt.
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
            # If two mounts share a mount point, the later mount hides the earlier one.
            if depth >= best and real.is_relative_to(mounted.mountpoint):
                best, name = depth, mounted.fstype.lower()
    except OSError, psutil.Error:
        return ""
    return name


def pack_location(location: FileLocation) -> bytes:
    """Encode a location as its salt, computer hash, device, file system id and 16-byte inode number."""
    number = location.file.to_bytes(16, "big")
    return _LOCATION.pack(location.salt, location.machine, location.device, location.file_system, number)


def unpack_location_untrusted(data: bytes) -> FileLocation:
    if len(data) != _LOCATION.size:
        raise MalformedBytes("the stored file location has the wrong length")
    salt, machine, device, file_system, number = _LOCATION.unpack(data)
    return FileLocation(salt, machine, device, file_system, int.from_bytes(number, "big"))
