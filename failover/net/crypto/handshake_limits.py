"""Detects floods of handshake initiations, and limits their rate per source and in total.

During a flood, the responder requires a cookie, which proves that the source address is not spoofed. It checks the
cookie before it applies the rate limits, so spoofed initiations do not count toward the limits. An attacker
therefore cannot lock a member out by sending initiations from that member's address.
"""

import ipaddress
from collections import deque
from collections.abc import Callable

from failover.net.addresses import RELAY_SERVER, AnyAddress, RelayedAddress
from failover.net.rate_limit import TokenBucket

LOAD_PER_S = 20
"""The responder is under load if more than this many new handshake initiations arrive within one second.

Initiations whose first MAC (mac1) is invalid are not counted.
"""
RATE_ALL, BURST_ALL = 100.0, 200.0
"""The rate limit for handshake initiations from all sources combined: rate per second, and burst size.

Each accepted initiation costs a key exchange, which takes about 200 microseconds.
"""
RATE_SOURCE, BURST_SOURCE = 20.0, 60.0
"""The rate limit for handshake initiations from one source: rate per second, and burst size.

`RATE_SOURCE` must be at least `LOAD_PER_S`, the rate above which the responder starts to reject spoofed addresses.
Otherwise, an attacker could spoof a member's address at a rate between the two values. The spoofing would go
undetected, but it would exhaust that member's rate limit.
"""
SOURCES_MAX = 256


class LoadDetector:
    """Detects whether more than `LOAD_PER_S` handshake initiations arrived within the last second."""

    __slots__ = ("_moments",)

    def __init__(self) -> None:
        self._moments: deque[float] = deque(maxlen=LOAD_PER_S)

    def record(self, now: float) -> bool:
        """Count a handshake initiation, and return True if the responder is under load.

        Initiations that arrive under load are counted too, even if they are then dropped. The responder therefore
        stays under load for as long as a flood lasts.
        """
        moments = self._moments
        is_load = len(moments) == LOAD_PER_S and now - moments[0] < 1.0
        moments.append(now)
        return is_load


class HandshakeLimits:
    """Limits the rate of handshake initiations.

    There is one token bucket for each recent source address, and another for all sources together.
    """

    __slots__ = ("_all", "_sources")

    def __init__(self) -> None:
        self._all = TokenBucket(RATE_ALL, BURST_ALL, 0.0)
        self._sources: dict[bytes, TokenBucket] = {}

    def allow(self, source: AnyAddress, now: float, *, is_exempt: Callable[[], bool]) -> str | None:
        """Apply the rate limits to a handshake initiation from `source`.

        Returns None if the initiation is allowed, or else the reason for dropping it.

        There are two limits: one per source, and one shared by all sources. If `is_exempt` returns True, the
        shared limit is waived. The per-source limit always applies.
        """
        key = network_of(source)
        bucket = self._sources.pop(key, None) or TokenBucket(RATE_SOURCE, BURST_SOURCE, now)
        self._sources[key] = bucket
        if len(self._sources) > SOURCES_MAX:
            del self._sources[next(iter(self._sources))]
        if not bucket.take(now):
            return "too many from one source"
        if not self._all.take(now) and not is_exempt():
            return "too many in all"
        return None


def network_of(address: AnyAddress) -> bytes:
    """Return the key under which a source is rate limited: its IPv4 address, or its IPv6 /64 prefix.

    A household usually has a whole IPv6 /64, so all addresses in that range count as one source. A relaying
    member counts as the source, because the original sender has not been verified yet. The relay server verifies
    its clients, so each of them is a source of its own.
    """
    if isinstance(address, RelayedAddress):
        return address.member if address.relay == RELAY_SERVER else address.relay
    try:
        packed = ipaddress.ip_address(address.ip).packed
    except ValueError:  # a custom transport may use addresses that are not IP addresses
        return address.ip.encode()
    return packed if len(packed) == 4 else packed[:8]
