"""Converts a game's values to the JSON form in docs/rooms/guest-protocol.md, and back.

A view has no annotation, so writing looks only at the value. Reading follows the annotation of a move's parameter.
"""

import dataclasses
import enum
import json
import math
import re
from collections import abc, deque
from contextlib import suppress
from typing import Any

from failover.rooms.game import Player
from failover.worlds.annotated.recent_types import SENTINEL
from failover.worlds.annotated.shapes import ANY, Mismatch, Shape, check_depth, hashed, wrong

TYPE_KEY = "_type"
SAFE_INTEGER = 2**53 - 1
"""The largest integer that JavaScript represents exactly."""
_NON_FINITE = ("NaN", "Infinity", "-Infinity")


def dumps(data: object) -> str:
    """Serialize the result of `to_json`."""
    return json.dumps(data, separators=(",", ":"), ensure_ascii=False)


def to_json(value: Any, depth: int = 0) -> Any:
    """Return a value as JSON data. Raises Mismatch for a type that a room cannot store."""
    if isinstance(value, enum.Enum):
        return "|".join(str(each.name) for each in value) if isinstance(value, enum.Flag) else value.name
    if isinstance(value, SENTINEL):
        return value.__name__
    if value is None or isinstance(value, str | bool):
        return value
    if isinstance(value, int):
        try:
            return value if abs(value) <= SAFE_INTEGER else str(value)
        except ValueError:  # Python converts at most 4,300 digits, because the conversion takes quadratic time
            raise Mismatch("has too many digits", "an integer") from None
    if isinstance(value, float):
        return value if math.isfinite(value) else json.dumps(value)
    if isinstance(value, bytes):
        return value.hex()
    return _container_to_json(value, depth)


def _container_to_json(value: Any, depth: int) -> Any:
    check_depth(depth // 2)  # unlike the limit for storing, this counts lists too
    names: Any = getattr(value, "_fields", None) if isinstance(value, tuple) else None
    if dataclasses.is_dataclass(value):
        names = [each.name for each in dataclasses.fields(value)] + ["is_guest"] * isinstance(value, Player)
    if names is not None:
        return {TYPE_KEY: type(value).__name__} | {
            name: to_json(getattr(value, name), depth + 1) for name in names
        }
    if isinstance(value, abc.Mapping):
        return {_as_key(to_json(key, depth + 1)): to_json(each, depth + 1) for key, each in value.items()}
    if isinstance(value, list | tuple | deque):
        return [to_json(each, depth + 1) for each in value]
    if isinstance(value, set | frozenset):
        # Sort them, because the order of a set varies by process, and would change with the gateway.
        items = [to_json(each, depth + 1) for each in value]
        return sorted(
            items, key=lambda each: (each, "") if type(each) in (int, float) else (math.inf, dumps(each))
        )
    raise Mismatch(
        f"is a {type(value).__name__}, which cannot be sent to a guest; use plain data or dataclasses", "a value"
    )


def _as_key(data: object) -> str:
    return data if isinstance(data, str) else dumps(data)


def from_json_untrusted(shape: Shape, data: Any, depth: int = 0) -> Any:
    """Return the value that `data` stands for. Raises Mismatch. The caller must still check the result."""
    match shape.kind:
        case "optional":
            return None if data is None else from_json_untrusted(shape.items[0], data, depth)
        case "union":
            # Trying each alternative in full would take exponential time on a recursive type.
            fitting = [each for each in shape.items if _looks_like(each, data)]
            if not fitting:
                raise wrong(shape.label, data)
            is_exact = (each for each in fitting if each.cls is type(data))
            return from_json_untrusted(next(is_exact, fitting[0]), data, depth)
        case "atom" | "choice" | "flag":
            return _read_simple(shape, data)
        case "any":
            return data
    check_depth(depth // 2)
    if shape.names or shape.kind in ("dataclass", "typeddict"):
        return _read_record(shape, data, depth + 1)
    if shape.kind == "dict":
        if type(data) is not dict:
            raise wrong("an object", data)
        keys, values = shape.items
        items = [
            (_read_key(keys, key), from_json_untrusted(values, each, depth + 1)) for key, each in data.items()
        ]
        return shape.cls(*shape.details, hashed(dict, items))
    if type(data) is not list or (shape.kind == "tuple" and len(data) != len(shape.items)):
        raise wrong(f"an array of {len(shape.items)} items" if shape.kind == "tuple" else "an array", data)
    shapes = shape.items if shape.kind == "tuple" else shape.items * len(data)
    return hashed(shape.cls, [from_json_untrusted(*pair, depth + 1) for pair in zip(shapes, data, strict=True)])


def _read_simple(shape: Shape, data: Any) -> Any:
    if shape.kind == "choice":
        for choice in shape.details:
            if type(form := to_json(choice)) is type(data) and form == data:
                return choice
        raise wrong("one of " + ", ".join(dumps(to_json(each)) for each in shape.details), data)
    if type(data) is str:
        with suppress(ValueError, KeyError):
            if shape.kind == "flag":
                return shape.cls(sum(shape.cls[name].value for name in set(data.split("|")) - {""}))
            if shape.cls is bytes:
                return bytes.fromhex(data)
            if (shape.cls is int and re.fullmatch(r"-?[0-9]{16,}", data)) or (
                shape.cls is float and data in _NON_FINITE
            ):
                return shape.cls(data)
    if type(data) is shape.cls or (shape.cls is float and type(data) is int):
        return data
    raise wrong("an integer" if shape.cls is int else f"a {shape.label}", data)


def _read_key(shape: Shape, key: str) -> Any:
    with suppress(Mismatch):
        return from_json_untrusted(shape, key)
    try:
        return from_json_untrusted(shape, json.loads(key))
    except ValueError, RecursionError:
        raise Mismatch(f"has the key {key!r:.40}, which is not a {shape.label}") from None


def _read_record(shape: Shape, data: Any, depth: int) -> Any:
    if type(data) is not dict:
        raise wrong(f"an object with the fields of {shape.label}", data)
    fields = shape.fields
    derived = (TYPE_KEY, "is_guest") if shape.cls is Player else (TYPE_KEY,)
    values = {}
    for name, each in data.items():
        if name in fields or name not in derived:
            try:
                values[name] = from_json_untrusted(fields.get(name, ANY), each, depth)
            except Mismatch as error:
                raise error.inside(f".{name:.40}") from None
    if shape.kind == "typeddict":
        return values
    if values.keys() != fields.keys():
        raise Mismatch(f"must have exactly the fields of {shape.label}: {', '.join(fields)}")
    if shape.kind == "tuple":
        return shape.cls(**values)
    record = object.__new__(shape.cls)
    for name, value in values.items():
        object.__setattr__(record, name, value)
    return record


def _looks_like(shape: Shape, data: Any) -> bool:
    """Return whether `data` is meant as this alternative of a union, judging by its outermost parts."""
    if shape.kind in ("any", "optional", "union"):
        return shape.kind == "any" or data is None or any(_looks_like(each, data) for each in shape.items)
    if shape.kind in ("atom", "choice", "flag"):
        with suppress(Mismatch):
            _read_simple(shape, data)
            return True
        return False
    if shape.names or shape.kind in ("dataclass", "typeddict", "dict"):
        if type(data) is not dict or shape.kind == "dict":
            return type(data) is dict and TYPE_KEY not in data
        return data[TYPE_KEY] == shape.label if TYPE_KEY in data else data.keys() <= set(shape.names)
    if type(data) is not list or (shape.kind == "tuple" and len(data) != len(shape.items)):
        return False
    return not data or _looks_like(shape.items[0], data[0])
