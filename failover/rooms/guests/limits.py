"""The rate limits of a gateway."""

from collections import Counter

import trio

from failover.http.messages import RETRY_AFTER, HttpError
from failover.net.rate_limit import TokenBucket
from failover.rooms.guests.options import Client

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
DELAYED_MAX = 8
"""How many requests of one client behind a proxy can be delayed. Each holds a connection that the others need."""
BUCKETS_MAX = 4096


class Limits:
    """Holds a token bucket for each of `LIMITS` and each client that has recently used it."""

    def __init__(self) -> None:
        self._buckets: dict[tuple[str, object], TokenBucket] = {}
        self._delayed: Counter[object] = Counter()

    async def throttle(self, limit: str, key: object, amount: int = 1) -> None:
        """Count a request, or raise HttpError if it is over the limit."""
        for delay_s in (THROTTLE_S, REFUSAL_S):
            if self.bucket(limit, key).take(trio.current_time(), amount):
                return
            if not isinstance(key, Client) or not key.is_forwarded or self._delayed[key] < DELAYED_MAX:
                await self._delay(key, delay_s)
        raise HttpError(429, "Too many requests. Wait a moment, and try again.", RETRY_AFTER)

    async def _delay(self, key: object, seconds: float) -> None:
        self._delayed[key] += 1
        try:
            await trio.sleep(seconds)
        finally:
            self._delayed[key] -= 1
            if not self._delayed[key]:
                del self._delayed[key]

    def bucket(self, limit: str, key: object) -> TokenBucket:
        """Return a client's bucket."""
        if (bucket := self._buckets.pop((limit, key), None)) is None:
            bucket = TokenBucket(*LIMITS[limit], trio.current_time())
        if len(self._buckets) >= BUCKETS_MAX:
            del self._buckets[next(iter(self._buckets))]  # the least recently used
        self._buckets[limit, key] = bucket
        return bucket
