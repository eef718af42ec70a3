"""The anti-replay window of RFC 6479.

A ring of bitmap words records which of the last 2,048 datagram counters have arrived.
"""

_WORD_BITS = 64
_WORDS = 33
WINDOW = (_WORDS - 1) * _WORD_BITS
"""The size of the replay window, in datagrams.

A datagram is rejected as too old if its counter is `WINDOW` or more below the highest counter received.

The bitmap of received counters is one 64-bit word longer than the window. As the window advances, a whole word can
therefore be cleared without erasing any counter that is still in the window.
"""
COUNTER_LIMIT = 2**64 - 2**13
"""Datagrams whose counter is this value or higher are rejected.

The margin below 2**64 lets implementations in other languages use 64-bit integers without overflow.
"""


class ReplayWindow:
    """Detects replayed datagrams by their counters.

    Call `is_fresh` before decrypting a datagram, and call `mark` only after decryption has succeeded. Otherwise, a
    forged datagram with a high counter would advance the window, and genuine datagrams would be rejected as too
    old (CVE-2016-2181, netcode issue 86).
    """

    __slots__ = ("_counted_from", "_highest", "_words")

    def __init__(self) -> None:
        self._words = [0] * _WORDS
        self._highest = 0
        self._counted_from = 0

    def is_fresh(self, counter: int) -> bool:
        """Return whether `counter` has not been seen and is not too old. This does not change the window."""
        if counter > self._highest:
            return counter < COUNTER_LIMIT
        if self._highest - counter >= WINDOW:
            return False
        return not self._words[(counter >> 6) % _WORDS] >> (counter & 63) & 1

    def delivery_counts(self) -> tuple[int, int]:
        """Return how many of the peer's recent datagrams arrived, and how many the peer sent.

        The number sent is inferred from the datagrams' counters. Both numbers cover about the last 1,000
        datagrams, and are used to estimate packet loss.
        """
        if not self._words[(self._highest >> 6) % _WORDS]:
            return 0, 0  # no counter has been marked yet
        newest = self._highest >> 6
        first = max(self._counted_from, (newest - _WORDS // 2 + 1) << 6)
        words = [self._words[word % _WORDS] for word in range(first >> 6, newest + 1)]
        words[0] >>= first & 63
        return sum(map(int.bit_count, words)), self._highest + 1 - first

    def restart_counts(self) -> None:
        """Leave the datagrams before the latest one out of `delivery_counts`."""
        self._counted_from = self._highest

    def mark(self, counter: int) -> None:
        """Record the counter of a datagram that passed `is_fresh` and was then authenticated."""
        word = counter >> 6
        if counter > self._highest:
            if word != (current := self._highest >> 6):
                for skipped in range(current + 1, min(word, current + _WORDS) + 1):
                    self._words[skipped % _WORDS] = 0
            self._highest = counter
        self._words[word % _WORDS] |= 1 << (counter & 63)
