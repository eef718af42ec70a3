"""Finds the attributes, keys and variables that `static` marks in a state."""

from __future__ import annotations

import typing
from collections import defaultdict
from collections.abc import Iterable
from typing import Any, NamedTuple

from failover.worlds.advice.paths import Step, Tree
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.declarations import Static
from failover.worlds.environment.variables import prefix_of
from failover.worlds.format import ATOMS


class Marked(NamedTuple):
    """The value of one marked attribute."""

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
        """Return the marked values in a state, without looking inside them."""
        found: list[Marked] = []
        values: set[int] = set()

        def follows(step: Step) -> bool:
            if id(step.value) in values:
                return False
            for each in self.among([step.value]):
                found.append(each)
                values.add(id(each.value))
            return True

        Tree(self._catalog, [("state", root)], follows)
        return found
