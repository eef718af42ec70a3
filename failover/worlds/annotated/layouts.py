"""Describes a type by names alone, so that a room can record what the positions in its values stand for.

A union is stored as the position of its alternative, and a named tuple as a list. After the types are edited, only
the layout under which a value was written gives those positions their meaning.
"""

import enum
import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from failover.worlds.annotated.shapes import ATOMS, Shape

_BUILTINS = {None, *(each.__name__ for each in (*ATOMS, str, list, tuple, set, dict))}
_RECORDS = ("dataclass", "typeddict", "tuple")


class Row(NamedTuple):
    """One part of a layout, in stored form. It refers to its items by their row numbers."""

    kind: str
    name: str | None
    names: tuple[str, ...]
    details: tuple[str, ...]
    items: list[int]


@dataclass(eq=False, repr=False)
class Layout:
    """A `Shape` with names in place of classes. Module names are left out, because `__main__` varies."""

    kind: str
    name: str | None = None
    names: tuple[str, ...] = ()
    details: tuple[str, ...] = ()
    items: list[Layout] = field(default_factory=list)

    def __deepcopy__(self, memo: object) -> Layout:
        return self

    @cached_property
    def parts(self) -> list[Layout]:
        """This layout and every layout inside it, once each."""
        found = [self]
        seen = {self}
        for part in found:
            found.extend(each for each in dict.fromkeys(part.items) if each not in seen)
            seen.update(part.items)
        return found

    @cached_property
    def rows(self) -> list[Row]:
        """The stored form of `parts`."""
        numbers = {part: number for number, part in enumerate(self.parts)}
        return [
            Row(part.kind, part.name, part.names, part.details, [numbers[each] for each in part.items])
            for part in self.parts
        ]

    @cached_property
    def digest(self) -> str:
        """A short hash of the whole structure. Saved rooms contain it, so its definition must never change."""
        hashed = []
        for row in self.rows:
            details = () if row.kind == "union" else list(row.details)
            hashed.append((row.kind, row.name, row.names, details, row.items))
        return hashlib.blake2b(ascii(hashed).encode(), digest_size=8).hexdigest()

    @property
    def is_positional(self) -> bool:
        """Whether this is a union or a named tuple."""
        return self.kind == "union" or (self.kind == "tuple" and bool(self.names))

    @cached_property
    def has_positions(self) -> bool:
        """Whether this is or contains a union or a named tuple."""
        return any(each.is_positional for each in self.parts)

    @cached_property
    def classes(self) -> set[str]:
        """The names of the outermost classes that the game defines, such as `Card` for `list[Card]`."""
        if self.name and (self.names or self.kind in ("dataclass", "typeddict", "choice", "flag")):
            return {self.name}
        enums = {each.partition(".")[0] for each in self.details if _is_enum_member(each)}
        return enums.union(*(each.classes for each in self.items))

    @cached_property
    def needs_annotation(self) -> bool:
        parts = [each for each in self.parts if each.kind != "typeddict"]
        return any(each.name not in _BUILTINS or any(map(_is_enum_member, each.details)) for each in parts)


def layout_of(root: Shape) -> Layout:
    layouts = {}
    for shape in root.walk():
        details = () if shape.kind == "union" else tuple(sorted(map(_describe, shape.details)))
        layouts[shape] = Layout(shape.kind, getattr(shape.cls, "__name__", None), shape.names, details)
    for shape, layout in layouts.items():
        layout.items = [layouts[each] for each in shape.items]
    return layouts[root]


def from_rows(rows: list[Row]) -> Layout:
    """Return the layout that has this stored form. Raises IndexError if a row is missing."""
    layouts = [Layout(row.kind, row.name, row.names, row.details) for row in rows]
    for row, layout in zip(rows, layouts, strict=True):
        layout.items = [layouts[number] for number in row.items]
    return layouts[0]


def added_fields(earlier: Layout | None, later: Layout) -> list[str]:
    """Return the fields that the types have gained, as `Class.field`. A renamed class gains only new names."""
    if earlier is None:
        return []
    before = [each for each in earlier.parts if each.kind in _RECORDS]
    added = []
    for part in later.parts:
        if part.kind in _RECORDS:
            namesakes = [each for each in before if each.name == part.name] or before
            known = {name for each in namesakes for name in each.names}
            added += [f"{part.name}.{name}" for name in part.names if name not in known]
    return added


def describe_rename(gone: Sequence[str], added: Sequence[str]) -> str:
    """Return why a field may have been renamed, or "" unless one is gone and another is new."""
    if not gone or not added:
        return ""
    return f"{gone[0]} is gone and {added[0]} is new, so a rename would lose the value"


def _describe(detail: Any) -> str:
    if isinstance(detail, enum.Enum):
        return f"{type(detail).__name__}.{detail.name}={detail.value if isinstance(detail, enum.Flag) else ''}"
    return getattr(detail, "__name__", None) or ascii(detail)


def _is_enum_member(description: str) -> bool:
    return "=" in description and not description.endswith(("'", '"'))
