"""Strict JSON parsing and canonical JSON encoding for the values that games exchange.

The JSON encoders of some programming languages write 1.0 where others write 1. This module converts such whole
numbers to integers. As a result, every game reads the same value, and equal values have equal encodings.
"""

from __future__ import annotations

import json
from typing import Any, NoReturn

from failover import MalformedBytes

EXACT_MAX = 2**53
"""Whole-number floats up to this size, such as 1.0, are converted to integers.

Larger floats are left unchanged, because above 2**53 a float cannot represent every integer.
"""


def read_untrusted(text: bytes) -> Any:
    """Parse JSON.

    Raises MalformedBytes if `text` is not valid JSON. NaN, infinity and unpaired Unicode surrogates count as
    invalid.
    """
    try:
        value = json.loads(text, parse_float=_number, parse_constant=_refuse)
        if b"\\ud" in text or b"\\uD" in text:
            encode(value)
        return value
    except (ValueError, RecursionError) as error:
        raise MalformedBytes(f"invalid JSON: {error}") from None


def encode(value: Any) -> bytes:
    """Encode `value` as compact JSON with sorted keys, in UTF-8 and on one line."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), sort_keys=True).encode()


def _number(text: str) -> float:
    value = float(text)
    if abs(value) <= EXACT_MAX and value.is_integer():
        return int(value)
    if value in (float("inf"), float("-inf")):
        raise ValueError(f"the number {text[:20]} is too large")
    return value


def _refuse(text: str) -> NoReturn:
    raise ValueError(f"{text} is not a valid JSON number")
