"""Estimates how many bytes a second the path from the host has left for the stream.

As with WebRTC's REMB, the receiver estimates, because it sees every datagram's delay and can report rarely. The
rate is unlimited until one of two signals appears:

- A standing queue: the one-way delay stays well above its minimum. What arrives meanwhile is what the path can
  carry, and the host must send less until the queue has drained. A Wi-Fi stall does not count, because its late
  datagrams arrive together. Heartbeats and the log share the queue, so the stream yields to them.
- Heavy, lasting loss, which is how a short buffer or a relay's quota shows. Light loss is ignored.

Without a signal, the estimate grows, slowly at first.

A queue can also be foreign: a download fills it, or the path has become longer. What arrives is then merely what
was sent, so each cut would cause the next, until the stream starves. The cut itself shows which kind a queue is.
If the host sends less and the delay does not fall, the cut is undone, and that delay becomes the new minimum.
"""

import math
from collections import deque

from failover.rooms.stream.messages import RATE_MAX, RATE_MIN, Fragment

QUEUE_S = 0.04
"""A datagram is late if its delay exceeds the minimum by this much, plus the jitter."""
JITTER_MAX_S = 0.15
LATE_ARRIVALS = 3
LATE_SPACING_S = 0.025
"""A queue is standing after `LATE_ARRIVALS` that are at least this far apart, with no timely one in between."""
DRIFT = 0.002
"""The seconds per second by which the minimum delay and the jitter are forgotten. Clocks drift far less."""
FALL_SHARE = 0.125
"""A queue is foreign if the delay has fallen by less than this share of what sending less should have drained.

Other receivers and the log refill part of the stream's own queue. With a share of 0.5, seven receivers on a
modeled upload of 3 Mbit/s often took it for a foreign one, and saw much older states.
"""
THROUGHPUT_S = 0.6
ARRIVALS_MAX = 1024
HEADROOM = 0.9
DRAIN_S = 0.5
DRAIN_SHARE_MIN = 0.25
GROWTH = 0.15
"""The estimate's relative growth per second, for each second since the last signal."""
GROWTH_BYTES = 6_000
"""The growth per second that is the same for all receivers, which evens out their shares of the host's upload."""
HEAVY_LOSS = 0.15
LOSS_SAMPLE_S = 0.2
LOSS_SAMPLE_COUNT = 20
LOSS_RATE_MIN = 16_000
"""Loss does not reduce the estimate below this, because so little traffic is unlikely to be its cause."""


class _Queue:
    """An unbroken series of late datagrams."""

    def __init__(self, capacity_before: float, signaled_before: float) -> None:
        self.capacity_before = capacity_before
        self.signaled_before = signaled_before
        self._count = 0
        self._counted_at = -math.inf
        self._size = 0
        self._arrivals: deque[tuple[float, int]] = deque(maxlen=ARRIVALS_MAX)
        """The time of each recent arrival, and `_size` after it."""
        self._sent_at = math.inf
        """When the previous datagram was sent. Infinity makes the first state reset `_spared_s`."""
        self._spared_s = 0.0
        """How much the stream's own queue would have shrunk since the host began to send below the throughput."""
        self._delay_max_s = -math.inf
        self._fall_s = 0.0
        """The largest fall of the delay during that time."""

    def add(self, size: int, now: float) -> float | None:
        """Record a late datagram. Return the throughput if the queue is standing."""
        if now >= self._counted_at + LATE_SPACING_S:
            self._count += 1
            self._counted_at = now
        self._size += size
        arrivals = self._arrivals
        arrivals.append((now, self._size))
        if self._count < LATE_ARRIVALS:
            return None
        while arrivals[1][0] < now - THROUGHPUT_S:
            arrivals.popleft()
        since, size_before = arrivals[0]
        return (self._size - size_before) / max(now - since, LATE_SPACING_S)

    def check_foreign(self, fragment: Fragment, delay_s: float, throughput: float) -> bool:
        """Record a datagram of a standing queue. Return whether sending less has failed to shorten the queue."""
        sent_at = fragment.sent_us / 1e6
        self._spared_s += sent_at - self._sent_at
        self._sent_at = sent_at
        # A stream at `RATE_MIN` cannot send less, so it must count as sparing the link, or the cut would last.
        self._spared_s -= fragment.wire_size / max(throughput, 2 * RATE_MIN)
        self._fall_s = max(self._fall_s, self._delay_max_s - delay_s)
        if not fragment.is_last:
            return False  # the rest of the state will use some of the pause before it
        if self._spared_s <= 0:
            self._spared_s = 0.0
            self._fall_s = 0.0
            self._delay_max_s = delay_s
        self._delay_max_s = max(self._delay_max_s, delay_s)
        return self._spared_s > QUEUE_S and self._fall_s < FALL_SHARE * self._spared_s


