"""Fast paths for converting many simple values at once, such as a list of numbers or of small dataclasses.

A room copies its whole state twice per move. These functions work on a column of values at a time, so that the
loops run in C. Each returns None if anything is unusual. The caller then converts the values one by one, which
gives the same result or names the field that is wrong.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import repeat
from operator import itemgetter
from typing import Any

from failover.worlds.annotated.shapes import Shape

Bulk = Callable[[Sequence[Any]], list[Any] | None]


def bulk_converter(shape: Shape, *, is_loading: bool, is_trusted: bool) -> Bulk:
    """Return the fast path for values of one type. Values that are trusted are copied without being checked."""
    cls = shape.cls
    if shape.kind == "atom":
        return list if is_trusted else lambda values: list(values) if _all_are(cls, values) else None
    if not all(each.kind == "atom" for each in shape.items):
        return lambda values: None
    if cls is list:
        return lambda rows: list(map(list, rows)) if is_trusted or _are_rows(shape.items[0].cls, rows) else None
    if shape.kind != "dataclass" or has_slots(cls):
        return lambda values: None
    fields = {name: each.cls for name, each in shape.fields.items()}

    def dump(values: Sequence[Any]) -> list[Any] | None:
        if not _all_are(cls, values):
            return None
        records: list[Any] = [each.__dict__.copy() for each in values]
        if not set(map(tuple, records)) <= {tuple(fields)}:
            return None
        is_valid = all(_all_are(kind, list(map(itemgetter(name), records))) for name, kind in fields.items())
        return records if is_valid else None

    def copy(records: Sequence[Any]) -> list[Any]:
        values: list[Any] = list(map(object.__new__, repeat(cls, len(records))))
        if cls.__setattr__ is object.__setattr__:  # an assignment is faster than a call
            for value, record in zip(values, records, strict=True):
                value.__dict__ = record.copy()
        else:
            deque(map(object.__setattr__, values, repeat("__dict__"), map(dict.copy, records)), maxlen=0)
        return values

    return dump if not is_loading else copy if is_trusted else lambda values: None


def has_slots(kind: type) -> bool:
    """Return whether instances of the class keep any attributes outside their `__dict__`."""
    return any(vars(base).get("__slots__") for base in kind.__mro__)


def _are_rows(kind: type, rows: Sequence[Any]) -> bool:
    return _all_are(list, rows) and _all_are(kind, _flattened(rows))


def _flattened(rows: Iterable[Iterable[Any]]) -> list[Any]:
    items: list[Any] = []
    for row in rows:
        items += row
    return items


def _all_are(kind: type, values: Iterable[Any]) -> bool:
    types = list(map(type, values))
    return types.count(kind) == len(types) and (kind is not str or all(map(str.isascii, values)))
