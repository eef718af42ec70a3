"""Markers for `typing.Annotated` that bound a field of a message: the codec enforces them when it decodes.

body: Annotated[bytes, MaxSize(65_536)]
seat: Annotated[int, Range(0, 9)]
"""

from __future__ import annotations

from failover.errors import UsageError
from failover.ids import immutable


@immutable
class MaxSize:
    """At most this many bytes, characters or items."""

    size: int


@immutable
class Range:
    """From `low` to `high`, both included, for whole numbers and for seconds alike."""

    low: float
    high: float


INT_MAX = 2**63 - 1
"""Largest whole number of a field without a `Range`: what SQLite and every other language can hold."""
BYTES_SIZE_MAX = 1 << 20
"""Bytes or characters of a field without a `MaxSize`: one batch."""
TUPLE_ITEMS_MAX = 65_536
FROZENSET_ITEMS_MAX = 64
DEPTH_MAX = 16
"""Nesting of arrays in one message; ours reach 5."""


def check_bytes(what: str, given: object, size_max: int) -> None:
    """Raise UsageError if a game gives something else than 1 to so many bytes."""
    if not isinstance(given, bytes):
        hint = "; encode it: text.encode()" if isinstance(given, str) else ""
        raise UsageError(f"{what} is bytes, not {type(given).__name__}{hint}")
    if not 1 <= len(given) <= size_max:
        raise UsageError(f"{what} is 1 to {size_max} bytes, and this has {len(given)}")
