"""The format of a backup file.

    magic       the line "failover backup"
    version     2 bytes, currently 1
    frames      each a 4-byte length and that many bytes: first a `BackupHeader`, then the state machine's snapshot
    end         a length of zero
    checksum    the SHA-256 of everything before it

Numbers are big-endian. A backup holds no member identity and none of the cluster's secrets, so restoring it can
never create a second instance of a member. It is not encrypted.
"""

import hashlib
from collections.abc import Iterable, Iterator
from typing import IO, Annotated

from failover.encoding.bounds import MaxSize, Range
from failover.encoding.codec import Codec
from failover.errors import MalformedBytes
from failover.ids import immutable
from failover.state.log_records import Level, Version

MAGIC = b"failover backup\n"
FORMAT_VERSION = 1
FRAME_SIZE_MAX = 256 * 1024
_Counter = Annotated[int, Range(1, 2**62)]


@immutable
class BackupHeader:
    """Describes the point in the cluster's history at which a backup was taken."""

    index: _Counter
    """The index of the last log entry that the backup includes."""
    term: _Counter
    """The newest Raft term that the member knew."""
    time_us: Annotated[int, Range(0, 2**62)]
    """The cluster time at `index`, in microseconds."""
    version: Version
    """The version of the application's rules."""
    level: Level
    """The cluster's feature level."""
    application_id: Annotated[str, MaxSize(1024)]


_HEADER = Codec({1: BackupHeader})


def encode_backup(header: BackupHeader, snapshot: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the bytes of a backup file. Each step consumes at most one chunk of `snapshot`."""
    checksum = hashlib.sha256()
    for part in _parts(header, snapshot):
        checksum.update(part)
        yield part
    yield checksum.digest()


def _parts(header: BackupHeader, snapshot: Iterable[bytes]) -> Iterator[bytes]:
    yield MAGIC + FORMAT_VERSION.to_bytes(2, "big") + _frame(_HEADER.encode(header))
    for chunk in snapshot:
        if not chunk:
            yield b""  # the state machine is letting other tasks run
        for start in range(0, len(chunk), FRAME_SIZE_MAX):
            yield _frame(chunk[start : start + FRAME_SIZE_MAX])
    yield _frame(b"")


def _frame(data: bytes) -> bytes:
    return len(data).to_bytes(4, "big") + data


def verify_untrusted(file: IO[bytes]) -> BackupHeader:
    """Check a whole backup file and return its header. Raises MalformedBytes if it is damaged or incomplete."""
    frames = _frames_untrusted(file)
    encoded = next(frames, b"")
    for _ in frames:
        pass
    header = _HEADER.decode_untrusted(encoded)
    assert isinstance(header, BackupHeader)
    return header


def snapshot_untrusted(file: IO[bytes]) -> Iterator[bytes]:
    """Yield the state machine's snapshot. Raises MalformedBytes, at the latest at the end, if it is damaged."""
    frames = _frames_untrusted(file)
    next(frames, None)
    yield from frames


def _frames_untrusted(file: IO[bytes]) -> Iterator[bytes]:
    file.seek(0)
    if file.read(len(MAGIC)) != MAGIC:
        raise MalformedBytes("the file is not a failover backup")
    checksum = hashlib.sha256(MAGIC)

    def read(size: int) -> bytes:
        if len(data := file.read(size)) < size:
            raise MalformedBytes("the backup is truncated")
        checksum.update(data)
        return data

    if (version := int.from_bytes(read(2), "big")) != FORMAT_VERSION:
        raise MalformedBytes(f"the backup has format {version}, but this release reads format {FORMAT_VERSION}")
    while size := int.from_bytes(read(4), "big"):
        if size > FRAME_SIZE_MAX:
            raise MalformedBytes("the backup is damaged: it contains an invalid length")
        yield read(size)
    if checksum.digest() != read(checksum.digest_size) or file.read(1):
        raise MalformedBytes("the backup is damaged: its checksum does not match")
