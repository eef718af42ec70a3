"""Strict binary serialization of frozen dataclasses, used for commands, replies and snapshots.

A class's annotations define its format. Fields are written in order, as follows:

- `U8` to `U64`: a big-endian integer.
- `bool` and enums: one byte.
- `bytes` and `str`: a two-byte length, then the data.
- `tuple[X, ...]`: a two-byte count, then the items.
- `X | None`: a one-byte presence flag, then the value if there is one.
- A nested dataclass: its fields, inline.

Each value has exactly one encoding, so equal game states have equal bytes and equal hashes.

A class can gain fields without invalidating existing files. Append the new fields, give them defaults, and set the
class attribute `LATER` to the number of appended fields. If every appended field has its default value, an
instance is encoded in the original format. Otherwise the encoding starts with the marker byte 255 and includes
every field.

Decoding raises `Malformed`, and no other exception, for any input that `encode` could not have produced.
"""

import struct
import types
import typing
from collections.abc import Callable
from dataclasses import fields, is_dataclass
from enum import IntEnum
from functools import cache
from typing import Annotated, Any

U8 = Annotated[int, "B"]
U16 = Annotated[int, "H"]
U32 = Annotated[int, "I"]
U64 = Annotated[int, "Q"]


_Write = Callable[[Any, bytearray], None]
_Read = Callable[["_Reader"], Any]
_Coder = tuple[_Write, _Read]

_COUNT = struct.Struct(">H")
_EXTENSION_MARKER = 0xFF
"""The byte that marks the start of a value in the extended format.

The extended format also stores the fields that were added to a class after its first release; see the module
docstring. A value in the original format never starts with this byte, so the decoder can tell the formats apart.
"""


class Malformed(ValueError):
    """The bytes are not a valid encoding of the requested type."""


class _Reader:
    """A byte string with a read cursor."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.offset = 0

    def take(self, size: int) -> bytes:
        """Consume and return the next `size` bytes."""
        taken = self.data[self.offset : self.offset + size]
        if len(taken) < size:
            raise Malformed("the data is truncated")
        self.offset += size
        return taken


def encode(value: object) -> bytes:
    """Return the canonical encoding of a frozen dataclass."""
    out = bytearray()
    _coder_of(type(value))[0](value, out)
    return bytes(out)


def decode_untrusted[T](kind: type[T], data: bytes) -> T:
    """Decode an instance of the dataclass `kind`.

    Raises:
        Malformed: If `encode` could not have produced these bytes.
    """
    source = _Reader(data)
    value: T = _coder_of(kind)[1](source)
    if source.offset != len(data):
        raise Malformed("the data has trailing bytes")
    return value


def _coder_of(kind: Any) -> _Coder:
    return _coder(kind)  # this wrapper takes Any because mypy rejects a class as an argument to a cached function


@cache
def _coder(kind: Any) -> _Coder:
    """Return the (write, read) function pair for a type. The result is cached."""
    if typing.get_origin(kind) is Annotated:
        return _number(struct.Struct(">" + kind.__metadata__[0]))
    if typing.get_origin(kind) is tuple:
        return _many(_coder(typing.get_args(kind)[0]))
    if typing.get_origin(kind) in (typing.Union, types.UnionType):
        inner, nothing = typing.get_args(kind)
        assert nothing is type(None), "only unions of the form X | None can be encoded"
        return _optional(_coder(inner))
    if kind is bytes:
        return _write_bytes, _read_bytes
    if kind is str:
        return lambda text, out: _write_bytes(text.encode(), out), _read_text
    if kind is bool:
        return lambda flag, out: out.append(flag), lambda source: bool(_choice(source, 2))
    if issubclass(kind, IntEnum):
        return lambda member, out: out.append(member), lambda source: _member(kind, source)
    return _fields(kind)


def _number(layout: struct.Struct) -> _Coder:
    def write(number: int, out: bytearray) -> None:
        out += layout.pack(number)

    def read(source: _Reader) -> Any:
        return layout.unpack(source.take(layout.size))[0]

    return write, read


def _many(item: _Coder) -> _Coder:
    def write(items: tuple[Any, ...], out: bytearray) -> None:
        out += _COUNT.pack(len(items))
        for each in items:
            item[0](each, out)

    def read(source: _Reader) -> tuple[Any, ...]:
        return tuple(item[1](source) for _ in range(_COUNT.unpack(source.take(2))[0]))

    return write, read


def _optional(inner: _Coder) -> _Coder:
    def write(value: Any, out: bytearray) -> None:
        out.append(value is not None)
        if value is not None:
            inner[0](value, out)

    def read(source: _Reader) -> Any:
        return inner[1](source) if _choice(source, 2) else None

    return write, read


def _fields(kind: type[Any]) -> _Coder:
    assert is_dataclass(kind), f"cannot encode {kind}: expected a dataclass or a supported field type"
    hints = typing.get_type_hints(kind, include_extras=True)
    layout = [(field.name, _coder(hints[field.name])) for field in fields(kind)]
    later = {field.name: field.default for field in fields(kind)[len(layout) - getattr(kind, "LATER", 0) :]}
    first = layout[: len(layout) - len(later)]

    def has_later(value: Any) -> bool:
        return any(getattr(value, name) != default for name, default in later.items())

    def write(value: Any, out: bytearray) -> None:
        is_long = has_later(value)
        if is_long:
            out.append(_EXTENSION_MARKER)
        for name, coder in layout if is_long else first:
            coder[0](getattr(value, name), out)

    def read(source: _Reader) -> Any:
        is_long = bool(later) and source.data[source.offset : source.offset + 1] == bytes([_EXTENSION_MARKER])
        source.offset += is_long
        value = kind(*[coder[1](source) for _, coder in (layout if is_long else first)])
        if is_long and not has_later(value):
            raise Malformed("extension marker is set, but all extension fields have their defaults")
        return value

    return write, read


def _write_bytes(data: bytes, out: bytearray) -> None:
    out += _COUNT.pack(len(data))
    out += data


def _read_bytes(source: _Reader) -> bytes:
    return source.take(_COUNT.unpack(source.take(2))[0])


def _read_text(source: _Reader) -> str:
    try:
        return _read_bytes(source).decode()
    except UnicodeDecodeError:
        raise Malformed("a string is not valid UTF-8") from None


def _choice(source: _Reader, choices: int) -> int:
    chosen = source.take(1)[0]
    if chosen >= choices:
        raise Malformed("an enum or boolean value is out of range")
    return chosen


def _member(kind: type[IntEnum], source: _Reader) -> IntEnum:
    try:
        return kind(source.take(1)[0])
    except ValueError:
        raise Malformed("an enum or boolean value is out of range") from None
