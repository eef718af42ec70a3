"""Markers for `typing.Annotated` that limit the size or range of a message's field.

The codec enforces the limits when it decodes a message. For example:

    body: Annotated[bytes, MaxSize(65_536)]
    seat: Annotated[int, Range(0, 9)]
"""

from failover.errors import UsageError
from failover.ids import immutable


@immutable
class MaxSize:
    """Limits the length of a field to `size`, counted in bytes, characters or items, depending on its type."""

    size: int


@immutable
class Range:
    """Limits an integer or float field to the inclusive range from `low` to `high`."""

    low: float
    high: float


INT_MAX = 2**63 - 1
"""The maximum value of an integer field that has no `Range` annotation.

It is the largest signed 64-bit integer, so that SQLite and most languages can represent every valid value.
"""
BYTES_SIZE_MAX = 1 << 20
"""The maximum length of a bytes or string field that has no `MaxSize` annotation.

The limit is 1 MiB, which is also the maximum size of a batch of log entries.
"""
TUPLE_ITEMS_MAX = 65_536
FROZENSET_ITEMS_MAX = 64
DEPTH_MAX = 16
"""The maximum nesting depth of arrays in a message. The library's own messages are at most 5 levels deep."""


def check_bytes(what: str, given: object, size_max: int) -> None:
    """Raise UsageError unless `given` is a bytes object that is 1 to `size_max` bytes long.

    `what` describes the value in the error message, for example "a request".
    """
    if not isinstance(given, bytes):
        hint = "; convert it with .encode()" if isinstance(given, str) else ""
        raise UsageError(f"{what} must be bytes, got {type(given).__name__}{hint}")
    if not 1 <= len(given) <= size_max:
        raise UsageError(f"{what} must be 1 to {size_max} bytes long, got {len(given)} bytes")
