"""Strict JSON parsing and canonical JSON encoding for the values that games exchange.

The JSON encoders of some programming languages write 1.0 where others write 1. This module converts such whole
numbers to integers. As a result, every game reads the same value, and equal values have equal encodings.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, NoReturn

from failover import MalformedBytes

EXACT_MAX = 2**53
"""Whole-number floats up to this size, such as 1.0, are converted to integers.

Larger floats are left unchanged, because above 2**53 a float cannot represent every integer.
"""
DEPTH_MAX = 900
"""The deepest nesting of arrays and objects.

A value that is closer to Python's recursion limit could be parsed and committed, but not encoded for any game.
"""
_TOKEN = re.compile(
    rb"""
      "id" \s*+ : \s*+ (?P<id> \d{1,16} ) (?: \.0++ )? (?= \s*+ [,}] )
    | " (?: [^"\\]++ | \\. )*+ "?  # a string; without the optional end, the search would take quadratic time
    | (?P<open> [\[{]++ )
    | (?P<close> [\]}]++ )
    """,
    re.VERBOSE,
)


def read_untrusted(text: bytes) -> Any:
    """Parse JSON.

    Raises MalformedBytes if `text` is not valid JSON. NaN, infinity and unpaired Unicode surrogates count as
    invalid, and so does nesting beyond `DEPTH_MAX`.
    """
    try:
        value = json.loads(text, parse_float=_number, parse_constant=_refuse)
        if b"\\ud" in text or b"\\uD" in text or b"\xed" in text:  # a surrogate, escaped or in UTF-8
            encode(value)
        if _is_too_deep(value, text):
            raise ValueError(f"arrays and objects must be nested at most {DEPTH_MAX} deep")
        return value
    except (ValueError, RecursionError) as error:
        raise MalformedBytes(f"invalid JSON: {error}") from None


def find_id_untrusted(text: bytes) -> int | None:
    """Return the top-level `id` of a message that is not valid JSON, or None if it has no recognizable one.

    A lenient parser would not be enough, because each language has its own spelling of values such as NaN.
    """
    depth = 0
    for token in _TOKEN.finditer(text):
        if token["open"]:
            depth += len(token["open"])
        elif token["close"]:
            depth -= len(token["close"])
        elif token["id"] and depth == 1:
            return int(token["id"])
    return None


def encode(value: Any) -> bytes:
    """Encode `value` as compact JSON with sorted keys, in UTF-8 and on one line."""
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), sort_keys=True).encode()


def _is_too_deep(value: Any, text: bytes) -> bool:
    if text.count(b"[") + text.count(b"{") <= DEPTH_MAX:
        return False  # most messages need no traversal
    level = [value]
    for _ in range(DEPTH_MAX):
        level = list(_nested_containers(level))
        if not level:
            return False
    return True


def _nested_containers(values: list[Any]) -> Iterator[Any]:
    """Yield the arrays and objects that are directly inside any of `values`."""
    for value in values:
        children = value.values() if isinstance(value, dict) else value
        yield from (child for child in children if isinstance(child, dict | list))


def _number(text: str) -> float:
    value = float(text)
    if abs(value) <= EXACT_MAX and value.is_integer():
        return int(value)
    if value in (float("inf"), float("-inf")):
        raise ValueError(f"the number {text[:20]} is too large")
    return value


def _refuse(text: str) -> NoReturn:
    raise ValueError(f"{text} is not a valid JSON number")
