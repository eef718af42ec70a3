"""Finds mutable objects that appear twice in a value. Storing the value turns each of them into two objects."""

from __future__ import annotations

import dataclasses
import re
from collections import deque
from collections.abc import Callable, Iterator
from itertools import chain
from operator import attrgetter
from typing import Any

from failover.worlds.annotated.shapes import ANY, Shape

_LEAVES = ("plain", "atom", "choice", "flag")
_SEQUENCES = (list, tuple, deque, set, frozenset)


def report_shared(shape: Shape, value: Any, name: str, on_shared: Callable[[str, str], None]) -> None:
    """Call `on_shared` with two paths of each shared object, at most once for each pair of fields.

    The value must have been checked against the shape, which rules out cycles.
    """
    found: list[Any] = []
    _collect(shape, [value], found)
    if len(set(map(id, found))) == len(found):
        return
    reported = set()
    for paths in _duplicates(value, name, {}):
        if (fields := re.sub(r"\[\d+\]", "", " ".join(paths))) not in reported:
            reported.add(fields)
            on_shared(*paths)


def _collect(shape: Shape, values: list[Any], found: list[Any]) -> None:
    """Add the mutable objects in `values` to `found`, a column at a time, so that the loops run in C.

    The shape only serves to skip columns of atoms. Where it does not describe a column, `ANY` is always correct.
    """
    if shape.kind == "optional":
        shape = shape.items[0]
    kinds = set(map(type, values))
    for kind in kinds:
        group: list[Any] = values if len(kinds) == 1 else [each for each in values if type(each) is kind]
        if _is_mutable(kind):
            found += group
        item = shape.items[-1] if shape.kind in ("list", "set", "dict") else ANY
        columns: list[tuple[Shape, Iterator[Any]]] = []
        if issubclass(kind, dict):
            columns = [(item, chain.from_iterable(map(dict.values, group)))]
        elif issubclass(kind, _SEQUENCES):
            columns = [(item, chain.from_iterable(group))]
        elif dataclasses.is_dataclass(kind):
            known = shape.fields if shape.kind == "dataclass" else {}
            names = [each.name for each in dataclasses.fields(kind)]
            columns = [(known.get(name, ANY), map(attrgetter(name), group)) for name in names]
        for inner, column in columns:
            if inner.kind not in _LEAVES:
                _collect(inner, list(column), found)


def _duplicates(value: Any, path: str, seen: dict[int, str | None]) -> Iterator[tuple[str, str]]:
    """Yield the first two paths of each shared object. The contents of a shared object are not reported again."""
    if _is_mutable(type(value)):
        if id(value) in seen:
            if (first := seen[id(value)]) is not None:
                seen[id(value)] = None
                yield first, path
            return
        seen[id(value)] = path
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _duplicates(item, f"{path}[{key!r:.40}]", seen)
    elif isinstance(value, _SEQUENCES):
        for index, item in enumerate(value):
            yield from _duplicates(item, f"{path}[{index}]", seen)
    elif dataclasses.is_dataclass(value):
        for each in dataclasses.fields(value):
            yield from _duplicates(getattr(value, each.name), f"{path}.{each.name}", seen)


def _is_mutable(kind: Any) -> bool:
    if parameters := getattr(kind, "__dataclass_params__", None):
        return not parameters.frozen and not hasattr(kind, "__members__")  # an enum member is stored by name
    return issubclass(kind, list | dict | set | deque)
