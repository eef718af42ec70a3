"""Notices when the rules change something that the next host would not receive.

A constant is stored by name, so a change to it would be lost, and every room checks the constants in its state.
Globals and class attributes are not stored at all. Only tests check those, because there can be many.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any

from failover import UsageError
from failover.rooms.objects import classes
from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.encoding import ATOMS, OBJECTS_MAX
from failover.rooms.values.shapes import Mismatch

_GLOBAL_VALUES_MAX = 500
"""How much of each global is compared. Large ones are normally lookup tables."""

Fingerprint = list[object]
Snapshot = dict[tuple[Any, str], Fingerprint]


class Constants:
    """Remembers the contents that the game's constants had when its first room opened."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._original = {
            id(value): _fingerprint(catalog, value, OBJECTS_MAX)
            for value in catalog.named.values()
            if type(value) in catalog.kinds and not isinstance(value, enum.Enum)
        }

    def check(self, constant: object) -> None:
        """Raise Mismatch if a constant has changed."""
        original = self._original.get(id(constant))
        if original is not None and original != _fingerprint(self._catalog, constant, OBJECTS_MAX):
            raise Mismatch(
                f"is the constant {self._catalog.name_of(constant)}, which is stored by name, but has changed; "
                "put a copy of it in the state, or declare the changed attribute with transient(...)"
            )


def snapshot_globals(catalog: Catalog) -> Snapshot:
    """Return the contents of the variables in the listed modules and classes."""
    return {
        (namespace, name): _fingerprint(catalog, value, _GLOBAL_VALUES_MAX)
        for namespace, name, value in _variables(catalog)
    }


def check_globals(catalog: Catalog, before: Snapshot) -> None:
    """Raise UsageError if any of those variables has changed."""
    problems = []
    for (namespace, name), contents in snapshot_globals(catalog).items():
        if before.get((namespace, name)) != contents:
            owner = classes.source_name(namespace) if isinstance(namespace, type) else namespace.__name__
            problems.append(
                f"{owner}.{name} has changed, but is not part of the state, so the next host would not have it; "
                f'keep it in the state, or if it is only a cache, add transient({owner}, "{name}") to state_types'
            )
    if problems:
        raise UsageError("\n".join(problems))


def _variables(catalog: Catalog) -> Iterator[tuple[Any, str, Any]]:
    for namespace in catalog.namespaces:
        if isinstance(namespace, enum.EnumType):
            continue
        owners = getattr(namespace, "__mro__", [namespace])
        ignored = {each.name for each in catalog.transients if each.owner in owners}
        for name, value in list(vars(namespace).items()):
            is_data = type(value) in ATOMS or type(value) in catalog.kinds or issubclass(type(value), enum.Enum)
            if is_data and not classes.is_dunder(name) and name not in ignored:
                yield namespace, name, value


def _fingerprint(catalog: Catalog, root: object, limit: int) -> Fingerprint:
    """Describe up to `limit` values that are reachable from `root`. What cannot be stored counts as None."""
    found: Fingerprint = []
    queue: list[Any] = [root]
    seen = set()
    for value in queue:
        kind = catalog.kinds.get(type(value))
        if type(value) in ATOMS:
            found.append(value.hex() if type(value) is float else value)  # NaN differs from itself
        elif kind is None or id(value) in seen:
            found.append(catalog.constants.get(id(value)))
        else:
            seen.add(id(value))
            parts = [
                item
                for name, item in kind.attributes(value).items()
                if not kind.is_transient(name) and not isinstance(getattr(kind.cls, name, None), cached_property)
            ]
            with suppress(Mismatch):
                parts += kind.items(value)
            found.append((kind.name, len(parts)))
            queue += parts[: limit - len(queue)]
    return found
