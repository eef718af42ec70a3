"""Finds mutable objects that appear twice in a value. Storing the value turns each of them into two objects."""

import dataclasses
import re
from collections import deque
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any

from failover.worlds.annotated.recent_types import DICTS

SEQUENCES = (list, tuple, deque, set, frozenset)


def report_shared(mutable: list[Any], value: Any, name: str, on_shared: Callable[[str, str], None]) -> None:
    """Call `on_shared` with two paths of each shared object, at most once for each pair of fields.

    `mutable` is the result of `take_census`. The value must have been converted, which rules out cycles.
    """
    if len(set(map(id, mutable))) == len(mutable):
        return
    reported = set()
    for paths in _duplicates(value, name, {}):
        if (fields := re.sub(r"\[\d+\]", "", " ".join(paths))) not in reported:
            reported.add(fields)
            on_shared(*paths)


def _duplicates(value: Any, path: str, seen: dict[int, str | None]) -> Iterator[tuple[str, str]]:
    """Yield the first two paths of each shared object. The contents of a shared object are not reported again."""
    cls: type = type(value)
    if is_mutable(cls):
        if id(value) in seen:
            if (first := seen[id(value)]) is not None:
                seen[id(value)] = None
                yield first, path
            return
        seen[id(value)] = path
    if isinstance(value, DICTS):
        for key, item in value.items():
            yield from _duplicates(item, f"{path}[{key!r:.40}]", seen)
    elif isinstance(value, SEQUENCES):
        for index, item in enumerate(value):
            yield from _duplicates(item, f"{path}[{index}]", seen)
    elif dataclasses.is_dataclass(value):
        for each in dataclasses.fields(value):
            yield from _duplicates(getattr(value, each.name), f"{path}.{each.name}", seen)


@lru_cache(maxsize=1024)
def is_mutable(kind: Any) -> bool:
    """Return whether a class is a container or a dataclass whose instances can change."""
    if parameters := getattr(kind, "__dataclass_params__", None):
        return not parameters.frozen and not hasattr(kind, "__members__")  # an enum member is stored by name
    return issubclass(kind, list | dict | set | deque)
