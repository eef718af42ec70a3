"""Converts a game's values to plain data and back, and checks them against their type annotations.

Plain data is what CBOR can encode. Both directions make a deep copy, so a move that fails halfway cannot damage
the stored state, and two fields never share a list after a move.

Every member must accept and reject exactly the same values, whichever versions of other packages it has installed.
Nothing is coerced: `"7"` is not an int, and `"abc"` is not a list of strings.
"""

from __future__ import annotations

import dataclasses
import enum
import sys
import types
import typing
from collections import Counter, abc, defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import Any, NewType

import cbor2

from failover import MalformedBytes, UsageError
from failover.machines.coding import REFUSED_TAGS
from failover.rooms.bulk import ATOMS, bulk_converter, has_slots

DEPTH_MAX = 32
"""How deeply dataclasses and unannotated containers may be nested. The limit also stops reference cycles."""

Plain = NewType("Plain", object)
"""A value that has already been converted to plain data. It is never modified, so any thread may read it."""

Convert = Callable[[Any, int], Any]
"""Converts a value, given its nesting depth."""

# Without an annotation, these CBOR tags distinguish tuples and sets from lists.
_TUPLE_TAG, _SET_TAG = 41_001, 41_002
_DECODERS = {tag: refuse for tag, refuse in REFUSED_TAGS.items() if tag not in (2, 3)}  # 2 and 3: big integers
_ATOMS = frozenset(ATOMS)
_INDEXES = range(sys.maxsize)


class Mismatch(UsageError):
    """A value does not match its annotation, or an annotation is not supported. The message names the field."""

    def __init__(self, problem: str, path: str = "") -> None:
        super().__init__(f"{path} {problem}")
        self.problem, self.path = problem, path

    def inside(self, parent: str) -> Mismatch:
        """Return the same error, with `parent` prepended to the path of the field."""
        return Mismatch(self.problem, parent + self.path)


class Converter:
    """Converts values of one annotated type. Error messages refer to the value as `name`."""

    def __init__(self, annotation: Any, name: str) -> None:
        self._name = name
        try:
            self._dump = _Compiler(is_loading=False).compile(annotation)
            self._load = _Compiler(is_loading=True).compile(annotation)
            self._copy = _Compiler(is_loading=True, is_trusted=True).compile(annotation)
        except Mismatch as error:
            raise error.inside(name) from None

    def dump(self, value: Any) -> Plain:
        """Return `value` as plain data. Raises Mismatch if it does not match the annotation."""
        try:
            return Plain(self._dump(value, 0))
        except Mismatch as error:
            raise error.inside(self._name) from None

    def load(self, data: object) -> Any:
        """Build a new value from plain data. Raises Mismatch if the data does not match the annotation."""
        try:
            return self._load(data, 0)
        except Mismatch as error:
            raise error.inside(self._name) from None

    def copy(self, data: Plain) -> Any:
        """Build a new value from the result of `dump`. This is faster than `load`, because it skips checks."""
        return self._copy(data, 0)


def encode(data: object) -> bytes:
    """Encode plain data as CBOR."""
    return cbor2.dumps(data)


def decode_untrusted(data: bytes) -> Any:
    """Decode CBOR to plain data."""
    try:
        return cbor2.loads(data, semantic_decoders=_DECODERS, allow_indefinite=False, allow_duplicate_keys=False)
    except (cbor2.CBORError, ValueError, TypeError, OverflowError) as error:
        raise MalformedBytes(f"invalid CBOR: {error}") from None


