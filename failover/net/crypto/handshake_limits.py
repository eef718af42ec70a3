"""Load detection and rate limits for incoming initiations, per source and in total.

Cookies are required only under load. In that case only sources with a valid cookie reach these limits, so an
attacker cannot exhaust another address's allowance by spoofing it.
"""

from __future__ import annotations

import ipaddress
from collections import deque
from collections.abc import Callable

from failover.net.addresses import AnyAddress, RelayedAddress
from failover.net.rate_limit import TokenBucket

LOAD_PER_S = 20
"""The responder is under load if more than this many new handshake initiations arrive within one second.

Initiations whose first MAC (mac1) is invalid are not counted.
"""
RATE_ALL, BURST_ALL = 100.0, 200.0
"""The rate limit (per second, and burst) on handshake initiations from all sources together.

Each initiation that passes the limit costs a key exchange, which takes about 200 microseconds.
"""
RATE_SOURCE, BURST_SOURCE = 20.0, 60.0
"""The rate limit (per second, and burst) on handshake initiations from one source.

The rate must not be below `LOAD_PER_S`. Otherwise, an attacker could spoof a member's address and use up its
allowance without sending enough to make the responder require cookies.
"""
SOURCES_MAX = 256


class LoadDetector:
    """Detects whether more than `LOAD_PER_S` handshake initiations arrived within the last second."""

    __slots__ = ("_moments",)

    def __init__(self) -> None:
        self._moments: deque[float] = deque(maxlen=LOAD_PER_S)

    def record(self, now: float) -> bool:
        """Count a handshake initiation, and return True if the responder is under load.

        Initiations over the threshold are counted too, so the responder stays under load until a flood ends.
        """
        moments = self._moments
        is_load = len(moments) == LOAD_PER_S and now - moments[0] < 1.0
        moments.append(now)
        return is_load


class HandshakeLimits:
    """Rate limits handshake initiations, with one shared token bucket and one for each recent source."""

    __slots__ = ("_all", "_sources")

    def __init__(self) -> None:
        self._all = TokenBucket(RATE_ALL, BURST_ALL, 0.0)
        self._sources: dict[bytes, TokenBucket] = {}

    def allow(self, source: AnyAddress, now: float, *, is_exempt: Callable[[], bool]) -> str | None:
        """Take a token for `source`. Return None if the initiation is allowed, or else the reason for dropping it.

        A source for which `is_exempt` returns True may exceed the shared limit, but not its own.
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

    The prefix is used because a household usually has a whole /64. A relayed datagram is charged to the relay,
    because the sender that the relay names is unverified.
    """
    if isinstance(address, RelayedAddress):
        return address.relay
    try:
        packed = ipaddress.ip_address(address.ip).packed
    except ValueError:  # a custom transport may use addresses that are not IP addresses
        return address.ip.encode()
    return packed if len(packed) == 4 else packed[:8]
