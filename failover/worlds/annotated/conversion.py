"""Converts a game's values to plain data and back, and checks them against their type annotations.

Plain data is what CBOR can encode. Both directions make a deep copy, so a move that fails halfway cannot damage
the stored state, and two fields never share a list after a move.

Every member must accept and reject exactly the same values, whichever versions of other packages it has installed.
Nothing is coerced: `"7"` is not an int, and `"abc"` is not a list of strings.
"""

import dataclasses
import enum
import sys
from collections import abc, deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cache, reduce
from itertools import islice
from operator import or_
from typing import Any, NoReturn

import cbor2

from failover import MalformedBytes
from failover.util import interruptible
from failover.util.cbor_tags import BUILT_IN_TAGS
from failover.worlds.annotated.adapting import Adapter
from failover.worlds.annotated.bulk import BULK_MIN, bulk_converter, has_slots
from failover.worlds.annotated.census import take_census
from failover.worlds.annotated.labels import labeled
from failover.worlds.annotated.layouts import Layout, layout_of
from failover.worlds.annotated.mismatches import find_mismatches
from failover.worlds.annotated.recent_types import DICTS, SENTINEL
from failover.worlds.annotated.shapes import (
    ANY,
    ATOMS,
    DEPTH_MAX,
    FLOAT_BITS_MAX,
    SIZE_MARGIN,
    IsSubclass,
    Mismatch,
    NeedsAnnotation,
    Plain,
    Shape,
    check_depth,
    far_too_large,
    hashed,
    parse,
    type_hints,
    wrong,
)
from failover.worlds.annotated.sharing import report_shared
from failover.worlds.failures import describe, is_interruption

__all__ = ["Converter", "Mismatch", "Plain", "decode_untrusted", "encode", "thaw", "type_hints"]

Convert = Callable[[Any, int], Any]
"""Converts a value, given its nesting depth."""

# Without an annotation, these CBOR tags distinguish tuples and sets from lists.
_TUPLE_TAG, _SET_TAG = 41_001, 41_002
_ATOMS = frozenset(ATOMS)
_STORABLE_IF_ANNOTATED = (enum.Enum, tuple, deque, frozenset, *DICTS, *SENTINEL)
_INDEXES = range(sys.maxsize)
_UNCOUNTED_DEPTH_MAX = 6
"""With this many containers between dataclasses, a value stays within cbor2's 400 levels and Python's stack."""


