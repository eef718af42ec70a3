"""The binary layout of a snapshot.

A snapshot has three parts:

- The length of the second part, in 4 bytes.
- The library's own data, encoded as CBOR. This module calls that data the "tables".
- The state machine's data.

The library's data includes the cluster metadata and can include megabytes of cached replies. It is encoded in
small steps, so that no step blocks the main loop for more than 5 ms.
"""

from collections.abc import Iterator
from typing import Any

import cbor2

from failover.encoding.codec import load_untrusted
from failover.errors import MalformedBytes

LENGTH_SIZE = 4
BYTES_PER_STEP = 256 * 1024
"""Number of snapshot bytes to encode before pausing to let the main loop run."""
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
    """Read the library's own data from the start of a snapshot.

    Returns a pair: the decoded data, and the leftover bytes of the last chunk that was read. The leftover bytes
    are the start of the state machine's data.

    Chunk boundaries can fall anywhere. Raises MalformedBytes if the snapshot's layout is invalid.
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
            raise MalformedBytes("the snapshot is truncated: its header is incomplete")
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
