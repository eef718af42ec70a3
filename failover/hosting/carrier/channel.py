"""Delivers a tunnel's frames once and in order, without overloading the link. It does no I/O.

This is selective repeat. Every segment acknowledges what its sender has received, so a game that answers each
message needs no other acknowledgments. A segment counts as lost once a later one has been acknowledged and a round
trip has passed (RACK, RFC 8985). If nothing is acknowledged, a timeout retransmits the oldest one as a probe.

Datagrams take their numbers from the same series, which puts them under congestion control and removes duplicates.
They are delivered on arrival, and never retransmitted.

The game's traffic shares router queues with heartbeats and saves, so it must keep those queues short. It uses the
delay-based window of snapshots, which is smaller than that of the log's entries, and counts it in bytes.
"""

import math
from dataclasses import dataclass

from failover.hosting.carrier.outbox import Outbox
from failover.hosting.carrier.packets import DATA_SIZE_MAX, HEADERS_SIZE, WINDOW, Frame, Kind, Segment
from failover.net.transfers.congestion import RTO_MAX_S, CongestionController, Drains
from failover.node.member_internals import STREAM_OVERHEAD

ACK_DELAY_S = 0.025
"""This exceeds a frame at 60 Hz, so that an acknowledgment can usually wait for the game's next message."""
KEEPALIVE_S = 1.0
BACKOFF_MAX_S = 0.25
"""Keeps a stall from outlasting its cause. A longer retransmission timeout is never shortened."""
PACING_GAIN = 1.5
BURST_SIZE = 16_000
PACKET_COST_MIN = 256
"""A smaller packet counts as this many bytes toward the rate, as on a relay. Its cost is mostly processor time."""
FULL_SIZE = STREAM_OVERHEAD + HEADERS_SIZE + DATA_SIZE_MAX
_SKIP = Frame(Kind.SKIP, 0)


@dataclass(slots=True)
class _Sent:
    frame: Frame
    first_sent_at: float
    size: int = 0
    sent_at: float = 0.0
    order: int = 0
    """Counts all transmissions, whereas a segment keeps its number when it is retransmitted."""
    transmissions: int = 0


