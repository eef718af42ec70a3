"""Encodes successive versions of a large state, and reuses the bytes of the parts that have not changed."""

from __future__ import annotations

import marshal
from typing import Any

from failover.worlds.annotated.conversion import encode

RUN = 128
"""A longer list is encoded in runs of this many items."""
FIELDS_MAX, DEPTH = 16, 2
"""Long lists are looked for in dicts, such as dataclasses, that have at most this many keys and levels."""


class CachingEncoder:
    """Gives the same bytes as `encode`. A run is recognized by its `marshal` form, which is exact and faster."""

    def __init__(self) -> None:
        self._runs: dict[bytes, bytes] = {}

    def encode(self, plain: object) -> bytes:
        """Encode plain data, and remember its runs for the next call."""
        known, self._runs = self._runs, {}
        return self._encode(plain, known, DEPTH)

    def _encode(self, plain: Any, known: dict[bytes, bytes], depth: int) -> bytes:
        if depth and type(plain) is dict and len(plain) <= FIELDS_MAX:
            pieces = (encode(key) + self._encode(item, known, depth - 1) for key, item in plain.items())
            return b"".join([_header(0xA0, len(plain)), *pieces])
        if type(plain) is list and len(plain) > RUN:
            pieces = (self._run(plain[at : at + RUN], known) for at in range(0, len(plain), RUN))
            return b"".join([_header(0x80, len(plain)), *pieces])
        return encode(plain)

    def _run(self, items: list[Any], known: dict[bytes, bytes]) -> bytes:
        try:
            key = marshal.dumps(items, 2)  # later versions also depend on reference counts
        except ValueError:  # a CBOR tag
            return _encode_items(items)
        data = self._runs[key] = known.get(key) or _encode_items(items)
        return data


def _encode_items(items: list[Any]) -> bytes:
    return encode(items)[len(_header(0x80, len(items))) :]


def _header(major_type: int, size: int) -> bytes:
    """Return the start of a CBOR array or map, which is the encoding of its size with another major type."""
    number = encode(size)
    return bytes([number[0] | major_type]) + number[1:]
