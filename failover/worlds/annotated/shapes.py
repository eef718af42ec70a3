"""Parses type annotations into shapes, which describe the values that a room can store.

Only this module interprets `typing`. A recursive dataclass or TypedDict gives a cyclic graph of shapes.
"""

import dataclasses
import enum
import inspect
import types
import typing
from collections import Counter, abc, defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, NewType, TypeVar

from failover import UsageError
from failover.worlds.annotated.recent_types import DICTS, SENTINEL

DEPTH_MAX = 32
"""How deeply dataclasses and unannotated containers may be nested. The limit also stops reference cycles."""

SIZE_MARGIN = 100_000
"""Encoding stops this many bytes beyond a limit. Up to there, the error can give the exact size and the field."""

FLOAT_BITS_MAX = 999
"""An integer of up to this many bits is accepted for a float."""

ATOMS = (type(None), bool, int, float, bytes)
"""The types whose values need no check beyond their type. Strings must also be valid Unicode."""

Plain = NewType("Plain", object)
"""A value that has already been converted to plain data. It is never modified, so any thread may read it."""

_ABSTRACT: dict[type, type] = {
    **dict.fromkeys((abc.Sequence, abc.MutableSequence), list),
    **dict.fromkeys((abc.Mapping, abc.MutableMapping), dict),
    **dict.fromkeys((abc.Set, abc.MutableSet), set),
}
_QUALIFIERS = ("Annotated", "Final", "ReadOnly", "Required", "NotRequired")


class Mismatch(UsageError):
    """A value cannot be stored or restored, or an annotation is not supported. The message names the field."""

    def __init__(self, problem: str, path: str = "", *, is_about_objects: bool = False) -> None:
        super().__init__(f"{path} {problem}")
        self.problem, self.path = problem, path
        self.is_about_objects = is_about_objects
        """Whether the value exceeds what annotations can describe, rather than being a likely mistake."""

    def inside(self, parent: str) -> Mismatch:
        """Return the same error, with `parent` prepended to the path of the field."""
        error = type(self)(self.problem, parent + self.path)
        vars(error).update(vars(self), path=error.path)
        return error


class UnsupportedType(Mismatch):
    """An annotation names a type that cannot be stored."""

    cls: Any = None


class TooDeep(Mismatch):
    """A value is nested too deeply, or contains itself."""


class TooLarge(Mismatch):
    """A value exceeds a limit, so searching it for further problems could take any amount of time."""


class IsSubclass(Mismatch):
    """A value is an instance of a subclass of its annotation."""


class NeedsAnnotation(Mismatch):
    """A value could be stored if an annotation named its class."""


class Ambiguous(Mismatch):
    """A saved value has more than one possible meaning under the new types."""


@dataclass(eq=False, repr=False)
class Shape:
    """The structure of one annotation."""

    kind: str
    """`plain`, `any`, `atom`, `choice` (a Literal, an enum or a sentinel), `flag`, `optional`, `union`, `list`
    (any number of items of one type), `tuple` (a fixed number of items), `set`, `dict`, `dataclass` or
    `typeddict`."""
    cls: Any = None
    """The class of the values, if they all have the same one."""
    items: list[Shape] = field(default_factory=list)
    """The shapes of the items, alternatives or fields. A dict has two: its keys and its values."""
    names: tuple[str, ...] = ()
    """The names of the fields."""
    details: tuple[Any, ...] = ()
    """The members of a choice or flag, the annotations of a union's alternatives, the required keys of a
    TypedDict, or the default factory of a defaultdict."""

    @property
    def fields(self) -> dict[str, Shape]:
        return dict(zip(self.names, self.items, strict=True))

    @property
    def label(self) -> str:
        """The type's name in error messages."""
        if self.kind == "union":
            return " or ".join(getattr(each, "__name__", str(each)) for each in self.details)
        return str(getattr(self.cls, "__name__", self.kind))

    def walk(self) -> list[Shape]:
        """Return this shape and every shape inside it, once each."""
        found = [self]
        for shape in found:
            found.extend(each for each in dict.fromkeys(shape.items) if each not in found)
        return found

    def needs_annotation(self) -> bool:
        """Return whether a value may contain anything other than atoms, lists, tuples, sets and dicts."""
        return any(
            each.kind == "plain"
            or (each.kind != "typeddict" and each.cls not in (None, *ATOMS, str, list, tuple, set, dict))
            or any(isinstance(choice, (enum.Enum, *SENTINEL)) for choice in each.details)
            for each in self.walk()
        )


ANY = Shape("any")


def parse(annotation: Any, *, is_legacy: bool = False) -> Shape:
    """Return the shape of an annotation. With `is_legacy`, a TypedDict counts as `Any`. Raises Mismatch."""
    try:
        return _Parser(is_legacy).parse(annotation, None)
    except RecursionError:
        raise Mismatch("has a type that contains itself, which only a dataclass or a TypedDict may do") from None


