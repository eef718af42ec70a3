"""Binary encoding helpers for the built-in state machines, and the codecs for user keys and values.

The state machines store and compare only bytes. A codec converts between those bytes and the application's values.
It runs only when the application reads or writes a value, and never in the dictionary's or the queue's `apply`
method. An undecodable value therefore cannot crash these state machines or make their replicas diverge.
"""

import hashlib
import io
from typing import Any, NoReturn, Protocol

import cbor2

from failover import MalformedBytes, UsageError
from failover.util import interruptible
from failover.util.cbor_tags import BUILT_IN_TAGS

DEPTH_MAX = 32
"""The maximum nesting depth of lists and dicts in a value that the `PLAIN` codec accepts."""


# --- encoding of commands and snapshots ---


def number(value: int, size: int = 8) -> bytes:
    """Encode an unsigned integer as `size` big-endian bytes, so that the encodings sort in numeric order."""
    return value.to_bytes(size, "big")


def sized(data: bytes, size: int = 2) -> bytes:
    """Encode a length-prefixed byte string. The prefix is `size` bytes long."""
    return len(data).to_bytes(size, "big") + data


class Reader:
    """Reads big-endian integers and length-prefixed byte strings from a buffer.

    This is the inverse of this module's `number` and `sized` functions. Invalid input raises MalformedBytes, and
    never any other exception.
    """

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def take_untrusted(self, size: int) -> bytes:
        """Read the next `size` bytes."""
        taken = self._data[self._at : self._at + size]
        if len(taken) < size:
            raise MalformedBytes("data is truncated")
        self._at += size
        return taken

    def number_untrusted(self, size: int = 8, at_most: int | None = None) -> int:
        """Read a big-endian unsigned integer of `size` bytes, rejecting values above `at_most`."""
        value = int.from_bytes(self.take_untrusted(size), "big")
        if at_most is not None and value > at_most:
            raise MalformedBytes(f"{value} exceeds the limit of {at_most}")
        return value

    def sized_untrusted(self, at_most: int, size: int = 2) -> bytes:
        """Read a length-prefixed byte string of up to `at_most` bytes."""
        return self.take_untrusted(self.number_untrusted(size, at_most))

    def rest(self) -> bytes:
        """Read all remaining bytes."""
        taken, self._at = self._data[self._at :], len(self._data)
        return taken

    def end_untrusted(self) -> None:
        """Raise MalformedBytes if any bytes remain unread."""
        if self._at != len(self._data):
            raise MalformedBytes("unexpected trailing bytes")


class MultisetHash:
    """An incremental hash of a multiset: adding or removing an element costs one hash, whatever the set's size.

    The value is the sum of the elements' hashes modulo 2**256 (AdHash, Bellare and Micciancio 1997), so it does
    not depend on insertion order. It detects accidental divergence, but it is not collision-resistant against an
    attacker that can choose the elements.
    """

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0

    def add(self, *parts: bytes) -> None:
        """Add one element to the multiset. The element consists of the byte strings in `parts`."""
        self.value = (self.value + _hash(parts)) % 2**256

    def remove(self, *parts: bytes) -> None:
        """Remove an element that was added earlier."""
        self.value = (self.value - _hash(parts)) % 2**256

    def digest(self, *parts: bytes) -> bytes:
        """Return a 16-byte digest that covers the multiset and the additional byte strings in `parts`."""
        return hashlib.blake2b(number(self.value, 32) + b"".join(parts), digest_size=16).digest()


def _hash(parts: tuple[bytes, ...]) -> int:
    """Hash the parts with length prefixes, so that ("ab", "c") and ("a", "bc") hash differently."""
    joined = b"".join([sized(part, 4) for part in parts])
    return int.from_bytes(hashlib.blake2b(joined, digest_size=32).digest(), "big")


# --- codecs for user values ---


