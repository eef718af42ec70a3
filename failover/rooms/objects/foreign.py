"""Codecs for the values of the standard library and pygame. A module gets them only if it is already imported."""

from __future__ import annotations

import dataclasses
import itertools
import pathlib
import random
import struct
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from failover.rooms.game import Player, RoomRandom
from failover.rooms.objects.codecs import Codec, exactly, value_codec
from failover.rooms.values.shapes import Mismatch

RANGE_MAX = 1_000_000
"""A range takes only a few bytes, however long it takes to iterate."""
_TWISTER = struct.Struct("<625I")


def foreign_codecs() -> Iterator[Codec]:
    """Yield the codecs for the modules that the program has imported."""
    yield value_codec("complex", complex, lambda value: [value.real, value.imag], complex)
    yield value_codec("bytearray", bytearray, lambda value: [bytes(value)], _make_bytearray)
    yield value_codec("range", range, _range_items, lambda *bounds: _bounded(range(*bounds)))
    yield value_codec("count", itertools.count, _count_items, itertools.count)
    yield value_codec("Path", type(pathlib.Path()), lambda value: [value.as_posix()], pathlib.Path)
    yield Codec("Random", random.Random, _random_items, make=_make_random, takes_objects=False)
    yield value_codec("Player", Player, dataclasses.astuple, Player)
    yield value_codec("RoomRandom", RoomRandom, _room_random_items, _make_room_random)
    for name, codecs_of in _OPTIONAL.items():
        if (module := sys.modules.get(name)) is not None:
            yield from codecs_of(module)


def _make_bytearray(data: object) -> bytearray:
    return bytearray(exactly(bytes, data))


def _bounded(value: range) -> range:
    if value[RANGE_MAX:]:
        raise Mismatch(f"is a range of more than {RANGE_MAX:,} numbers")
    return value


def _range_items(value: range) -> list[int]:
    _bounded(value)
    return [value.start, value.stop, value.step]


def _count_items(counter: object) -> list[int]:
    arguments = repr(counter).removeprefix("count(").removesuffix(")")  # nothing else shows its position
    try:
        return [int(each) for each in arguments.split(",")]
    except ValueError:
        raise Mismatch("is a counter of something other than integers") from None


def _random_items(generator: random.Random) -> list[bytes]:
    _, words, _ = random.Random.getstate(generator)  # the last item is an ordinary attribute
    return [_TWISTER.pack(*words)]


def _make_random(cls: Any, items: Sequence[Any]) -> Any:
    native: Any = random.Random.__base__
    generator = native.__new__(cls)
    native.setstate(generator, _TWISTER.unpack(*items))
    return generator


class _SeedText(str):
    """Replaces the seed of a `RoomRandom`, which uses only its `repr`."""

    __repr__ = str.__str__


def _room_random_items(generator: RoomRandom) -> list[Any]:
    seed, drawn, gauss_next = generator.getstate()
    return [repr(seed), drawn, gauss_next]


def _make_room_random(seed: str, drawn: int, gauss_next: float | None) -> RoomRandom:
    generator = RoomRandom()
    generator.setstate((_SeedText(seed), drawn, gauss_next))
    return generator


def _array(module: Any) -> Iterator[Codec]:
    def make(typecode: str, *items: object) -> Any:
        return module.array(typecode, items)

    yield value_codec("array", module.array, lambda value: [value.typecode, *value], make)


def _decimal(module: Any) -> Iterator[Codec]:
    yield value_codec("Decimal", module.Decimal, lambda value: [str(value)], module.Decimal)


def _fractions(module: Any) -> Iterator[Codec]:
    def make(numerator: int, denominator: int) -> Any:
        return module.Fraction(numerator, exactly(int, denominator))  # with None, it would expand "1e999999999"

    yield value_codec("Fraction", module.Fraction, lambda value: list(map(int, value.as_integer_ratio())), make)


def _uuid(module: Any) -> Iterator[Codec]:
    yield value_codec("UUID", module.UUID, lambda value: [value.bytes], lambda data: module.UUID(bytes=data))


def _datetime(module: Any) -> Iterator[Codec]:
    microsecond = module.timedelta(microseconds=1)

    def clock_codec(cls: Any) -> Codec:
        def items(value: Any) -> list[Any]:
            return [value.replace(tzinfo=None).isoformat(), value.fold, value.tzinfo]

        def make(_: type, items: Sequence[Any]) -> Any:
            text, fold, zone = items
            return cls.fromisoformat(exactly(str, text)).replace(fold=exactly(int, fold), tzinfo=zone)

        return Codec(cls.__name__, cls, items, make=make, has_subclasses=False)

    def zone_items(zone: Any) -> list[Any]:
        offset, *name = zone.__getinitargs__()
        return [offset // microsecond, *name]

    def make_zone(offset: int, *name: str) -> Any:
        return module.timezone(offset * microsecond, *name)

    yield clock_codec(module.datetime)
    yield clock_codec(module.time)
    yield value_codec("timezone", module.timezone, zone_items, make_zone)
    yield value_codec("date", module.date, lambda value: [value.toordinal()], module.date.fromordinal)
    yield value_codec(
        "timedelta", module.timedelta, lambda value: [value // microsecond], lambda count: count * microsecond
    )


def _pygame(module: Any) -> Iterator[Codec]:
    for name in ("Rect", "FRect", "Vector2", "Vector3", "Color"):
        if hasattr(module, name):  # only pygame-ce has FRect
            yield _numbers_codec(f"pygame.{name}", getattr(module, name))


def _numbers_codec(name: str, base: Any) -> Codec:
    everything = slice(None)

    def make(cls: type, numbers: Sequence[Any]) -> Any:
        if len(numbers) < 2 or not {int, float}.issuperset(map(type, numbers)):
            raise TypeError("expected numbers")
        value = base.__new__(cls)
        base.__init__(value, *numbers)
        return value

    return Codec(name, base, lambda value: base.__getitem__(value, everything), make=make, takes_objects=False)


_OPTIONAL: dict[str, Callable[[Any], Iterator[Codec]]] = {
    "array": _array,
    "datetime": _datetime,
    "decimal": _decimal,
    "fractions": _fractions,
    "uuid": _uuid,
    "pygame": _pygame,
}