class Converter:
    """Converts values of one annotated type. Error messages refer to the value as `name`. Thread-safe.

    With `is_legacy`, a TypedDict counts as `Any`, as it did when rooms still logged moves.
    """

    def __init__(self, annotation: Any, name: str, is_legacy: bool = False) -> None:
        self.name = name
        self._is_legacy = is_legacy
        try:
            self.root = parse(annotation, is_legacy=is_legacy)
        except Mismatch as error:
            raise error.inside(name) from None
        self.layout = layout_of(self.root)
        self.shape = self.layout.digest
        """A hash of the annotation's structure. Converters with equal shapes can `copy` each other's dumps."""
        self._dumper = _Compiler()
        self._loader = _Compiler(self._dumper)
        self._dump, self._load = self._dumper.compile(self.root), self._loader.compile(self.root)
        self._copy = _Compiler(self._dumper, is_trusted=True).compile(self.root)
        self._checks_dumps = not is_legacy and any(map(_may_not_load, self.root.walk()))
        self._encodes_in_dump = self._checks_dumps or any(each.kind == "set" for each in self.root.walk())

    def dump(
        self,
        value: Any,
        on_shared: Callable[[str, str], None] | None = None,
        *,
        size_max: int | None = None,
        skips_ints: bool = False,
    ) -> Plain:
        """Return `value` as plain data. Raises Mismatch if it does not match the annotation.

        `on_shared` receives two paths of each mutable object that appears more than once. Paths that differ from
        an earlier pair only in their indexes are not reported.

        With `size_max`, a value that would be far larger raises TooLarge before it is copied. The caller must
        still check the exact size. Protocol 1 passes None, because its replicated messages contain that size.
        A caller that uses `encode_bounded` can pass `skips_ints`, which saves a tenth of a large state's time.
        """
        mutable = None
        try:
            if size_max is not None and value is not None:
                skips_ints = skips_ints and not self._encodes_in_dump
                mutable = take_census(self.root, value, size_max, skips_ints)
            plain = Plain(self._dump(value, 0))
        except Mismatch as error:
            raise self._explained(error.inside(self.name)) from None
        if self._checks_dumps:
            self.copy(self._build(decode_untrusted, encode(plain)))
        if on_shared is not None:
            if mutable is None:
                mutable = take_census(self.root, value, sys.maxsize, skips_ints=True)
            report_shared(mutable, value, self.name, on_shared)
        return plain

    def problems(self, value: Any) -> list[Mismatch]:
        """Return every way in which `value` differs from the annotation, once for each field."""
        return [
            self._explained(each) for each in find_mismatches(self._dumper.compile, self.root, value, self.name)
        ]

    def load(self, data: object) -> Any:
        """Build a new value from plain data. Raises Mismatch if the data does not match the annotation."""
        return self._build(self._load, data, 0)

    def copy(self, data: Plain) -> Any:
        """Build a new value from the result of `dump`. This is faster than `load`, because it skips checks."""
        return self._build(self._copy, data, 0)

    def restore(
        self,
        data: Plain,
        layout: Layout | None,
        on_drop: Callable[[str], None] = lambda path: None,
        *,
        trusts_positions: bool = False,
    ) -> Any:
        """Build a new value from data that was stored under `layout`, which is None if unknown. See `adapt`."""
        can_load = not self._has_positions(layout) or (layout is None and trusts_positions)
        if can_load and not self._may_merge_items(layout):
            with suppress(Mismatch):
                return self.load(data)
        return self.adapt(self.thaw(data, layout), on_drop, trusts_positions=trusts_positions)

    def thaw(self, data: Plain, layout: Layout | None) -> Any:
        """Return data that was stored under `layout` in the form for `Game.migrate` and `adapt`."""
        if layout is None or not self._has_positions(layout):
            return thaw(data)
        return self._build(labeled, layout, thaw(data))

    def adapt(
        self, data: object, on_drop: Callable[[str], None] = lambda path: None, *, trusts_positions: bool = True
    ) -> Any:
        """Build a new value from thawed data of an earlier annotation, from real values, or from a mixture.

        A missing field gets its default. An unknown field is dropped, and `on_drop` receives its path, once for
        each class and field. Raises Mismatch for any other difference.

        A union or named tuple that has a label is read by name. Any other is read by the new positions if
        `trusts_positions` is true, and must otherwise have only one reading.
        """
        adapter = Adapter(self._dumper.compile, self._loader.compile, trusts_positions)
        adapted = self._build(adapter.adapt, self.root, data, self.name, 0)
        value = self.copy(self.dump(adapted))
        for path in adapter.dropped.values():
            on_drop(path)
        return value

    def _explained(self, error: Mismatch) -> Mismatch:
        if not isinstance(error, IsSubclass) or self._is_legacy:  # the messages of protocol 1 are replicated
            return error
        problem = f"{error.problem}, which is a subclass; the annotation must name it exactly, or in a union"
        return IsSubclass(problem, error.path, is_about_objects=True)

    def _may_merge_items(self, saved: Layout | None) -> bool:
        """Return whether a saved list may have become a set, whose repeated items `load` would not report."""
        return saved is not None and _count_sets(saved) != _count_sets(self.layout)

    def _has_positions(self, saved: Layout | None) -> bool:
        return self.layout.has_positions or (saved is not None and saved.has_positions)

    def _build(self, function: Callable[..., Any], *args: object) -> Any:
        """Call a function that can run the game's code, such as a `__hash__`. Raise any failure as Mismatch."""
        try:
            return function(*args)
        except Mismatch as error:
            if error.path.startswith(self.name):
                raise
            raise error.inside(self.name) from None
        except BaseException as error:
            if is_interruption(error):
                raise
            raise Mismatch(f"cannot be restored: {describe(error)}", self.name) from error