class Codec[T](Protocol):
    """Converts the application's values to and from bytes.

    Equal values must encode to equal bytes, because the state machine compares only the encoded form.
    """

    def encode(self, value: T) -> bytes:
        """Return the encoding of `value`. Raises UsageError if the value cannot be encoded."""
        ...

    def decode(self, data: bytes) -> T:
        """Return the value encoded in `data`. Raises MalformedBytes if `data` is not a valid encoding."""
        ...


class _Text:
    def encode(self, value: str) -> bytes:
        """Encode a string as UTF-8."""
        if not isinstance(value, str):
            raise UsageError(f"the TEXT codec requires a str, got {type(value).__name__}")
        try:
            return value.encode()
        except UnicodeEncodeError:
            raise UsageError("cannot encode the string as UTF-8: it contains an unpaired surrogate") from None

    def decode(self, data: bytes) -> str:
        """Decode a UTF-8 string."""
        try:
            return data.decode()
        except UnicodeDecodeError:
            raise MalformedBytes("data is not valid UTF-8") from None


class _Raw:
    def encode(self, value: bytes) -> bytes:
        """Return the bytes unchanged."""
        if not isinstance(value, bytes):
            raise UsageError(f"the RAW codec requires bytes, got {type(value).__name__}")
        return value

    def decode(self, data: bytes) -> bytes:
        """Return the bytes unchanged."""
        return data


# Do not reword the error messages in `_refuse`, `_Plain` and `round_trip`. `Rules.apply` copies them into its
# replies, and members that run different library versions must produce identical replies.
def _refuse(*_: object) -> NoReturn:
    raise ValueError("only None, bool, int, float, str, bytes, list and dict can be stored")


_REFUSED_TAGS = dict.fromkeys(BUILT_IN_TAGS, _refuse)


class _Plain:
    def encode(self, value: Any) -> bytes:
        """Encode a value as canonical CBOR."""
        return round_trip(value, is_canonical=True)[0]

    def decode(self, data: bytes) -> Any:
        """Decode CBOR, rejecting all tags."""
        stream = io.BytesIO(data)
        try:
            value = interruptible.call(
                cbor2.load,
                stream,
                tag_hook=_refuse,
                semantic_decoders=_REFUSED_TAGS,
                read_size=len(data) or 1,
                max_depth=DEPTH_MAX,
                allow_indefinite=False,
                allow_duplicate_keys=False,
            )
        except (cbor2.CBORError, ValueError, TypeError, OverflowError, RecursionError, MemoryError) as error:
            raise MalformedBytes(f"not plain: {error}") from None
        if stream.tell() != len(data):
            raise MalformedBytes("bytes after the value")
        return value


TEXT: Codec[str] = _Text()
"""Codec for strings, encoded as UTF-8. Dictionary keys that use this codec are sorted by Unicode code point."""
RAW: Codec[bytes] = _Raw()
"""Codec that passes bytes through unchanged, for applications with their own encoding."""
PLAIN: Codec[Any] = _Plain()
"""Codec for None, bool, int (up to 64 bits), float, str and bytes, and for lists and dicts of such values.

Tuples are decoded as lists. `1`, `1.0` and `True` have different encodings, so a replicated dictionary treats them
as unequal, although Python does not.
"""


def round_trip(value: Any, *, is_canonical: bool = False) -> tuple[bytes, Any]:
    """Encode `value` as CBOR and decode it again. Return the encoded bytes and the decoded copy.

    Dicts keep their insertion order unless `is_canonical` is set.

    Raises:
        UsageError: If the `PLAIN` codec does not support the value. For example, CBOR can encode a set or a date,
            but `PLAIN` refuses to decode them.
    """
    try:
        data = interruptible.call(cbor2.dumps, value, canonical=is_canonical, default=_refuse)
        return data, PLAIN.decode(data)
    except MalformedBytes as error:
        raise UsageError(f"this cannot be stored: {error}") from None
    except (cbor2.CBORError, ValueError, TypeError, OverflowError, RecursionError) as error:
        raise UsageError(f"this cannot be stored: {error}") from None


DEFAULT_KEYS: Codec[Any] = TEXT
DEFAULT_VALUES: Codec[Any] = PLAIN
