"""Congestion control for the transfers to one peer: RTT estimation, the congestion window and pacing.

Small messages bypass congestion control, but they still have to wait in any router queue that a transfer builds
up. To keep those queues short, the controller reacts to delay, as FAST TCP does (Wei, Jin, Low and Hegde 2006,
equation 4).

Once per round trip, the window moves toward a target size of `window * base RTT / RTT + share`. The *base RTT* is
the round-trip time without queuing. The *share* is the number of chunks that the sender aims to keep in router
queues. The window converges within a few round trips, whatever its initial size.

The controller differs from FAST TCP in these ways:

- The share grows with the square root of the sending rate. As in BBR and Copa, a faster transfer is thus allowed
  to queue more chunks, and a slow link gets only a short queue. Two transfers still divide a bottleneck fairly.
- The first few milliseconds of extra delay are ignored, because they come from process scheduling, not queuing.
- The formula uses the lowest RTT sample of each round trip, so that jitter is not mistaken for queuing. Copa calls
  this the "standing" RTT (Arun and Balakrishnan 2018).
- The base RTT is the lowest sample of the last 10 to 20 seconds. That sample is accurate only if the router queue
  was empty at some point, so a busy sender *drains* the queue every 10 seconds, as in LEDBAT++ and BBR.

A queue can also be foreign, as when a download fills it. A smaller window then only starves the sender. A drain
shows which kind a queue is, so a sender also starts one when a long queue holds it back. All of this computer's
senders that may be in that queue take part, because each would otherwise take the others' traffic for foreign. If
the delay does not fall, the cut is undone, and that delay replaces the base RTT in the formula until the next
drain. Streams follow the same rule at the receiver (`rooms/stream/bandwidth.py`).

Packet loss shrinks the window only if the loss is heavy, because a wireless link that loses 2% of its datagrams is
not congested. Slow start grows the window by 50% per round trip until the RTT rises (HyStart, RFC 9406). Pacing
spreads the chunks over the round trip in short bursts, so that they do not overflow small buffers along the path.
"""

import math
from dataclasses import dataclass

RTO_MIN_S = 0.005
RTO_MAX_S = 1.0
RTO_INITIAL_S = 0.2
"""The retransmission timeout (RTO) before the first RTT sample."""
ACK_DELAY_S = 0.005
"""The longest time that a receiver delays an acknowledgment."""
WINDOW_INITIAL = 8
WINDOW_MIN = 4
BATCH_WINDOW_MIN = 16
WINDOW_MAX = 4096
"""The largest congestion window, in chunks.

A receiver also drops any chunk that is more than this many positions ahead of the first missing chunk.
"""
QUEUE_IGNORED_S = 0.004
"""An RTT that exceeds the base RTT by no more than this is not treated as queuing."""
QUEUE_SHARE = 0.2
"""The factor that determines how many chunks the sender aims to keep queued at the bottleneck.

The target is `QUEUE_SHARE * sqrt(chunks per second)`. That is 2 chunks at 1 Mbit/s, and 7 chunks at 10 Mbit/s.
"""
STEP = 0.5
"""Each round trip, the congestion window moves this fraction of the way toward its target size."""
BASE_KEPT_S = 10.0
DRAIN = 1 / 8
DRAIN_ROUND_TRIPS = 1.5
"""A drain limits a sender to `DRAIN` of its window, or to one chunk, for this many round trips."""
QUEUE_SUSPECT_S = 0.025
"""A longer queue may be foreign, because one sender aims for 10 to 20 ms."""
FOREIGN_SHARE = 7 / 8
"""A queue is foreign if this share of it outlasts a drain.

With 3/4, six computers on a modeled link of 1 Mbit/s took turns at lengthening its queue, to a second.
"""
HEAVY_LOSS = 0.1
"""The loss rate above which the congestion window shrinks, in proportion to the loss."""
LOSS_SAMPLE_MIN = 24
"""The fewest chunks from which a loss rate is computed."""
QUEUE_LONG_S = 0.05
OVERFLOW_S = 2.0
"""Heavy loss behind a long queue means that a router's buffer is overflowing, and is dropping heartbeats too.

On a slow upload, even the smallest windows of several peers can cause that. Each window is then lowered by half of
`WINDOW_MIN`, until the queue has been short for this long.
"""
STARTUP_SAMPLES = 5
"""Slow start ends after this many consecutive RTT samples show queuing delay."""
GROWTH = 1 / 8
"""The fraction by which the congestion window grows per round trip when there is no queuing delay."""
PACE_GAIN = 1.25
PACE_GAIN_STARTUP = 1.5
"""The pacing rate during slow start, in congestion windows per round trip.

After slow start, the rate is `PACE_GAIN`.
"""
PACE_UNMEASURED_S = 0.001
BURST_MIN, BURST_MAX = 8, 64
BURST_S = 0.002
"""The size of one burst of chunks, expressed as seconds of sending at the pacing rate.

Whatever the rate, the pacer allows bursts of at least `BURST_MIN` and at most `BURST_MAX` chunks.
"""


