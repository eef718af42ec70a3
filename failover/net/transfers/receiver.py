"""Receives the large messages and snapshots that one peer sends in chunks.

Reassembly code is a known source of vulnerabilities in other libraries (CVE-2014-3506, CVE-2020-6016 to 6019).
This receiver therefore never allocates memory based on a size that the sender claims. Each chunk must belong to a
transfer in progress. The chunk's number and length must also be consistent with the total size that the transfer's
OPEN frame declared. Any other chunk is dropped and counted.
"""

from collections import Counter
from collections.abc import Callable

from failover.net import frames
from failover.net.transfers.congestion import ACK_DELAY_S, WINDOW_MAX
from failover.net.transfers.incoming import KEPT_S, Incoming, IncomingBatch, IncomingSnapshot, UnfinishedSnapshots
from failover.net.transfers.protocol import (
    BATCH_SIZE_MAX,
    BATCH_TIMEOUT_S,
    CONCURRENT_BATCHES_MAX,
    CONCURRENT_SNAPSHOTS_MAX,
    RECEIVED_BYTES_MAX,
    SNAPSHOT_SIZE_MAX,
    SNAPSHOT_TIMEOUT_S,
    SnapshotSink,
    chunk_size_at,
)

ACK_EVERY = 8
"""An ACK is sent after this many new chunks."""
ACK_EVERY_WITH_GAPS = 4
"""While chunks are missing, an ACK is sent after this many new chunks, to speed up loss recovery."""
FINISHED_MAX = 256
"""How many finished transfers the receiver remembers.

If a chunk of a remembered transfer arrives late, the receiver repeats its final ACK instead of starting the
transfer again.
"""
VERIFY_POLL_INTERVAL_S = 0.002
"""How often the receiver polls for the result of a snapshot's digest check, in seconds."""
INFINITE = float("inf")


class Budget:
    """The memory budget, in bytes, for partly received large messages. All peers share one budget."""

    __slots__ = ("limit", "used")

    def __init__(self, limit: int = RECEIVED_BYTES_MAX) -> None:
        self.limit = limit
        self.used = 0


