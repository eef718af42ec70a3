"""Walks a value before it is converted, to refuse one that is far too large, and to find its mutable objects.

Conversion copies a part once for each reference to it, so a value of a few kilobytes can expand to gigabytes. This
walk counts bytes that the encoding is certain to need, and counts a container's items before it visits them. It
handles all the values of one depth and shape together, so that the loops run in C.

The value is still unchecked. A part of the wrong type may be miscounted, because it is refused in any case.
"""

import dataclasses
import enum
import math
from collections.abc import Iterable
from functools import lru_cache
from itertools import chain, islice
from operator import attrgetter
from typing import Any

from failover.worlds.annotated.recent_types import DICTS
from failover.worlds.annotated.shapes import ATOMS, FLOAT_BITS_MAX, SIZE_MARGIN, Shape, far_too_large
from failover.worlds.annotated.sharing import SEQUENCES, is_mutable

_LEAVES = frozenset(("plain", "atom", "choice", "flag"))
_ATOMS = frozenset((*ATOMS, str))
_LEVELS_MAX = 400
"""cbor2 decodes nothing deeper."""
_INTEGERS_UNCOUNTED_MAX = 1_000_000
"""Fewer integers than this are quick to encode, unless they are big."""
_CYCLE_SEARCH_STEPS = 100_000
_CYCLE_SEARCH_WIDTH = 1_000

_Column = tuple[Shape, Iterable[Any]]


def take_census(shape: Shape, value: Any, size_max: int, skips_ints: bool) -> list[Any]:
    """Return the mutable objects in a value, once for each reference. Raises TooLarge.

    With `skips_ints`, a field or item that is annotated as `int` counts as one byte.
    """
    left = size_max + SIZE_MARGIN
    mutable: list[Any] = []
    level = {shape: [value]}
    for _ in range(_LEVELS_MAX):
        columns: list[_Column] = []
        for outer, values in level.items():
            classes = set(map(type, values))
            for cls in classes:
                group = values if len(classes) == 1 else [each for each in values if type(each) is cls]
                left -= _open(outer, cls, group, columns)
                if is_mutable(cls):
                    mutable += group
        level = {}
        for inner, column in columns:
            if left < 0:
                break
            try:
                if inner.kind not in _LEAVES:
                    level.setdefault(inner, []).extend(column)
                elif inner.cls is int and not skips_ints:
                    left -= _integers_size(inner, list(column))
                elif inner.cls is str or inner.cls is bytes:
                    left -= sum(map(len, column))
            except Exception:  # noqa: S112  # a field is missing or has the wrong type, which the conversion reports
                continue
        if left < 0 or not level:
            break
    # A cycle is infinitely large too, but the conversion has better advice for it.
    if left < 0 and not _finds_cycle(value):
        raise far_too_large(size_max)
    return mutable


def _open(shape: Shape, cls: Any, values: list[Any], columns: list[_Column]) -> int:
    """Add the parts of some values of one class to `columns`, and return the values' least size.

    The first byte of each value counts toward the size of its holder.
    """
    if cls is int:
        return _integers_size(shape, values)
    if cls is str or cls is bytes:
        return sum(map(len, values))
    if cls is float:
        return 8 * sum(map(math.isfinite, values))
    if cls in _ATOMS or issubclass(cls, enum.Enum):
        return 0
    if shape.kind == "optional":
        shape = shape.items[0]
    if cls is not list and cls is not dict and hasattr(cls, "__dataclass_fields__"):
        size, fields = _fields_of(shape, cls)
        columns += [(inner, map(getter, values)) for inner, getter in fields]
        return size * len(values)
    # The parts of a union, a tuple or a TypedDict keep its shape, and are distinguished by their classes.
    items = shape.items if shape.kind in ("list", "set", "dict") else [shape]
    if issubclass(cls, DICTS):
        base = dict if issubclass(cls, dict) else DICTS[-1]
        columns.append((items[0], chain.from_iterable(values)))
        columns.append((items[-1], chain.from_iterable(map(base.values, values))))
        return 2 * sum(map(len, values))
    if issubclass(cls, SEQUENCES):
        columns.append((items[0], chain.from_iterable(values)))
        return sum(map(len, values))
    return 0


@lru_cache(maxsize=1024)
def _fields_of(shape: Shape, cls: Any) -> tuple[int, list[tuple[Shape, attrgetter[Any]]]]:
    """Return the least size of a dataclass, and the shape and the getter of each field."""
    known = shape.fields if shape.kind == "dataclass" else {}
    names = [each.name for each in dataclasses.fields(cls)]
    size = sum(len(name) + 2 for name in names)
    return size, [(known.get(name, shape), attrgetter(name)) for name in names]


def _integers_size(shape: Shape, values: list[int]) -> int:
    if len(values) < _INTEGERS_UNCOUNTED_MAX:
        try:
            if abs(sum(values, 0.0)) < 2.0**64:  # several times faster than counting their bits
                return 0
        except OverflowError:
            pass
    bits = sum(map(int.bit_length, values))
    if bits > 64 and shape.items and _has_floats(shape):  # any of them may shrink to a float
        bits -= FLOAT_BITS_MAX * len(values)
    return max(0, bits - 5 * len(values)) // 8  # the first byte holds up to five bits


@lru_cache(maxsize=1024)
def _has_floats(shape: Shape) -> bool:
    return any(each.cls is float for each in shape.walk())


def _finds_cycle(root: Any) -> bool:
    """Return whether a brief depth-first search reaches an object inside itself."""
    path: list[int] = []
    stack = [(root, 0)]
    steps = 0
    while stack and steps < _CYCLE_SEARCH_STEPS:
        value, depth = stack.pop()
        del path[depth:]
        if id(value) in path:
            return True
        path.append(id(value))
        parts: Iterable[Any] = ()
        if isinstance(value, enum.Enum) or depth > _LEVELS_MAX:
            continue
        if dataclasses.is_dataclass(value):
            parts = (getattr(value, each.name, None) for each in dataclasses.fields(value))
        elif isinstance(value, DICTS):
            parts = value.values()
        elif isinstance(value, SEQUENCES):
            parts = value
        sample = list(islice(parts, _CYCLE_SEARCH_WIDTH))
        stack += [(each, depth + 1) for each in sample if type(each) not in _ATOMS]
        steps += len(sample)
    return False
