"""The sending side of the transfers to one peer: chunk scheduling, loss detection, retransmission and timeouts."""

from collections import Counter, deque
from collections.abc import Callable, Hashable
from itertools import islice

from failover.net import frames
from failover.net.frames import CHUNK_SIZE
from failover.net.transfers.congestion import (
    ACK_DELAY_S,
    RTO_MAX_S,
    WINDOW_MAX,
    CongestionController,
    Drains,
    RoundTripTime,
)
from failover.net.transfers.protocol import (
    BATCH_TIMEOUT_S,
    BATCHES_WAITING_BYTES_MAX,
    BATCHES_WAITING_MAX,
    CONCURRENT_BATCHES_MAX,
    SNAPSHOT_TIMEOUT_S,
    MemorySource,
    SnapshotSource,
    chunk_count,
)

TAIL_LOSS_PROBES = 2
"""How many chunks are resent when the retransmission timeout expires (tail loss probes, RFC 8985).

Only a few chunks are resent, because the unacknowledged chunks might just be delayed. If they really were lost,
the ACKs for the resent chunks reveal which chunks are missing.
"""
TIMEOUTS_UNTIL_ALL_LOST = 3
"""After this many retransmission timeouts in a row, all chunks in flight are considered lost.

The timeout doubles each time that it expires.
"""
LONG_BATCHES_MAX = 4
SHORT_BATCHES_CHUNKS = 200
"""Once the unacknowledged batches have this many chunks in all, the lower limit `LONG_BATCHES_MAX` applies."""
INFINITE = float("inf")


class Outgoing:
    """Tracks which chunks of one outgoing transfer are unsent, in flight, lost or acknowledged."""

    __slots__ = (
        "_beyond",
        "_source",
        "accepted",
        "acknowledged",
        "below",
        "count",
        "in_flight",
        "is_snapshot",
        "label",
        "lost",
        "next_new",
        "open_at",
        "opening",
        "started_at",
        "transfer",
    )

    def __init__(
        self, transfer: int, source: SnapshotSource, header: bytes, is_snapshot: bool, now: float
    ) -> None:
        self.transfer = transfer
        self.is_snapshot = is_snapshot
        self.label: Hashable = None
        self.opening = (
            frames.open_snapshot(transfer, source.size, source.digest, header)
            if is_snapshot
            else frames.open_batch(transfer, source.size)
        )
        self.count = chunk_count(source.size)
        self.accepted = not is_snapshot
        self.open_at = now
        self.started_at = now
        self.acknowledged = False
        """Whether the receiver has acknowledged any part of this transfer.

        While this is false, the OPEN frame might have been lost. A large message therefore repeats that frame with
        each chunk.
        """
        self.below = 0
        self.next_new = 0
        self.in_flight: dict[int, tuple[float, bool]] = {}
        """Maps the number of each chunk in flight to its send time and whether it is a retransmission.

        The entries are in the order in which the chunks were sent.
        """
        self.lost: deque[int] = deque()
        self._beyond = 0
        """A bitmap of the acknowledged chunks after `below`, which is the first unacknowledged chunk.

        Bit 0 stands for chunk `below + 1`.
        """
        self._source = source

    def apply_accept(self, below: int, bitmap: int) -> bool:
        """Apply an ACCEPT frame, which lists the chunks that the receiver already has.

        The listed chunks will not be sent. Return False if the frame does not fit the size of this transfer, and
        True otherwise.
        """
        reach = _ack_end(below, bitmap)
        if reach > self.count or below >= self.count:
            return False
        self.accepted = self.acknowledged = True
        self.below, self._beyond = below, bitmap
        self.next_new = reach
        self.lost.extend(number for number in range(below, reach) if not self.is_acked(number))
        return True

    def apply_ack(self, below: int, bitmap: int) -> list[int]:
        """Apply an ACK, and return the numbers of the newly acknowledged chunks."""
        found = list(range(self.below, below))
        if self._beyond:
            found = [number for number in found if not self.is_acked(number)]
        known = self._beyond >> (below - self.below)
        found += _set_bits(bitmap & ~known, below + 1)
        self.below, self._beyond = below, bitmap | known
        return found

    def is_acked(self, number: int) -> bool:
        """Return whether chunk `number` has been acknowledged."""
        return number < self.below or bool(number > self.below and self._beyond >> (number - self.below - 1) & 1)

    @property
    def awaits_final_ack(self) -> bool:
        """Whether all chunks have been sent, and only the ACK that completes the transfer is missing.

        The retransmission timer must keep running in this state, even though no chunk is in flight. Otherwise, the
        sender would not notice if the final ACK were lost.
        """
        return self.accepted and not self.in_flight and not self.lost and self.next_new == self.count

    def next_chunk(self) -> int | None:
        """Return the next chunk to send, with retransmissions first, or None if there is none."""
        if not self.accepted:
            return None
        if self.lost:
            return self.lost.popleft()
        return self.next_new if self.next_new < min(self.count, self.below + WINDOW_MAX) else None

    def frame(self, number: int) -> bytes:
        """Encode chunk `number` as a CHUNK frame.

        For a large message that the receiver has not acknowledged yet, the OPEN frame is prepended.
        """
        size, offset = self._source.size, number * CHUNK_SIZE
        data = self._source.read(offset, min(CHUNK_SIZE, size - offset))
        body = frames.chunk(self.transfer, number, data)
        return body if self.acknowledged or self.is_snapshot else self.opening + body


