"""Takes apart and rebuilds the containers and other types whose contents are not attributes.

A codec also serves the subclasses of its type. It therefore calls the base class's methods explicitly, as in
`list.extend(value, items)`, and never one that a subclass may have overridden.
"""

import types
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import Any

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.format import ATOMS, STATE_MAX

_OUTLINE_DEPTH = 3
_OUTLINE_WIDTH = 16
_OUTLINES_SIZE_MAX = 5 * STATE_MAX
"""The `repr` of a byte has up to four characters, so only members that share a long value can exceed this."""


@dataclass(frozen=True)
class TypeCodec:
    """Converts the contents of one type to a list of items, and back. It has either `fill` or `make`."""

    name: str
    """The type's name in stored states."""
    cls: Any
    items: Callable[[Any], Sequence[Any]]
    fill: Callable[[Any, Iterable[Any]], object] | None = None
    """Replaces the contents of an instance. The instance exists before its items do, so they can refer to it."""
    make: Callable[[Any, Any], Any] | None = None
    """Returns an instance of the given class that has these items."""
    keys: slice | None = None
    """The items that are hashed."""
    takes_objects: bool = True
    """If false, the reader passes only atoms, so that a constructor cannot call into the game's classes."""
    has_subclasses: bool = True
    """Whether a subclass can be built without calling its constructor."""
    is_custom: bool = False
    """Whether `make` can inspect the objects among the items, which must therefore be complete."""
    is_shallow: bool = False
    """Whether nesting must be limited, because Python hashes or frees this type by unchecked recursion."""

    @property
    def nests_unsafely(self) -> bool:
        """Whether it takes a check to put one such container in another. Python frees nested tuples safely."""
        return self.is_shallow and self.cls is not tuple


def value_codec(name: str, cls: Any, items: Callable[[Any], Sequence[Any]], make: Callable[..., Any]) -> TypeCodec:
    """Return the codec of a type whose items are all atoms, and which `make(*items)` builds. See `exactly`."""
    return TypeCodec(
        name, cls, items, make=lambda _, atoms: make(*atoms), takes_objects=False, has_subclasses=False
    )


def exactly(cls: type, value: Any) -> Any:
    """Return a stored value if it has this type. Otherwise, `bytes(value)` might allocate a terabyte."""
    if type(value) is not cls:
        raise TypeError(f"expected {cls.__name__}, got {type(value).__name__}")
    return value


def _pairs(items: Iterable[Any]) -> Iterator[tuple[Any, Any]]:
    iterator = iter(items)
    return zip(iterator, iterator, strict=True)


def _dict_items(value: Any) -> list[Any]:
    return list(chain.from_iterable(dict.items(value)))


def _fill_dict(value: Any, items: Iterable[Any]) -> None:
    dict.clear(value)
    dict.update(value, _pairs(items))


def _ordered_dict_items(value: Any) -> list[Any]:
    """Iteration looks up each key, and never ends if one has been changed to equal an earlier one."""
    return list(chain.from_iterable(islice(OrderedDict.items(value), dict.__len__(value))))


def _fill_ordered_dict(value: Any, items: Iterable[Any]) -> None:
    OrderedDict.clear(value)
    for key, item in _pairs(items):
        OrderedDict.__setitem__(value, key, item)


def _defaultdict_items(value: Any) -> list[Any]:
    if value.default_factory is not None and not callable(value.default_factory):
        raise Mismatch("has a default_factory that is not callable")
    return [value.default_factory, *_dict_items(value)]


def _fill_defaultdict(value: Any, items: Iterable[Any]) -> None:
    iterator = iter(items)
    defaultdict.__init__(value, next(iterator))
    _fill_dict(value, iterator)


def _fill_deque(value: Any, items: Iterable[Any]) -> None:
    iterator = iter(items)
    maxlen = next(iterator)
    deque.__init__(value, iterator, None if maxlen is None else exactly(int, maxlen))


