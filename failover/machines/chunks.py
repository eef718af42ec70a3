"""Splits the built-in state machines' snapshots into chunks that take well under 5 ms each, and reads them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from failover import MalformedBytes

CHUNK_SIZE = 64 * 1024
"""Target chunk size in bytes. Assembling 64 KiB of small entries takes 0.3 ms."""


def in_chunks(parts: Iterable[bytes]) -> Iterator[bytes]:
    """Concatenate `parts` and yield the result in chunks of about `CHUNK_SIZE` bytes."""
    held, size = [], 0
    for part in parts:
        held.append(part)
        size += len(part)
        if size >= CHUNK_SIZE:
            yield b"".join(held)
            held, size = [], 0
    yield b"".join(held)


class ChunkReader:
    """Reads a snapshot as a byte stream, ignoring chunk boundaries. Raises MalformedBytes if it is invalid."""

    def __init__(self, chunks: Iterable[bytes], form: bytes) -> None:
        self._chunks = iter(chunks)
        self._data = b""
        self._at = 0
        self.check(self.take(len(form)) == form, "wrong type or format version")

    def take(self, size: int) -> bytes:
        """Read the next `size` bytes."""
        while self._at + size > len(self._data):
            chunk = next(self._chunks, None)
            if chunk is None:
                raise MalformedBytes("invalid snapshot: data is truncated")
            self._data = self._data[self._at :] + chunk
            self._at = 0
        self._at += size
        return self._data[self._at - size : self._at]

    def number(self, size: int = 8) -> int:
        """Read a big-endian unsigned integer of `size` bytes."""
        return int.from_bytes(self.take(size), "big")

    def end(self) -> None:
        """Raise MalformedBytes if the snapshot has unread data."""
        self.check(self._at == len(self._data) and not any(self._chunks), "unexpected trailing data")

    def check(self, condition: bool, problem: str) -> None:
        """Raise MalformedBytes, describing `problem`, unless `condition` is true."""
        if not condition:
            raise MalformedBytes(f"invalid snapshot: {problem}")
