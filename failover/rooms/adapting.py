"""Builds a value from data that was stored under an earlier annotation, and perhaps edited by `Game.migrate`.

The data may be in stored form, in its real form, or a mixture. This runs once for a saved room, so it can be slow.
"""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from failover.rooms.shapes import ATOMS, Mismatch, Shape, check_depth, hashed, wrong

Codec = Callable[[Shape], Callable[[Any, int], Any]]
"""Returns the function that dumps or loads the values of a shape."""


@dataclass
class Adapter:
    """One attempt to read data. Each alternative of a union gets an attempt of its own."""

    dumper: Codec
    loader: Codec
    is_key: bool = False
    """Whether the data is a dict's key, where a tuple may be in stored form. Elsewhere, those are lists."""
    is_exact: bool = True
    """False if the outermost classes needed a field to be filled in or dropped, or an int became a float."""
    dropped: dict[tuple[type, Any], str] = field(default_factory=dict)
    """The first path at which each field of each class was dropped."""

    def adapt(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        """Return the value for `data`, which may share objects with it. Raises Mismatch with the full path."""
        try:
            return self._adapt(shape, data, path, depth)
        except Mismatch as error:
            raise (error if error.path.startswith(path) else error.inside(path)) from None

    def _adapt(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        match shape.kind:
            case "optional":
                return None if data is None else self.adapt(shape.items[0], data, path, depth)
            case "union":
                return self._union(shape, data, path, depth)
            case "list" | "set":
                if not isinstance(data, list | tuple | deque | set | frozenset):
                    raise wrong(f"a {shape.label}", data)
                items = [self.adapt(shape.items[0], each, f"{path}[{at}]", depth) for at, each in enumerate(data)]
                return hashed(shape.cls, items)
            case "tuple":
                return self._tuple(shape, data, path, depth)
            case "dict":
                return self._dict(shape, data, path, depth)
            case "dataclass" | "typeddict":
                return self._record(shape, data, path, depth)
        if shape.kind in ("choice", "flag") and type(data) is str and not self._is_valid(shape, data, depth):
            return self.loader(shape)(data, depth)
        self.dumper(shape)(data, depth)
        self.is_exact &= shape.kind != "atom" or type(data) is shape.cls
        return data

    def _is_valid(self, shape: Shape, value: Any, depth: int) -> bool:
        with suppress(Mismatch):
            self.dumper(shape)(value, depth)
            return True
        return False

    def _tuple(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        defaults = getattr(shape.cls, "_field_defaults", {})
        if not isinstance(data, list | tuple) or (not shape.names and len(data) != len(shape.items)):
            raise wrong(f"a tuple of {len(shape.items)} items", data)
        if len(data) > len(shape.items):  # the items have no names, so it is unknown which one was removed
            raise Mismatch(f"has {len(data)} items, but a {shape.label} has {len(shape.items)}")
        if missing := [name for name in shape.names[len(data) :] if name not in defaults]:
            raise Mismatch("is missing, and has no default", f".{missing[0]}")
        items = [self.adapt(shape.items[at], each, f"{path}[{at}]", depth) for at, each in enumerate(data)]
        self.is_exact &= len(items) == len(shape.items)
        return shape.cls(*items) if shape.names else tuple(items)

    def _dict(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        if not isinstance(data, dict):
            raise wrong("a dict", data)
        keys = Adapter(self.dumper, self.loader, is_key=True)
        try:
            adapted = [keys.adapt(shape.items[0], key, path, depth) for key in data]
        except Mismatch as error:
            raise Mismatch(f"has a key that {error.problem}") from None
        items = [self.adapt(shape.items[1], each, f"{path}[{key!r:.40}]", depth) for key, each in data.items()]
        result = hashed(dict, zip(adapted, items, strict=True))
        if len(result) != len(data):
            raise Mismatch("has two keys that stand for the same value")
        return shape.cls(*shape.details, result)

    def _record(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        check_depth(depth)
        fields, is_instance, is_dict = shape.fields, type(data) is shape.cls, shape.kind == "typeddict"
        if is_instance:
            data = {name: getattr(data, name) for name in fields if hasattr(data, name)} | {
                name: each for name, each in getattr(data, "__dict__", {}).items() if name != "__orig_class__"
            }
        elif not isinstance(data, dict):
            raise wrong(f"a {shape.label}", data)
        is_exact, values = self.is_exact, {}
        for name, each in data.items():
            inner = f"{path}[{name!r:.40}]" if is_dict else f"{path}.{name}"
            if name not in fields:
                is_exact = False
                self.dropped.setdefault((shape.cls, name), inner)
                continue
            # These hold real values, in which `[0, 5]` is a list rather than the stored form of a union.
            is_real = is_instance or (is_dict and not fields[name].needs_annotation())
            is_ready = is_real and self._is_valid(fields[name], each, depth + 1)
            values[name] = each if is_ready else self.adapt(fields[name], each, inner, depth + 1)
        if is_dict:
            if missing := [name for name in shape.details if name not in values]:
                raise Mismatch("is missing", f"[{missing[0]!r}]")
            self.is_exact = is_exact
            return values
        self.is_exact = is_exact and len(values) == len(fields)
        value = object.__new__(shape.cls)
        for each in dataclasses.fields(shape.cls):
            object.__setattr__(value, each.name, values[each.name] if each.name in values else _default(each))
        return value

    def _union(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        """Read `[index, value]` or a bare value.

        The earlier annotation is unknown, so the index is trusted if its alternative fits exactly. Otherwise only
        one reading may be possible: turning a saved `Heal` into an `Attack` would be worse than an error.
        """
        is_stored = type(data) in (*ATOMS, str, list, dict) or (self.is_key and type(data) is tuple)
        if not is_stored and self._is_valid(shape, data, depth):
            return data
        errors: list[Mismatch] = []

        def read(alternatives: list[Shape], data: Any) -> list[tuple[Adapter, Any]]:
            readings = []
            for alternative in alternatives:
                attempt = Adapter(self.dumper, self.loader, self.is_key)
                try:
                    readings.append((attempt, attempt.adapt(alternative, data, path, depth)))
                except Mismatch as error:
                    if _resembles(alternative, data):
                        errors.append(error)
            return readings

        indexed, moved = [], []
        if type(data) in (list, tuple) and len(data) == 2 and type(data[0]) is int and data[0] >= 0:
            indexed = read(shape.items[data[0] : data[0] + 1], data[1])
            if indexed and indexed[0][0].is_exact:
                return self._accept(*indexed[0])
            if not errors:
                others = [each for index, each in enumerate(shape.items) if index != data[0]]
                moved = [each for each in read(others, data[1]) if each[0].is_exact]
            if moved and type(data[1]) is int:  # an int was never stored as a float
                indexed = []
        bare = read(shape.items, data)
        exact = [each for each in bare if each[0].is_exact]
        readings = indexed + moved + exact or [each for each in bare if not each[0].dropped]
        if not readings:
            raise errors[0] if errors else wrong(shape.label, data)
        if len({repr(value) for _, value in readings}) > 1:
            raise Mismatch(f"is ambiguous: the saved value fits more than one of {shape.label}")
        return self._accept(*readings[0])

    def _accept(self, attempt: Adapter, value: Any) -> Any:
        self.is_exact &= attempt.is_exact
        for key, path in attempt.dropped.items():
            self.dropped.setdefault(key, path)
        return value


def _resembles(shape: Shape, data: Any) -> bool:
    """Return whether data that does not fit a class could have been stored by an earlier version of it."""
    if shape.kind in ("choice", "flag"):
        return type(data) is str
    return shape.kind == "dataclass" and type(data) is dict and data.keys() <= set(shape.names)


def _default(declared: dataclasses.Field[Any]) -> Any:
    if declared.default is not dataclasses.MISSING:
        return declared.default
    if declared.default_factory is not dataclasses.MISSING:
        return declared.default_factory()
    raise Mismatch("is missing, and has no default", f".{declared.name}")
