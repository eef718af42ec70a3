"""Finds the attributes, keys and variables that `static` marks in a state."""

import typing
from collections import defaultdict, deque
from collections.abc import Iterable
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import TooLarge
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.snapshots import inspected_kind
from failover.worlds.declarations import Static
from failover.worlds.environment.variables import prefix_of
from failover.worlds.format import ATOMS, OBJECTS_MAX
from failover.worlds.graph.budget import Budget


class Marked(NamedTuple):
    owner: Any
    entry: Static
    value: Any


class StaticMarks:
    """The `static` entries of one game."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        entries: defaultdict[type, dict[str, Static]] = defaultdict(dict)
        for entry in catalog.statics:
            if entry.owner is dict or typing.is_typeddict(entry.owner):
                entries[dict][entry.name] = entry
                continue
            if any(each.owner is entry.owner for each in catalog.stored):
                entries[dict][f"{prefix_of(entry.owner)}.{entry.name}"] = entry
            for cls, kind in catalog.kinds.items():
                if entry.owner in cls.__mro__:
                    entries[cls] |= dict.fromkeys(kind.spellings(entry.name), entry)
        self._entries = dict(entries)

    def among(self, objects: Iterable[Any]) -> list[Marked]:
        """Return what these objects hold in marked attributes. Atoms and constants need no special storage."""
        constants = self._catalog.constants
        found = []
        for owner in objects:
            cls = type(owner)
            if cls not in self._entries or id(owner) in constants:
                continue
            values = owner if cls is dict else self._catalog.kinds[cls].stored_attributes(owner)
            for name, entry in self._entries[cls].items():
                value = values.get(name)
                if type(value) not in ATOMS and id(value) not in constants:
                    found.append(Marked(owner, entry, value))
        return found

    def find(self, root: object) -> list[Marked]:
        """Return the marked values in a state, without looking inside them. Raises TooLarge."""
        found: list[Marked] = []
        skipped = set(self._catalog.constants)
        visited: list[Any] = []  # keeps an adapter's results alive, so that their ids stay unique
        budget = Budget()
        queue: deque[Iterable[Any]] = deque([[root]])
        while queue:
            for value in queue.popleft():
                if type(value) in ATOMS or id(value) in skipped:
                    continue
                if len(visited) > OBJECTS_MAX:
                    return found
                skipped.add(id(value))
                visited.append(value)
                if type(value) in self._entries:
                    marked = self.among([value])
                    found += marked
                    skipped.update(id(each.value) for each in marked)
                queue.append(self._contents(value, budget))
        return found

    def _contents(self, value: Any, budget: Budget) -> Iterable[Any]:
        if type(value) is list or type(value) is tuple:
            budget.spend(len(value))
            return value
        try:
            if kind := inspected_kind(self._catalog, type(value)):
                return [*kind.stored_attributes(value).values(), *budget.take_items(kind, value)]
        except TooLarge:
            raise
        except Exception:  # `Survey` reports what cannot be stored
            return ()
        return ()