class RoundTripTime:
    """Estimates the smoothed round-trip time (RTT) and its deviation, as in RFC 6298."""

    __slots__ = ("deviation_s", "minimum_s", "smoothed_s")

    def __init__(self) -> None:
        self.smoothed_s: float | None = None
        self.deviation_s = 0.0
        self.minimum_s = float("inf")

    def sample(self, seconds: float) -> None:
        """Add an RTT sample. It must not come from a retransmitted datagram (Karn's algorithm)."""
        if seconds < 0:
            return
        self.minimum_s = min(self.minimum_s, seconds)
        if self.smoothed_s is None:
            self.smoothed_s, self.deviation_s = seconds, seconds / 2
            return
        self.deviation_s += (abs(seconds - self.smoothed_s) - self.deviation_s) / 4
        self.smoothed_s += (seconds - self.smoothed_s) / 8

    @property
    def timeout_s(self) -> float:
        """The retransmission timeout (RTO): how long to wait for an acknowledgment before assuming loss."""
        if self.smoothed_s is None:
            return RTO_INITIAL_S
        timeout = self.smoothed_s + max(4 * self.deviation_s, 0.001) + ACK_DELAY_S
        return min(max(timeout, RTO_MIN_S), RTO_MAX_S)

    @property
    def reordering_s(self) -> float:
        """The reordering window of RFC 8985, in seconds, widened to allow for jitter.

        A chunk counts as lost once a chunk that was sent at least this much later has been acknowledged.
        """
        return max((self.smoothed_s or 0.0) / 4, 4 * self.deviation_s, 0.001)


@dataclass(slots=True)
class Drains:
    """Lets all of one computer's controllers drain together. It holds no times, because their clocks differ."""

    count: int = 0
    """How many drains they have started. Two threads may lose an increment, but only a change matters."""


@dataclass(slots=True)
class _Drain:
    """One controller's part in a drain. It lasts until a chunk that was sent after `ends_at` is acknowledged."""

    window: float
    began_at: float
    before_s: float
    """The highest RTT of the chunks that were sent before the drain."""
    lowest_s: float = math.inf
    """The lowest RTT of the chunks that were sent since then."""
    answered_s: float = math.inf
    """How long it took until one of those was acknowledged. After a Wi-Fi stall, that is far below `before_s`."""

    @property
    def ends_at(self) -> float:
        return self.began_at + DRAIN_ROUND_TRIPS * min(self.before_s, self.answered_s)


