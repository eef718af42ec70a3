"""Decodes a fuzzer input into a target's decisions, in such a way that every byte string is a valid input.

Numbers are short and byte strings are length-prefixed, so inputs stay meaningful when the fuzzer copies, truncates
or splices them. `Row` is the inverse of `Feed`, and is used to build seed inputs.
"""

from collections.abc import Sequence


class Feed:
    """Reads values from an input. Once the input is exhausted, numbers are 0 and byte strings are empty."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    @property
    def is_over(self) -> bool:
        """True if the whole input has been consumed."""
        return self._at >= len(self._data)

    def number(self, size: int) -> int:
        """Read a little-endian unsigned integer of `size` bytes."""
        return int.from_bytes(self._take(size), "little")

    def byte(self) -> int:
        """Read an integer from 0 to 255."""
        return self.number(1)

    def choice[T](self, options: Sequence[T]) -> T:
        """Read one byte and use it to select an option."""
        return options[self.byte() % len(options)]

    def piece(self, size_max: int = 65_535) -> bytes:
        """Read a byte string with a 16-bit length prefix. The result is shorter if the input runs out."""
        return self._take(self.number(2) % (size_max + 1))

    def rest(self) -> bytes:
        """Read the rest of the input."""
        return self._take(len(self._data))

    def _take(self, size: int) -> bytes:
        taken = self._data[self._at : self._at + size]
        self._at += size
        return taken


class Row:
    """Builds an input that a `Feed` decodes to the given values."""

    def __init__(self) -> None:
        self._pieces: list[bytes] = []

    def number(self, value: int, size: int) -> Row:
        """Append a value for `Feed.number`."""
        self._pieces.append(value.to_bytes(size, "little"))
        return self

    def choices(self, *values: int) -> Row:
        """Append values for `Feed.byte`, or option indexes for `Feed.choice`."""
        self._pieces.append(bytes(values))
        return self

    def piece(self, data: bytes) -> Row:
        """Append a byte string for `Feed.piece`."""
        return self.number(len(data), 2).rest(data)

    def rest(self, data: bytes) -> Row:
        """Append raw bytes for `Feed.rest`."""
        self._pieces.append(data)
        return self

    def done(self) -> bytes:
        """Return the finished input."""
        return b"".join(self._pieces)
