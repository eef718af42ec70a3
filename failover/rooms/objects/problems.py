"""Lists everything in a state that cannot be stored, each with its path and its remedy.

The writer stops at the first problem and tracks no paths, so that it stays fast. This module then walks the state
again. It also enters the classes that are not listed yet, so that one round of edits fixes everything.
"""

from __future__ import annotations

import enum
import inspect
import sys
import types
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from failover.rooms.failures import describe
from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.classes import source_name
from failover.rooms.objects.encoding import ATOMS, INTEGER_BITS_MAX, OBJECTS_MAX, is_too_large
from failover.rooms.objects.kinds import Kind
from failover.rooms.objects.outside import Constants
from failover.rooms.values.conversion import Converter
from failover.rooms.values.shapes import Mismatch

_PATH_MAX = 160
_TEXT = Converter(str, "")


@dataclass(frozen=True)
class _Place:
    path: str
    owner: Kind | None = None
    """The closest object on the path that has attributes."""
    attribute: str = ""

    def inside(self, step: str, owner: Kind | None = None, attribute: str = "") -> _Place:
        path = self.path + step
        if len(path) > _PATH_MAX:
            path = f"{path[: _PATH_MAX // 3]} ... {path[-_PATH_MAX // 2 :]}"
        return _Place(path, owner or self.owner, attribute or self.attribute)

    def transient(self) -> str | None:
        """Return the entry that would leave this place out of the state."""
        if self.owner is None:
            return None
        public_name = self.attribute.rpartition("__")[2].lstrip("_")
        name = public_name if self.attribute in self.owner.spellings(public_name) else self.attribute
        return f'transient({source_name(self.owner.cls)}, "{name}")'


