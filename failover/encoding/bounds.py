"""Markers for `typing.Annotated` that bound a field of a message: the codec enforces them when it decodes.

body: Annotated[bytes, MaxSize(65_536)]
seat: Annotated[int, Range(0, 9)]
"""

from __future__ import annotations

from failover.errors import UsageError
from failover.ids import immutable


@immutable
class MaxSize:
    """Limits a field to `size` bytes, characters or items."""

    size: int


@immutable
class Range:
    """Limits an integer or float field to the inclusive range from `low` to `high`."""

    low: float
    high: float


INT_MAX = 2**63 - 1
"""The limit for an integer field without a `Range`. It fits the signed 64-bit integers of SQLite and most
languages.
"""
BYTES_SIZE_MAX = 1 << 20
"""The limit for a bytes or string field without a `MaxSize`, which is the size of one batch."""
TUPLE_ITEMS_MAX = 65_536
FROZENSET_ITEMS_MAX = 64
DEPTH_MAX = 16
"""The limit on array nesting in a message. The library's own messages are at most 5 levels deep."""


def check_bytes(what: str, given: object, size_max: int) -> None:
    """Raise UsageError unless `given` is a bytes object of 1 to `size_max` bytes. `what` names it in the error."""
    if not isinstance(given, bytes):
        hint = "; convert it with .encode()" if isinstance(given, str) else ""
        raise UsageError(f"{what} must be bytes, got {type(given).__name__}{hint}")
    if not 1 <= len(given) <= size_max:
        raise UsageError(f"{what} must be 1 to {size_max} bytes long, got {len(given)} bytes")
