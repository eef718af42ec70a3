"""The stored format of an object graph. Saved rooms contain it, so its meaning must never change.

A state is a CBOR array of `undefined`, the format's number, and four byte strings. Each holds a flat CBOR array:

    forms      byte strings, or null for an unused code; see `FormName`
    links      for each `undefined` in `values`: 0, or the number of an object that is reached more than once
    integers   for each `simple(0)` in `values`: an integer beyond 64 bits, as signed big-endian bytes
    values     the root, and then a row for each object, in breadth-first order

A row consists of its form's code and its attributes. If the class is or extends a container or another built-in
type, the number of items and the items follow. A value in a row is an atom, or `undefined` for an object. The
first link to an object claims the next unclaimed row.

In format 1, the root is the state. In format 2, it is a list of the state and a dict of the `stored` variables.

Format 3 has two byte strings instead of four, which are the sections. The first holds a list of the `static` parts
in format 1. The second is the state in format 1 or 2, where each object of the first section is only a row with
the form `STATIC_ROW`, followed by the object's row number in that section.

Nothing is nested, so neither side recurses, however deep the graph is. The writer keeps the codes and numbers of
the previous state, so a small change leaves the other bytes as they were.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, NoReturn

import cbor2

from failover.worlds.annotated import shapes
from failover.worlds.annotated.conversion import encode, encode_bounded
from failover.worlds.annotated.shapes import Mismatch, too_large

STATE_MAX = 10_000_000
"""The size limit, in bytes, for the encoded state."""
OBJECTS_MAX = 500_000
FORMS_MAX = 20_000
FORM_SIZE_MAX = 30_000
INTEGER_BITS_MAX = 65_536
"""Dividing and converting integers takes quadratic time."""

ATOMS = frozenset((*shapes.ATOMS, str))
"""The types whose values are stored in place, and have no identity."""
LINK: Any = cbor2.undefined
STATIC_ROW = encode([])

_FORMAT_MAX = 3
_SECTIONS_START = encode([LINK, 3, b"", b""])[:-2]
_LARGE = cbor2.CBORSimpleValue(0)
_MAY_BE_LARGE = re.compile(rb"\xc2[\x49-\x5b]"), re.compile(rb"\xc3[\x49-\x5b]")
"""CBOR's tags for a big integer, and the start of its bytes. A literal prefix makes a search much faster."""


class Unreadable(Mismatch):
    """A stored state cannot be turned into objects, so `Game.migrate` cannot help either."""


class FormName(NamedTuple):
    """What the rows with one code have in common.

    It is stored as `[name]` for a constant, or else as `[name, codec, len(attributes), *attributes, *absent]`.
    """

    name: str
    """`module:Class`, `module:CONSTANT`, or the name of a built-in codec."""
    is_constant: bool = False
    codec: str = ""
    """The name of the codec for the items, if the rows have any."""
    attributes: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    """The attributes that the class declares but these objects lack, which are thus optional and not new."""

    @property
    def needs_python_315(self) -> bool:
        """Whether the rows stand for `frozendict`, or for its instances."""
        return "frozendict" in (self.name, self.codec)

    def encode(self) -> bytes:
        if self.is_constant:
            return encode([self.name])
        data = encode([self.name, self.codec, len(self.attributes), *self.attributes, *self.absent])
        if len(data) > FORM_SIZE_MAX:
            raise Mismatch(f"has {len(self.attributes):,} attributes, which is too many; keep them in a dict")
        return data


class Tables(NamedTuple):
    """The parts of a stored state."""

    forms: Sequence[bytes | None]
    links: Sequence[int]
    values: list[Any]
    has_variables: bool = False


@dataclass
class Numbering:
    """The codes and numbers that one stored state uses."""

    codes: dict[bytes, int] = field(default_factory=dict)
    numbers: dict[int, int] = field(default_factory=dict)
    """The numbers of the shared objects, by `id`. A stale id is harmless, because any unique number is valid."""
    static: Numbering | None = None
    """Those of the static section, if the state has one."""


def is_object_graph(data: bytes) -> bool:
    """Return whether a state has this format. No annotated state contains `undefined`."""
    return len(data) > 1 and 0x81 <= data[0] <= 0x97 and data[1] == 0xF7


def is_too_large(number: int) -> bool:
    """Return whether an integer exceeds `INTEGER_BITS_MAX`."""
    return number.bit_length() > INTEGER_BITS_MAX


def encode_tables(tables: Tables) -> bytes:
    """Encode a state, and consume `tables`. Raises Mismatch or UnicodeEncodeError."""
    integers: list[bytes] = []
    values = encode_bounded(tables.values, STATE_MAX)
    may_be_large = any(pattern.search(values) for pattern in _MAY_BE_LARGE)
    if may_be_large and (integers := _take_large_integers(tables.values)):
        values = encode(tables.values)
    version = 2 if tables.has_variables else 1
    plain_tables = map(cbor2.dumps, (tables.forms, tables.links, integers))  # these cannot hide a Ctrl+C
    data = encode([LINK, version, *plain_tables, values])
    _check_size(data)
    if len(tables.forms) > FORMS_MAX:
        raise Mismatch(f"has more than {FORMS_MAX:,} different constants, classes and sets of attribute names")
    return data


