"""How much the application may send as unreliable messages, beside what the library sends itself.

Two token buckets limit it, one per peer and one for all peers together: a path or an uplink full of such messages
would make heartbeats late, and a late heartbeat costs the game its host. So what is above the rate is dropped
here, before it can stand in a queue in front of anything, and counted. Nothing waits, nothing is sent again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from failover.ids import MemberId
from failover.net.datagram import HEADER_SIZE, TAG_SIZE
from failover.net.frames import Unreliable
from failover.net.rate_limit import TokenBucket

OVERHEAD_SIZE = HEADER_SIZE + TAG_SIZE + 28
"""Bytes of a datagram beside its frame: those of DATA, of UDP and of IPv4."""
BURST_S = 0.125
"""What was not sent for this long may leave at once: a program that stuttered catches up, and no buffer on the way
is filled for longer than the fraction of it that these messages may take."""
BURST_SIZE_MIN = 4_096
"""Some full datagrams, however low the rate."""

Received = Callable[[MemberId, Unreliable], None]


def bucket_of(bytes_per_s: float) -> TokenBucket:
    """Gives this many bytes a second, and at once what was not used for `BURST_S`."""
    burst = max(bytes_per_s * BURST_S, BURST_SIZE_MIN) if bytes_per_s else 0.0
    return TokenBucket(bytes_per_s, burst, 0.0)


class UnreliableRate:
    """One per `Peers`."""

    __slots__ = ("_all", "_buckets", "_counters", "_peer_rate", "_turn", "received")

    def __init__(self, counters: Counter[str]) -> None:
        self._counters = counters
        self._buckets: dict[MemberId, TokenBucket] = {}
        self._turn = 0
        self.received: Received = lambda member, item: None
        """Called with all that members sent, as it comes."""
        self.limit(0, 0)

    def limit(self, peer_bytes_per_s: float, all_bytes_per_s: float) -> None:
        """Set how much may leave for one peer, and for all; 0 until then."""
        self._peer_rate = peer_bytes_per_s
        self._all = bucket_of(all_bytes_per_s)
        self._buckets.clear()

    def forget(self, member: MemberId) -> None:
        """It is no member any more."""
        self._buckets.pop(member, None)

    def send(
        self, members: Sequence[MemberId], frame_size: int, now: float, emit: Callable[[MemberId], bool]
    ) -> None:
        """Call `emit` for each member that the rate limits allow, and charge for the frame if it returns True."""
        size = frame_size + OVERHEAD_SIZE
        # Rotate the order, so that the shared limit does not always starve the same members.
        self._turn = turn = (self._turn + 1) % len(members) if members else 0
        for member in (*members[turn:], *members[:turn]):
            bucket = self._buckets.get(member)
            if bucket is None:
                bucket = self._buckets[member] = bucket_of(self._peer_rate)
            if not (bucket.has(now, size) and self._all.has(now, size)):
                self._counters["lane: over the rate"] += 1
            elif emit(member):
                bucket.take(now, size)
                self._all.take(now, size)
