"""Tracks the chunks of incoming transfers, and keeps partial snapshots so that transfers can resume.

A large message (a *batch*) is reassembled in memory. A snapshot is written chunk by chunk to a `SnapshotSink`,
which is usually a file. Memory use therefore does not grow with the size of the snapshot, and the chunks survive
if the transfer is interrupted.
"""

from collections.abc import Callable

from failover.ids import immutable
from failover.net import frames
from failover.net.frames import CHUNK_SIZE
from failover.net.transfers.protocol import SnapshotSink, chunk_count

KEPT_S = 120.0
"""How long the chunks of an interrupted snapshot transfer are kept, in seconds.

Within that time, a new transfer of the same snapshot needs to send only the missing chunks.
"""
INFINITE = float("inf")


class Incoming:
    """Tracks which chunks of one incoming transfer have arrived."""

    __slots__ = ("_beyond", "ack_at", "below", "count", "size", "started_at", "transfer", "unacknowledged")

    def __init__(self, opening: frames.Open, now: float) -> None:
        self.transfer, self.size = opening.transfer, opening.size
        self.count = chunk_count(opening.size)
        self.started_at = now
        self.below = 0
        """The index of the first missing chunk. All earlier chunks have arrived."""
        self._beyond = 0
        """A bitmap of the chunks that arrived after the first gap. Bit 0 is chunk `below` + 1."""
        self.unacknowledged = 0
        self.ack_at = INFINITE

    @property
    def has_gaps(self) -> bool:
        """Whether any chunk has arrived ahead of a missing one."""
        return self._beyond != 0

    @property
    def is_complete(self) -> bool:
        """Whether all chunks have arrived."""
        return self.below == self.count

    def has(self, number: int) -> bool:
        """Return whether chunk `number` has arrived."""
        return number < self.below or bool(number > self.below and self._beyond >> (number - self.below - 1) & 1)

    def mark_received(self, number: int) -> None:
        """Record the arrival of a chunk, which must not be a duplicate."""
        if number != self.below:
            self._beyond |= 1 << (number - self.below - 1)
            return
        in_order = (~self._beyond & (self._beyond + 1)).bit_length() - 1  # count the trailing one bits
        self.below += 1 + in_order
        self._beyond >>= in_order + 1

    @property
    def ack_fields(self) -> tuple[int, int]:
        """The `below` and `bitmap` fields for the next ACK, which report the chunks that have arrived.

        Once all chunks have arrived, these fields deliberately report the last chunk as missing. The receiver
        acknowledges the last chunk in a separate ACK, after it has verified the content.
        """
        if self.is_complete:
            return self.count - 1, 0
        return self.below, self._beyond


class IncomingBatch(Incoming):
    """An incoming batch (a message too large for one datagram), which is reassembled in memory."""

    __slots__ = ("_chunks", "held")

    def __init__(self, opening: frames.Open, now: float) -> None:
        super().__init__(opening, now)
        self._chunks: dict[int, bytes] = {}
        self.held = 0
        """The total size of the stored chunks, in bytes."""

    def store(self, number: int, data: bytes) -> None:
        """Store a new chunk in memory."""
        self._chunks[number] = data
        self.held += len(data)
        self.mark_received(number)

    def content(self) -> bytes:
        """Return the reassembled message. All chunks must have arrived."""
        return b"".join(self._chunks[number] for number in range(self.count))


class IncomingSnapshot(Incoming):
    """An incoming snapshot, whose chunks are written to a `SnapshotSink` as they arrive."""

    __slots__ = ("digest", "header", "is_verifying", "sink")

    def __init__(self, opening: frames.Open, header: object, sink: SnapshotSink, now: float) -> None:
        super().__init__(opening, now)
        self.digest = opening.digest
        self.header = header
        self.sink = sink
        self.is_verifying = False
        """Whether all chunks have arrived and the `SnapshotSink` has been asked to check the snapshot's digest."""

    def store(self, number: int, data: bytes) -> None:
        """Write a new chunk to the snapshot's sink. Raises OSError if the write fails."""
        self.sink.write(number * CHUNK_SIZE, data)
        self.mark_received(number)

    def resume_from(self, kept: InterruptedSnapshot) -> None:
        """Take over the chunks that an interrupted transfer of the same snapshot had already received.

        This transfer discards its own `SnapshotSink`, and continues writing to the one in `kept`.
        """
        self.sink.abort()
        self.sink, self.below, self._beyond = kept.sink, kept.below, kept.beyond

    def keep(self, until: float) -> InterruptedSnapshot:
        """Return the progress so far, so that a later transfer can resume this snapshot.

        The result expires at the time `until`.
        """
        return InterruptedSnapshot(self.digest, self.size, self.sink, self.below, self._beyond, until)


@immutable
class InterruptedSnapshot:
    """The chunks received before a snapshot transfer was interrupted, and the sink that holds them."""

    digest: bytes
    size: int
    sink: SnapshotSink
    below: int
    beyond: int
    until: float


class UnfinishedSnapshots:
    """Tracks the snapshots that are arriving from all peers.

    This class also keeps the chunks of one interrupted transfer, so that a later transfer can resume from them.

    The kept chunks are unverified. A malicious peer could announce the digest of a genuine snapshot, send garbage,
    and then stop. The damage is limited to one failed transfer: the transfer that resumes from the garbage fails
    its digest check. The garbage is then discarded, and the next transfer starts from scratch.
    """

    __slots__ = ("_kept", "arriving")

    def __init__(self) -> None:
        self._kept: InterruptedSnapshot | None = None
        self.arriving: dict[IncomingSnapshot, Callable[[], None]] = {}
        """Maps each snapshot that is being received to a callback that interrupts its transfer.

        The callback keeps the chunks that have already arrived.
        """

    def put(self, kept: InterruptedSnapshot) -> None:
        """Keep a partly received snapshot for resuming. Only one is kept, so any earlier one is discarded."""
        self.clear()
        self._kept = kept

    def take(self, digest: bytes, size: int, now: float) -> InterruptedSnapshot | None:
        """Remove and return the partial snapshot with this digest and size, or None if there is none.

        Another peer might still be sending the same snapshot. In that case, interrupt that peer's transfer, and
        return the chunks that it has delivered so far.
        """
        self.expire(now)
        for arriving, end in list(self.arriving.items()):
            if (arriving.digest, arriving.size) == (digest, size):
                end()
        kept = self._kept
        if kept is None or (kept.digest, kept.size) != (digest, size):
            return None
        self._kept = None
        return kept

    def expire(self, now: float) -> None:
        """Discard the partly received snapshot that was kept for resuming, if it has expired."""
        if self._kept is not None and now >= self._kept.until:
            self.clear()

    def clear(self) -> None:
        """Discard the partly received snapshot that was kept for resuming, if any, and delete its data."""
        kept, self._kept = self._kept, None
        if kept is not None:
            kept.sink.abort()
