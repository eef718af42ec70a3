"""Builds a value from data that was stored under an earlier annotation, and perhaps edited by `Game.migrate`.

The data may be in stored form, in its real form, or a mixture. This runs once for a saved room, so it can be slow.
"""

import dataclasses
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from failover.worlds.annotated.labels import Saved, has_saved_index, is_saved_union, unlabeled
from failover.worlds.annotated.layouts import Layout, layout_of
from failover.worlds.annotated.recent_types import DICTS
from failover.worlds.annotated.shapes import ATOMS, Ambiguous, Mismatch, Shape, check_depth, hashed, wrong

TypeCodec = Callable[[Shape], Callable[[Any, int], Any]]
"""Returns the function that dumps or loads the values of a shape."""
_layout_of = lru_cache(maxsize=1024)(layout_of)


@dataclass
class Adapter:
    """One attempt to read data. Each alternative of a union gets an attempt of its own."""

    dumper: TypeCodec
    loader: TypeCodec
    trusts_positions: bool
    """Whether a union or named tuple that has no label is known to use the positions of the new types."""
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
        if shape.kind == "optional" and is_saved_union(data) and data[1] is None:
            return None
        if shape.kind not in ("optional", "union", "any") and is_saved_union(data):
            return self._saved_alternative([shape], data, path, depth)
        match shape.kind:
            case "optional":
                return None if data is None else self.adapt(shape.items[0], data, path, depth)
            case "union":
                return self._union(shape, data, path, depth)
            case "list" | "set":
                if not isinstance(data, list | tuple | deque | set | frozenset):
                    raise wrong(f"a {shape.label}", data)
                items = [self.adapt(shape.items[0], each, f"{path}[{at}]", depth) for at, each in enumerate(data)]
                container = hashed(shape.cls, items)
                if len(container) < len(items):
                    self.dropped.setdefault((shape.cls, id(shape)), f"the repeated items of {path}")
                return container
            case "tuple":
                return self._tuple(shape, data, path, depth)
            case "dict":
                return self._dict(shape, data, path, depth)
            case "dataclass" | "typeddict":
                return self._record(shape, data, path, depth)
        return self._leaf(shape, unlabeled(data), depth)

    def _attempt(self, *, is_key: bool = False) -> Adapter:
        return Adapter(self.dumper, self.loader, self.trusts_positions, self.is_key or is_key)

    def _leaf(self, shape: Shape, data: Any, depth: int) -> Any:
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
        if shape.names and _has_saved_fields(shape, data):
            return self._saved_fields(shape, data, path, depth)
        defaults = getattr(shape.cls, "_field_defaults", {})
        if not isinstance(data, list | tuple) or (not shape.names and len(data) != len(shape.items)):
            raise wrong(f"a tuple of {len(shape.items)} items", data)
        if len(data) > len(shape.items):  # the items have no names, so it is unknown which one was removed
            raise Mismatch(f"has {len(data)} items, but a {shape.label} has {len(shape.items)}")
        if missing := [name for name in shape.names[len(data) :] if name not in defaults]:
            raise Mismatch("is missing, and has no default", f".{missing[0]}")
        items = [self.adapt(shape.items[at], each, f"{path}[{at}]", depth) for at, each in enumerate(data)]
        self.is_exact &= len(items) == len(shape.items)
        was_plain_tuple = isinstance(data, Saved) and len(data) == len(shape.items)
        if shape.names and not self.trusts_positions and not was_plain_tuple:
            self._check_one_order(shape, data, depth)
        return shape.cls(*items) if shape.names else tuple(items)

    def _check_one_order(self, shape: Shape, data: Any, depth: int) -> None:
        """Raise Ambiguous if an item could belong to a later field, because fields were inserted or swapped."""

        def fits(item: int, position: int) -> bool:
            with suppress(Mismatch):
                attempt = self._attempt()
                attempt.adapt(shape.items[position], data[item], "", depth)
                return attempt.is_exact or type(data[item]) is not int  # an int was never stored as a float
            return False

        for at, item in enumerate(data):
            for later in range(at + 1, len(shape.items)):
                is_free = later >= len(data) or (item != data[later] and fits(later, at))
                if is_free and fits(at, later):
                    raise Ambiguous(f"is ambiguous: a saved item fits {shape.names[at]} and {shape.names[later]}")

    def _saved_fields(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        """Read a named tuple by the names under which it was saved."""
        saved = dict(zip(data.layout.names, data, strict=True))
        removed = [name for name in saved if name not in shape.names]
        added = [name for name in shape.names if name not in saved]
        if removed and added:
            raise Ambiguous(f"is ambiguous: the saved field {removed[0]} may have been renamed to {added[0]}")
        if missing := [name for name in added if name not in shape.cls._field_defaults]:
            raise Mismatch("is missing, and has no default", f".{missing[0]}")
        for name in removed:
            self.dropped.setdefault((shape.cls, name), f"{path}.{name}")
            del saved[name]
        values = {name: self.adapt(shape.fields[name], saved[name], f"{path}.{name}", depth) for name in saved}
        self.is_exact &= not removed and not added
        return shape.cls(**values)

    def _dict(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        if not isinstance(data, DICTS):
            raise wrong("a dict", data)
        keys = self._attempt(is_key=True)
        try:
            adapted = [keys.adapt(shape.items[0], key, path, depth) for key in data]
        except Mismatch as error:
            raise type(error)(f"has a key that {error.problem}") from None
        self.dropped = keys.dropped | self.dropped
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
        """Read `[index, value]` or a bare value."""
        if has_saved_index(data):
            return self._saved_alternative(shape.items, data, path, depth)
        if isinstance(data, Saved) and data.layout.classes and data.layout.kind != "union":
            for successors in _successors(shape.items, [data.layout], 0):  # the field has become a union
                if readings := self._readings(successors, data, path, depth, []):
                    return self._accept_only(readings, shape.label)
        if isinstance(data, Saved) and data.layout.kind == "any" and self._is_valid(shape, unlabeled(data), depth):
            return unlabeled(data)  # it was saved as a real value
        is_stored = type(data) in (*ATOMS, str, list, dict) or (self.is_key and type(data) is tuple)
        if not is_stored and self._is_valid(shape, data, depth):
            return data
        return self._unknown_alternative(shape, data, path, depth)

    def _saved_alternative(self, alternatives: list[Shape], data: Any, path: str, depth: int) -> Any:
        """Read `[index, value]` as the alternative that had this index when it was saved."""
        index, value = data
        label = " or ".join(each.label for each in alternatives)
        for each in alternatives:
            if type(value) is each.cls and _layout_of(each).classes == {each.label}:  # `migrate` has chosen
                return self.adapt(each, value, path, depth)
        groups = _successors(alternatives, index.layout.items, index)
        for successors in groups:
            if readings := self._readings(successors, value, path, depth, []):
                return self._accept_only(readings, label)
        if groups:
            return self.adapt(groups[0][0], value, path, depth)  # raises the error that names the field
        saved = index.layout.items[index]
        raise Ambiguous(f"was saved as {saved.name or saved.kind}, but must now be {label}")

    def _unknown_alternative(self, shape: Shape, data: Any, path: str, depth: int) -> Any:
        """Read a union whose earlier annotation is unknown.

        Unless the index is trusted and its alternative fits exactly, only one reading may be possible: turning a
        saved `Heal` into an `Attack` would be worse than an error.
        """
        errors: list[Mismatch] = []
        indexed, moved = [], []
        if _may_have_index(data):
            index, value = data
            indexed = self._readings(shape.items[index : index + 1], value, path, depth, errors)
            if self.trusts_positions and indexed and indexed[0][0].is_exact:
                return self._accept(*indexed[0])
            if not errors:
                others = [each for at, each in enumerate(shape.items) if at != index]
                moved = self._readings(others, value, path, depth, errors)
            if self.trusts_positions or type(value) is int:
                moved = [each for each in moved if each[0].is_exact]
            else:  # another alternative may have gained a field, too
                moved = [each for each in moved if each[0].is_exact or not each[0].dropped]
            if moved and type(value) is int:  # an int was never stored as a float
                indexed = [each for each in indexed if each[0].is_exact]
        bare = self._readings(shape.items, data, path, depth, errors)
        exact = [each for each in bare if each[0].is_exact]
        readings = indexed + moved + exact or [each for each in bare if not each[0].dropped]
        if not readings:
            raise errors[0] if errors else wrong(shape.label, data)
        return self._accept_only(readings, shape.label)

    def _readings(
        self, alternatives: list[Shape], data: Any, path: str, depth: int, errors: list[Mismatch]
    ) -> list[tuple[Adapter, Any]]:
        """Return the attempt and the value for each alternative that fits. Add the near misses to `errors`."""
        readings = []
        for alternative in alternatives:
            attempt = self._attempt()
            try:
                readings.append((attempt, attempt.adapt(alternative, data, path, depth)))
            except Mismatch as error:
                if isinstance(error, Ambiguous) and not self.trusts_positions:
                    raise
                if _resembles(alternative, data):
                    errors.append(error)
        return readings

    def _accept_only(self, readings: list[tuple[Adapter, Any]], label: str) -> Any:
        if len({(type(value), repr(value)) for _, value in readings}) > 1:
            raise Ambiguous(f"is ambiguous: the saved value fits more than one of {label}")
        return self._accept(*readings[0])

    def _accept(self, attempt: Adapter, value: Any) -> Any:
        self.is_exact &= attempt.is_exact
        for key, path in attempt.dropped.items():
            self.dropped.setdefault(key, path)
        return value


def _successors(alternatives: list[Shape], earlier: list[Layout], index: int) -> list[list[Shape]]:
    """Return the alternatives that `earlier[index]` can have become, in groups, starting with the closest."""
    saved = earlier[index]
    digests = [each.digest for each in earlier]
    same, namesakes, related = [], [], []
    for alternative in alternatives:
        layout = _layout_of(alternative)
        if saved.classes:
            is_related = bool(saved.classes & layout.classes) and layout.digest not in digests
        else:
            is_related = not layout.classes or layout.digest not in digests
        if layout.digest == saved.digest:
            same.append(alternative)
        elif is_related and (layout.kind, layout.name) == (saved.kind, saved.name):
            namesakes.append(alternative)
        elif is_related:
            related.append(alternative)
    if len(same) == digests.count(saved.digest):  # equal classes from different modules differ only in their order
        same = [same[digests[:index].count(saved.digest)]]
    return [group for group in (same, namesakes, related) if group]


def _may_have_index(data: Any) -> bool:
    is_sequence = type(data) in (list, tuple)
    if isinstance(data, Saved) and isinstance(data, list):
        is_sequence = data.layout.kind == "union"  # `migrate` has replaced the index
    return is_sequence and len(data) == 2 and type(data[0]) is int and data[0] >= 0


def _has_saved_fields(shape: Shape, data: Any) -> bool:
    """Return whether `data` is a saved named tuple whose items `migrate` has left in their places."""
    if not (isinstance(data, Saved) and isinstance(data, list | tuple)):
        return False
    names = data.layout.names
    if not names or len(data) != len(names):
        return False
    if data == data.original or names == shape.names or len(names) != len(shape.names):
        return True
    if sorted(map(id, data)) == sorted(map(id, data.original)):
        return False
    raise Ambiguous(f"is ambiguous: it was edited, and may have the old or the new fields; return a {shape.label}")


def _resembles(shape: Shape, data: Any) -> bool:
    """Return whether data that does not fit a class could have been stored by an earlier version of it."""
    if shape.kind in ("choice", "flag"):
        return type(data) is str
    return shape.kind == "dataclass" and isinstance(data, dict) and data.keys() <= set(shape.names)


def _default(declared: dataclasses.Field[Any]) -> Any:
    if declared.default is not dataclasses.MISSING:
        return declared.default
    if declared.default_factory is not dataclasses.MISSING:
        return declared.default_factory()
    raise Mismatch("is missing, and has no default", f".{declared.name}")
