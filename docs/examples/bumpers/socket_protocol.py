"""Converts the server's updates to JSON and back. Unpickling a datagram would let its sender run any code."""

import json
from typing import Any

from model import Ball, Car, World
from pygame import Vector2

CLASSES = {"World": World, "Car": Car, "Ball": Ball}
MALFORMED = (ValueError, LookupError, TypeError, AttributeError, RecursionError)


def encode(world: World, seat: int) -> bytes:
    return json.dumps([world, seat], default=to_fields, separators=(",", ":")).encode()


def decode(data: bytes) -> tuple[World, int]:
    world, seat = json.loads(data, object_hook=from_fields)
    world.cars = {int(number): car for number, car in world.cars.items()}  # JSON has only string keys
    return world, seat


def to_fields(value: object) -> dict[str, Any]:
    if isinstance(value, Vector2):
        return {"x": round(value.x, 2), "y": round(value.y, 2)}
    return {"class": type(value).__name__, **vars(value)}


def from_fields(fields: dict[str, Any]) -> object:
    if "class" in fields:
        instance: object = object.__new__(CLASSES[fields.pop("class")])
        vars(instance).update(fields)
        return instance
    if "x" in fields:
        return Vector2(fields["x"], fields["y"])
    return fields