class Channel:
    """One end of a tunnel. Call `take_segments` after every other call, and again at `deadline`."""

    def __init__(
        self, tunnel: int, outbox: Outbox, bytes_per_s: float, now: float, drains: Drains | None = None
    ) -> None:
        self.bytes_per_s = bytes_per_s
        """The highest rate, however fast the link is."""
        self.is_slow = False
        """The value of `Segment.is_slow` to send."""
        self.deadline = now
        self.acknowledged_count = 0
        self._tunnel = tunnel
        self._outbox = outbox

        self._congestion = CongestionController(drains or Drains())
        self._next_number = 0
        self._unacknowledged: dict[int, _Sent] = {}
        """By number."""
        self._in_flight: dict[int, _Sent] = {}
        """Those that are not known to be lost, in the order of their latest transmissions."""
        self._lost: dict[int, _Sent] = {}
        self._in_flight_size = 0
        self._unrequested_size = 0
        """The bytes in flight for which no immediate acknowledgment has been requested."""
        self._order = 0
        self._acknowledged_order = 0
        self._timeouts = 0
        self._timeout_at = math.inf
        self._wait_min_s = 0.0
        """How long a segment is awaited at least, from an acknowledged retransmission until the next RTT sample.

        The original may have been merely late, behind a new queue. If the following segments were retransmitted as
        early, none of them would give a sample, and the copies would keep that queue full.
        """
        self._paced_until = -math.inf

        self._expected = 0
        self._early: dict[int, Frame] = {}
        self._received = 0
        """See `Segment.received`."""
        self._highest_at = now
        self._ack_at = now

    @property
    def unacknowledged_since(self) -> float:
        """When the oldest segment that awaits its acknowledgment was first sent, or infinity."""
        return next((each.first_sent_at for each in self._unacknowledged.values()), math.inf)

    def on_path_change(self) -> None:
        """Discard the round-trip times, because the tunnel has switched to or from a relay."""
        self._congestion.on_path_change()

    def acknowledge_soon(self, time: float) -> None:
        """Send a segment by this time, even if there is no frame for it."""
        self._ack_at = min(self._ack_at, time)

    def receive_untrusted(self, segment: Segment, now: float) -> list[Frame]:
        """Handle a segment, and return the frames to deliver."""
        if self._unacknowledged and segment.expected + segment.received.bit_length() <= self._next_number:
            self._on_ack(segment, now)
        frame = segment.frame
        if frame is None:
            return []
        offset = segment.number - self._expected
        is_urgent = segment.wants_ack or offset != 0 or bool(self._early)
        self.acknowledge_soon(now if is_urgent else now + ACK_DELAY_S)
        if not 0 <= offset < WINDOW or segment.number in self._early:
            return []
        if offset >= self._received.bit_length():
            self._highest_at = now
        self._received |= 1 << offset
        frames = []
        if frame.kind is Kind.DATAGRAM:
            frames.append(frame)
            frame = _SKIP
        self._early[segment.number] = frame
        while self._received & 1:
            frame = self._early.pop(self._expected)
            self._expected += 1
            self._received >>= 1
            if frame.kind is not Kind.SKIP:
                frames.append(frame)
        return frames

    def take_segments(self, now: float) -> list[Segment]:
        """Return what is due and fits, and update `deadline`."""
        segments = []
        self.deadline = self._detect_losses(now)
        if now >= self._timeout_at:
            self._timeouts += 1
            self._timeout_at = math.inf
            if self._in_flight:
                number = next(iter(self._in_flight))
                self._mark_lost(number)
                segments.append(self._transmit(number, self._lost.pop(number), now, request_size=0))
        if self._lost or self._outbox:
            segments += self._fill_window(now)
        if self._in_flight and self._timeout_at == math.inf:
            timeout_s = max(self._congestion.round_trip.timeout_s + ACK_DELAY_S, self._wait_min_s)
            self._timeout_at = now + max(timeout_s, min(timeout_s * 2 ** min(self._timeouts, 8), BACKOFF_MAX_S))
        if not segments and now >= self._ack_at:
            segments.append(self._segment(now))
        if segments:
            self._ack_at = now + KEEPALIVE_S
        self.deadline = min(self.deadline, self._timeout_at, self._ack_at)
        return segments

    def _on_ack(self, segment: Segment, now: float) -> None:
        end = segment.expected + segment.received.bit_length()
        numbers = []
        for number in self._unacknowledged:
            if number >= end:
                break
            if number < segment.expected or segment.received >> (number - segment.expected) & 1:
                numbers.append(number)
        if not numbers:
            return
        in_flight = self._in_flight_size // FULL_SIZE
        round_trip_s = None
        for number in numbers:
            sent = self._unacknowledged.pop(number)
            if self._lost.pop(number, None) is None:
                self._in_flight_size -= self._in_flight.pop(number).size
            is_first = sent.transmissions == 1
            if is_first and number == end - 1:
                round_trip_s = max(now - sent.sent_at - segment.delay_s, 0.0)
                self._wait_min_s = 0.0
                self._acknowledged_order = sent.order  # any higher one may have mistaken an original for its copy
            elif not is_first:
                self._wait_min_s = min(now - sent.first_sent_at + ACK_DELAY_S, RTO_MAX_S)
            # An acknowledgment that arrives sooner than any round trip is for an earlier transmission.
            if is_first or now - sent.sent_at >= self._congestion.round_trip.minimum_s:
                self._acknowledged_order = max(self._acknowledged_order, sent.order)
        self._congestion.on_ack(len(numbers), round_trip_s, in_flight, now)
        self.acknowledged_count += len(numbers)
        self._unrequested_size = min(self._unrequested_size, self._in_flight_size)
        self._timeouts = 0
        self._timeout_at = math.inf

    def _detect_losses(self, now: float) -> float:
        """Mark the segments that later ones have overtaken for too long. Return when the next one will be."""
        round_trip = self._congestion.round_trip
        while self._in_flight:
            number, sent = next(iter(self._in_flight.items()))
            if sent.order > self._acknowledged_order:
                break
            lost_at = sent.sent_at + max(round_trip.smoothed_s or 0.0, self._wait_min_s) + round_trip.reordering_s
            if now < lost_at:
                return lost_at
            self._mark_lost(number)
            self._congestion.on_loss(1)
        return math.inf

    def _mark_lost(self, number: int) -> None:
        sent = self._lost[number] = self._in_flight.pop(number)
        self._in_flight_size -= sent.size
        if sent.frame.kind is Kind.DATAGRAM:
            sent.frame = _SKIP

    def _fill_window(self, now: float) -> list[Segment]:
        round_trip = self._congestion.round_trip
        limit = FULL_SIZE * self._congestion.in_flight_limit(now, is_snapshot=True)
        rate = self.bytes_per_s
        if round_trip.smoothed_s:
            rate = min(rate, PACING_GAIN * limit / round_trip.smoothed_s)
        self._paced_until = max(self._paced_until, now - min(BURST_SIZE, limit) / rate)
        segments = []
        while self._in_flight_size < limit and (self._lost or self._outbox):
            if self._paced_until > now:
                self.deadline = min(self.deadline, self._paced_until + 0.001)  # shorter timers would spin
                break
            if self._lost:
                number = next(iter(self._lost))
                sent = self._lost.pop(number)
            else:
                number = self._next_number
                has_room = number < next(iter(self._unacknowledged), number) + WINDOW
                frame = self._outbox.take(now) if has_room else None
                if frame is None:
                    break
                sent = self._unacknowledged[number] = _Sent(frame, now)
                self._next_number += 1
            segments.append(self._transmit(number, sent, now, request_size=limit / 2))
            self._paced_until += max(sent.size, PACKET_COST_MIN) / rate
        if self._in_flight_size >= limit:
            self._congestion.on_window_full(now)
        return segments

    def _transmit(self, number: int, sent: _Sent, now: float, request_size: float) -> Segment:
        """Ask for an immediate acknowledgment after every `request_size` bytes, before the window is full."""
        self._order += 1
        sent.order = self._order
        sent.sent_at = now
        sent.transmissions += 1
        sent.size = STREAM_OVERHEAD + HEADERS_SIZE + len(sent.frame.data)
        self._in_flight[number] = sent
        self._in_flight_size += sent.size
        self._unrequested_size += sent.size
        wants_ack = self._unrequested_size >= request_size or number % (WINDOW // 4) == WINDOW // 4 - 1
        if wants_ack:
            self._unrequested_size = 0
        return self._segment(now, number, sent.frame, wants_ack=wants_ack)

    def _segment(
        self, now: float, number: int = 0, frame: Frame | None = None, *, wants_ack: bool = False
    ) -> Segment:
        delay_s = now - self._highest_at
        return Segment(
            self._tunnel, self._expected, self._received, delay_s, wants_ack, self.is_slow, number, frame
        )