class _Parser:
    def __init__(self, is_legacy: bool) -> None:
        self._is_legacy = is_legacy
        self._records: list[tuple[Any, Shape]] = []  # not a dict, because `Annotated` may be unhashable

    def parse(self, annotation: Any, owner: Any) -> Shape:  # noqa: PLR0912  # one branch for each kind of type
        """Parse an annotation. `owner` is the type that has it as a field, which is what `Self` means."""
        origin, arguments = typing.get_origin(annotation) or annotation, typing.get_args(annotation)

        def each_of(*annotations: Any) -> list[Shape]:
            return [self.parse(each, owner) for each in annotations]

        if annotation is Plain:
            return Shape("plain")
        if isinstance(annotation, NewType):
            return self.parse(annotation.__supertype__, owner)
        if type(origin).__name__ == "TypeAliasType":  # the `type` statement, or its backport in typing_extensions
            bound = dict(zip(origin.__type_params__, arguments, strict=False))
            return self.parse(_substitute(origin.__value__, bound), owner)
        if _qualifier(annotation):
            return self.parse(arguments[0] if arguments else Any, owner)
        if annotation is typing.Self and owner is not None:
            return self.parse(owner, None)
        if annotation in (Any, object) or isinstance(annotation, TypeVar):
            return ANY
        if annotation is typing.LiteralString:
            return Shape("atom", str)
        if annotation is None or annotation in (*ATOMS, str):
            return Shape("atom", annotation or type(None))
        if type(annotation) in SENTINEL:
            return Shape("choice", details=(annotation,))
        if origin is typing.Literal:
            return Shape("choice", details=arguments)
        if origin in (typing.Union, types.UnionType):
            if len(arguments) == 2 and type(None) in arguments:
                return Shape("optional", items=each_of(arguments[1 - arguments.index(type(None))]))
            return Shape("union", items=each_of(*arguments), details=arguments)
        if isinstance(annotation, str | typing.ForwardRef):
            raise Mismatch(f"has the type {annotation!r} in quotes; define the type first, and remove the quotes")
        if not isinstance(origin, type):
            raise _unsupported(annotation)
        origin, first = _ABSTRACT.get(origin, origin), arguments[0] if arguments else Any
        if origin is tuple and arguments and arguments[-1] is not ...:
            return Shape("tuple", tuple, each_of(*arguments))
        if origin in (list, tuple, deque, set, frozenset):
            return Shape("set" if origin in (set, frozenset) else "list", origin, each_of(first))
        if origin in (*DICTS, Counter, defaultdict):
            return _dict(origin, arguments, each_of(first, int if origin is Counter else (Any, *arguments)[-1]))
        if issubclass(origin, enum.Enum):
            return Shape("flag" if issubclass(origin, enum.Flag) else "choice", origin, details=tuple(origin))
        return self._record(annotation, origin)

    def _record(self, annotation: Any, cls: Any) -> Shape:
        """Parse a class that has fields: a dataclass, a TypedDict or a NamedTuple."""
        for known, shape in self._records:
            if known == annotation:
                return shape
        if issubclass(cls, tuple) and hasattr(cls, "_fields"):
            shape = Shape("tuple", cls, names=cls._fields)
        elif _is_typeddict(cls):
            if self._is_legacy:
                return ANY
            hints = type_hints(cls, include_extras=True)
            required = tuple(name for name, hint in hints.items() if _is_required(cls, name, hint))
            shape = Shape("typeddict", cls, names=tuple(hints), details=required)
        elif dataclasses.is_dataclass(cls):
            shape = Shape("dataclass", cls, names=tuple(each.name for each in dataclasses.fields(cls)))
        else:
            raise _unsupported(annotation)
        if shape.kind != "tuple":  # register the shape before parsing the fields, because it may contain itself
            self._records.append((annotation, shape))
        hints = type_hints(cls)
        for name in shape.names:
            try:
                hint = _substitute(hints.get(name, Any), _type_arguments(annotation, name))
                shape.items.append(self.parse(hint, annotation))
            except Mismatch as error:
                raise error.inside(f".{name}") from None
        return shape


def _dict(cls: type, arguments: tuple[Any, ...], items: list[Shape]) -> Shape:
    if items[0].kind == "dataclass":
        raise UnsupportedType("has a dataclass as its key type, which cannot be stored; use a tuple")
    if cls is not defaultdict:
        return Shape("dict", cls, items)
    if not arguments:
        raise Mismatch("needs the types of its keys and values, as in defaultdict[str, int]")
    return Shape("dict", cls, items, details=(typing.get_origin(arguments[1]) or arguments[1],))