def _may_not_load(shape: Shape) -> bool:
    """Return whether a value can match this shape and yet fail to load, which would fail every later move.

    Only these rare types pay for a trial.
    """
    if shape.kind in ("set", "dict"):  # a tuple is accepted for a list, but is loaded as an unhashable list
        if any(each.cls in (list, set) for each in shape.items[0].walk()):
            return True
    elif shape.kind == "tuple" and shape.names and tuple not in shape.cls.__bases__:
        return True  # a subclass of a named tuple can have another constructor
    return _uncounted_depth(shape) > _UNCOUNTED_DEPTH_MAX


def _count_sets(layout: Layout) -> int:
    return sum(item.kind == "set" for part in layout.parts for item in part.items) + (layout.kind == "set")


def _uncounted_depth(shape: Shape) -> int:
    """Return how many levels a shape can add to a value without counting toward `DEPTH_MAX`."""
    if shape.kind in ("dataclass", "typeddict") or not shape.items:
        return 0
    return 1 + max(map(_uncounted_depth, shape.items))


def thaw(data: Plain) -> Any:
    """Return a deep copy of stored data that consists only of dicts, lists, tuples, sets and atoms.

    A dataclass is a dict, an enum member is its name, and combined flags are `"A|B"`. A union other than
    `X | None` is `[index, value]`. Annotated tuples and sets are lists, except in the key of a dict.
    """
    return _thaw(data, list)


def _thaw(data: Any, sequence: type) -> Any:
    if isinstance(data, cbor2.CBORTag):
        return (tuple if data.tag == _TUPLE_TAG else set)(_thaw(each, sequence) for each in data.value)
    if isinstance(data, abc.Mapping):
        return {_thaw(key, tuple): _thaw(each, list) for key, each in data.items()}
    return sequence(_thaw(each, sequence) for each in data) if type(data) in (list, tuple) else data


def encode(data: object) -> bytes:
    """Encode plain data as CBOR."""
    return interruptible.call(cbor2.dumps, data)


def encode_bounded(data: object, size_max: int) -> bytes:
    """Like `encode`, but raise TooLarge at `SIZE_MARGIN` beyond a limit. Out of memory, cbor2 would abort."""
    file = _BoundedFile(size_max)
    interruptible.call(cbor2.dump, data, file)
    return b"".join(file.chunks)


class _BoundedFile:
    """Receives the encoder's output, a few kilobytes at a time."""

    def __init__(self, size_max: int) -> None:
        self.chunks: list[bytes] = []
        self._size = 0
        self._size_max = size_max

    def writable(self) -> bool:
        return True

    def write(self, data: bytes) -> None:
        self._size += len(data)
        if self._size > self._size_max + SIZE_MARGIN:
            raise far_too_large(self._size_max)
        self.chunks.append(data)


def _refuse_tag(*_: object) -> NoReturn:
    raise ValueError("this CBOR tag is not allowed")


_DECODERS = {tag: _refuse_tag for tag in BUILT_IN_TAGS if tag not in (2, 3)}  # 2 and 3: big integers


def decode_untrusted(data: bytes) -> Any:
    """Decode CBOR to plain data."""
    try:
        return cbor2.loads(data, semantic_decoders=_DECODERS, allow_indefinite=False, allow_duplicate_keys=False)
    except (cbor2.CBORError, ValueError, TypeError, OverflowError) as error:
        raise MalformedBytes(f"invalid CBOR: {error}") from None