class _Loss:
    """Compares the bytes that arrive with those that were sent, in consecutive samples."""

    def __init__(self) -> None:
        self._since = -math.inf
        self._sent = 0
        self._sent_before = 0
        self._size = 0
        self._count = 0
        self._was_heavy = False

    def add(self, fragment: Fragment, now: float) -> float | None:
        """Record an arrival. Return the throughput if it ends a second sample in a row with heavy loss."""
        self._sent = max(self._sent, fragment.sent_bytes)
        self._size += fragment.wire_size
        self._count += 1
        if self._count < LOSS_SAMPLE_COUNT or now < self._since + LOSS_SAMPLE_S:
            return None
        is_heavy = self._size < (1 - HEAVY_LOSS) * (self._sent - self._sent_before)
        throughput = self._size / (now - self._since) if is_heavy and self._was_heavy else None
        self._was_heavy = is_heavy
        self._since = now
        self._sent_before = self._sent
        self._size = self._count = 0
        return throughput


class Bandwidth:
    """The estimate for the stream from one host."""

    def __init__(self, now: float) -> None:
        self.queue_s = 0.0
        """The length of the standing queue, or 0."""
        self._capacity: float = RATE_MAX
        self._arrived_at = now
        self._signaled_at = now
        self._delay_min_s = math.inf
        """This includes the unknown offset between the two clocks."""
        self._newest_sent_at = 0.0
        self._jitter_s = 0.0
        """By how much datagrams overtake each other, which a queue never causes."""
        self._queue: _Queue | None = None
        self._loss = _Loss()

    @property
    def rate(self) -> int:
        """How many bytes a second the host should send at most."""
        share = max(1 - self.queue_s / DRAIN_S, DRAIN_SHARE_MIN)
        return max(int(share * self._capacity), RATE_MIN)

    def on_fragment(self, fragment: Fragment, now: float) -> None:
        """Update the estimate."""
        elapsed_s = now - self._arrived_at
        self._arrived_at = now
        if self._capacity < RATE_MAX:
            growth = GROWTH_BYTES + GROWTH * (now - self._signaled_at) * self._capacity
            self._capacity = min(self._capacity + growth * min(elapsed_s, THROUGHPUT_S), RATE_MAX)

        sent_at = fragment.sent_us / 1e6
        delay_s = now - sent_at
        self._delay_min_s = min(self._delay_min_s + DRIFT * elapsed_s, delay_s)
        self._newest_sent_at = max(self._newest_sent_at, sent_at)
        self._jitter_s = min(max(self._jitter_s - DRIFT * elapsed_s, self._newest_sent_at - sent_at), JITTER_MAX_S)
        self.queue_s = 0.0
        if delay_s > self._delay_min_s + self._jitter_s + QUEUE_S:
            self._on_late(fragment, delay_s, now)
        else:
            self._queue = None

        throughput = self._loss.add(fragment, now)
        if throughput is not None:
            self._capacity = min(self._capacity, max(HEADROOM * throughput, LOSS_RATE_MIN))
            self._signaled_at = now

    def _on_late(self, fragment: Fragment, delay_s: float, now: float) -> None:
        queue = self._queue = self._queue or _Queue(self._capacity, self._signaled_at)
        throughput = queue.add(fragment.wire_size, now)
        if throughput is None:
            return
        if queue.check_foreign(fragment, delay_s, throughput):
            self._delay_min_s = delay_s
            self._capacity = queue.capacity_before
            self._signaled_at = queue.signaled_before
            self._queue = None
        else:
            self.queue_s = delay_s - self._delay_min_s
            self._capacity = min(queue.capacity_before, HEADROOM * throughput)
            self._signaled_at = now
