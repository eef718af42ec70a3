"""The state machine that the benchmarks replicate: a key-value store that counts its commands."""

import zlib
from collections.abc import Iterable, Iterator

import trio

import failover

KEYS = 100


class Store:
    """A key-value store that does the same work as the PySyncObj worker: `data[key] = value`.

    Ordinary commands use one of 100 two-digit keys. Longer keys hold ballast: large values that only enlarge the
    state.
    """

    def __init__(self) -> None:
        self.data: dict[bytes, bytes] = {}
        self.count = 0
        self.moved = trio.Event()
        """An event that is set and then replaced after each batch of commands."""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command of the form `key=value`."""
        key, _, value = command.partition(b"=")
        self.data[key] = value
        self.count += 1
        return b"ok"

    def view(self) -> int:
        """Wake the tasks that wait on `moved`, and return the number of applied commands."""
        self.moved.set()
        self.moved = trio.Event()
        return self.count

    def snapshot(self) -> Iterator[bytes]:
        """Return the state as chunks: a header, then one chunk per key. A value is never larger than a command."""
        return _pieces(self.count, dict(self.data))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with the contents of a snapshot."""
        rest, held = iter(chunks), bytearray()

        def take(size: int) -> bytes:
            while len(held) < size:
                held.extend(next(rest))
            taken = bytes(held[:size])
            del held[:size]
            return taken

        self.count, self.data = int.from_bytes(take(8), "big"), {}
        pairs = int.from_bytes(take(4), "big")
        for _ in range(pairs):
            key_size, size = int.from_bytes(take(4), "big"), int.from_bytes(take(4), "big")
            key = take(key_size)
            self.data[key] = take(size)

    def digest(self) -> bytes:
        """Return a checksum of the 100 ordinary values. Ballast contributes only its number of keys."""
        digest = zlib.crc32(b"%d %d" % (self.count, len(self.data)))
        for number in range(KEYS):
            digest = zlib.crc32(self.data.get(b"%02d" % number, b""), digest)
        return digest.to_bytes(4, "big")


def _pieces(count: int, data: dict[bytes, bytes]) -> Iterator[bytes]:
    yield count.to_bytes(8, "big") + len(data).to_bytes(4, "big")
    for key, value in data.items():
        yield len(key).to_bytes(4, "big") + len(value).to_bytes(4, "big") + key + value


def command(number: int, size: int) -> bytes:
    """Return a command of `size` bytes that sets one of the 100 ordinary keys."""
    return (b"%02d=" % (number % KEYS)).ljust(size, b"x")
