"""The limits and timeouts of transfers, and the interfaces for reading and writing snapshots.

There are two kinds of transfer, and both begin with an OPEN frame:

- A *batch* is one encoded message of up to 1 MiB. The sender starts sending its chunks immediately.
- A *snapshot* can be up to 256 MiB. Its OPEN frame carries a header message and the SHA-256 digest of the content.
  The sender waits for an ACCEPT frame before it sends any chunks.
"""

import hashlib
import hmac
from collections.abc import Callable
from typing import Protocol

from failover.ids import MemberId
from failover.net.frames import CHUNK_SIZE

BATCH_SIZE_MAX = 1 << 20
CONCURRENT_BATCHES_MAX = 32
"""How many batches may be unacknowledged. A loop at 60 Hz needs one for every 17 ms of round-trip time."""
BATCHES_WAITING_MAX = 64
BATCHES_WAITING_BYTES_MAX = 8 << 20
"""The maximum total size of the large messages (batches) that are queued for one peer, in bytes.

A message that does not fit in the queue is dropped, and Raft resends it later.
"""
BATCH_TIMEOUT_S = 2.0
SNAPSHOT_SIZE_MAX = 256 << 20
SNAPSHOT_TIMEOUT_S = 15.0
"""Both sides abort a snapshot transfer if the other side is unresponsive for this long."""
CONCURRENT_SNAPSHOTS_MAX = 2
"""The maximum number of snapshots that a member receives at once, from all peers together.

The limit is low because each snapshot can fill a temporary file. A limit of two still lets a new leader start
sending before the old leader's transfer has timed out.
"""
RECEIVED_BYTES_MAX = 32 << 20
"""The maximum number of bytes used for partly received large messages (batches), from all peers together."""


class SnapshotSource(Protocol):
    """Provides the bytes of a stored snapshot to the sender. The content must not change during the transfer."""

    @property
    def size(self) -> int:
        """The size of the snapshot, in bytes."""

    @property
    def digest(self) -> bytes:
        """The SHA-256 digest of the whole snapshot."""

    def read(self, offset: int, size: int) -> bytes:
        """Return exactly `size` bytes starting at `offset`. Raising OSError aborts the transfer."""


class SnapshotSink(Protocol):
    """Stores an incoming snapshot, for example in a temporary file.

    A sink may defer its work so that the main loop does not wait for the disk. If deferred work fails, the next
    call raises OSError, which aborts the transfer.
    """

    @property
    def is_busy(self) -> bool:
        """Whether too many writes are pending.

        While this is true, the receiver drops chunks rather than call `write`.
        """

    def write(self, offset: int, data: bytes) -> None:
        """Store a chunk at `offset`. Chunks arrive in any order, but never twice."""

    def finish(self, digest: bytes) -> None:
        """Start verifying that the complete content has the SHA-256 digest `digest`."""

    def outcome(self) -> object:
        """Return the result of the digest check that `finish` started.

        The result is None while the check is running, and False if the digest is wrong. Any other value means
        success, and is passed on to the main loop.
        """

    def abort(self) -> None:
        """Delete everything that was written, because the snapshot will not be completed."""


OpenSink = Callable[[MemberId, object, int], SnapshotSink | None]
"""A callback that returns the sink in which to store an incoming snapshot, or None to refuse it.

Its arguments are the sender's ID, the snapshot's header message and the snapshot's size in bytes.
"""


class MemorySource:
    """A `SnapshotSource` for content that is in memory. It is also used to send large messages in chunks."""

    def __init__(self, content: bytes) -> None:
        self._content = content
        self.digest = hashlib.sha256(content).digest()

    @property
    def size(self) -> int:
        """The size of the content, in bytes."""
        return len(self._content)

    def read(self, offset: int, size: int) -> bytes:
        """Return `size` bytes starting at `offset`."""
        return self._content[offset : offset + size]


class MemorySink:
    """A `SnapshotSink` that collects a snapshot in memory. On success, `outcome` returns the content as bytes."""

    is_busy = False

    def __init__(self) -> None:
        self._chunks: dict[int, bytes] = {}
        self._outcome: bytes | bool | None = None

    def write(self, offset: int, data: bytes) -> None:
        """Store a chunk at `offset`."""
        self._chunks[offset] = data

    def finish(self, digest: bytes) -> None:
        """Join the chunks and verify the digest immediately."""
        content = b"".join(data for _, data in sorted(self._chunks.items()))
        is_right = hmac.compare_digest(hashlib.sha256(content).digest(), digest)
        self._outcome = content if is_right else False

    def outcome(self) -> object:
        """Return the snapshot's bytes if their digest was correct, or False if it was wrong.

        Return None if `finish` has not been called yet.
        """
        return self._outcome

    def abort(self) -> None:
        """Discard the stored chunks."""
        self._chunks.clear()


def chunk_count(size: int) -> int:
    """Return the number of chunks for `size` bytes of content. Empty content has one empty chunk."""
    return max(1, -(-size // CHUNK_SIZE))


def chunk_size_at(number: int, size: int) -> int:
    """Return the exact size of chunk `number` in a transfer of `size` bytes."""
    return min(CHUNK_SIZE, size - number * CHUNK_SIZE)