class Sender:
    """Sends large messages and snapshots to one peer, in chunks.

    The sender calls `emit` with the encoded frames for each datagram. `emit` returns False if there is no channel
    to the peer.
    """

    def __init__(
        self,
        *,
        emit: Callable[[bytes, float], bool],
        snapshot_done: Callable[[bool], None],
        counters: Counter[str],
        drains: Drains,
    ) -> None:
        self._emit = emit
        self._snapshot_done = snapshot_done
        self.controller = CongestionController(drains)
        self._counters = counters
        self._active: dict[int, Outgoing] = {}
        self._waiting: deque[tuple[bytes, Hashable]] = deque()
        self._waiting_bytes = 0
        self._next_transfer = 1
        self._in_flight = 0
        self._rto_at = INFINITE
        self._pace_at = INFINITE
        self._timeouts = 0
        self._probes_due = 0
        """How many lost chunks may be resent after a timeout even if the window is full."""
        self._backoff = 0
        """How often the timeout has doubled since an ACK last confirmed or corrected the RTT.

        A late ACK for a resent chunk must not reset this (RFC 6298, §5). On a link that has slowed down, every
        chunk would be resent before its ACK could arrive, so the new RTT would never be measured.
        """
        self._received_at = -INFINITE
        self.acked_chunks = 0
        """How many chunks the receiver has acknowledged, over all transfers."""

    @property
    def round_trip(self) -> RoundTripTime:
        """The estimated round-trip time, measured from sending a chunk to receiving its ACK."""
        return self.controller.round_trip

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called."""
        if not self._active:
            return INFINITE
        deadline = min(self._rto_at, self._pace_at)
        for each in self._active.values():
            deadline = min(deadline, self._expires_at(each))
            # The OPEN frame must be resent until the receiver accepts the transfer. If the pacing timer is
            # running, OPEN is resent when that timer fires. Otherwise, OPEN needs a deadline of its own.
            if not each.accepted and self._pace_at == INFINITE:
                deadline = min(deadline, each.open_at)
        return deadline

    @property
    def active(self) -> int:
        """The number of transfers in progress."""
        return len(self._active)

    def held_labels(self) -> set[Hashable]:
        """Return the labels of the large messages that are queued, or not yet fully acknowledged."""
        labels = {each.label for each in self._active.values()}
        labels.update(label for _, label in self._waiting)
        return labels - {None}

    def cancel_labeled(self, now: float) -> None:
        """Abort the large messages that have a label."""
        self._waiting = deque((body, label) for body, label in self._waiting if label is None)
        self._waiting_bytes = sum(len(body) for body, _ in self._waiting)
        for outgoing in list(self._active.values()):
            if outgoing.label is not None:
                self._give_up(outgoing, now)
        self.send_more(now)

    def send_batch(self, body: bytes, now: float, label: Hashable = None) -> None:
        """Queue a large encoded message to be sent in chunks. If the queue is full, drop and count the message."""
        over = self._waiting_bytes + len(body) > BATCHES_WAITING_BYTES_MAX
        if over or len(self._waiting) >= BATCHES_WAITING_MAX:
            self._counters["transfer: queue full"] += 1
            return
        self._waiting.append((body, label))
        self._waiting_bytes += len(body)
        self.send_more(now)

    def send_snapshot(self, header: bytes, source: SnapshotSource, now: float) -> None:
        """Start a snapshot transfer, and abort any earlier snapshot transfer that is still in progress.

        The abort is deliberately not reported to the caller, who would mistake the report for a failure of the new
        transfer. The caller would then start another transfer, which would abort the new one, and so on forever.
        """
        for each in [each for each in self._active.values() if each.is_snapshot]:
            self._emit(frames.end(each.transfer, True), now)
            self._forget(each)
        self._start(source, header, True, now)
        self.send_more(now)

    def on_outage_ended(self, now: float) -> None:
        """Probe soon, instead of waiting for a timeout that has grown while the peer was unreachable."""
        if self._timeouts:
            self._rto_at = min(self._rto_at, now + ACK_DELAY_S)

    def on_accept(self, frame: frames.Accept, now: float) -> None:
        """Handle an ACCEPT frame by starting to send the snapshot chunks that the receiver lacks."""
        outgoing = self._active.get(frame.transfer)
        if outgoing is None or outgoing.accepted:
            return
        if not outgoing.apply_accept(frame.below, frame.bitmap):
            self._counters["transfer: impossible ACCEPT"] += 1
            return
        self._received_at = now
        self.send_more(now)

    def on_end(self, frame: frames.End) -> None:
        """Handle an END frame: the receiver refused the transfer, could not store it, or found a wrong digest."""
        outgoing = self._active.get(frame.transfer)
        if outgoing is not None:
            self._counters["transfer: refused by the receiver"] += 1
            self._close(outgoing, False)

    def on_ack(self, frame: frames.Ack, now: float) -> None:
        """Handle an ACK frame: update the RTT and the congestion window, detect losses and send more chunks."""
        outgoing = self._active.get(frame.transfer)
        if outgoing is None:
            return
        if frame.below < outgoing.below or _ack_end(frame.below, frame.bitmap) > outgoing.next_new:
            self._counters["transfer: impossible or late ACK"] += 1
            return
        self._received_at = now
        self._timeouts = 0
        outgoing.acknowledged = True
        arrived = outgoing.apply_ack(frame.below, frame.bitmap)
        self.acked_chunks += len(arrived)
        self._record_acked(outgoing, arrived, now)
        if outgoing.below == outgoing.count:
            self._close(outgoing, True)
        self.send_more(now)

    def _record_acked(self, outgoing: Outgoing, arrived: list[int], now: float) -> None:
        newest_at, sample_from, fresh = -INFINITE, -INFINITE, 0
        for number in arrived:
            known = outgoing.in_flight.pop(number, None)
            if known is None:
                continue
            fresh += 1
            sent_at, is_again = known
            if not is_again:
                sample_from = max(sample_from, sent_at)
            elif now - sent_at < self.round_trip.minimum_s:
                # The ACK arrived less than one round trip after the chunk was resent, so it must acknowledge the
                # original transmission.
                continue
            newest_at = max(newest_at, sent_at)
        if not fresh:
            return
        in_flight = self._in_flight
        self._in_flight -= fresh
        sample_s = now - sample_from if sample_from > -INFINITE else None
        self.controller.on_ack(fresh, sample_s, in_flight, now)
        if sample_s is not None:
            self._backoff = 0
        self._rto_at = now + self._timeout_s() if self._in_flight else INFINITE
        for each in self._active.values():
            # A receiver delays each transfer's ACK separately, so another transfer's ACK can overtake it.
            self._find_lost(each, newest_at if each is outgoing else newest_at - ACK_DELAY_S)

    def _find_lost(self, outgoing: Outgoing, acked_sent_at: float) -> None:
        """Mark overdue chunks as lost.

        A chunk is overdue if the receiver has acknowledged another chunk that was sent more than `reordering_s`
        after it. That chunk can belong to a later transfer, which is all that follows the end of a short one.
        """
        lost_before, missing = acked_sent_at - self.round_trip.reordering_s, []
        for number, (sent_at, _) in outgoing.in_flight.items():
            if sent_at >= lost_before:
                break
            missing.append(number)
        if missing:
            self._mark_lost(outgoing, missing)
            self.controller.on_loss(len(missing))

    def _mark_lost(self, outgoing: Outgoing, missing: list[int]) -> None:
        for number in missing:
            del outgoing.in_flight[number]
        outgoing.lost.extend(missing)
        self._in_flight -= len(missing)
        self._counters["transfer: chunks sent again"] += len(missing)

    def send_more(self, now: float) -> None:
        """Send as many chunks as the congestion window and the pacer allow.

        Large messages go first, in the order in which they were queued, and the snapshot goes last.
        """
        self._pace_at = INFINITE
        while self._waiting and self._may_start_batch():
            body, label = self._waiting.popleft()
            self._waiting_bytes -= len(body)
            batch = self._start(MemorySource(body), b"", False, now)
            batch.label = label
        credit = before = self.controller.pacing_credit(now)
        for outgoing in sorted(self._active.values(), key=_is_snapshot):
            credit = self._send_more_of(outgoing, credit, now)
            if credit <= 0:
                break
        self.controller.on_sent(before - credit)
        if credit <= 0 and self._active:
            self._pace_at = self.controller.next_at(now)

    def _may_start_batch(self) -> bool:
        counts = [each.count for each in self._active.values() if not each.is_snapshot]
        if sum(counts) < SHORT_BATCHES_CHUNKS:
            return len(counts) < CONCURRENT_BATCHES_MAX
        return len(counts) < LONG_BATCHES_MAX

    def _send_more_of(self, outgoing: Outgoing, credit: int, now: float) -> int:
        if not outgoing.accepted and outgoing.open_at <= now:
            # Back off exponentially. Otherwise, an unanswered OPEN would be resent a hundred times a second.
            later_s = max(self.round_trip.timeout_s * 2, now - outgoing.started_at)
            outgoing.open_at = now + min(later_s, RTO_MAX_S)
            self._emit(outgoing.opening, now)
        room = self.controller.in_flight_limit(now, is_snapshot=outgoing.is_snapshot)
        if self._backoff > 1:
            room = min(room, TAIL_LOSS_PROBES)  # the window and the pacer rely on an RTT that is out of date
        while credit > 0 and (self._in_flight < room or (self._probes_due and outgoing.lost)):
            number = outgoing.next_chunk()
            if number is None:
                break
            if outgoing.is_acked(number):
                continue  # the chunk was marked as lost, but has been acknowledged since
            if not self._send_chunk(outgoing, number, now):
                return credit
            credit -= 1
            self._probes_due = max(0, self._probes_due - 1)
        if self._in_flight >= room:
            self.controller.on_window_full(now)
        if outgoing.awaits_final_ack and self._rto_at == INFINITE:
            self._rto_at = now + self._timeout_s()
        return credit

    def _send_chunk(self, outgoing: Outgoing, number: int, now: float) -> bool:
        again = number != outgoing.next_new
        try:
            sent = self._emit(outgoing.frame(number), now)
        except OSError:
            self._counters["transfer: snapshot unreadable"] += 1
            self._give_up(outgoing, now)
            return False
        outgoing.in_flight[number] = (now, again)
        self._in_flight += 1
        outgoing.next_new += not again
        if self._rto_at == INFINITE:
            self._rto_at = now + self._timeout_s()
        return sent

    def _timeout_s(self) -> float:
        return min(self.round_trip.timeout_s * (1 << self._backoff), RTO_MAX_S)

    def tick(self, now: float) -> None:
        """Abort transfers that have timed out, handle the retransmission timeout, and send more chunks."""
        for outgoing in list(self._active.values()):
            if now >= self._expires_at(outgoing):
                self._counters["transfer: receiver silent"] += 1
                self._give_up(outgoing, now)
                if now - self._received_at >= BATCH_TIMEOUT_S:
                    # The peer has stopped responding, so also drop the messages that are still queued. They are
                    # stale by now. Sending them and waiting for each one to time out would take another half
                    # minute. Raft resends any message that is still needed.
                    self._counters["transfer: receiver silent"] += len(self._waiting)
                    self._drop_waiting()
        if now >= self._rto_at:
            self._on_retransmission_timeout()
        self.send_more(now)

    def _on_retransmission_timeout(self) -> None:
        self._timeouts = min(self._timeouts + 1, 16)
        self._backoff = min(self._backoff + 1, 16)
        self._rto_at = INFINITE
        self._probes_due = TAIL_LOSS_PROBES
        all_of_it = self._timeouts >= TIMEOUTS_UNTIL_ALL_LOST
        count = self._in_flight if all_of_it else TAIL_LOSS_PROBES
        for outgoing in self._active.values():
            if outgoing.awaits_final_ack:
                outgoing.lost.append(outgoing.below)
                continue
            missing = list(islice(outgoing.in_flight, count))
            self._mark_lost(outgoing, missing)
            count -= len(missing)
        if all_of_it:
            self.controller.on_timeout()

    def reset(self) -> None:
        """Fail all transfers and drop the queued large messages, for example because the peer has restarted."""
        for outgoing in list(self._active.values()):
            self._close(outgoing, False)
        self._drop_waiting()

    def _drop_waiting(self) -> None:
        self._waiting.clear()
        self._waiting_bytes = 0

    def _start(self, source: SnapshotSource, header: bytes, is_snapshot: bool, now: float) -> Outgoing:
        outgoing = Outgoing(self._next_transfer, source, header, is_snapshot, now)
        self._next_transfer += 1
        self._active[outgoing.transfer] = outgoing
        return outgoing

    def _expires_at(self, outgoing: Outgoing) -> float:
        """Return when an outgoing transfer times out.

        Once the receiver has accepted the transfer, every ACK from the receiver postpones the timeout. That
        includes ACKs for other transfers. All transfers share one congestion window, so a transfer that makes no
        progress might just be waiting for its turn.
        """
        heard_at = max(outgoing.started_at, self._received_at) if outgoing.accepted else outgoing.started_at
        return heard_at + (SNAPSHOT_TIMEOUT_S if outgoing.is_snapshot else BATCH_TIMEOUT_S)

    def _give_up(self, outgoing: Outgoing, now: float) -> None:
        self._emit(frames.end(outgoing.transfer, True), now)
        self._close(outgoing, False)

    def _close(self, outgoing: Outgoing, arrived: bool) -> None:
        if self._forget(outgoing) and outgoing.is_snapshot:
            self._snapshot_done(arrived)

    def _forget(self, outgoing: Outgoing) -> bool:
        if self._active.pop(outgoing.transfer, None) is None:
            return False
        self._in_flight -= len(outgoing.in_flight)
        if not self._in_flight:
            self._rto_at = INFINITE
        return True


def _is_snapshot(outgoing: Outgoing) -> bool:
    return outgoing.is_snapshot


def _ack_end(below: int, bitmap: int) -> int:
    """Return one more than the highest chunk number that an ACK covers."""
    return below + bitmap.bit_length() + (1 if bitmap else 0)


def _set_bits(bitmap: int, first: int) -> list[int]:
    found = []
    while bitmap:
        lowest = bitmap & -bitmap
        found.append(first + lowest.bit_length() - 1)
        bitmap ^= lowest
    return found
