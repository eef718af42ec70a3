"""Recognizes the keys of dicts and sets that are simple: hashing them is quick, and runs none of the game's code.

A container with only simple keys can be filled at any point of a load, and needs no trial. They are:

- atoms, and objects that compare like an atom, an enum member or a bare `object`;
- short tuples of those;
- records, which are frozen dataclasses with their generated `__hash__` and `__eq__`, such as `Hex(q, r)`.

A tuple or a record may also hold records, but only one level deep.
"""

import dataclasses
import enum
import types
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from typing import Any

from failover.worlds.catalog import classes
from failover.worlds.catalog.kinds import Kind
from failover.worlds.format import ATOMS

_WIDTH_MAX = 16


class KeyTypes:
    """Classifies the types of one catalog.

    Args:
        constants: Their types can be keys even if they have no kind.
    """

    def __init__(self, kinds: Mapping[type, Kind], constants: Iterable[object]) -> None:
        known = {*kinds, *map(type, constants)}
        self.scalars = ATOMS | {cls for cls in known if _compares_like(cls, object, enum.Enum, int, str)}
        """The types of the simple keys that have no parts."""
        self._tuples = {cls for cls in known if issubclass(cls, tuple) and _compares_like(cls, tuple)}
        self._tuples -= {cls for cls, kind in kinds.items() if kind.transients}
        self._records = {cls: fields for cls, kind in kinds.items() if (fields := _record_fields(kind))}

    def are_simple(self, keys: Sequence[Any]) -> bool:
        others = set(map(type, keys)) - self.scalars
        if not others:
            return True
        if not others - self._tuples <= self._records.keys():
            return False
        tuples = _of_types(keys, others & self._tuples)
        if max(map(tuple.__len__, tuples), default=0) > _WIDTH_MAX:
            return False
        try:
            if self.scalars.issuperset(map(type, self._parts(keys, others))):
                return True
            inner = {id(each): each for each in self._parts(keys, others) if type(each) not in self.scalars}
            others = set(map(type, inner.values()))
            if not others <= self._records.keys():
                return False
            return self.scalars.issuperset(map(type, self._parts(inner.values(), others)))
        except AttributeError:  # a record lacks a field
            return False

    def have_records(self, keys: Sequence[Any]) -> bool:
        """Return whether any of these simple keys is or holds a record. Editing its class can make two equal."""
        others = set(map(type, keys)) - self.scalars
        if not others or not self._records:
            return False
        if not self._records.keys().isdisjoint(others):
            return True
        return not self.scalars.issuperset(map(type, self._parts(keys, others)))

    def _parts(self, keys: Collection[Any], wanted: set[type]) -> Iterable[Any]:
        """Return the items and the fields of the keys that have the `wanted` types."""
        parts: list[Iterable[Any]] = []
        for cls in wanted:
            alike = _of_types(keys, {cls})
            if cls in self._records:
                parts += [map(field, alike) for field in self._records[cls]]
            else:
                parts.append(chain.from_iterable(map(tuple.__iter__, alike)))
        return chain.from_iterable(parts)


def _of_types(keys: Collection[Any], wanted: set[type]) -> list[Any]:
    return [each for each in keys if type(each) in wanted] if wanted else []


def _compares_like(cls: type, *bases: type) -> bool:
    """Return whether a class hashes and compares its instances only with the methods of `bases`."""
    return all(
        any(classes.class_attribute(cls, name) is vars(base).get(name, base) for base in bases)
        for name in ("__hash__", "__eq__")
    )


def _record_fields(kind: Kind) -> list[attrgetter[Any]]:
    """Return a getter for each field that a record compares or hashes, or nothing for any other class."""
    cls = kind.cls
    options = vars(cls).get("__dataclass_params__")
    if options is None or not options.frozen or kind.codec is not None or kind.transients:
        return []
    if not all(_is_generated(vars(cls).get(name)) for name in ("__hash__", "__eq__")):
        return []
    if classes.class_attribute(cls, "__getattribute__") is not vars(object)["__getattribute__"]:
        return []
    if classes.class_attribute(cls, "__getattr__") is not classes.MISSING:
        return []
    names = [each.name for each in dataclasses.fields(cls) if each.compare or each.hash]
    if len(names) > _WIDTH_MAX or any(_is_computed(cls, name) for name in names):
        return []
    return list(map(attrgetter, names))


def _is_generated(method: object) -> bool:
    """`dataclass` compiles its methods inside a function of its own."""
    return type(method) is types.FunctionType and method.__code__.co_qualname.startswith("__create_fn__.")


def _is_computed(cls: type, name: str) -> bool:
    attribute = type(classes.class_attribute(cls, name))
    return attribute is not types.MemberDescriptorType and hasattr(attribute, "__get__")