def join_sections(static: bytes, rest: bytes) -> bytes:
    """Return a state in format 3. Raises Mismatch."""
    data = encode([LINK, 3, static, rest])
    _check_size(data)
    return data


def split_sections_untrusted(data: bytes) -> tuple[bytes, bytes]:
    """Reverse `join_sections`. For another format, return b"" and the state. Raises Mismatch."""
    if not data.startswith(_SECTIONS_START):
        return b"", data
    _check_size(data)
    match _decode_array(data, int, bytes, type(LINK)):
        case [_, _, bytes(static), bytes(rest)] if static and rest and not static.startswith(_SECTIONS_START):
            return static, rest
    raise malformed("it lacks a section")


def values_in_untrusted(data: bytes) -> list[Any]:
    """Return the values of all the rows of a state. Raises Mismatch."""
    sections = filter(None, split_sections_untrusted(data))
    return [value for section in sections for value in decode_tables_untrusted(section).values]


def decode_tables_untrusted(data: bytes) -> Tables:
    """Reverse `encode_tables`, and check the type of every item. Raises Mismatch."""
    _check_size(data)
    if not is_object_graph(data):
        raise malformed("it has another format")
    match _decode_array(data, int, bytes, type(LINK)):
        case [_, int(version), *_] if version > _FORMAT_MAX:
            raise Mismatch("was stored by a newer version of failover")
        case [_, (1 | 2) as version, bytes(form_data), bytes(link_data), bytes(integer_data), bytes(value_data)]:
            forms = _decode_array(form_data, bytes, type(None))
            links = _decode_array(link_data, int)
            integers = _decode_array(integer_data, bytes)
        case _:
            raise malformed("it lacks a table")
    if len(forms) > FORMS_MAX:
        raise malformed("it has too many forms")
    if not integers:
        return Tables(forms, links, list(_decode_array(value_data, *ATOMS, type(LINK))), version == 2)
    values = list(_decode_array(value_data, *ATOMS, type(LINK), type(_LARGE)))
    _insert_large_integers(values, integers)
    return Tables(forms, links, values, version == 2)


def forms_in_untrusted(data: bytes) -> set[bytes]:
    """Return the encoded `FormName`s that a state uses, without decoding its rows. Raises Mismatch."""
    static, rest = split_sections_untrusted(data)
    if not static:
        return _forms_in_section(rest)
    return _forms_in_section(static) | (_forms_in_section(rest) - {STATIC_ROW})


def _forms_in_section(data: bytes) -> set[bytes]:
    match _decode_array(data, int, bytes, type(LINK)):
        case [_, _, bytes(form_data), *_]:
            forms = _decode_array(form_data, bytes, type(None))
            if len(forms) <= FORMS_MAX:
                return set(forms) - {None}
    raise malformed("its forms are invalid")


def decode_form_untrusted(data: bytes) -> FormName:
    """Reverse `FormName.encode`. Raises Mismatch."""
    if len(data) <= FORM_SIZE_MAX:
        match _decode_array(data, str, int):
            case [str(name)]:
                return FormName(name, is_constant=True)
            case [str(name), str(codec), int(count), *names] if 0 <= count <= len(names):
                if int not in map(type, names) and len(set(names)) == len(names):
                    return FormName(name, False, codec, tuple(names[:count]), tuple(names[count:]))
    raise malformed("a form is invalid")


def malformed(reason: str) -> Mismatch:
    """Return the error for bytes that no writer produces."""
    return Mismatch(f"is malformed: {reason}")


def _check_size(data: bytes) -> None:
    if len(data) > STATE_MAX:
        raise too_large("", len(data), STATE_MAX)


def _decode_array(data: bytes, *allowed: type) -> tuple[Any, ...]:
    """Decode a flat array. At that depth, the decoder runs no tag's handler and hashes no key."""
    if not data or data[0] >> 5 != 4:
        raise malformed("a table is not an array")
    try:
        items: tuple[Any, ...] = cbor2.loads(
            data, max_depth=1, immutable=True, allow_indefinite=False, object_hook=_refuse_map
        )
    except (cbor2.CBORError, ValueError, TypeError, OverflowError) as error:
        raise malformed(f"invalid CBOR: {error}") from None
    if not set(map(type, items)).issubset(allowed):
        raise malformed("a table has an item of the wrong type")
    return items


def _refuse_map(*_: object) -> NoReturn:
    raise ValueError("a table contains a map")


def _take_large_integers(values: list[Any]) -> list[bytes]:
    integers = []
    for at, value in enumerate(values):
        if type(value) is int and value.bit_length() > 64:
            if is_too_large(value):
                raise Mismatch(f"has an integer of more than {INTEGER_BITS_MAX:,} bits")
            integers.append(value.to_bytes(value.bit_length() // 8 + 1, signed=True))
            values[at] = _LARGE
    return integers


def _insert_large_integers(values: list[Any], integers: Sequence[bytes]) -> None:
    sizes = set(map(len, integers))
    types = list(map(type, values))
    if types.count(type(_LARGE)) != len(integers) or min(sizes) <= 8 or max(sizes) > INTEGER_BITS_MAX // 8 + 1:
        raise malformed("the large integers are invalid")
    at = -1
    for data in integers:
        at = types.index(type(_LARGE), at + 1)
        values[at] = int.from_bytes(data, signed=True)