class _Compiler:
    """Builds the conversion function for a shape, in one direction: to plain data, or from it.

    A compiler that loads is given the one that dumps, which it uses to check the fields of a TypedDict.
    """

    def __init__(self, dumper: _Compiler | None = None, *, is_trusted: bool = False) -> None:
        self._dumper, self._is_loading, self._is_trusted = dumper or self, dumper is not None, is_trusted
        self._compiled: dict[Shape, Convert] = {}
        self._many = cache(self._compile_many)
        self._convert_any_dict = self._dict(ANY, ANY)
        self._unchanged = _ATOMS | {str} if is_trusted else _ATOMS
        """The types whose values need neither a copy nor a check."""

    def compile(self, shape: Shape) -> Convert:
        if shape not in self._compiled:
            self._compiled[shape] = self._compile(shape)
        return self._compiled[shape]

    def _compile(self, shape: Shape) -> Convert:  # noqa: PLR0912  # one branch for each kind of shape
        match shape.kind:
            case "plain":
                return lambda value, depth: value
            case "atom":
                return _convert_str if shape.cls is str else _atom(shape.cls)
            case "choice":
                return self._choice(shape.details)
            case "flag":
                return self._flag(shape.cls)
            case "optional":
                convert = self.compile(shape.items[0])
                return lambda value, depth: None if value is None else convert(value, depth)
            case "union":
                return self._union(shape)
            case "list" if shape.cls is tuple:
                convert = self._list(shape.items[0])
                return lambda value, depth: tuple(convert(value, depth))
            case "list":
                return self._wrapped(shape.cls, self._list(shape.items[0]), list)
            case "tuple":
                return self._tuple(shape) if shape.cls is tuple else self._named_tuple(shape)
            case "set":
                return self._set(shape.cls, shape.items[0])
            case "dict":
                return self._wrapped(shape.cls, self._dict(*shape.items), dict, *shape.details)
            case "dataclass":
                return self._dataclass(shape)
            case "typeddict":
                return self._typeddict(shape)
        return self._convert_unannotated

    def _choice(self, choices: tuple[Any, ...]) -> Convert:
        """Compile a `Literal`, an enum or a sentinel. The last two are stored by name."""
        pairs = [(each, _stored_choice(each)) for each in choices]
        if self._is_loading:
            pairs = [(stored, each) for each, stored in pairs]
        wanted = "one of " + ", ".join(repr(given) for given, _ in pairs)

        def convert(value: Any, depth: int) -> Any:
            for given, converted in pairs:
                if type(value) is type(given) and value == given:
                    return converted
            raise wrong(wanted, value)

        return convert

    def _flag(self, kind: Any) -> Convert:
        """Compile a `Flag`. It is stored as the names of its bits, such as `"A|B"`, then any unnamed bits."""
        bits = {each.name: each.value for each in kind}
        values, named = {"": 0} | {name: each.value for name, each in kind.__members__.items()}, sum(bits.values())

        def dump(value: Any, depth: int) -> str:
            if type(value) is not kind:
                raise wrong(f"a {kind.__name__}", value, kind)
            names, unnamed = [name for name, bit in bits.items() if value.value & bit], value.value & ~named
            return "|".join([*names, str(unnamed)] if unnamed else names)

        def load(data: Any, depth: int) -> Any:
            if type(data) is str:
                with suppress(ValueError):
                    parts = [data] if data in values else data.split("|")
                    number = reduce(or_, (values[each] if each in values else int(each) for each in parts))
                    if kind(number).value == number:  # some flags drop unknown bits instead of raising
                        return kind(number)
            raise wrong(f"a combination of {', '.join(map(repr, bits))}", data)

        return load if self._is_loading else dump

    def _union(self, shape: Shape) -> Convert:
        """Compile a union other than `X | None`. The stored value is tagged with the index of its alternative."""
        alternatives, wanted = shape.details, shape.label
        converts = [self.compile(each) for each in shape.items]

        def dump(value: Any, depth: int) -> Any:
            if type(value) in alternatives:
                index = alternatives.index(type(value))
                return index, converts[index](value, depth)
            for index, convert in enumerate(converts):
                try:
                    return index, convert(value, depth)
                except Mismatch:
                    continue
            raise wrong(wanted, value, *(each.cls for each in shape.items))

        def load(data: Any, depth: int) -> Any:
            match data:
                case [int(index), value] if 0 <= index < len(converts):
                    return converts[index](value, depth)
            raise wrong(wanted, data)

        return load if self._is_loading else dump

    def _compile_many(self, shape: Shape) -> Callable[..., list[Any]]:
        """Compile a function that converts a sequence of values, given their depth and any keys."""
        convert_item = self.compile(shape)
        bulk = bulk_converter(shape, self._many, is_loading=self._is_loading, is_trusted=self._is_trusted)
        count_min = 0 if shape.kind == "atom" else BULK_MIN

        def convert(values: Sequence[Any], depth: int, keys: Iterable[Any] = _INDEXES) -> list[Any]:
            try:
                converted = bulk(values, depth) if len(values) >= count_min and depth < DEPTH_MAX else None
            except Mismatch:
                converted = None
            return _convert_items(convert_item, values, depth, keys) if converted is None else converted

        return convert

    def _list(self, shape: Shape) -> Convert:
        convert_items = self._many(shape)

        def convert(value: Any, depth: int) -> list[Any]:
            if type(value) is not list and type(value) is not tuple:
                raise wrong("a list", value, list)
            return convert_items(value, depth)

        return convert

    def _tuple(self, shape: Shape) -> Convert:
        converts = [self.compile(each) for each in shape.items]

        def convert(value: Any, depth: int) -> tuple[Any, ...]:
            if type(value) not in (list, tuple) or len(value) != len(converts):
                raise wrong(f"a tuple of {len(converts)} items", value, tuple)
            pairs = zip(converts, value, strict=True)
            return tuple(_convert_items(lambda pair, depth: pair[0](pair[1], depth), pairs, depth))

        return convert

    def _named_tuple(self, shape: Shape) -> Convert:
        kind, convert = shape.cls, self._tuple(shape)
        if self._is_loading:
            return lambda data, depth: kind(*convert(data, depth))
        return lambda value, depth: convert(tuple(value) if type(value) is kind else value, depth)

    def _wrapped(self, kind: Any, convert: Convert, plain_kind: type, *arguments: object) -> Convert:
        """Compile a `frozendict` or a container from `collections`, which is stored as a dict or list."""
        if kind is plain_kind:
            return convert

        def dump(value: Any, depth: int) -> Any:
            if type(value) is not kind:
                raise wrong(f"a {kind.__name__}", value, kind)
            if getattr(value, "maxlen", None) is not None:
                raise Mismatch("is a deque with a maxlen, which cannot be stored", is_about_objects=True)
            if arguments and value.default_factory is not arguments[0]:
                raise Mismatch("must use the type of its values as its default, as in defaultdict(list)")
            return convert(plain_kind(value), depth)

        return (lambda data, depth: kind(*arguments, convert(data, depth))) if self._is_loading else dump

    def _set(self, kind: type, shape: Shape) -> Convert:
        convert_list = self._list(shape)

        def dump(value: Any, depth: int) -> tuple[Any, ...]:
            if type(value) not in (set, frozenset):
                raise wrong("a set", value, set, frozenset)
            return _sorted(convert_list(list(value), depth))

        return (lambda data, depth: hashed(kind, convert_list(data, depth))) if self._is_loading else dump

    def _dict(self, key_shape: Shape, shape: Shape) -> Convert:
        convert_keys, convert_items = self._many(key_shape), self._many(shape)

        def convert(value: Any, depth: int) -> dict[Any, Any]:
            if type(value) is not dict and not (self._is_loading and isinstance(value, abc.Mapping)):
                raise wrong("a dict", value, dict)
            try:
                keys = convert_keys(list(value), depth)
            except Mismatch as error:
                raise type(error)(
                    f"has a key that {error.problem}", is_about_objects=error.is_about_objects
                ) from None
            items = zip(keys, convert_items(list(value.values()), depth, value), strict=True)
            result: dict[Any, Any] = hashed(dict, items)
            return result

        return convert

    def _dataclass(self, shape: Shape) -> Convert:
        """Compile a dataclass. Like `copy.deepcopy`, loading calls neither `__init__` nor `__post_init__`."""
        kind, names = shape.cls, shape.names
        name_set, is_slotted = set(names), has_slots(kind)
        fields: list[tuple[str, type | None, Convert]] = []

        def convert_fields(values: Any, depth: int) -> dict[str, Any]:
            if values.keys() != name_set:
                odd = min(values.keys() ^ name_set, key=str)
                raise Mismatch(
                    "is missing" if odd in name_set else f"is not a field of {kind.__name__}", f".{odd}"
                )
            check_depth(depth)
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
                raise wrong(f"a {kind.__name__}", value, kind)
            values = getattr(value, "__dict__", {})
            if values.keys() != name_set:  # slots and the defaults of `init=False` fields are not in `__dict__`
                values = {name: getattr(value, name) for name in names if hasattr(value, name)} | values
                values.pop("__orig_class__", None)  # set by calling a generic class as `Pile[int](...)`
            return convert_fields(values, depth)

        def load(data: Any, depth: int) -> Any:
            if type(data) is not dict and not isinstance(data, abc.Mapping):
                raise wrong(f"a {kind.__name__}", data)
            value = object.__new__(kind)
            if is_slotted:
                for name, item in convert_fields(data, depth).items():
                    object.__setattr__(value, name, item)
            else:
                object.__setattr__(value, "__dict__", convert_fields(data, depth))
            return value

        # Register the function before compiling the fields, because a dataclass may contain itself.
        self._compiled[shape] = load if self._is_loading else dump
        for name, each in shape.fields.items():
            fields.append((name, each.cls if each.cls in self._unchanged else None, self.compile(each)))
        return self._compiled[shape]

    def _typeddict(self, shape: Shape) -> Convert:
        fields: dict[str, Convert] = {}
        required = set(shape.details)

        def convert(value: Any, depth: int) -> dict[str, Any]:
            if type(value) is not dict and not (self._is_loading and isinstance(value, abc.Mapping)):
                raise wrong("a dict", value, dict)
            check_depth(depth)
            if not required <= value.keys():
                raise Mismatch("is missing", f"[{min(required - value.keys())!r}]")
            converted = {}
            for key, item in value.items():
                try:
                    if type(key) is not str or key not in fields:
                        raise Mismatch(f"is not a key of {shape.label}")
                    converted[key] = fields[key](item, depth + 1)
                except Mismatch as error:
                    raise error.inside(f"[{key!r:.40}]") from None
            return converted

        self._compiled[shape] = convert
        fields.update((name, self._typeddict_field(each)) for name, each in shape.fields.items())
        return convert

    def _typeddict_field(self, shape: Shape) -> Convert:
        """Compile a field of a TypedDict. Older saved rooms hold it in the unannotated form, so prefer that."""
        annotated, check = self.compile(shape), self._dumper.compile(shape)
        if shape.needs_annotation() or shape.cls in (str, int, bool):  # those three have only one form
            return annotated
        if self._is_trusted:
            return self._convert_unannotated

        def dump(value: Any, depth: int) -> Any:
            check(value, depth)
            return self._convert_unannotated(value, depth)

        def load(data: Any, depth: int) -> Any:
            value = self._convert_unannotated(data, depth)
            check(value, depth)
            return value

        return load if self._is_loading else dump

    def _convert_unannotated(self, value: Any, depth: int) -> Any:
        kind = type(value)
        if kind in self._unchanged:
            return value
        if kind is str:
            return value if value.isascii() else _convert_str(value, depth)
        check_depth(depth)
        depth += 1
        if kind is dict:
            return self._convert_unannotated_dict(value, depth)
        # Inside a tag, cbor2 decodes lists as tuples, and dicts as immutable mappings.
        if kind is list or (self._is_loading and kind is tuple):
            return self._convert_unannotated_items(value, depth)
        if self._is_loading:
            if (
                kind is cbor2.CBORTag
                and value.tag in (_TUPLE_TAG, _SET_TAG)
                and type(value.value) in (list, tuple)
            ):
                items = self._convert_unannotated_items(value.value, depth)
                return tuple(items) if value.tag == _TUPLE_TAG else hashed(set, items)
            if isinstance(value, abc.Mapping):
                return self._convert_any_dict(value, depth)
        elif kind is tuple:
            return cbor2.CBORTag(_TUPLE_TAG, tuple(self._convert_unannotated_items(value, depth)))
        elif kind is set:
            return cbor2.CBORTag(_SET_TAG, _sorted(self._convert_unannotated_items(value, depth)))
        if kind.__name__ == "ScancodeWrapper":  # a tuple, but no annotation can store it
            raise Mismatch(
                "is pygame's whole keyboard, which cannot be stored; pick the keys that the game uses, as in "
                "{key: keys[key] for key in (pygame.K_UP, pygame.K_DOWN)}"
            )
        if dataclasses.is_dataclass(value) or isinstance(value, _STORABLE_IF_ANNOTATED):
            raise NeedsAnnotation(
                f"is a {kind.__name__}, which can be stored only where an annotation names that type",
                is_about_objects=True,
            )
        raise Mismatch(f"is a {kind.__name__}, which cannot be stored", is_about_objects=True)

    def _convert_unannotated_items(self, items: Iterable[Any], depth: int) -> list[Any]:
        if self._unchanged.issuperset(map(type, items)):
            return list(items)
        return _convert_items(self._convert_unannotated, items, depth)

    def _convert_unannotated_dict(self, value: dict[Any, Any], depth: int) -> Any:
        """Most dicts have plain strings as keys, so a copy needs only some of its values replaced."""
        for key in value:
            if type(key) is not str or not key.isascii():
                return self._convert_any_dict(value, depth)
        converted = value.copy()
        unchanged = self._unchanged
        try:
            for key, item in converted.items():
                if type(item) not in unchanged:
                    converted[key] = self._convert_unannotated(item, depth)
        except Mismatch as error:
            raise error.inside(f"[{key!r:.40}]") from None
        return converted


def _sorted(members: list[Any]) -> tuple[Any, ...]:
    """Order the plain members of a set by their encodings, because its own order varies by process."""
    key: Callable[[Any], bytes] = cbor2.dumps
    if all(type(each) is cbor2.CBORTag and each.tag == _TUPLE_TAG for each in members):
        key = _encode_untagged  # this gives the same order, and cbor2 is slow to encode a tag
    return tuple(interruptible.call(sorted, members, key=key))


def _encode_untagged(member: cbor2.CBORTag) -> bytes:
    return cbor2.dumps(member.value)


def _stored_choice(choice: Any) -> Any:
    if isinstance(choice, enum.Enum):
        return choice.name
    return choice.__name__ if type(choice) in SENTINEL else choice


def _atom(kind: type) -> Convert:
    def convert(value: Any, depth: int) -> Any:
        if type(value) is kind:
            return value
        if kind is float and type(value) is int and value.bit_length() <= FLOAT_BITS_MAX:
            return float(value)
        raise wrong(
            "None" if kind is type(None) else "an int" if kind is int else f"a {kind.__name__}", value, kind
        )

    return convert


def _convert_str(value: Any, depth: int) -> str:
    if type(value) is not str:
        raise wrong("a str", value, str)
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
