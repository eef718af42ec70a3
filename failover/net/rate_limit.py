"""A token bucket for rate limiting."""


class TokenBucket:
    """A token bucket that starts full, holds up to `burst` tokens and refills at `rate` tokens per second."""

    __slots__ = ("_burst", "_filled_at", "_rate", "_tokens")

    def __init__(self, rate: float, burst: float, now: float) -> None:
        self._rate, self._burst = rate, burst
        self._tokens = burst
        self._filled_at = now

    def has(self, now: float, amount: float = 1.0) -> bool:
        """Return whether `amount` tokens are available at `now`, without taking them."""
        if now > self._filled_at:  # a clock that jumps backward must not add tokens
            self._tokens = min(self._burst, self._tokens + (now - self._filled_at) * self._rate)
            self._filled_at = now
        return self._tokens >= amount

    def take(self, now: float, amount: float = 1.0) -> bool:
        """Take `amount` tokens if they are available at `now`, and return whether they were."""
        if not self.has(now, amount):
            return False
        self._tokens -= amount
        return True
