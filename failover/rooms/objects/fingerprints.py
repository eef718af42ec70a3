"""Hashes the contents of constants, with the same result in every process. Saved rooms contain these hashes."""

from __future__ import annotations

import enum
import functools
import hashlib
import types
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, NamedTuple

from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.encoding import ATOMS
from failover.rooms.objects.snapshots import inspected_kind, lasting_attributes

_DEPTH = 6
_TRAITS_MAX = 12
_TRAIT_SIZE = 3


class Fingerprint(NamedTuple):
    """The contents of one constant. A trait is the hash of one attribute or item, together with its name."""

    contents: bytes
    """The hash of the class and of all traits."""
    labels: bytes
    """The traits that hold text, enum members, classes or functions, which tend to identify a constant."""
    numbers: bytes
    """The other traits, which tend to change when a game is balanced."""
    class_name: bytes

    def similarity(self, other: Fingerprint) -> tuple[bool, int, int]:
        """Return a value that is greater the more likely it is that one is an edited version of the other."""
        return (
            self.class_name == other.class_name,
            len(_traits(self.labels) & _traits(other.labels)),
            len(_traits(self.numbers) & _traits(other.numbers)),
        )


class _Digest(NamedTuple):
    data: bytes
    is_label: bool


class Fingerprinter:
    """Hashes a batch of constants, and each object that they share only once."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._known: dict[tuple[int, int], _Digest | None] = {}
        self._alive: list[object] = []
        """Keeps the ids in `_known` unique."""

    def fingerprint(self, constant: object) -> Fingerprint:
        """Return the fingerprint of a constant's current contents."""
        traits = self._traits_of(constant, _DEPTH)
        class_name = _hash(type(constant).__name__)
        labels = [each.data[:_TRAIT_SIZE] for each in traits if each.is_label]
        numbers = [each.data[:_TRAIT_SIZE] for each in traits if not each.is_label]
        return Fingerprint(
            contents=_hash(class_name, *sorted(each.data for each in traits)),
            labels=b"".join(labels[:_TRAITS_MAX]),
            numbers=b"".join(numbers[:_TRAITS_MAX]),
            class_name=class_name[:_TRAIT_SIZE],
        )

    def _traits_of(self, value: object, depth: int) -> list[_Digest]:
        traits = []
        for name, part in self._parts(value) or ():
            if (digest := self._digest(part, depth - 1)) is not None:
                key = self._digest(name, depth - 1)
                traits.append(_Digest(_hash(key and key.data, digest.data), digest.is_label))
        return traits

    def _digest(self, value: Any, depth: int) -> _Digest | None:
        """Return None for an image or the like, and for None, so that loading an image changes nothing."""
        if value is None:
            return None
        if type(value) in ATOMS:
            return _Digest(_hash(hex(value) if type(value) is int else value), type(value) is str)
        if id(value) in self._catalog.constants:
            depth = min(depth, 1)  # an edit must not spread to every constant from which it is reachable
        if depth <= 0:
            return None
        key = id(value), depth
        if key not in self._known:
            self._alive.append(value)
            self._known[key] = self._digest_object(value, depth)
        return self._known[key]

    def _digest_object(self, value: Any, depth: int) -> _Digest | None:
        traits = self._traits_of(value, depth)
        if not traits and (type(value) in (list, tuple, dict) or self._parts(value) is None):
            return None
        data = _hash(type(value).__name__, *sorted(each.data for each in traits))
        return _Digest(data, any(each.is_label for each in traits))

    def _parts(self, value: Any) -> Iterable[tuple[Any, Any]] | None:
        """Return the contents of an object as names and values, or None if they cannot be inspected."""
        cls = type(value)
        if issubclass(cls, enum.Enum):
            return [("name", value._name_)]
        if issubclass(cls, type | types.BuiltinFunctionType):
            return [("name", value.__qualname__)]
        if cls is types.FunctionType:
            return _function_parts(value)
        if cls is functools.partial:
            return [("function", value.func), *enumerate(value.args), *value.keywords.items()]
        kind = inspected_kind(self._catalog, cls)
        if kind is None:
            return None
        parts: list[tuple[Any, Any]] = list(lasting_attributes(kind, value).items())
        with suppress(Exception):  # a constant need not be storable
            if issubclass(cls, dict):
                parts += dict.items(value)
            elif issubclass(cls, set | frozenset):
                parts += [("member", each) for each in kind.items(value)]
            else:
                parts += enumerate(kind.items(value))
        return parts


def _function_parts(function: types.FunctionType) -> list[tuple[Any, Any]]:
    parts: list[tuple[Any, Any]] = [("name", function.__name__)]
    if "<" not in function.__qualname__:
        return parts
    # The name does not identify a lambda or a closure. Under another version of Python, these count as edited.
    code = function.__code__
    parts.append(("code", code.co_code))
    parts += [("uses", each) for each in (*code.co_names, *code.co_consts)]
    parts += enumerate(function.__defaults__ or ())
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # the cell is empty
            parts.append((name, cell.cell_contents))
    return parts


def _hash(*atoms: object) -> bytes:
    return hashlib.blake2b(ascii(atoms).encode(), digest_size=6).digest()


def _traits(data: bytes) -> set[bytes]:
    size = min(len(data), _TRAITS_MAX * _TRAIT_SIZE)
    return {data[at : at + _TRAIT_SIZE] for at in range(0, size, _TRAIT_SIZE)}
