"""Fast paths for converting many values of one type at once, such as a list of numbers or of dataclasses.

A room copies its whole state twice per move. These functions work on a column of values at a time, so that the
loops run in C. Each returns None or raises Mismatch if anything is unusual. The caller then converts the values
one by one, which gives the same result or names the field that is wrong.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from itertools import islice, repeat
from operator import itemgetter
from typing import Any

from failover.worlds.annotated.shapes import Shape

BULK_MIN = 6
"""Fewer values than this are converted faster one by one, unless they are atoms."""

Bulk = Callable[[Sequence[Any], int], list[Any] | None]
"""Converts values, given their nesting depth."""
Column = Callable[[Sequence[Any], int], list[Any]]
"""The same, by any path."""


def bulk_converter(
    shape: Shape, column_of: Callable[[Shape], Column], *, is_loading: bool, is_trusted: bool
) -> Bulk:
    """Return the fast path for values of one type. Values that are trusted are copied without being checked.

    A recursive type has none, because the columns of a value that contains itself would grow exponentially.
    """
    cls = shape.cls
    if shape.kind == "atom":
        return lambda values, depth: list(values) if is_trusted or _all_are(cls, values) else None
    if shape.kind == "tuple" and cls is tuple and all(each.kind == "atom" for each in shape.items):
        kinds = [each.cls for each in shape.items]
        return lambda rows, depth: list(map(tuple, rows)) if _are_tuples(kinds, rows) else None
    is_record = shape.kind == "dataclass" and not has_slots(cls)
    if not (is_record or cls is list) or any(map(_is_recursive, shape.walk())):
        return lambda values, depth: None
    if cls is list:
        return _lists(shape.items[0], column_of, is_trusted)
    if is_trusted and all(each.kind == "atom" for each in shape.items):
        return lambda records, depth: _instances(cls, list(map(dict.copy, records)))
    return _dataclasses(shape, column_of, is_loading)


def _lists(item_shape: Shape, column_of: Callable[[Shape], Column], is_trusted: bool) -> Bulk:
    convert_items = column_of(item_shape)
    are_atoms = item_shape.kind == "atom"

    def convert(rows: Sequence[Any], depth: int) -> list[Any] | None:
        if not (is_trusted or _all_are(list, rows)):
            return None
        if are_atoms and (is_trusted or _all_are(item_shape.cls, _flattened(rows))):
            return list(map(list, rows))
        items = iter(convert_items(_flattened(rows), depth))
        return [list(islice(items, len(row))) for row in rows]

    return convert


def _dataclasses(shape: Shape, column_of: Callable[[Shape], Column], is_loading: bool) -> Bulk:
    fields = [(name, each, column_of(each)) for name, each in shape.fields.items()]

    def convert(values: Sequence[Any], depth: int) -> list[Any] | None:
        if not _all_are(dict if is_loading else shape.cls, values):
            return None
        records = [each.copy() for each in values] if is_loading else [each.__dict__.copy() for each in values]
        if not set(map(tuple, records)) <= {shape.names}:
            return None
        for name, field, convert_column in fields:
            column = list(map(itemgetter(name), records))
            if field.kind != "atom" or not _all_are(field.cls, column):
                for record, item in zip(records, convert_column(column, depth + 1), strict=True):
                    record[name] = item
        return _instances(shape.cls, records) if is_loading else records

    return convert


def _instances(cls: Any, records: list[dict[str, Any]]) -> list[Any]:
    values: list[Any] = list(map(object.__new__, repeat(cls, len(records))))
    if cls.__setattr__ is object.__setattr__:  # an assignment is faster than a call
        for value, record in zip(values, records, strict=True):
            value.__dict__ = record
    else:
        deque(map(object.__setattr__, values, repeat("__dict__"), records), maxlen=0)
    return values


@lru_cache(maxsize=1024)
def _is_recursive(shape: Shape) -> bool:
    return any(shape in each.items for each in shape.walk())


def has_slots(kind: type) -> bool:
    """Return whether instances of the class keep any attributes outside their `__dict__`."""
    return any(vars(base).get("__slots__") for base in kind.__mro__)


def _are_tuples(kinds: Sequence[type], rows: Sequence[Any]) -> bool:
    if not {list, tuple}.issuperset(map(type, rows)) or not {len(kinds)}.issuperset(map(len, rows)):
        return False
    return all(_all_are(kind, list(map(itemgetter(at), rows))) for at, kind in enumerate(kinds))


def _flattened(rows: Iterable[Iterable[Any]]) -> list[Any]:
    items: list[Any] = []
    for row in rows:
        items += row
    return items


def _all_are(kind: type, values: Iterable[Any]) -> bool:
    types = list(map(type, values))
    return types.count(kind) == len(types) and (kind is not str or all(map(str.isascii, values)))
