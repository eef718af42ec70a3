"""Codecs for the values of the standard library and pygame. Those in `_OPTIONAL` need their module loaded."""

import array
import datetime
import itertools
import pathlib
import random
import struct
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.type_codecs import TypeCodec, exactly, value_codec

RANGE_MAX = 1_000_000
"""A range takes only a few bytes, however long it takes to iterate."""
_TWISTER = struct.Struct("<625I")


def foreign_codecs() -> Iterator[TypeCodec]:
    """Yield the codecs for the modules that the program has imported."""
    yield value_codec("complex", complex, lambda value: [value.real, value.imag], complex)
    yield value_codec("bytearray", bytearray, lambda value: [bytes(value)], _make_bytearray)
    yield value_codec("range", range, _range_items, lambda *bounds: _bounded(range(*bounds)))
    yield value_codec("count", itertools.count, _count_items, itertools.count)
    yield value_codec("Path", type(pathlib.Path()), lambda value: [value.as_posix()], pathlib.Path)
    yield TypeCodec("Random", random.Random, _random_items, make=_make_random, takes_objects=False)
    yield from _array(array)
    yield from _datetime(datetime)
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


def _array(module: Any) -> Iterator[TypeCodec]:
    def make(typecode: str, *items: object) -> Any:
        return module.array(typecode, items)

    yield value_codec("array", module.array, lambda value: [value.typecode, *value], make)


def _decimal(module: Any) -> Iterator[TypeCodec]:
    yield value_codec("Decimal", module.Decimal, lambda value: [str(value)], module.Decimal)


def _fractions(module: Any) -> Iterator[TypeCodec]:
    def make(numerator: int, denominator: int) -> Any:
        return module.Fraction(numerator, exactly(int, denominator))  # with None, it would expand "1e999999999"

    yield value_codec("Fraction", module.Fraction, lambda value: list(map(int, value.as_integer_ratio())), make)


def _uuid(module: Any) -> Iterator[TypeCodec]:
    yield value_codec("UUID", module.UUID, lambda value: [value.bytes], lambda data: module.UUID(bytes=data))


def _datetime(module: Any) -> Iterator[TypeCodec]:
    microsecond = module.timedelta(microseconds=1)

    def clock_codec(cls: Any) -> TypeCodec:
        def items(value: Any) -> list[Any]:
            return [value.replace(tzinfo=None).isoformat(), value.fold, value.tzinfo]

        def make(_: type, items: Sequence[Any]) -> Any:
            text, fold, zone = items
            return cls.fromisoformat(exactly(str, text)).replace(fold=exactly(int, fold), tzinfo=zone)

        return TypeCodec(cls.__name__, cls, items, make=make, has_subclasses=False)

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


def _pygame(module: Any) -> Iterator[TypeCodec]:
    for name in ("Rect", "FRect", "Vector2", "Vector3", "Color"):
        if hasattr(module, name):  # only pygame-ce has FRect
            yield _numbers_codec(f"pygame.{name}", getattr(module, name))


def _numbers_codec(name: str, base: Any) -> TypeCodec:
    everything = slice(None)

    def make(cls: type, numbers: Sequence[Any]) -> Any:
        if len(numbers) < 2 or not {int, float}.issuperset(map(type, numbers)):
            raise TypeError("expected numbers")
        value = base.__new__(cls)
        base.__init__(value, *numbers)
        return value

    return TypeCodec(name, base, lambda value: base.__getitem__(value, everything), make=make, takes_objects=False)


_OPTIONAL: dict[str, Callable[[Any], Iterator[TypeCodec]]] = {
    "decimal": _decimal,
    "fractions": _fractions,
    "uuid": _uuid,
    "pygame": _pygame,
}