class _Compiler:
    """Builds the conversion function for an annotation, in one direction: to plain data, or from it."""

    def __init__(self, *, is_loading: bool, is_trusted: bool = False) -> None:
        self._is_loading, self._is_trusted = is_loading, is_trusted
        self._dataclasses: dict[type, Convert] = {}
        self._convert_unannotated_dict = self._dict(Any, Any)

    def compile(self, annotation: Any) -> Convert:  # noqa: PLR0912  # one branch for each kind of type
        origin, arguments = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
        if annotation is Plain:
            return lambda value, depth: value
        if isinstance(annotation, NewType):
            return self.compile(annotation.__supertype__)
        if type(annotation).__name__ == "TypeAliasType":  # the `type` statement of Python 3.12
            return self.compile(annotation.__value__)
        if annotation in (Any, object) or typing.is_typeddict(annotation):
            return self._convert_unannotated
        if annotation is str:
            return _convert_str
        if annotation is None or annotation in ATOMS:
            return _atom(annotation or type(None))
        if origin is typing.Literal:
            return self._choice(arguments)
        if origin in (typing.Union, types.UnionType):
            return self._union(arguments)
        if origin in (list, abc.Sequence):
            return self._list(arguments[0] if arguments else Any)
        if origin is tuple:
            return self._tuple(arguments or (Any, ...))
        if origin in (set, frozenset):
            return self._set(origin, arguments[0] if arguments else Any)
        if origin in (dict, abc.Mapping):
            return self._dict(*(arguments or (Any, Any)))
        if origin is Counter:
            return self._wrapped(Counter, self._dict(arguments[0] if arguments else Any, int), dict)
        if origin is defaultdict and arguments:
            factory = typing.get_origin(arguments[1]) or arguments[1]
            return self._wrapped(defaultdict, self._dict(*arguments), dict, factory)
        if origin is deque:
            return self._wrapped(deque, self._list(arguments[0] if arguments else Any), list)
        if isinstance(annotation, type) and issubclass(annotation, tuple) and hasattr(annotation, "_fields"):
            return self._named_tuple(annotation)
        if isinstance(annotation, type) and issubclass(annotation, enum.Enum):
            return self._choice(tuple(annotation))
        if isinstance(annotation, type) and dataclasses.is_dataclass(annotation):
            return self._dataclasses.get(annotation) or self._dataclass(annotation)
        raise Mismatch(
            f"has the type {getattr(annotation, '__name__', annotation)}, which cannot be stored; use a "
            "dataclass, an enum, a built-in container, str, bytes, int, float, bool or None"
        )

    def _choice(self, choices: tuple[Any, ...]) -> Convert:
        """Compile a `Literal` or an enum. An enum member is stored by name."""
        pairs = [(each, each.name if isinstance(each, enum.Enum) else each) for each in choices]
        if self._is_loading:
            pairs = [(stored, each) for each, stored in pairs]
        wanted = "one of " + ", ".join(repr(given) for given, _ in pairs)

        def convert(value: Any, depth: int) -> Any:
            for given, converted in pairs:
                if type(value) is type(given) and value == given:
                    return converted
            raise _wrong(wanted, value)

        return convert

    def _union(self, alternatives: tuple[Any, ...]) -> Convert:
        """Compile a union. Except in `X | None`, the stored value is tagged with the index of its alternative."""
        converts = [self.compile(each) for each in alternatives]
        if len(alternatives) == 2 and type(None) in alternatives:
            other = converts[1 - alternatives.index(type(None))]
            return lambda value, depth: None if value is None else other(value, depth)
        wanted = " or ".join(getattr(each, "__name__", str(each)) for each in alternatives)

        def dump(value: Any, depth: int) -> Any:
            if type(value) in alternatives:
                index = alternatives.index(type(value))
                return index, converts[index](value, depth)
            for index, convert in enumerate(converts):
                try:
                    return index, convert(value, depth)
                except Mismatch:
                    continue
            raise _wrong(wanted, value)

        def load(data: Any, depth: int) -> Any:
            match data:
                case [int(index), value] if 0 <= index < len(converts):
                    return converts[index](value, depth)
            raise _wrong(wanted, data)

        return load if self._is_loading else dump

    def _many(self, annotation: Any) -> Callable[[Sequence[Any], int, Iterable[Any]], list[Any]]:
        """Compile a function that converts a sequence of values, given their depth and their indexes or keys."""
        convert_item = self.compile(annotation)
        bulk = bulk_converter(annotation, is_loading=self._is_loading, is_trusted=self._is_trusted)

        def convert(values: Sequence[Any], depth: int, keys: Iterable[Any]) -> list[Any]:
            converted = bulk(values) if depth < DEPTH_MAX else None
            return _convert_items(convert_item, values, depth, keys) if converted is None else converted

        return convert

    def _list(self, annotation: Any) -> Convert:
        convert_items = self._many(annotation)

        def convert(value: Any, depth: int) -> list[Any]:
            if type(value) is not list and type(value) is not tuple:
                raise _wrong("a list", value)
            return convert_items(value, depth, _INDEXES)

        return convert

    def _tuple(self, annotations: tuple[Any, ...]) -> Convert:
        if annotations[-1] is ...:
            convert_list = self._list(annotations[0])
            return lambda value, depth: tuple(convert_list(value, depth))
        converts = [self.compile(each) for each in annotations]

        def convert(value: Any, depth: int) -> tuple[Any, ...]:
            if type(value) not in (list, tuple) or len(value) != len(converts):
                raise _wrong(f"a tuple of {len(converts)} items", value)
            pairs = zip(converts, value, strict=True)
            return tuple(_convert_items(lambda pair, depth: pair[0](pair[1], depth), pairs, depth))

        return convert

    def _named_tuple(self, kind: Any) -> Convert:
        hints = type_hints(kind)
        convert = self._tuple(tuple(hints.get(name, Any) for name in kind._fields))
        if self._is_loading:
            return lambda data, depth: kind(*convert(data, depth))
        return lambda value, depth: convert(tuple(value) if type(value) is kind else value, depth)

    def _wrapped(self, kind: Any, convert: Convert, plain_kind: type, *arguments: object) -> Convert:
        """Compile a container from `collections`, which is stored as a dict or list."""

        def dump(value: Any, depth: int) -> Any:
            if type(value) is not kind:
                raise _wrong(f"a {kind.__name__}", value)
            if getattr(value, "maxlen", None) is not None:
                raise Mismatch("is a deque with a maxlen, which cannot be stored")
            if arguments and value.default_factory is not arguments[0]:
                raise Mismatch("must use the type of its values as its default, as in defaultdict(list)")
            return convert(plain_kind(value), depth)

        return (lambda data, depth: kind(*arguments, convert(data, depth))) if self._is_loading else dump

    def _set(self, kind: type, annotation: Any) -> Convert:
        convert_list = self._list(annotation)

        def dump(value: Any, depth: int) -> tuple[Any, ...]:
            if type(value) not in (set, frozenset):
                raise _wrong("a set", value)
            return tuple(sorted(convert_list(list(value), depth), key=encode))  # set order varies by process

        return (lambda data, depth: _hashed(kind, convert_list(data, depth))) if self._is_loading else dump

    def _dict(self, key_annotation: Any, annotation: Any) -> Convert:
        if dataclasses.is_dataclass(key_annotation):
            raise Mismatch("has a dataclass as its key type, which cannot be stored; use a tuple")
        convert_keys, convert_items = self._many(key_annotation), self._many(annotation)

        def convert(value: Any, depth: int) -> dict[Any, Any]:
            if type(value) is not dict and not (self._is_loading and isinstance(value, abc.Mapping)):
                raise _wrong("a dict", value)
            try:
                keys = convert_keys(list(value), depth, _INDEXES)
            except Mismatch as error:
                raise Mismatch(f"has a key that {error.problem}") from None
            items = zip(keys, convert_items(list(value.values()), depth, value), strict=True)
            result: dict[Any, Any] = _hashed(dict, items)
            return result

        return convert

    def _dataclass(self, kind: type[Any]) -> Convert:
        """Compile a dataclass. Like `copy.deepcopy`, loading calls neither `__init__` nor `__post_init__`."""
        names = [each.name for each in dataclasses.fields(kind)]
        name_set, is_slotted = set(names), has_slots(kind)
        fields: list[tuple[str, type | None, Convert]] = []

        def convert_fields(values: Any, depth: int) -> dict[str, Any]:
            if values.keys() != name_set:
                odd = min(values.keys() ^ name_set, key=str)
                raise Mismatch(
                    "is missing" if odd in name_set else f"is not a field of {kind.__name__}", f".{odd}"
                )
            _check_depth(depth)
            converted = {}
            for name, unchanged, convert in fields:
                value = values[name]
                try:
                    converted[name] = value if type(value) is unchanged else convert(value, depth + 1)
                except Mismatch as error:
                    raise error.inside(f".{name}") from None
            return converted

        def dump(value: Any, depth: int) -> dict[str, Any]:
            if type(value) is not kind:
                raise _wrong(f"a {kind.__name__}", value)
            values = getattr(value, "__dict__", {})
            if values.keys() != name_set:  # slots and the defaults of `init=False` fields are not in `__dict__`
                values = {name: getattr(value, name) for name in names if hasattr(value, name)} | values
            return convert_fields(values, depth)

        def load(data: Any, depth: int) -> Any:
            if type(data) is not dict and not isinstance(data, abc.Mapping):
                raise _wrong(f"a {kind.__name__}", data)
            value = object.__new__(kind)
            if is_slotted:
                for name, item in convert_fields(data, depth).items():
                    object.__setattr__(value, name, item)
            else:
                object.__setattr__(value, "__dict__", convert_fields(data, depth))
            return value

        # Register the function before compiling the fields, because a dataclass may contain itself.
        self._dataclasses[kind] = load if self._is_loading else dump
        hints = type_hints(kind)
        for name in names:
            try:
                fields.append((name, hints[name] if hints[name] in ATOMS else None, self.compile(hints[name])))
            except Mismatch as error:
                raise error.inside(f".{name}") from None
        return self._dataclasses[kind]

    def _convert_unannotated(self, value: Any, depth: int) -> Any:
        kind = type(value)
        if kind in _ATOMS:
            return value
        if kind is str:
            return _convert_str(value, depth)
        _check_depth(depth)
        convert, depth = self._convert_unannotated, depth + 1
        # Inside a tag, cbor2 decodes lists as tuples, and dicts as immutable mappings.
        if kind is list or (self._is_loading and kind is tuple):
            return list(value) if _ATOMS.issuperset(map(type, value)) else _convert_items(convert, value, depth)
        if kind is dict or (self._is_loading and isinstance(value, abc.Mapping)):
            return self._convert_unannotated_dict(value, depth)
        if self._is_loading:
            if (
                kind is cbor2.CBORTag
                and value.tag in (_TUPLE_TAG, _SET_TAG)
                and type(value.value) in (list, tuple)
            ):
                return _hashed(
                    tuple if value.tag == _TUPLE_TAG else set, _convert_items(convert, value.value, depth)
                )
        elif kind is tuple:
            return cbor2.CBORTag(_TUPLE_TAG, tuple(_convert_items(convert, value, depth)))
        elif kind is set:
            return cbor2.CBORTag(_SET_TAG, tuple(sorted(_convert_items(convert, value, depth), key=encode)))
        if dataclasses.is_dataclass(value) or isinstance(value, enum.Enum | tuple | dict | deque):
            raise Mismatch(f"is a {kind.__name__}, which can be stored only where an annotation names that type")
        raise Mismatch(f"is a {kind.__name__}, which cannot be stored")


