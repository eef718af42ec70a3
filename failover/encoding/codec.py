"""Messages to bytes and back: CBOR behind one strict wrapper.

A message is the array `[kind, field...]`, the fields in the order of the class. What CBOR offers beyond that is
refused: tags, maps, indefinite lengths, trailing bytes, floats that are not finite. Attacks on other decoders
came through exactly these (CVE-2025-68131: shared references; CVE-2026-26209: depth; colliding keys of maps).
"""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NoReturn

import cbor2

from failover.encoding import compiler
from failover.encoding.bounds import DEPTH_MAX
from failover.errors import MalformedBytes

KIND_MAX = 65_535


class UnknownKind(MalformedBytes):
    """A message as it should be, of a kind that this version does not know."""


def _refuse(*_: object) -> NoReturn:
    raise ValueError("tags and maps are not part of the format")


# Every tag that cbor2 acts upon by itself; all others reach `tag_hook`.
_KNOWN_TAGS = (*range(6), 25, 28, 29, 30, 35, 36, 37, 52, 54, 100, 256, 258, 260, 261, 1004, 43000, 55799)
_REFUSED_TAGS: dict[int, Callable[..., Any]] = dict.fromkeys(_KNOWN_TAGS, _refuse)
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
_decoder(
    io.BytesIO(b"\0")
).decode()  # a cbor2 that is too old is refused here, and is no damage in what is read later


def load_untrusted(data: bytes) -> Any:
    """One CBOR item that fills `data` exactly, made of whole numbers, floats, bytes, text, lists, bools and None.

    Raises MalformedBytes for everything else, but for CBOR's other simple values ("undefined" among them): those
    are left to the decoders of messages, none of which takes one, since it would cost as much again to look here.
    """
    stream = io.BytesIO(data)
    try:
        value = _decoder(stream, read_size=len(data) or 1).decode()
    except _DECODE_ERRORS as error:
        raise MalformedBytes(f"not our CBOR: {error}") from None
    if stream.tell() != len(data):  # cbor2 itself ignores what follows
        raise MalformedBytes("bytes after the message")
    return value


class Codec:
    """Encodes and decodes the frozen dataclasses of one set of kinds.

    Every class is compiled once, from its type hints (`failover.encoding.compiler` says which are understood).
    """

    __slots__ = ("_decoders", "_encoders", "kinds")

    def __init__(self, kinds: Mapping[int, type]) -> None:
        self.kinds: Mapping[int, type] = dict(kinds)
        if len(set(kinds.values())) != len(kinds):
            raise ValueError("one class, one kind")
        if not all(0 < kind <= KIND_MAX for kind in kinds):
            raise ValueError(f"kinds are 1 to {KIND_MAX}")
        # Compiling all classes here would take a tenth of the time from process start to an open member.
        encoders = {cls: partial(compiler.encoder_of, cls, kind) for kind, cls in kinds.items()}
        decoders = {kind: partial(compiler.decoder_of, cls) for kind, cls in kinds.items()}
        self._encoders = compiler.lazy_table(encoders)
        self._decoders = compiler.lazy_table(decoders)

    def encode(self, value: object) -> bytes:
        """The bytes of `value`. Trusts its fields: bounds are the reader's work. KeyError: it has no kind."""
        return cbor2.dumps(self._encoders[type(value)](value))

    def decode_untrusted(self, data: bytes) -> object:
        """The message in `data`, of a known kind, every field of its type and within its bounds.

        Raises MalformedBytes for anything else (UnknownKind where no class has the kind), also where the class
        itself refuses the values.
        """
        return self._from_array(load_untrusted(data))

    def decode_all_untrusted(self, messages: Sequence[bytes]) -> Iterator[object]:
        """Yield what `decode_untrusted` returns for each message, or None for an empty one, using one decoder."""
        stream, end = io.BytesIO(b"".join(messages)), 0
        decode = _decoder(stream, read_size=256).decode
        for data in messages:
            end += len(data)
            try:
                array = decode() if data else None
            except _DECODE_ERRORS as error:
                raise MalformedBytes(f"not our CBOR: {error}") from None
            if stream.tell() != end:
                raise MalformedBytes("a message does not fill its bytes exactly")
            yield self._from_array(array) if data else None

    def _from_array(self, array: Any) -> object:
        if type(array) is not list or not array or type(array[0]) is not int:
            raise MalformedBytes("a message is an array that begins with its kind")
        decode = self._decoders.get(array[0])
        if decode is None:
            raise UnknownKind(f"kind {array[0]}")
        try:
            return decode(array)
        except (AssertionError, ValueError) as error:
            raise MalformedBytes(f"kind {array[0]}: {error}") from None

    def knows(self, value: object) -> bool:
        """Whether `value` can be encoded here."""
        return type(value) in self._encoders
