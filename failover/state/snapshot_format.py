"""The layout of a snapshot: a 4-byte length, the library's own data as CBOR, then the state machine's bytes.

The library's data (its "tables") consists of the cluster metadata and the deduplication tables, which can hold
megabytes of cached replies. Producing one chunk must not block the main loop for more than 5 ms, so the tables are
encoded incrementally.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import cbor2

from failover.encoding.codec import load_untrusted
from failover.errors import MalformedBytes

LENGTH_SIZE = 4
BYTES_PER_STEP = 256 * 1024
"""While encoding a snapshot, let the main loop run each time this many bytes have been encoded."""
ITEMS_PER_STEP = 200
"""While encoding a snapshot, let the main loop run each time this many values have been encoded.

Encoding this many values takes about 1 ms.
"""


def framed(tables: list[Any], first: bytes, rest: Iterator[bytes]) -> Iterator[bytes]:
    """Yield the chunks of a complete snapshot.

    A snapshot consists of the length of the encoded `tables`, the encoded `tables`, and the state machine's data.
    `first` is the first chunk of that data, and `rest` yields the remaining chunks.

    Encoding the tables can take a while. Meanwhile, this generator yields empty chunks so that the main loop can
    run.
    """
    blocks: list[bytes] = []
    block, items = bytearray(), 0
    for part in _encode_incrementally(tables):
        block += part
        items += 1
        if len(block) >= BYTES_PER_STEP or items == ITEMS_PER_STEP:
            blocks.append(bytes(block))
            block, items = bytearray(), 0
            yield b""
    blocks.append(bytes(block))
    yield sum(map(len, blocks)).to_bytes(LENGTH_SIZE, "little")
    yield from blocks
    yield from chained(first, rest)


def unframed_untrusted(chunks: Iterator[bytes]) -> tuple[list[Any], bytes]:
    """Read the library's tables from the start of a snapshot.

    Returns the tables, and any bytes of the state machine's data that were read along with them. The chunks may be
    split differently from the output of `framed`. Raises MalformedBytes if the snapshot's layout is invalid.
    """
    held = _read(chunks, b"", LENGTH_SIZE)
    end = LENGTH_SIZE + int.from_bytes(held[:LENGTH_SIZE], "little")
    held = _read(chunks, held, end)
    tables = load_untrusted(held[LENGTH_SIZE:end])
    if type(tables) is not list:
        raise MalformedBytes("snapshot must start with an array of tables")
    return tables, held[end:]


def _read(chunks: Iterator[bytes], held: bytes, size: int) -> bytes:
    """Append chunks to the bytes in `held` until there are at least `size` bytes, and return the result."""
    parts, found = [held], len(held)
    while found < size:
        chunk = next(chunks, None)
        if chunk is None:
            raise MalformedBytes("snapshot is truncated: it ends in the middle of the library's tables")
        parts.append(chunk)
        found += len(chunk)
    return b"".join(parts)


def chained(first: bytes, rest: Iterator[bytes]) -> Iterator[bytes]:
    """Yield `first` unless it is empty, then the chunks of `rest`."""
    if first:
        yield first
    yield from rest


def _encode_incrementally(value: object) -> Iterator[bytes]:
    """Yield the CBOR encoding (RFC 8949) of `value` incrementally, one array header or scalar at a time."""
    if isinstance(value, list):
        yield _array_head(len(value))
        for each in value:
            yield from _encode_incrementally(each)
    else:
        yield cbor2.dumps(value)


def _array_head(length: int) -> bytes:
    """Return the shortest CBOR header for an array of this length (RFC 8949, section 3, major type 4)."""
    if length < 24:
        return bytes([0x80 + length])
    if length < 1 << 8:
        return bytes([0x98, length])
    if length < 1 << 16:
        return b"\x99" + length.to_bytes(2, "big")
    return b"\x9a" + length.to_bytes(4, "big")
