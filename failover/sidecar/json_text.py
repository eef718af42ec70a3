"""JSON as games send it and get it: strictly read, and equal values written as equal texts.

Languages differ in how they write numbers: some send 1.0 where others send 1. Here a whole number is one, however
it was written: all games of a cluster read the same.
"""

from __future__ import annotations

import json
from typing import Any, NoReturn

from failover import MalformedBytes

EXACT_MAX = 2**53
"""Above it a floating-point number may stand for several whole ones."""


def read_untrusted(text: bytes) -> Any:
    """The value of a text. MalformedBytes: it is no JSON, or has half of a surrogate pair in it."""
    try:
        value = json.loads(text, parse_float=_number, parse_constant=_refuse)
        if b"\\ud" in text or b"\\uD" in text:
            written(value)
        return value
    except (ValueError, RecursionError) as error:
        raise MalformedBytes(f"this is no JSON: {error}") from None


def written(value: Any) -> bytes:
    """In UTF-8, on one line."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), sort_keys=True).encode()


def _number(text: str) -> float:
    value = float(text)
    if abs(value) <= EXACT_MAX and value.is_integer():
        return int(value)
    if value in (float("inf"), float("-inf")):
        raise ValueError(f"{text[:20]} is too large")
    return value


def _refuse(text: str) -> NoReturn:
    raise ValueError(f"{text} is no number")
