"""Finds the shortest path to each object of a state."""

import types
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from failover.worlds.annotated.recent_types import DICTS
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.snapshots import inspected_kind
from failover.worlds.format import ATOMS, OBJECTS_MAX


class Step(NamedTuple):
    """How an object is reached."""

    value: Any
    holder: Any
    """None for a root."""
    key: str | int
    """The name of a root or an attribute, or the position among the holder's items."""


class Tree:
    """The objects that are reachable from some named roots, by the steps that `follows` accepts."""

    def __init__(
        self,
        catalog: Catalog,
        roots: Sequence[tuple[str, Any]],
        follows: Callable[[Step], bool] = lambda step: True,
    ) -> None:
        self._catalog = catalog
        self.steps: dict[int, Step] = {}
        """The last step to each object, by its `id`. Each comes after that of its holder."""
        self.value_counts: dict[int, int] = {}
        """How many attributes and items each object has."""
        queue = deque(Step(root, None, name) for name, root in roots if type(root) not in ATOMS)
        while queue and len(self.steps) <= OBJECTS_MAX:
            step = queue.popleft()
            value = step.value
            if id(value) in self.steps or id(value) in catalog.constants or not follows(step):
                continue
            contents = self._contents(value)
            self.steps[id(value)] = step
            self.value_counts[id(value)] = len(contents)
            queue += [Step(item, value, key) for key, item in contents if type(item) not in ATOMS]

    def path_to(self, value: object) -> str:
        """Return an expression such as `state.map.rows[3]`."""
        step = self.steps[id(value)]
        path = ""
        while step.holder is not None:
            if isinstance(step.key, str):
                path = f".{step.key}{path}"
            else:
                kind = inspected_kind(self._catalog, type(step.holder))
                assert kind is not None
                path = item_steps(kind, kind.items(step.holder))[step.key] + path
            step = self.steps[id(step.holder)]
        return f"{step.key}{path}"

    def _contents(self, value: object) -> list[tuple[str | int, Any]]:
        with suppress(Exception):  # `Survey` reports what cannot be stored
            if kind := inspected_kind(self._catalog, type(value)):
                return [*kind.stored_attributes(value).items(), *enumerate(kind.items(value))]
        return []


def item_steps(kind: Kind, items: Sequence[Any]) -> list[str]:
    """Return the last step of the path to each item."""
    if kind.cls is types.MethodType:
        return [".__func__", ".__self__"]
    if kind.codec is None or kind.codec.is_custom or not issubclass(kind.base, (list, tuple, deque, *DICTS)):
        return [".<item>"] * len(items)
    if kind.base is deque:
        return [".maxlen", *(f"[{at}]" for at in range(len(items) - 1))]
    if kind.codec.keys is None:
        return [f"[{at}]" for at in range(len(items))]
    steps = [".default_factory"] * kind.codec.keys.start
    for key in items[kind.codec.keys]:
        is_short = type(key) in ATOMS and not (type(key) is int and key.bit_length() > 64)
        steps += [".<key>", f"[{key!r:.40}]" if is_short else f"[<{type(key).__name__}>]"]
    return steps