def type_hints(annotated: Any) -> dict[str, Any]:
    """Return the annotations of a class or function. Raises UsageError if one names an undefined type."""
    try:
        return typing.get_type_hints(annotated)
    except NameError as error:
        raise UsageError(
            f"cannot read the annotations of {annotated.__qualname__}: {error}; define the type at module level"
        ) from None


def _atom(kind: type) -> Convert:
    def convert(value: Any, depth: int) -> Any:
        if type(value) is kind:
            return value
        if kind is float and type(value) is int and value.bit_length() < 1000:
            return float(value)
        raise _wrong("None" if kind is type(None) else "an int" if kind is int else f"a {kind.__name__}", value)

    return convert


def _convert_str(value: Any, depth: int) -> str:
    if type(value) is not str:
        raise _wrong("a str", value)
    if not value.isascii():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise Mismatch("is not valid Unicode: it contains an unpaired surrogate") from None
    return value


def _convert_items(
    convert: Convert, items: Iterable[Any], depth: int, keys: Iterable[Any] = _INDEXES
) -> list[Any]:
    converted: list[Any] = []
    try:
        for item in items:
            converted.append(convert(item, depth))
    except Mismatch as error:
        raise error.inside(f"[{next(islice(keys, len(converted), None))!r:.40}]") from None
    return converted


def _hashed(kind: type, items: Iterable[Any]) -> Any:
    try:
        return kind(items)
    except TypeError:
        raise Mismatch("has a key or set item that is not hashable") from None


def _check_depth(depth: int) -> None:
    if depth >= DEPTH_MAX:
        raise Mismatch(f"is nested more than {DEPTH_MAX} levels deep, or contains itself")


def _wrong(wanted: str, value: object) -> Mismatch:
    # Show only simple values. The repr of another object may contain its address, which differs between members.
    is_simple = type(value) in (type(None), bool, float, str) or (type(value) is int and value.bit_length() < 64)
    return Mismatch(f"must be {wanted}, got {f'{value!r:.40}' if is_simple else type(value).__name__}")
