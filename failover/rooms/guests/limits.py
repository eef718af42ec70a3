"""The rate limits of a gateway."""

from __future__ import annotations

import trio

from failover.http.messages import RETRY_AFTER, HttpError
from failover.net.rate_limit import TokenBucket

LIMITS = {
    "request": (100, 300),
    "bytes": (64_000, 200_000),
    "guess": (1, 10),
    "all guesses": (10, 100),
    "poll": (60, 60),
    "call": (30, 30),
}
"""Each rate per second and burst. The first three count by IP address, and the last two by guest."""
THROTTLE_S, REFUSAL_S = 0.05, 0.5
"""A request over a limit gets a second chance after the first time. Its refusal is delayed, to slow a flood."""
BUCKETS_MAX = 4096


class Limits:
    """Holds a token bucket for each of `LIMITS` and each client that has recently used it."""

    def __init__(self) -> None:
        self._buckets: dict[tuple[str, object], TokenBucket] = {}

    async def throttle(self, limit: str, key: object, amount: int = 1) -> None:
        """Count a request, or raise HttpError if it is over the limit."""
        for delay_s in (THROTTLE_S, REFUSAL_S):
            if self.bucket(limit, key).take(trio.current_time(), amount):
                return
            await trio.sleep(delay_s)
        raise HttpError(429, "Too many requests. Wait a moment, and try again.", RETRY_AFTER)

    def bucket(self, limit: str, key: object) -> TokenBucket:
        """Return a client's bucket."""
        if (bucket := self._buckets.pop((limit, key), None)) is None:
            bucket = TokenBucket(*LIMITS[limit], trio.current_time())
        if len(self._buckets) >= BUCKETS_MAX:
            del self._buckets[next(iter(self._buckets))]  # the least recently used
        self._buckets[limit, key] = bucket
        return bucket
