"""Encodes and decodes messages using a strict subset of CBOR.

A message is the array `[kind, field...]`. The kind is a number that identifies the message's class, and the fields
follow in declaration order.

The decoder rejects tags, maps, indefinite lengths, trailing bytes and non-finite floats. Attacks on other decoders
have exploited CBOR features such as shared references (CVE-2025-68131), deep nesting (CVE-2026-26209) and map keys
with colliding hashes.
"""

import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NoReturn

import cbor2

from failover.encoding import compiler
from failover.encoding.bounds import DEPTH_MAX
from failover.errors import MalformedBytes
from failover.util.cbor_tags import BUILT_IN_TAGS

KIND_MAX = 65_535


class UnknownKind(MalformedBytes):
    """Raised for a message that is valid CBOR, but whose kind number this library version does not know."""


def _refuse(*_: object) -> NoReturn:
    raise ValueError("CBOR tags and maps are not allowed")


_REFUSED_TAGS: dict[int, Callable[..., Any]] = dict.fromkeys(BUILT_IN_TAGS, _refuse)
_decoder = partial(
    cbor2.CBORDecoder,
    tag_hook=_refuse,
    object_hook=_refuse,
    semantic_decoders=_REFUSED_TAGS,
    max_depth=DEPTH_MAX,
    allow_indefinite=False,
    allow_duplicate_keys=False,
    strict_hashable_types=True,
)
_DECODE_ERRORS = (cbor2.CBORError, ValueError, TypeError, OverflowError, RecursionError, MemoryError)
# Decode a trivial value now, so that the import fails if the installed cbor2 does not support the options above.
# Without this check, every later call would fail, and valid data would be reported as corrupt.
_decoder(io.BytesIO(b"\0")).decode()


def load_untrusted(data: bytes) -> Any:
    """Decode `data`, which must contain exactly one CBOR item.

    The item can consist of integers, floats, bytes, strings, lists, booleans and None. This function raises
    MalformedBytes for nearly all other types.

    It does not reject CBOR's other "simple values", such as `undefined`, because checking for them would double
    the decoding time. Such values are rejected later, when the item is converted to a message.
    """
    stream = io.BytesIO(data)
    try:
        value = _decoder(stream, read_size=len(data) or 1).decode()
    except _DECODE_ERRORS as error:
        raise MalformedBytes(f"invalid or unsupported CBOR: {error}") from None
    if stream.tell() != len(data):  # cbor2 ignores trailing bytes, so check for them here
        raise MalformedBytes("trailing bytes after the message")
    return value


class Codec:
    """Encodes and decodes a set of message classes, each identified by a kind number.

    Each class is compiled once from its type hints; `failover.encoding.compiler` lists the supported types.
    """

    __slots__ = ("_decoders", "_encoders", "kinds")

    def __init__(self, kinds: Mapping[int, type]) -> None:
        self.kinds: Mapping[int, type] = dict(kinds)
        if len(set(kinds.values())) != len(kinds):
            raise ValueError("a message class is registered under more than one type number")
        if not all(0 < kind <= KIND_MAX for kind in kinds):
            raise ValueError(f"message type numbers must be from 1 to {KIND_MAX}")
        # Compile each class's encoder and decoder on first use. Compiling them all here would account for a tenth
        # of a member's startup time.
        encoders = {cls: partial(compiler.encoder_of, cls, kind) for kind, cls in kinds.items()}
        decoders = {kind: partial(compiler.decoder_of, cls) for kind, cls in kinds.items()}
        self._encoders = compiler.lazy_table(encoders)
        self._decoders = compiler.lazy_table(decoders)

    def encode(self, value: object) -> bytes:
        """Encode a message. Raises KeyError if its class is not registered with this codec.

        The size and range limits of its fields are not checked here; only the decoder enforces them.
        """
        return cbor2.dumps(self._encoders[type(value)](value))

    def decode_untrusted(self, data: bytes) -> object:
        """Decode a message, checking the type and the bounds of every field.

        Raises:
            MalformedBytes: If a check fails, or if the message class's constructor rejects the values.
            UnknownKind: If no class is registered for the message's kind number. This is a subclass of
                MalformedBytes.
        """
        return self._from_array(load_untrusted(data))

    def decode_all_untrusted(self, messages: Sequence[bytes]) -> Iterator[object]:
        """Decode several messages like `decode_untrusted`, but reuse one CBOR decoder for all of them.

        Yields the decoded messages in order, and None for each empty byte string.
        """
        stream, end = io.BytesIO(b"".join(messages)), 0
        decode = _decoder(stream, read_size=256).decode
        for data in messages:
            end += len(data)
            try:
                array = decode() if data else None
            except _DECODE_ERRORS as error:
                raise MalformedBytes(f"invalid or unsupported CBOR: {error}") from None
            if stream.tell() != end:
                raise MalformedBytes("message is truncated or has trailing bytes")
            yield self._from_array(array) if data else None

    def _from_array(self, array: Any) -> object:
        if type(array) is not list or not array or type(array[0]) is not int:
            raise MalformedBytes(
                "a message must be a CBOR array whose first element is an integer (the message type)"
            )
        decode = self._decoders.get(array[0])
        if decode is None:
            raise UnknownKind(f"kind {array[0]}")
        try:
            return decode(array)
        except (AssertionError, ValueError) as error:
            raise MalformedBytes(f"kind {array[0]}: {error}") from None