def _type_arguments(annotation: Any, name: str) -> dict[Any, Any]:
    """Return the values of the type variables in the class, or the base class, that declares the field `name`."""
    cls = typing.get_origin(annotation) or annotation
    bound = dict(zip(getattr(cls, "__parameters__", ()), typing.get_args(annotation), strict=False))
    if _is_typeddict(cls) or name not in inspect.get_annotations(cls):  # a TypedDict copies its bases' annotations
        for base in vars(cls).get("__orig_bases__", cls.__bases__):
            ancestors = getattr(typing.get_origin(base) or base, "__mro__", ())
            if any(name in inspect.get_annotations(each) for each in ancestors):
                return _type_arguments(_substitute(base, bound), name)
    return bound


def _substitute(annotation: Any, bound: dict[Any, Any]) -> Any:
    if isinstance(annotation, TypeVar):
        return bound.get(annotation, Any)
    if typing.get_origin(annotation) and (variables := getattr(annotation, "__parameters__", ())):
        return annotation[tuple(bound.get(each, Any) for each in variables)]
    return annotation


def _is_typeddict(cls: type) -> bool:
    return hasattr(cls, "__required_keys__")  # `typing.is_typeddict` misses those of typing_extensions


def _is_required(cls: Any, name: str, hint: Any) -> bool:
    # `__required_keys__` overlooks Required and NotRequired under `from __future__ import annotations`.
    while (qualifier := _qualifier(hint)) in ("Annotated", "ReadOnly"):
        hint = typing.get_args(hint)[0]
    return qualifier == "Required" or (qualifier != "NotRequired" and name in cls.__required_keys__)


def _qualifier(annotation: Any) -> str | None:
    origin = typing.get_origin(annotation) or annotation
    name = getattr(origin, "__name__", None)
    return name if name in _QUALIFIERS and origin.__module__.startswith("typing") else None


def _unsupported(annotation: Any) -> Mismatch:
    error = UnsupportedType(
        f"has the type {getattr(annotation, '__name__', annotation)}, which cannot be stored; use a "
        "dataclass, an enum, list, tuple, set, dict, str, bytes, int, float, bool or None"
    )
    error.cls = typing.get_origin(annotation) or annotation
    return error


def type_hints(annotated: Any, *, include_extras: bool = False) -> dict[str, Any]:
    """Return the annotations of a class or function. Raises UsageError if one names an undefined type."""
    try:
        return typing.get_type_hints(annotated, include_extras=include_extras)
    except NameError as error:
        remedy = "it needs Python 3.15" if error.name == "frozendict" else "define the type at module level"
        raise UsageError(f"cannot read the annotations of {annotated.__qualname__}: {error}; {remedy}") from None


def check_depth(depth: int) -> None:
    """Raise Mismatch if a value at this depth may not contain others."""
    if depth >= DEPTH_MAX:
        raise TooDeep(f"is nested more than {DEPTH_MAX} levels deep, or contains itself", is_about_objects=True)


def hashed(cls: type, items: Iterable[Any]) -> Any:
    """Return a container with these items. Raises Mismatch if it needs to hash one and cannot."""
    try:
        return cls(items)
    except TypeError:
        raise Mismatch("has a key or set item that is not hashable") from None


def wrong(wanted: str, value: object, *classes: Any) -> Mismatch:
    """Return the error for a value of the wrong type. `classes` are the ones that were expected."""
    if type(value) is not bool and any(base in classes for base in type(value).__mro__[1:]):
        return IsSubclass(f"must be {wanted}, got {type(value).__name__}", is_about_objects=True)
    # Show only simple values. The repr of another object may contain its address, which differs between members.
    is_simple = type(value) in (type(None), bool, float, str) or (type(value) is int and value.bit_length() < 64)
    return Mismatch(f"must be {wanted}, got {f'{value!r:.40}' if is_simple else type(value).__name__}")


def too_large(name: str, size: int, limit: int) -> Mismatch:
    """Return the error for a value whose encoding exceeds a limit."""
    return TooLarge(f"is too large: {size:,} bytes, and the limit is {limit:,}", name)


def far_too_large(limit: int) -> Mismatch:
    """Return the error for a value whose encoding was abandoned."""
    return TooLarge(
        f"is too large: it exceeds the limit of {limit:,} bytes; a repeated value can count each time it appears"
    )


def combined(name: str, problems: list[Mismatch], advice: str = "") -> Mismatch:
    """Return one error that lists all the problems of a value, followed by any advice."""
    if len(problems) == 1:
        only = problems[0]
        return Mismatch(f"{only.problem}. {advice}", only.path) if advice else only
    lines = [f"has {len(problems)} problems:", *(f"  - {each}" for each in problems), advice]
    return Mismatch("\n".join(lines).rstrip(), name)
