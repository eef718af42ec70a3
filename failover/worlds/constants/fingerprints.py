"""Hashes the contents of constants, with the same result in every process. Saved rooms contain these hashes."""

import enum
import functools
import hashlib
import re
import types
from collections import Counter, defaultdict
from collections.abc import Iterable
from contextlib import suppress
from pathlib import PurePath
from typing import Any, NamedTuple

from failover.worlds.annotated.recent_types import FROZEN_DICT, SENTINEL
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.snapshots import inspected_kind, lasting_attributes
from failover.worlds.format import ATOMS

_NAMED = (enum.Enum, type, types.FunctionType, types.BuiltinFunctionType)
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

    @property
    def family(self) -> bytes:
        """Equal for the constants that differ only in their numbers."""
        return _hash(self.class_name, *sorted(_traits(self.labels)))

    @property
    def traits(self) -> set[bytes]:
        """Both kinds of traits."""
        return _traits(self.labels) | _traits(self.numbers)

    @property
    def ordered_contents(self) -> bytes:
        """Like `contents`, but for a function also the order of its names and numbers, which its bytecode uses."""
        if self.class_name == _hash("function")[:_TRAIT_SIZE]:
            return self.contents + self.labels + self.numbers
        return self.contents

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
    """Hashes a batch of constants, and each object that they share only once.

    Args:
        follows_constants: Whether to include the constants that one refers to. Their own references are left out,
            so that an edit does not spread to every constant from which it is reachable.
    """

    def __init__(self, catalog: Catalog, *, follows_constants: bool = True) -> None:
        self._catalog = catalog
        self._inner = Fingerprinter(catalog, follows_constants=False) if follows_constants else None
        self._references: dict[type, dict[int, _Digest]] = {}
        files = [vars(each).get("__file__") for each in catalog.namespaces]
        folders = {folder.as_posix() for file in files if file for folder in PurePath(file).parents[:-1]}
        self._folders = sorted(folders, key=len, reverse=True)
        self._known: dict[tuple[int, int], _Digest | None] = {}
        self._alive: list[object] = []
        """Keeps the ids in `_known` unique."""

    def fingerprint(self, constant: object) -> Fingerprint:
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
        if value is None or (issubclass(type(value), SENTINEL) and id(value) in self._catalog.unhashed):
            return None
        if type(value) is str:
            return _Digest(_hash(self._without_folder(value)), is_label=True)
        if type(value) in ATOMS:
            return _Digest(_hash(hex(value) if type(value) is int else value), is_label=False)
        if id(value) in self._catalog.constants and not issubclass(type(value), _NAMED):
            return self._digest_reference(value)
        if depth <= 0:
            return None
        key = id(value), depth
        if key not in self._known:
            self._alive.append(value)
            self._known[key] = self._digest_object(value, depth)
        return self._known[key]

    def _without_folder(self, text: str) -> str:
        """Make the path of a game's file independent of where the game is installed."""
        path = text.replace("\\", "/")
        if "/" in path:
            for folder in self._folders:
                if path.startswith(f"{folder}/"):
                    return path.removeprefix(folder)
        return path

    def _digest_reference(self, constant: object) -> _Digest | None:
        if self._inner is None:
            return None
        cls = type(constant)
        if cls not in self._references:
            self._references[cls] = self._inner._identify_constants(cls)
        return self._references[cls][id(constant)]

    def _identify_constants(self, cls: type) -> dict[int, _Digest]:
        """Identify each constant of a class by its labels, or else its names, or else all of its contents."""
        names = defaultdict(set)
        fingerprints = {}
        for name, value in self._catalog.named.items():
            if type(value) is cls:
                fingerprints[id(value)] = self.fingerprint(value)
                if not is_numbered(name):
                    names[id(value)].add(name.partition(":")[2])
        family_sizes = Counter(each.family for each in fingerprints.values())
        digests = {}
        for key, fingerprint in fingerprints.items():
            if fingerprint.labels and family_sizes[fingerprint.family] == 1:
                digests[key] = _Digest(fingerprint.family, is_label=True)
            elif names[key]:
                digests[key] = _Digest(_hash(*sorted(names[key])), is_label=True)
            else:
                digests[key] = _Digest(fingerprint.contents, is_label=False)
        return digests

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
            elif issubclass(cls, FROZEN_DICT):
                parts += FROZEN_DICT[0].items(value)
            elif issubclass(cls, set | frozenset):
                parts += [("member", each) for each in kind.items(value)]
            else:
                parts += enumerate(kind.items(value))
        return parts


def is_numbered(name: str) -> bool:
    """Return whether a stored name ends with an index, or with a key that may be one."""
    return re.search(r"\[\d+\]$", name) is not None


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