class Survey:
    """Walks a state, and collects its problems. One that occurs in many objects is reported once.

    Args:
        home: The name of the module that defines the game. It cannot list itself, so its classes are named.
    """

    def __init__(self, catalog: Catalog, constants: Constants, home: str, state: object) -> None:
        self._catalog = catalog
        self._constants = constants
        self._home = home
        self._available = Catalog(()).codecs
        """The built-in codecs, including those whose modules were imported too late."""
        self._kinds = dict(catalog.kinds)
        self._problems: dict[str, Mismatch] = {}
        self.entries: dict[str, None] = {}
        """The source code of what must be added to `state_types`, in order."""
        queue = deque([(state, _Place("state"))])
        seen: dict[int, object] = {}
        while queue and len(seen) <= OBJECTS_MAX:
            value, place = queue.popleft()
            if type(value) in ATOMS:
                self._check_atom(value, place)
            elif id(value) not in seen:
                seen[id(value)] = value
                queue.extend(self._visit(value, place))
                if type(value) not in self._kinds:
                    del seen[id(value)]  # each attribute that holds it needs its own remedy

    @property
    def problems(self) -> list[Mismatch]:
        """The problems, starting with those closest to the root."""
        return list(self._problems.values())

    def _report(self, place: _Place, problem: str, entry: str | None = None) -> None:
        problem = problem.replace(f"({self._home}.", "(")
        key = problem if entry else f"{problem} {place.transient()}"
        self._problems.setdefault(key, Mismatch(problem, place.path))
        if entry:
            self.entries[entry.replace(f"({self._home}.", "(")] = None

    def _check_atom(self, value: Any, place: _Place) -> None:
        if type(value) is int and is_too_large(value):
            self._report(place, f"has more than {INTEGER_BITS_MAX:,} bits; store it as bytes")
        elif type(value) is str:
            try:
                _TEXT.dump(value)
            except Mismatch as error:
                self._report(place, error.problem)

    def _visit(self, value: Any, place: _Place) -> Iterator[tuple[Any, _Place]]:
        cls = type(value)
        if id(value) in self._catalog.constants:
            try:
                self._constants.check(value)
            except Mismatch as error:
                self._report(place, error.problem)
        elif cls in self._kinds:
            yield from self._parts(self._kinds[cls], value, place)
        elif issubclass(cls, type):
            self._unlisted(value, place, f"is the class {value.__name__}")
        elif issubclass(cls, enum.Enum):
            self._unlisted(cls, place, f"is a {cls.__name__}")
        elif inspect.isroutine(value) and hasattr(value, "__qualname__"):
            self._function(value, place)
        elif cls is object:
            self._report(place, 'is an unnamed sentinel; add its module, or {"NAME": sentinel}, to state_types')
        elif kind := self._new_kind(cls, place):
            yield from self._parts(kind, value, place)

    def _new_kind(self, cls: type, place: _Place) -> Kind | None:
        try:
            kind = self._catalog.new_kind(cls)
        except Mismatch as error:
            self._unsupported(cls, place, f"is a {cls.__name__}, which {error.problem}")
            return None
        if _is_infrastructure(cls):
            self._unsupported(cls, place, f"is a {cls.__name__}, which cannot be stored")
            return None
        self._unlisted(cls, place, f"is a {cls.__name__}")
        self._kinds[cls] = kind
        return kind

    def _unlisted(self, cls: type, place: _Place, what: str) -> None:
        module = sys.modules.get(cls.__module__)
        entry = cls.__module__
        is_own = cls.__module__ in (self._home, "__main__", "types") or "<locals>" in cls.__qualname__
        if is_own or _is_infrastructure(cls) or module in self._catalog.namespaces:
            entry = source_name(cls).removeprefix(f"{self._home}.")
        self._report(place, f"{what}, which is not listed; add {entry} to state_types", entry)

    def _function(self, function: Any, place: _Place) -> None:
        is_bound = not isinstance(getattr(function, "__self__", None), types.ModuleType | None)
        if "<" not in function.__qualname__ and not is_bound:
            entry = source_name(function).removeprefix(f"{self._home}.")
            self._report(
                place, f"is a function, which must be listed by itself; add {entry} to state_types", entry
            )
            return
        remedy = 'use a named function and list that, or list the table that holds it, as in {"FX": model.FX}'
        if place.path.endswith(".default_factory"):
            remedy = "set default_factory to int, list, or a function that is listed in state_types"
        elif transient := place.transient():
            remedy += f", or if it is not state, add {transient} to state_types"
        self._report(place, f"is the function {function.__qualname__}, which has no global name; {remedy}")

    def _unsupported(self, cls: type, place: _Place, problem: str) -> None:
        if cls in self._available and cls not in self._catalog.codecs:
            package = cls.__module__.partition(".")[0]
            self._report(place, f"is a {cls.__name__}; import {package} before the room opens")
            return
        remedy = f"add adapter({source_name(cls)}, dump=..., load=...)"
        if hasattr(cls, "__next__"):
            remedy = "keep its position in a list or a number"
        elif getattr(sys.modules.get(cls.__module__), cls.__name__, None) is not cls:
            remedy = "replace it with plain data"
        if entry := place.transient():
            remedy = f"if it is not state, add {entry} to state_types, or else {remedy}"
        is_likely_state = hasattr(cls, "__next__") or "__call__" in dir(cls)
        self._report(place, f"{problem}; {remedy}", None if is_likely_state else entry)

    def _parts(self, kind: Kind, value: Any, place: _Place) -> Iterator[tuple[Any, _Place]]:
        for name, item in kind.attributes(value).items():
            if not isinstance(name, str) or kind.is_transient(name):
                continue
            inner = place.inside(f".{name}", kind, name)
            if kind.hides_method(name):
                problem = f"hides a method of {kind.cls.__name__}, or has a name that Python reserves"
                self._report(inner, f"{problem}; rename it, or add {inner.transient()} to state_types")
            else:
                yield item, inner
        try:
            items = kind.items(value)
        except Mismatch as error:
            self._unsupported(kind.cls, place, error.problem)
        except Exception as error:
            self._report(
                place, f"cannot be stored, because dumping a {kind.cls.__name__} raised {describe(error)}"
            )
        else:
            for item, step in zip(items, _steps(kind, items), strict=True):
                yield item, place.inside(step)


def _is_infrastructure(cls: type) -> bool:
    """Return whether a class is from this library or the standard one, such as a thread or a logger."""
    package = cls.__module__.partition(".")[0]
    return package == "failover" or (package in sys.stdlib_module_names and package != "types")


def _steps(kind: Kind, items: Sequence[Any]) -> list[str]:
    """Return the last step of the path to each item."""
    if kind.cls is types.MethodType:
        return [".__func__", ".__self__"]
    if kind.codec is None or kind.codec.is_custom or not issubclass(kind.base, list | tuple | deque | dict):
        return [".<item>"] * len(items)
    if kind.base is deque:
        return [".maxlen", *(f"[{at}]" for at in range(len(items) - 1))]
    if kind.codec.keys is None:
        return [f"[{at}]" for at in range(len(items))]
    steps = [".default_factory"] * kind.codec.keys.start
    for key in items[kind.codec.keys]:
        is_short = type(key) in ATOMS and not (type(key) is int and key.bit_length() > 64)
        steps += [".<key>", f"[{key!r:.40}]" if is_short else f"[<{type(key).__name__}>]"]
    return steps
