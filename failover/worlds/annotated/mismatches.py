"""Finds all the fields of a value that do not match its annotation, whereas the converter stops at the first."""

from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple

from failover.worlds.annotated.adapting import TypeCodec
from failover.worlds.annotated.recent_types import DICTS
from failover.worlds.annotated.shapes import ANY, Mismatch, Shape, TooDeep

_PATH_MAX = 200
_RECORD_KEYS_MAX = 32
"""A larger dict is assumed to hold many values of one kind."""


class _Part(NamedTuple):
    shape: Shape
    value: Any
    path: str
    field: str
    """The path without the indexes and keys of containers, whose items tend to share their problems."""


def find_mismatches(dumper: TypeCodec, shape: Shape, value: Any, name: str) -> list[Mismatch]:
    """Return the first mismatch in each field."""
    found: dict[str, Mismatch] = {}
    for field, error in _mismatches(dumper, _Part(shape, value, name, name), set()):
        found.setdefault(field, error)
    return list(found.values())


def _mismatches(dumper: TypeCodec, part: _Part, seen: set[tuple[int, Shape]]) -> Iterator[tuple[str, Mismatch]]:
    try:
        dumper(part.shape)(part.value, 0)
    except Mismatch as error:
        first = error
    else:
        return
    if part.shape.kind == "optional":
        part = part._replace(shape=part.shape.items[0])
    is_about_contents = bool(first.path) and not isinstance(first, TooDeep)
    children = list(_children(part)) if is_about_contents and len(part.field) < _PATH_MAX else []
    if not children:
        yield part.field, first.inside(part.path)
    elif (id(part.value), part.shape) not in seen:
        seen.add((id(part.value), part.shape))
        yield from _odd_fields(part)
        for child in children:
            yield from _mismatches(dumper, child, seen)


def _children(part: _Part) -> Iterator[_Part]:
    shape, value, path, field = part
    if shape.kind == "dataclass":
        for name, inner in shape.fields.items():
            if hasattr(value, name):
                yield _Part(inner, getattr(value, name), f"{path}.{name}", f"{field}.{name}")
    elif shape.kind in ("list", "any") and isinstance(value, list | tuple | deque):
        for at, item in enumerate(value):
            yield _Part((shape.items or [ANY])[0], item, f"{path}[{at}]", f"{field}[]")
    elif shape.kind in ("dict", "any") and isinstance(value, DICTS):
        for key, item in value.items():
            step = f"[{key!r:.40}]"
            is_record = type(key) is str and len(value) <= _RECORD_KEYS_MAX
            yield _Part((shape.items or [ANY])[-1], item, path + step, field + (step if is_record else "[]"))


def _odd_fields(part: _Part) -> Iterator[tuple[str, Mismatch]]:
    shape, value, path, field = part
    if shape.kind != "dataclass":
        return
    for name in shape.names:
        if not hasattr(value, name):
            yield f"{field}.{name}", Mismatch("is missing", f"{path}.{name}")
    for name in getattr(value, "__dict__", ()):
        if name not in shape.names and name != "__orig_class__":
            error = Mismatch(f"is not a field of {shape.label}", f"{path}.{name}", is_about_objects=True)
            yield f"{field}.{name}", error