class CongestionController:
    """The delay-based congestion window and the pacer for one peer. All times are in seconds."""

    def __init__(self, drains: Drains) -> None:
        self.round_trip = RoundTripTime()
        """The round-trip time from a chunk to its ACK, including queuing and ACK delay.

        It sets the retransmission timeout.
        """
        self.window = float(WINDOW_INITIAL)
        """The congestion window: how many snapshot chunks may be in flight."""
        self.in_slow_start = True
        self._base_before_s = self._base_now_s = math.inf
        self._base_until = -math.inf
        self._foreign_s = 0.0
        """The RTT that a foreign queue kept up during the latest drain, or 0."""
        self._drains = drains
        self._drains_seen = drains.count
        self._drain: _Drain | None = None
        self._drained_at = -math.inf
        self._drain_spacing_s = 0.0
        """How long a queue must wait for the next drain. It doubles whenever the queue was this computer's own."""
        self._limited_at = -math.inf
        self._overflow_until = -math.inf
        self._round_ends = -math.inf
        self._standing_s = math.inf
        self._queued_samples = 0
        self._acked = self._lost = 0
        self._is_full = False
        """Whether at least half of the congestion window was used in this round trip.

        The window may grow only if this is true.
        """
        self._credit = float(BURST_MIN)
        self._credit_at = -math.inf

    @property
    def base_s(self) -> float:
        """The round-trip time without queuing: the lowest recent sample, or infinity if there is none."""
        return min(self._base_before_s, self._base_now_s)

    @property
    def _unloaded_s(self) -> float:
        """The round-trip time without this computer's traffic."""
        return max(self.base_s, self._foreign_s)

    def in_flight_limit(self, now: float, *, is_snapshot: bool) -> float:
        """Return how many chunks may be in flight.

        Large messages get a higher limit than snapshots, because the game is waiting for them. They lose it in
        a long queue that was this computer's own in the latest drain, because it would overflow a small buffer.
        """
        if self._drain is not None and now < self._drain.ends_at:
            return max(self.window * DRAIN, 1)
        if now < self._overflow_until:
            return self.window - WINDOW_MIN / 2
        has_long_queue = (self.round_trip.smoothed_s or 0.0) > self._unloaded_s + QUEUE_LONG_S
        has_own_queue = has_long_queue and self._drain_spacing_s > 0
        return self.window if is_snapshot or has_own_queue else max(2 * self.window, BATCH_WINDOW_MIN)

    # Reacting to ACKs, losses and other events that `Sender` reports.

    def on_ack(self, count: int, round_trip_s: float | None, in_flight: int, now: float) -> None:
        """Record an ACK that newly acknowledges `count` chunks, out of `in_flight` that were outstanding.

        `round_trip_s` is the round-trip time that the ACK measured, or None if it gave no valid sample.
        """
        self._acked += count
        self._is_full |= in_flight >= self.window / 2
        if round_trip_s is not None and round_trip_s >= 0:
            self.round_trip.sample(round_trip_s)
            self._update_base_rtt(round_trip_s, now)
            self._standing_s = min(self._standing_s, round_trip_s)
            if now > self._round_ends + round_trip_s:
                self._drains_seen = self._drains.count  # this sender was idle, so those drains are over
            elif self._drains_seen != self._drains.count:
                self._join_drain(round_trip_s, now)
            if self._drain is not None:
                self._continue_drain(self._drain, round_trip_s, now)
            elif self.in_slow_start:
                self._slow_start(count, round_trip_s, now)
        if now >= self._round_ends:
            self._end_round(now)

    def on_window_full(self, now: float) -> None:
        """Record that the sender has reached `in_flight_limit`."""
        self._limited_at = now

    def on_loss(self, count: int) -> None:
        """Record that `count` chunks were lost."""
        self._lost += count

    def on_timeout(self) -> None:
        """Reset the congestion window to its minimum after repeated retransmission timeouts."""
        self.in_slow_start = False
        self.window = float(WINDOW_MIN)

    def on_path_change(self) -> None:
        """Discard the RTT measurements, because the connection has switched to another path."""
        self.round_trip = RoundTripTime()
        self._base_before_s = self._base_now_s = math.inf
        self._standing_s = math.inf
        self._foreign_s = 0.0
        self._drain = None

    def _update_base_rtt(self, round_trip_s: float, now: float) -> None:
        if now >= self._base_until:
            self._base_before_s = self._base_now_s if now < self._base_until + BASE_KEPT_S else math.inf
            self._base_now_s = math.inf
            self._base_until = now + BASE_KEPT_S
        self._base_now_s = min(self._base_now_s, round_trip_s)

    # Drains.

    def _is_limited(self, round_trip_s: float, now: float) -> bool:
        return self._limited_at >= now - 2 * round_trip_s

    def _is_drain_due(self, now: float) -> bool:
        has_queue = self._standing_s > self._unloaded_s + QUEUE_SUSPECT_S
        return now >= self._drained_at + (self._drain_spacing_s if has_queue else BASE_KEPT_S)

    def _request_drain(self, round_trip_s: float, now: float) -> None:
        """A drain would only delay a sender that has room in its window."""
        if self._drain is None and self._is_limited(round_trip_s, now):
            self._drains.count += 1
            self._join_drain(round_trip_s, now)

    def _join_drain(self, round_trip_s: float, now: float) -> None:
        """Take part in the latest drain, unless this sender has neither a queue nor a full window."""
        self._drains_seen = self._drains.count
        if round_trip_s > self._unloaded_s + QUEUE_SUSPECT_S or self._is_limited(round_trip_s, now):
            self._drained_at = now
            self._drain = _Drain(self.window, now, round_trip_s)

    def _continue_drain(self, drain: _Drain, round_trip_s: float, now: float) -> None:
        sent_at = now - round_trip_s
        if sent_at < drain.began_at:  # a queue that was still growing takes longer to drain
            drain.before_s = max(drain.before_s, round_trip_s)
            return
        self._is_full = False  # a drained queue is no reason to grow
        drain.lowest_s = min(drain.lowest_s, round_trip_s)
        if sent_at < drain.ends_at:
            drain.answered_s = min(drain.answered_s, now - drain.began_at)
            return
        self._drain = None
        has_stayed = drain.lowest_s - self.base_s >= FOREIGN_SHARE * (drain.before_s - self.base_s)
        if drain.answered_s < drain.before_s / 2:  # it was a stall, and not a queue
            self.window = max(self.window, drain.window)
        elif has_stayed and drain.answered_s < math.inf:  # a drain of only retransmissions has measured nothing
            self._foreign_s = min(drain.lowest_s, drain.before_s)
            self._drain_spacing_s = 0.0
            self.window = max(self.window, drain.window)
            self.in_slow_start = True
        else:
            self._foreign_s = min(self._foreign_s, drain.lowest_s)
            self._drain_spacing_s = min(2 * max(self._drain_spacing_s, now - drain.began_at), BASE_KEPT_S)

    # Adjusting the window.

    def _slow_start(self, count: int, round_trip_s: float, now: float) -> None:
        """Grow the window by 50% per round trip.

        Once the RTT shows queuing delay, end slow start and shrink the window so that the queue drains.
        """
        if self._is_full:
            self.window = min(self.window + count / 2, WINDOW_MAX)
        has_queue = round_trip_s > self._unloaded_s * 9 / 8 + QUEUE_IGNORED_S
        self._queued_samples = self._queued_samples + 1 if has_queue else 0
        if self._queued_samples >= STARTUP_SAMPLES:
            self.in_slow_start = False
            self._request_drain(round_trip_s, now)
            self.window = max(self.window * (self._unloaded_s + QUEUE_IGNORED_S) / round_trip_s, WINDOW_MIN)

    def _end_round(self, now: float) -> None:
        has_heavy_loss = self._shrink_on_heavy_loss()
        has_long_queue = self._unloaded_s + QUEUE_LONG_S < self._standing_s < math.inf
        if has_long_queue and (has_heavy_loss or now < self._overflow_until):
            self._overflow_until = now + OVERFLOW_S
        if has_heavy_loss:
            self.in_slow_start = False
        elif self._standing_s < math.inf and not self.in_slow_start:
            if self._is_drain_due(now):
                self._request_drain(self._standing_s, now)
            self._adjust_window()
        self._standing_s, self._is_full = math.inf, False
        self._round_ends = now + (self.round_trip.smoothed_s or RTO_INITIAL_S)

    def _shrink_on_heavy_loss(self) -> bool:
        """Shrink the window if the recent loss rate exceeds `HEAVY_LOSS`. Return True in that case.

        For example, a loss rate of 20% shrinks the window by 20%.
        """
        if self._acked + self._lost < LOSS_SAMPLE_MIN:
            return False
        part = self._lost / (self._acked + self._lost)
        self._acked = self._lost = 0
        if part <= HEAVY_LOSS:
            return False
        self.window = max(self.window * (1 - part), WINDOW_MIN)
        return True

    def _adjust_window(self) -> None:
        base_s = self._unloaded_s + QUEUE_IGNORED_S
        if self._standing_s > base_s:
            wanted = self.window * base_s / self._standing_s + QUEUE_SHARE * math.sqrt(
                self.window / self._standing_s
            )
        else:
            wanted = self.window * (1 + GROWTH / STEP)
        if wanted < self.window or self._is_full:
            self.window = min(max(self.window + STEP * (wanted - self.window), WINDOW_MIN), WINDOW_MAX)

    # Pacing.

    def _interval_s(self) -> float:
        smoothed_s = self.round_trip.smoothed_s
        if smoothed_s is None:
            return PACE_UNMEASURED_S
        return smoothed_s / (self.window * (PACE_GAIN_STARTUP if self.in_slow_start else PACE_GAIN))

    def pacing_credit(self, now: float) -> int:
        """Return how many chunks can be sent now without exceeding the pacing rate.

        After sending, call `on_sent` with the number of chunks that were actually sent.
        """
        interval_s = max(self._interval_s(), 1e-6)
        burst_min = BURST_MIN if self._drain is None else 1  # a burst would refill the queue that has just drained
        burst = min(max(burst_min, BURST_S / interval_s), BURST_MAX)
        self._credit = min(self._credit + max(0.0, now - self._credit_at) / interval_s, burst)
        self._credit_at = now
        return int(self._credit)

    def on_sent(self, count: int) -> None:
        """Record that `count` chunks were sent, which reduces how many more the pacer allows."""
        self._credit -= count

    def next_at(self, now: float) -> float:
        """Return when the pacer will allow another chunk.

        To avoid very short timers, this is at least 1 ms away.
        """
        return now + max(self._interval_s() * (1 - self._credit), BURST_S / 2)