def _sorted(members: Iterable[Any]) -> list[Any]:
    """Sort the members of a set, whose own order varies by process, and would make the next delta large."""
    items = list(members)
    kinds = set(map(type, items))
    if kinds == {tuple} and max(map(len, items)) <= _OUTLINE_WIDTH:  # such as coordinates
        kinds = set(map(type, chain.from_iterable(items)))
    if len(items) < 2 or kinds in ({int}, {str}):
        items.sort()
        return items
    size = 0
    outlines = []
    for outline in map(_outline, items):
        size += len(outline)
        if size > _OUTLINES_SIZE_MAX:
            return items  # any order is valid, and the writer decides whether they fit
        outlines.append(outline)
    return [items[at] for at in sorted(range(len(items)), key=outlines.__getitem__)]


def _outline(value: Any, depth: int = _OUTLINE_DEPTH) -> str:
    """Describe the outer layers of a value, without its address."""
    cls = type(value)
    if cls in ATOMS:
        return hex(value) if cls is int else repr(value)
    parts: Iterable[Any] = ()
    if depth and issubclass(cls, tuple):
        parts = tuple.__iter__(value)
        depth -= 1
    elif depth:
        parts = getattr(value, "__dict__", {}).values()
        depth = 0
    return " ".join([cls.__name__, *(_outline(each, depth) for each in islice(parts, _OUTLINE_WIDTH))])


def _method_items(method: types.MethodType) -> list[Any]:
    if type(method.__func__) is not types.FunctionType:
        raise Mismatch("is a method that is not written in Python")
    return [method.__func__, method.__self__]


def _make_method(cls: type, items: Sequence[Any]) -> types.MethodType:
    function, instance = items
    return types.MethodType(exactly(types.FunctionType, function), instance)


def frozendict_codec(base: Any) -> TypeCodec:
    """Return the codec for `frozendict`. Unlike a dict's, its values can be hashed too, which needs a limit."""
    return TypeCodec(
        "frozendict",
        base,
        lambda value: list(chain.from_iterable(base.items(value))),
        make=lambda cls, items: base.__new__(cls, _pairs(items)),
        keys=_EVEN,
        is_shallow=True,
    )


def _atom_codec(base: Any, convert: Callable[[Any], object]) -> TypeCodec:
    """Return the codec for the subclasses of an atom's type, such as `class Coins(int)`."""
    return TypeCodec(
        base.__name__,
        base,
        lambda value: [convert(value)],
        make=lambda cls, items: base.__new__(cls, exactly(base, *items)),
        takes_objects=False,
    )


_ALL = slice(None)
_EVEN = slice(0, None, 2)
_ODD = slice(1, None, 2)

CONTAINERS = (
    TypeCodec("list", list, list.copy, fill=list.__init__),
    TypeCodec("dict", dict, _dict_items, fill=_fill_dict, keys=_EVEN),
    TypeCodec("set", set, lambda value: _sorted(set.__iter__(value)), fill=set.__init__, keys=_ALL),
    TypeCodec("tuple", tuple, lambda value: list(tuple.__iter__(value)), make=tuple.__new__, is_shallow=True),
    TypeCodec(
        "frozenset",
        frozenset,
        lambda value: _sorted(frozenset.__iter__(value)),
        make=frozenset.__new__,
        keys=_ALL,
    ),
    TypeCodec(
        "OrderedDict",
        OrderedDict,
        _ordered_dict_items,
        fill=_fill_ordered_dict,
        keys=_EVEN,
    ),
    TypeCodec(
        "defaultdict",
        defaultdict,
        _defaultdict_items,
        fill=_fill_defaultdict,
        keys=_ODD,
        is_shallow=True,
    ),
    TypeCodec(
        "deque", deque, lambda value: [value.maxlen, *deque.__iter__(value)], fill=_fill_deque, is_shallow=True
    ),
    TypeCodec("SimpleNamespace", types.SimpleNamespace, lambda value: (), fill=lambda value, items: None),
    TypeCodec("method", types.MethodType, _method_items, make=_make_method, has_subclasses=False, is_shallow=True),
    _atom_codec(int, int.__index__),
    _atom_codec(float, float.__float__),
    _atom_codec(str, str.__str__),
    _atom_codec(bytes, bytes.__bytes__),
)