class Receiver:
    """Reassembles the large messages and snapshots that one peer sends, and acknowledges their chunks."""

    def __init__(
        self,
        *,
        emit: Callable[[bytes, float], bool],
        open_sink: Callable[[bytes, int], tuple[object, SnapshotSink] | None],
        batch_received: Callable[[bytes], None],
        snapshot_received: Callable[[object, object], None],
        budget: Budget,
        unfinished: UnfinishedSnapshots,
        counters: Counter[str],
    ) -> None:
        self._emit = emit
        self._open_sink = open_sink
        self._batch_received = batch_received
        self._snapshot_received = snapshot_received
        self._budget = budget
        self._unfinished = unfinished
        self._counters = counters
        self._active: dict[int, IncomingBatch | IncomingSnapshot] = {}
        self._finished: dict[int, int] = {}
        """Maps the number of each recently finished transfer to its chunk count.

        A count of 0 marks a transfer that failed.
        """
        self._highest = 0
        self._received_at = -INFINITE
        self._timeout_at = INFINITE
        """A lower bound on the time of the next transfer timeout.

        The bound is recomputed when the clock reaches it.
        """
        self._ack_at = INFINITE
        """A lower bound on the time when the next delayed ACK is due."""

    @property
    def active(self) -> int:
        """The number of transfers in progress."""
        return len(self._active)

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called. This is read after every chunk, so it must be cheap."""
        return min(self._timeout_at, self._ack_at) if self._active else INFINITE

    def on_open(self, frame: frames.Open, now: float) -> None:
        """Handle an OPEN frame, which either starts a new transfer or is a duplicate for a known transfer."""
        known = self._active.get(frame.transfer)
        if known is not None:
            if isinstance(known, IncomingSnapshot):
                self._emit(frames.accept(frame.transfer, *known.ack_fields), now)
            return
        if frame.transfer in self._finished or frame.transfer <= self._highest - FINISHED_MAX:
            self._answer_finished(frame.transfer, now)
            return
        size_max = SNAPSHOT_SIZE_MAX if frame.is_snapshot else BATCH_SIZE_MAX
        if frame.size > size_max or (frame.size == 0 and not frame.is_snapshot):
            self._refuse(frame.transfer, "transfer: too large", now)
            return
        self._highest = max(self._highest, frame.transfer)
        self._make_room(frame.is_snapshot)
        if frame.is_snapshot:
            self._begin_snapshot(frame, now)
        else:
            self._begin(IncomingBatch(frame, now))

    def _begin(self, arriving: IncomingBatch | IncomingSnapshot) -> None:
        self._active[arriving.transfer] = arriving
        self._timeout_at = min(self._timeout_at, self._expires_at(arriving))

    def _begin_snapshot(self, frame: frames.Open, now: float) -> None:
        opened = self._open_sink(frame.header, frame.size)
        if opened is None:
            self._refuse(frame.transfer, "transfer: snapshot refused", now)
            return
        arriving = IncomingSnapshot(frame, *opened, now)
        kept = self._unfinished.take(frame.digest, frame.size, now)
        if kept is not None:
            arriving.resume_from(kept)
        elif len(self._unfinished.arriving) >= CONCURRENT_SNAPSHOTS_MAX:
            arriving.sink.abort()
            self._refuse(frame.transfer, "transfer: too many snapshots", now)
            return
        self._begin(arriving)
        self._unfinished.arriving[arriving] = lambda: self._drop(arriving)
        self._emit(frames.accept(frame.transfer, *arriving.ack_fields), now)
        if arriving.is_complete:
            self._verify(arriving, now)

    def _make_room(self, is_snapshot: bool) -> None:
        """Make room for a new snapshot or large message by dropping the oldest transfers of that kind.

        A sender has at most `CONCURRENT_BATCHES_MAX` large messages and one snapshot in progress. If a new
        transfer would exceed those limits, the sender must have abandoned its oldest transfer.
        """
        same = sorted(
            each.transfer for each in self._active.values() if isinstance(each, IncomingSnapshot) == is_snapshot
        )
        keep = 0 if is_snapshot else CONCURRENT_BATCHES_MAX - 1
        for transfer in same[: max(0, len(same) - keep)]:
            self._counters["transfer: superseded"] += 1
            self._drop(self._active[transfer])

    def on_chunk(self, frame: frames.Chunk, now: float) -> None:
        """Handle a CHUNK frame: validate and store it, and send or schedule an ACK."""
        arriving = self._active.get(frame.transfer)
        if arriving is None:
            self._counters["transfer: chunk of none"] += 1
            self._answer_finished(frame.transfer, now)
            return
        number = frame.number
        if number >= arriving.count or len(frame.data) != chunk_size_at(number, arriving.size):
            self._counters["transfer: odd chunk"] += 1
            return
        self._received_at = now
        if arriving.has(number):
            self._counters["transfer: chunk twice"] += 1
            if arriving.is_complete:
                # The digest is still being verified. Send an ACK so that the sender does not time out.
                self._emit(frames.ack(arriving.transfer, *arriving.ack_fields), now)
            else:
                self._acknowledge_by(arriving, now + ACK_DELAY_S)
            return
        try:
            if number - arriving.below > WINDOW_MAX or not self._has_room(arriving, len(frame.data)):
                self._counters["transfer: no room for chunk"] += 1
                return
            arriving.store(number, frame.data)
        except OSError:
            self._fail(arriving, "transfer: sink failed", now)
            return
        self._after_chunk(arriving, now)

    def _has_room(self, arriving: IncomingBatch | IncomingSnapshot, size: int) -> bool:
        if isinstance(arriving, IncomingSnapshot):
            return not arriving.sink.is_busy
        if self._budget.used + size > self._budget.limit:
            return False
        self._budget.used += size
        return True

    def _after_chunk(self, arriving: IncomingBatch | IncomingSnapshot, now: float) -> None:
        arriving.unacknowledged += 1
        if arriving.is_complete:
            if isinstance(arriving, IncomingSnapshot):
                self._verify(arriving, now)
            else:
                self._finish(arriving, now)
                self._batch_received(arriving.content())
        elif arriving.unacknowledged >= (ACK_EVERY_WITH_GAPS if arriving.has_gaps else ACK_EVERY):
            self._acknowledge(arriving, now)
        else:
            self._acknowledge_by(arriving, now + ACK_DELAY_S)

    def _acknowledge_by(self, arriving: Incoming, due: float) -> None:
        arriving.ack_at = min(arriving.ack_at, due)
        self._ack_at = min(self._ack_at, due)

    def _acknowledge(self, arriving: Incoming, now: float) -> None:
        arriving.unacknowledged = 0
        arriving.ack_at = INFINITE
        self._emit(frames.ack(arriving.transfer, *arriving.ack_fields), now)

    def _verify(self, arriving: IncomingSnapshot, now: float) -> None:
        """Start or poll the digest check of a fully received snapshot.

        When the check has a result, the transfer either finishes or fails.
        """
        try:
            if not arriving.is_verifying:
                arriving.is_verifying = True
                arriving.sink.finish(arriving.digest)
                self._acknowledge(arriving, now)
            outcome = arriving.sink.outcome()
        except OSError:
            self._fail(arriving, "transfer: sink failed", now)
            return
        if outcome is None:
            # The digest check is still running, and the sender has nothing to send until it finishes. Reset the
            # timeout, so that the sender's silence does not abort the transfer.
            self._received_at = now
            self._acknowledge_by(arriving, now + VERIFY_POLL_INTERVAL_S)
        elif outcome is False:
            self._fail(arriving, "transfer: wrong digest", now)
        else:
            self._finish(arriving, now)
            self._snapshot_received(arriving.header, outcome)

    def _finish(self, arriving: IncomingBatch | IncomingSnapshot, now: float) -> None:
        self._emit(frames.ack(arriving.transfer, arriving.count, 0), now)
        self._forget(arriving, arriving.count)

    def on_end(self, frame: frames.End) -> None:
        """Handle an END frame, with which the sender aborts a transfer."""
        arriving = self._active.get(frame.transfer)
        if arriving is not None:
            self._drop(arriving)

    def tick(self, now: float) -> None:
        """Send the delayed ACKs that are due, poll running digest checks, and drop timed-out transfers."""
        self._unfinished.expire(now)
        if now < self.deadline:
            return
        self._ack_at = self._timeout_at = INFINITE
        for arriving in list(self._active.values()):
            if now >= self._expires_at(arriving):
                self._counters["transfer: sender silent"] += 1
                self._drop(arriving)
                continue
            if now >= arriving.ack_at:
                if isinstance(arriving, IncomingSnapshot) and arriving.is_verifying:
                    arriving.ack_at = INFINITE
                    self._verify(arriving, now)
                else:
                    self._acknowledge(arriving, now)
        for arriving in self._active.values():
            self._ack_at = min(self._ack_at, arriving.ack_at)
            self._timeout_at = min(self._timeout_at, self._expires_at(arriving))

    def reset(self) -> None:
        """Drop all transfers and forget their numbers, because a restarted peer reuses the same numbers."""
        for arriving in list(self._active.values()):
            self._drop(arriving)
        self._finished.clear()
        self._highest = 0

    def _expires_at(self, arriving: Incoming) -> float:
        """Return when an incoming transfer times out.

        Any chunk from this peer postpones the timeout, even a chunk of another transfer. The peer's transfers
        share one congestion window, so this transfer may simply be waiting for its turn.
        """
        silence_s = SNAPSHOT_TIMEOUT_S if isinstance(arriving, IncomingSnapshot) else BATCH_TIMEOUT_S
        return max(arriving.started_at, self._received_at) + silence_s

    def _answer_finished(self, transfer: int, now: float) -> None:
        count = self._finished.get(transfer)
        if count:
            self._emit(frames.ack(transfer, count, 0), now)
        elif count == 0:
            self._emit(frames.end(transfer, False), now)

    def _refuse(self, transfer: int, reason: str, now: float) -> None:
        self._counters[reason] += 1
        self._remember(transfer, 0)
        self._emit(frames.end(transfer, False), now)

    def _fail(self, arriving: IncomingBatch | IncomingSnapshot, reason: str, now: float) -> None:
        """Abort a transfer, discard its data and notify the sender."""
        self._counters[reason] += 1
        if isinstance(arriving, IncomingSnapshot):
            arriving.sink.abort()
        self._forget(arriving, 0)
        self._emit(frames.end(arriving.transfer, False), now)

    def _drop(self, arriving: IncomingBatch | IncomingSnapshot) -> None:
        """End an incomplete transfer, keeping a partial snapshot so that a later transfer can resume it."""
        if isinstance(arriving, IncomingSnapshot):
            if arriving.is_verifying or not (arriving.below or arriving.has_gaps):
                arriving.sink.abort()
            else:
                self._unfinished.put(arriving.keep(max(arriving.started_at, self._received_at) + KEPT_S))
        self._forget(arriving, 0)

    def _forget(self, arriving: IncomingBatch | IncomingSnapshot, count: int) -> None:
        del self._active[arriving.transfer]
        if isinstance(arriving, IncomingSnapshot):
            del self._unfinished.arriving[arriving]
        else:
            self._budget.used -= arriving.held
        self._remember(arriving.transfer, count)

    def _remember(self, transfer: int, count: int) -> None:
        self._finished[transfer] = count
        while len(self._finished) > FINISHED_MAX:
            del self._finished[next(iter(self._finished))]
