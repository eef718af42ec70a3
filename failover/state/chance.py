"""Deterministic random numbers for state machines.

The seed is derived from the command's log index, timestamp and epoch. The epoch is an ID that changes each time a
member becomes the host.

These numbers are suitable only if the players trust each other. A host that runs modified code can choose the
timestamp, and so control the numbers. Tamper-proof randomness needs a seed from every player; see
docs/contributing/hexhold-design.md for an example.
"""

from collections.abc import MutableSequence, Sequence
from hashlib import blake2b


class DeterministicRandom:
    """The deterministic random number generator that `Context.random` returns.

    It offers a subset of the methods of Python's `random` module. For a given command, it produces the same
    numbers on every member and under every Python version. It is not tamper-proof: a host running modified code
    can influence the numbers.
    """

    def __init__(self, *seed: object) -> None:
        self._seed = seed
        self._drawn = 0

    def _bits(self) -> int:
        """Return the next 64 random bits."""
        self._drawn += 1
        return int.from_bytes(blake2b(repr((self._seed, self._drawn)).encode(), digest_size=8).digest(), "big")

    def random(self) -> float:
        """Return a random float that is at least 0 and less than 1."""
        return (self._bits() >> 11) / 2**53

    def randint(self, low: int, high: int) -> int:
        """Return a random integer from `low` to `high`, inclusive.

        Raises:
            ValueError: The range is empty or has more than 2**64 values.
        """
        if high < low:
            raise ValueError(f"low must not be greater than high, got low={low} and high={high}")
        count = high - low + 1
        if count > 2**64:
            raise ValueError("the range from `low` to `high` must contain at most 2**64 integers")
        usable = 2**64 - 2**64 % count
        while (bits := self._bits()) >= usable:  # rejection sampling avoids modulo bias
            pass
        return low + bits % count

    def choice[T](self, items: Sequence[T]) -> T:
        """Return a random element of `items`. Raises IndexError if it is empty."""
        if not items:
            raise IndexError("cannot choose from an empty sequence")
        return items[self.randint(0, len(items) - 1)]

    def shuffle[T](self, items: MutableSequence[T]) -> None:
        """Shuffle `items` in place."""
        for last in range(len(items) - 1, 0, -1):
            other = self.randint(0, last)
            items[last], items[other] = items[other], items[last]

    def sample[T](self, items: Sequence[T], count: int) -> list[T]:
        """Return `count` random elements of `items`, chosen without replacement.

        Raises ValueError if `count` is negative or greater than the number of items.
        """
        if not 0 <= count <= len(items):
            raise ValueError(f"count must be from 0 to {len(items)} (the number of items), got {count}")
        left = list(items)
        self.shuffle(left)
        return left[:count]
