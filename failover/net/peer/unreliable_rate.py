"""Rate limits for the application's unreliable messages.

There is one token bucket per peer and one for all peers together. Without them, these messages could saturate a
path or the uplink and delay heartbeats, which would cause a needless host migration. Messages over the limit are
dropped and counted before they can enter any queue. They are never buffered or retransmitted.
"""

from collections import Counter
from collections.abc import Callable, Sequence

from failover.ids import MemberId
from failover.net.datagram import HEADER_SIZE, TAG_SIZE
from failover.net.frames import Unreliable
from failover.net.rate_limit import TokenBucket

OVERHEAD_SIZE = HEADER_SIZE + TAG_SIZE + 28
"""The bytes that a datagram adds to its frame: the DATA header and tag, and the UDP and IPv4 headers."""
BURST_S = 0.125
"""The token bucket's capacity, expressed as seconds of traffic at the full rate.

The capacity is large enough for an application to catch up after a brief stall. It is also small enough that a
burst does not build long queues in routers.
"""
BURST_SIZE_MIN = 4_096
"""The minimum capacity of a token bucket, in bytes.

Even at a very low rate, a bucket must be able to hold enough tokens for a few full-size datagrams.
"""

Received = Callable[[MemberId, Unreliable], None]


def bucket_of(bytes_per_s: float) -> TokenBucket:
    """Return a token bucket that refills at `bytes_per_s` and holds `BURST_S` seconds of traffic.

    If the rate is 0, the bucket blocks all traffic.
    """
    burst = max(bytes_per_s * BURST_S, BURST_SIZE_MIN) if bytes_per_s else 0.0
    return TokenBucket(bytes_per_s, burst, 0.0)


class UnreliableRate:
    """Rate limits the outgoing unreliable messages of one member, and holds the callback for incoming ones."""

    __slots__ = ("_all", "_buckets", "_counters", "_peer_rate", "_rotation", "received")

    def __init__(self, counters: Counter[str]) -> None:
        self._counters = counters
        self._buckets: dict[MemberId, TokenBucket] = {}
        self._rotation = 0
        self.received: Received = lambda member, item: None
        """Called with the sender and the frame as soon as an unreliable message arrives from a member."""
        self.limit(0, 0)

    def limit(self, peer_bytes_per_s: float, all_bytes_per_s: float) -> None:
        """Set the per-peer and total rate limits, in bytes per second. Both are 0 until this is called."""
        self._peer_rate = peer_bytes_per_s
        self._all = bucket_of(all_bytes_per_s)
        self._buckets.clear()

    def forget(self, member: MemberId) -> None:
        """Discard the token bucket of a peer that is no longer a member."""
        self._buckets.pop(member, None)

    def send(
        self, members: Sequence[MemberId], frame_size: int, now: float, emit: Callable[[MemberId], bool]
    ) -> None:
        """Send a frame to each of `members` by calling `emit`, skipping any send that exceeds a rate limit.

        A send counts toward the limits only if `emit` returns True.
        """
        size = frame_size + OVERHEAD_SIZE
        # Rotate the order, so that the shared limit does not always starve the same members.
        self._rotation = turn = (self._rotation + 1) % len(members) if members else 0
        for member in (*members[turn:], *members[:turn]):
            bucket = self._buckets.get(member)
            if bucket is None:
                bucket = self._buckets[member] = bucket_of(self._peer_rate)
            if not (bucket.has(now, size) and self._all.has(now, size)):
                self._counters["lane: over the rate"] += 1
            elif emit(member):
                bucket.take(now, size)
                self._all.take(now, size)
