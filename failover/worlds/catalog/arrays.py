"""Codecs for NumPy's arrays, scalars and random number generators, if the game has imported NumPy.

NumPy trusts its arguments: a dtype can declare raw bytes to be pointers, and a generator reads its buffer at
whatever position its state names. Everything is therefore checked here first.
"""

import math
import re
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from failover.worlds.annotated.recent_types import FROZEN_DICT
from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.type_codecs import TypeCodec, exactly, value_codec
from failover.worlds.format import ATOMS

_PORTABLE_DTYPE = re.compile(r"[<>|](b1|[iu][1248]|f[248]|c8|c16|[SU][1-9][0-9]{0,5}|[mM]8(\[[a-zA-Z]{1,2}\])?)")
_OBJECT_DTYPE = "|O"
_SCALAR_CODES = "?bBhHqQlLiIefdFDmM"
_DIMENSIONS_MAX = 64
_BIT_GENERATORS = ("MT19937", "PCG64", "PCG64DXSM", "Philox", "SFC64")
_POSITIONS_MAX = {"pos": 624, "buffer_pos": 4}


def numpy_codecs() -> Iterator[TypeCodec]:
    """Yield the codecs, or nothing if NumPy is not imported."""
    numpy = sys.modules.get("numpy")
    if numpy is not None:
        yield from _Arrays(numpy).codecs()
        yield from _Generators(numpy).codecs()


def check_collisions(keys: list[Any]) -> None:
    """Raise ValueError if a set of these keys could compare a NumPy scalar with anything but another scalar.

    NumPy would convert the other value to an array, which can call its methods and use any amount of memory.
    """
    numpy = sys.modules.get("numpy")
    if numpy is None:
        return

    def has_numpy(value: Any) -> bool:
        for base in FROZEN_DICT:
            if issubclass(type(value), base):
                return any(map(has_numpy, base.items(value)))
        for base in (tuple, frozenset):
            if issubclass(type(value), base):
                return any(map(has_numpy, base.__iter__(value)))
        return issubclass(type(value), numpy.generic)

    def are_alike(values: Sequence[Any]) -> bool:
        kinds = set(map(type, values))
        if all(issubclass(kind, tuple) for kind in kinds):
            if len(set(map(tuple.__len__, values))) == 1:
                return all(map(are_alike, zip(*map(tuple.__iter__, values), strict=True)))
        elif kinds == {frozenset}:
            return are_alike([member for value in values for member in value])
        elif all(kind in ATOMS or issubclass(kind, numpy.generic) for kind in kinds):
            return True
        return not any(map(has_numpy, values))

    if any(issubclass(kind, tuple | frozenset | numpy.generic) for kind in set(map(type, keys))):
        groups = defaultdict(list)
        for key in keys:
            groups[hash(key)].append(key)
        if not all(are_alike(group) for group in groups.values() if len(group) > 1):
            raise ValueError("a key with a NumPy scalar has the same hash as a key of another shape")


