"""Notices when the rules change something that the next host would not receive.

A constant is stored by name, so a change to it would be lost, and every room checks the constants in its state.
Globals and class attributes are not stored at all. Only tests check those, because there can be many.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Any, NamedTuple

from failover import UsageError
from failover.rooms.objects import classes
from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.encoding import ATOMS, OBJECTS_MAX
from failover.rooms.objects.kinds import Kind
from failover.rooms.values.shapes import Mismatch

_GLOBAL_VALUES_MAX = 500
"""How much of each global is compared. Large ones are normally lookup tables."""

Fingerprint = list[object]
Snapshot = dict[tuple[Any, str], Fingerprint]


class _Contents(NamedTuple):
    """A shallow copy of one object."""

    value: Any
    kind: Kind
    attributes: dict[str, Any]
    items: Sequence[Any]


class Constants:
    """Remembers the contents that the game's constants had when its first room opened."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._original: dict[int, list[_Contents]] = {}
        self._fingerprints: dict[int, Fingerprint] = {}
        self._used: dict[int, object] = {}
        """The constants that have been in a state. The program may change the others, such as a `CAMERA`."""
        for value in catalog.named.values():
            contents = _walk(catalog, value, OBJECTS_MAX)
            if contents and (contents[0].attributes or not isinstance(value, enum.Enum)):
                self._original[id(value)] = contents
                self._fingerprints[id(value)] = _fingerprint(catalog, contents)

    def check(self, constant: object) -> None:
        """Raise Mismatch if a constant in the state has changed."""
        if id(constant) not in self._original:
            return
        self._used[id(constant)] = constant
        if self._has_changed(constant):
            raise Mismatch(
                f"is the constant {self._catalog.name_of(constant)}, which is stored by name, but has changed; "
                "put a copy of it in the state, or declare the changed attribute with transient(...)"
            )

    def restore(self) -> None:
        """Undo what a failed call did to the constants in the state, which would fail every later call."""
        for constant in filter(self._has_changed, list(self._used.values())):
            for contents in self._original[id(constant)]:
                with suppress(Exception):  # an immutable part needs no repair, and `check` reports any other
                    _restore(contents)

    def _has_changed(self, constant: object) -> bool:
        contents = _walk(self._catalog, constant, OBJECTS_MAX)
        return _fingerprint(self._catalog, contents) != self._fingerprints[id(constant)]


def mutable_globals(catalog: Catalog) -> dict[int, object]:
    """Return the objects in the listed modules and classes of which a state needs its own copies, by `id`."""
    return {
        id(each.value): each.value
        for _, _, value in _variables(catalog)
        for each in _walk(catalog, value, _GLOBAL_VALUES_MAX)
        if each.kind.base not in (tuple, frozenset) and id(each.value) not in catalog.constants
    }


def snapshot_globals(catalog: Catalog) -> Snapshot:
    """Return the contents of the variables in the listed modules and classes."""
    snapshot = {}
    for namespace, name, value in _variables(catalog):
        contents = _walk(catalog, value, _GLOBAL_VALUES_MAX)
        snapshot[namespace, name] = [_token(catalog, value), *_fingerprint(catalog, contents, _GLOBAL_VALUES_MAX)]
    return snapshot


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


def _walk(catalog: Catalog, root: object, limit: int) -> list[_Contents]:
    """Copy the storable objects among the first `limit` values that are reachable from `root`."""
    found: dict[int, _Contents] = {}
    queue: list[Any] = [root]
    for value in queue:
        cls: type = type(value)
        kind = _enum_kind(catalog, cls) if value is root and issubclass(cls, enum.Enum) else catalog.kinds.get(cls)
        if kind is not None and id(value) not in found:
            items: Sequence[Any] = ()
            with suppress(Exception):  # a global need not be storable
                items = kind.items(value)
            contents = found[id(value)] = _Contents(value, kind, _lasting_attributes(kind, value), items)
            queue += [*contents.attributes.values(), *items][: limit - len(queue)]
    return list(found.values())


@lru_cache
def _enum_kind(catalog: Catalog, cls: type) -> Kind:
    return Kind(cls, cls.__name__, None, catalog.transients)


def _lasting_attributes(kind: Kind, value: Any) -> dict[str, Any]:
    lasting = {}
    for name, item in kind.attributes(value).items():
        is_internal = isinstance(kind.cls, enum.EnumType) and name.startswith("_") and name.endswith("_")
        is_cached = isinstance(classes.class_attribute(kind.cls, name), cached_property)
        if not (is_internal or is_cached or kind.is_transient(name)):
            lasting[name] = item
    return lasting


def _fingerprint(catalog: Catalog, objects: list[_Contents], limit: int | None = None) -> Fingerprint:
    found: Fingerprint = []
    for each in objects:
        found.append((each.kind.name, len(each.attributes), len(each.items)))
        found += [_token(catalog, part) for part in (*each.attributes.values(), *each.items[:limit])]
    return found


def _token(catalog: Catalog, value: Any) -> object:
    """Return what identifies an atom or a constant. Any other object, such as an image, counts as None."""
    if type(value) is float:
        return value.hex()  # NaN differs from itself
    return value if type(value) in ATOMS else catalog.constants.get(id(value))


def _restore(contents: _Contents) -> None:
    value, kind, attributes, items = contents
    for name in _lasting_attributes(kind, value).keys() - attributes.keys():
        delattr(value, name)
    for name in attributes.keys() - kind.tuple_fields:
        kind.assign(value, name, attributes[name])
    if kind.codec is not None and kind.codec.fill is not None:
        kind.codec.fill(value, items)
    elif kind.codec is not None and kind.codec.make is not None:
        value[:] = kind.codec.make(kind.cls, items)  # a rectangle, a vector or an array