class _Arrays:
    def __init__(self, numpy: Any) -> None:
        self._numpy = numpy

    def codecs(self) -> Iterator[TypeCodec]:
        numpy = self._numpy
        yield TypeCodec(
            "numpy.ndarray",
            numpy.ndarray,
            self._items,
            make=self._make,
            has_subclasses=False,
            is_custom=True,
            is_shallow=True,
        )
        yield value_codec("numpy.str", numpy.str_, lambda value: [str.__str__(value)], self._make_str)
        yield value_codec("numpy.bytes", numpy.bytes_, lambda value: [bytes(value)], self._make_bytes)
        for code in _SCALAR_CODES:
            dtype = numpy.dtype(code)
            name = f"numpy.{dtype.name}"  # unlike the name of the class, this is the same on every platform
            yield value_codec(name, dtype.type, self._scalar_items, self._make_scalar)

    def _items(self, array: Any) -> list[Any]:
        if array.dtype.str == _OBJECT_DTYPE:
            return [_OBJECT_DTYPE, array.ndim, *array.shape, *array.flat]
        return [_portable(array.dtype.str), array.ndim, *array.shape, array.tobytes()]

    def _make(self, cls: type, items: Sequence[Any]) -> Any:
        dtype, dimensions, *rest = items
        if not 0 <= exactly(int, dimensions) <= _DIMENSIONS_MAX:
            raise ValueError("too many dimensions")
        shape = [exactly(int, each) for each in rest[:dimensions]]
        contents = rest[dimensions:]
        if exactly(str, dtype) == _OBJECT_DTYPE:
            array = self._numpy.fromiter(contents, object, len(contents))
        else:
            array = self._from_bytes(dtype, *contents)
        return array.reshape(shape).copy()

    def _from_bytes(self, dtype: str, data: object) -> Any:
        array = self._numpy.frombuffer(exactly(bytes, data), _portable(dtype))
        if array.dtype.kind == "U" and max(array.view(f"{dtype[0]}u4").tolist(), default=0) > sys.maxunicode:
            raise ValueError("invalid Unicode")
        return array

    def _scalar_items(self, scalar: Any) -> list[Any]:
        return [_portable(scalar.dtype.str), scalar.tobytes()]

    def _make_scalar(self, dtype: str, data: object) -> Any:
        (scalar,) = self._from_bytes(dtype, data)
        return scalar

    def _make_str(self, text: object) -> Any:
        return self._numpy.str_(exactly(str, text))

    def _make_bytes(self, data: object) -> Any:
        return self._numpy.bytes_(exactly(bytes, data))


def _portable(dtype: str) -> str:
    if not _PORTABLE_DTYPE.fullmatch(dtype):
        raise Mismatch(f"has the dtype {dtype!r:.40}, which is not a number, a string, a time or an object")
    return dtype


class _Generators:
    """Stores the values in a generator's state in the order of their keys, after the name of its algorithm."""

    def __init__(self, numpy: Any) -> None:
        self._numpy = numpy
        # NumPy loads this submodule on first use. That would be in `setup`, which only the first host runs.
        self._random = numpy.random
        self._algorithms = {name: getattr(self._random, name) for name in _BIT_GENERATORS}

    def codecs(self) -> Iterator[TypeCodec]:
        yield value_codec(
            "numpy.Generator",
            self._random.Generator,
            lambda generator: self._items(generator.bit_generator.state),
            self._make_generator,
        )
        yield value_codec(
            "numpy.RandomState",
            self._random.RandomState,
            lambda generator: self._items(generator.get_state(legacy=False)),
            self._make_legacy,
        )

    def _items(self, state: dict[str, Any]) -> list[Any]:
        items = [state["bit_generator"]]
        if items[0] not in self._algorithms:
            raise Mismatch(f"uses {items[0]}, which is not one of NumPy's own algorithms")
        for holder, key in _leaves(state):
            value = holder[key]
            if isinstance(value, self._numpy.ndarray):
                value = value.astype(value.dtype.newbyteorder("<")).tobytes()
            items.append(value)
        return items

    def _make_generator(self, algorithm: str, *values: Any) -> Any:
        bits = self._algorithms[algorithm]()
        bits.state = self._filled(bits.state, values)
        return self._random.Generator(bits)

    def _make_legacy(self, algorithm: str, *values: Any) -> Any:
        generator = self._random.RandomState(self._algorithms[algorithm]())
        generator.set_state(self._filled(generator.get_state(legacy=False), values))
        return generator

    def _filled(self, state: dict[str, Any], values: Sequence[Any]) -> dict[str, Any]:
        """Put stored values into the state of a new generator, which shows their types and sizes."""
        for (holder, key), value in zip(_leaves(state), values, strict=True):
            model = holder[key]
            if isinstance(model, self._numpy.ndarray):
                array = self._numpy.frombuffer(exactly(bytes, value), model.dtype.newbyteorder("<"))
                holder[key] = array.reshape(model.shape).astype(model.dtype)
            else:
                holder[key] = exactly(type(model), value)
            if type(model) is int and not 0 <= value <= _POSITIONS_MAX.get(key, math.inf):
                raise ValueError(f"{key} is out of range")
        return state


def _leaves(state: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str]]:
    for key in sorted(state.keys() - {"bit_generator"}):
        if isinstance(state[key], dict):
            yield from _leaves(state[key])
        else:
            yield state, key
