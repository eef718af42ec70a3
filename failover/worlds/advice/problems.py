"""Lists everything in a state that cannot be stored, each with its path and its remedy.

The writer keeps only one error and tracks no paths, so that it stays fast. This module then walks the state
again. It also enters the classes that are not listed yet, so that one round of edits fixes everything.
It stops at an object of another library that listing cannot fix, because the author cannot act on its insides.
"""

import enum
import inspect
import io
import re
import sys
import types
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from failover.worlds.advice.paths import item_steps
from failover.worlds.advice.suggestions import Source, Suggester, is_stateless, public_name
from failover.worlds.annotated.conversion import Converter
from failover.worlds.annotated.recent_types import SENTINEL
from failover.worlds.annotated.shapes import Mismatch, TooLarge
from failover.worlds.catalog import classes, libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.handles import HANDLES
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.modules import GameModules, classes_in, holds_no_state
from failover.worlds.constants.guard import Constants
from failover.worlds.declarations import Stored
from failover.worlds.failures import describe
from failover.worlds.format import ATOMS, INTEGER_BITS_MAX, OBJECTS_MAX, is_too_large
from failover.worlds.graph.budget import Budget

_PATH_MAX = 160
_FURTHER_VALUES_MAX = 100_000
"""How many more values are visited after the first problem. An unlisted class can hide a state of any size."""
_FURTHER_ITEMS_MAX = 10_000
"""How many of those can be the items of one container."""
_TEXT = Converter(str, "")


@dataclass(frozen=True)
class _Place:
    path: str
    owner: Kind | None = None
    """The closest object on the path that has attributes."""
    attribute: str = ""
    container: type | None = None
    """The class of that attribute's value, if it is a plain list, dict or set."""

    def inside(self, step: str, owner: Kind | None = None, attribute: str = "") -> _Place:
        path = self.path + step
        if len(path) > _PATH_MAX:
            path = f"{path[: _PATH_MAX // 3]} ... {path[-_PATH_MAX // 2 :]}"
        return _Place(path, owner or self.owner, attribute or self.attribute, self.container)


class Survey:
    """Walks a state, and collects its problems. One that occurs in many objects is reported once.

    Args:
        roots: The state and the stored variables, by name.
        is_brief: Whether the walk is limited from the start, and not only after the first problem.
    """

    def __init__(
        self, catalog: Catalog, constants: Constants, roots: dict[str, object], *, is_brief: bool = False
    ) -> None:
        self._is_brief = is_brief
        self._catalog = catalog
        self._constants = constants
        self._roots = roots
        self._home = catalog.home
        """A module cannot list itself, so the advice names this one's classes."""
        self._available = Catalog(()).codecs
        """The built-in codecs, including those whose modules were imported too late."""
        self._kinds = HANDLES | catalog.kinds
        self._suggest = Suggester(catalog.home)
        self._own_packages = {self._home.partition(".")[0], libraries.package_of(type(roots["state"]))}
        self._candidates: dict[type, Kind | None] = {}
        self._library_bases: dict[type, type | None] = {}
        self._library_attributes = cache(classes.declared_attributes)
        self._listable: dict[int, object] = {}
        """The objects of libraries, and their parts, that are known to need only more entries."""
        self._opaque: set[type] = set()
        self._imports: set[str] = set()
        self._unlisted_classes: set[type] = set()
        self._needs_edits = False
        self._problems: dict[str, Mismatch] = {}
        self.entries: dict[str, None] = {}
        """The source code of what must be added to `state_types`, in order."""
        self._valid_strings: set[str] = set()
        self._budget = Budget()
        self._values_left = _FURTHER_VALUES_MAX
        queue = deque((root, _Place(name)) for name, root in roots.items())
        seen: dict[int, object] = {}
        while queue and len(seen) <= OBJECTS_MAX:
            value, place = queue.popleft()
            if type(value) in ATOMS:
                self._check_atom(value, place)
            elif id(value) not in seen:
                seen[id(value)] = value
                parts = list(self._visit(value, place))
                queue += parts
                if self._problems or self._is_brief:
                    self._values_left -= len(parts)
                if type(value) not in self._kinds or type(value) in self._opaque:
                    del seen[id(value)]  # each attribute that holds it needs its own remedy

    @property
    def problems(self) -> list[Mismatch]:
        """The problems, starting with those closest to the root."""
        return list(self._problems.values())

    def summary(self, declaration: str) -> str:
        """Return the line that follows the problems. It ends with the entries, so that they are easy to copy."""
        sentences = []
        later = self._other_modules()
        if later:
            names = ", ".join(each.text for each in later)
            sentences.append(f"Also list {names}, unless the state will never hold their classes.")
        if imports := self._imports.union(*(each.imports for each in later)):
            statements = ", ".join(f"`{each}`" for each in sorted(imports))
            sentences.append(f"That needs {statements}.")
        if (len(self._problems) > 1 or later) and self.entries:
            entries = [*self.entries, *(each.text for each in later)]
            if self._needs_edits:
                sentences.append("These entries fix only some of the problems.")
            sentences.append(f"The suggested entries for {declaration}: {', '.join(entries)}")
        return " ".join(sentences)

    def _other_modules(self) -> list[Source]:
        """Return the game's unlisted modules, whose classes may enter the state later, as a bullet does."""
        catalog = self._catalog
        own = [each for each in self._unlisted_classes if not self._is_foreign(each)]
        own = [each for each in own if not holds_no_state(each.__module__)]
        if not own:
            return []
        found = []
        modules = GameModules([sys.modules.get(self._home), *catalog.namespaces, *own]).own
        for name, module in sorted(modules.items()):
            has_the_rules = name == "__main__" or f"{self._home}.".startswith(f"{name}.")
            if not has_the_rules and name not in self.entries and any(map(self._may_be_state, classes_in(module))):
                found.append(self._suggest.module(name))
        return found

    def _may_be_state(self, cls: type) -> bool:
        if cls in self._catalog.namespaces or issubclass(cls, (BaseException, *self._catalog.excluded)):
            return False
        if self._is_foreign(cls) or libraries.is_system_resource(cls):
            return False
        return issubclass(cls, enum.Enum) or self._candidate(cls) is not None

    def _report(self, place: _Place, problem: str, entry: Source | None = None, *, cause: str = "") -> None:
        if entry:
            cause = entry.text.partition(", rebuild=")[0].removesuffix(")")  # one entry for each attribute
            if cause not in self._problems:
                self.entries[entry.text] = None
            self._imports.update(entry.imports)
        else:
            self._needs_edits = True
        cause = cause or f"{problem} {place.owner and place.owner.name} {place.attribute}"
        self._problems.setdefault(cause, Mismatch(problem, place.path))

    def _leave_out(self, place: _Place, cls: type) -> tuple[Source, str]:
        """Return the entry that leaves a place out of the state, and the advice to add it."""
        assert place.owner is not None
        is_whole = place.path.endswith(f".{place.attribute}")
        rebuilt_as = None
        if is_whole and is_stateless(cls):
            rebuilt_as = cls
        elif libraries.is_system_resource(cls):
            rebuilt_as = place.container  # the next host adds its own connections, which None would fail
        entry = self._suggest.transient(place.owner, place.attribute, rebuilt_as)
        self._imports.update(entry.imports)
        advice = f"if it is not state, add {entry.text} to state_types"
        if rebuilt_as is cls:
            return entry, advice
        if rebuilt_as is not None:
            return entry, f"{advice} (all of {place.attribute} becomes empty)"
        subject = "it" if is_whole else f"all of {place.attribute}"
        result = "None" if place.owner.needs_placeholder(place.attribute) else "the class's default"
        return entry, f"{advice} ({subject} becomes {result} unless you pass rebuild=...)"

    def _leave_out_variable(self, declared: Stored, name: str) -> tuple[Source | None, str]:
        """Like `_leave_out`. A variable that `stored` names explicitly is stored even if it is transient."""
        entry = None
        if not declared.names:
            entry = self._suggest.transient_variable(declared.owner, name)
            self._imports.update(entry.imports)
            edit = f"add {entry.text} to state_types"
        elif len(declared.names) == 1:  # without any name, the entry would store everything
            edit = f"remove {self._suggest.stored(declared.owner, name).text} from state_types"
        else:
            edit = f'remove "{name}" from its stored(...) entry'
        return entry, f"if it is not state, {edit} (each computer then keeps its own {name})"

    def _variable_at(self, place: _Place) -> tuple[Stored, str] | None:
        """Return the entry and the name of the stored variable in which a path starts, if it does."""
        for key in self._roots:
            if key != "state" and re.match(rf"{re.escape(key)}\b", place.path):
                prefix, _, name = key.rpartition(".")
                for declared in sorted(self._catalog.stored, key=lambda each: not each.names):
                    owner = classes.module_name(declared.owner.__name__)
                    is_owner = f".{prefix}".endswith(f".{owner}")
                    if is_owner and (name in declared.names or not declared.names):
                        return declared, name
        return None

    def _check_atom(self, value: Any, place: _Place) -> None:
        if type(value) is int and is_too_large(value):
            self._report(place, f"has more than {INTEGER_BITS_MAX:,} bits; store it as bytes")
        elif type(value) is str and not value.isascii() and value not in self._valid_strings:
            if self._catalog.on_invalid_text:
                return
            try:
                _TEXT.dump(value)
                self._valid_strings.add(value)
            except Mismatch as error:
                self._report(place, error.problem)

    def _visit(self, value: Any, place: _Place) -> Iterator[tuple[Any, _Place]]:
        cls = type(value)
        if id(value) in self._catalog.constants:
            try:
                self._constants.check(value)
            except Mismatch as error:
                self._report(place, error.problem)
        elif base := self._opaque_base(value):
            self._opaque.add(cls)
            self._foreign(cls, base, place)
        elif cls in self._kinds:
            yield from self._parts(self._kinds[cls], value, place)
        elif issubclass(cls, type):
            self._unlisted(value, place, f"is the class {value.__name__}")
        elif issubclass(cls, enum.Enum):
            self._unlisted(cls, place, f"is a {cls.__name__}")
        elif inspect.isroutine(value) and hasattr(value, "__qualname__"):
            self._function(value, place)
        elif cls in (object, *SENTINEL):
            self._report(place, 'is an unnamed sentinel; add its module, or {"NAME": sentinel}, to state_types')
        elif kind := self._new_kind(cls, place):
            yield from self._parts(kind, value, place)

    def _is_foreign(self, cls: type) -> bool:
        """Return whether a class belongs to a library. The game's model can be an installed package too."""
        package = libraries.package_of(cls)
        if cls in self._catalog.codecs or cls in HANDLES or cls.__module__ == "pygame.sprite":
            return False
        if package in libraries.TOOLKITS:
            return not cls.__module__.startswith("pygame.examples.")
        if cls in self._catalog.kinds or package in ("builtins", "abc", "typing", "collections"):
            return False
        is_own = package in self._own_packages or sys.modules.get(package) in self._catalog.namespaces
        return libraries.is_infrastructure(cls) or (libraries.is_installed(package) and not is_own)

    def _candidate(self, cls: type) -> Kind | None:
        """Return how a class is stored once it is listed, or None if listing it would not help."""
        if cls not in self._candidates:
            kind = self._kinds.get(cls)
            if kind is None and not libraries.is_infrastructure(cls):
                with suppress(Mismatch):
                    kind = self._catalog.new_kind(cls)
            self._candidates[cls] = kind
        return self._candidates[cls]

    def _opaque_base(self, value: Any) -> type | None:
        """Return the library's class that keeps an object from being stored by its attributes, if any."""
        cls = type(value)
        if cls not in self._library_bases:
            self._library_bases[cls] = next(filter(self._is_foreign, cls.__mro__), None)
        base = self._library_bases[cls]
        if base is None or cls in self._catalog.codecs or cls in HANDLES:
            return None
        kind = self._candidate(cls)
        if kind is None:
            return base if libraries.needs_opengl(cls) else None
        if cls in self._opaque or (libraries.needs_opengl(cls) and cls not in self._kinds):
            return base
        package = libraries.package_of(base)
        parts = [value]
        # A subclass's own attributes get their own advice.
        if base is not cls and package not in libraries.TOOLKITS:
            inherited = self._library_attributes(base)
            parts = [item for name, item in kind.stored_attributes(value).items() if name in inherited]
        return None if self._can_list(parts, cls, package) else base

    def _can_list(self, parts: list[Any], owner: type, package: str) -> bool:
        """Return whether listing classes and functions is enough for what a package keeps in these values."""
        seen: dict[int, object] = {}
        queue = list(parts)
        for value in queue:
            cls = type(value)
            if cls in ATOMS or id(value) in seen or id(value) in self._listable:
                continue
            seen[id(value)] = value
            if (
                id(value) in self._catalog.constants
                or issubclass(cls, type | enum.Enum)
                or cls in (object, *SENTINEL)
            ):
                continue
            if inspect.isroutine(value) and _has_global_name(value):
                continue
            kind = self._candidate(cls)
            if kind is None:
                return False
            is_container = kind.codec is not None and not kind.codec.is_custom
            if not (cls is owner or is_container or libraries.package_of(cls) == package):
                del seen[id(value)]  # it gets its own advice
                continue
            attributes = _stored_attributes(kind, value)
            if any(map(kind.hides_method, attributes)):
                return False
            queue += attributes.values()
            if is_container:
                with suppress(Exception):  # `_parts` reports this
                    queue += kind.items(value)
        self._listable |= seen
        return True

    def _foreign(self, cls: type, base: type, place: _Place) -> None:
        what = f"is a {cls.__name__}"
        package = libraries.package_of(base)
        if libraries.needs_opengl(cls):
            self._report(place, f"{what}, which {libraries.OPENGL_ADVICE}", cause="OpenGL")
        elif libraries.is_physics_object(cls):
            problem = f"{what}, whose contents pymunk keeps in native memory"
            self._report(place, f"{problem}; {libraries.PYMUNK_ADVICE}", cause="physics")
        elif libraries.is_network_graph(cls):
            entry = self._suggest.graph_adapter(cls)
            self._report(place, f"{what} from networkx; add {entry.text} to state_types", entry)
        elif base is not cls:
            problem = f"{what}, whose base class {self._suggest.name(base).text} cannot be stored"
            self._unsupported(cls, place, problem, ", or keep its data in a class without that base")
        else:
            alternative = f"; if {package} is your game's model, list it instead"
            if package in libraries.TOOLKITS:
                alternative = ""
            self._unsupported(cls, place, f"{what} from {package}, which cannot be stored as it is", alternative)

    def _new_kind(self, cls: type, place: _Place) -> Kind | None:
        try:
            kind = self._catalog.new_kind(cls)
        except Mismatch as error:
            self._unsupported(cls, place, f"is a {cls.__name__}, which {error.problem}")
            return None
        if libraries.is_infrastructure(cls):
            self._unsupported(cls, place, f"is a {cls.__name__}, which cannot be stored")
            return None
        self._unlisted(cls, place, f"is a {cls.__name__}")
        self._kinds[cls] = kind
        return kind

    def _unlisted(self, cls: type, place: _Place, what: str) -> None:
        self._unlisted_classes.add(cls)
        entry = self._listing(cls)
        self._report(place, f"{what}, which is not listed; add {entry.text} to state_types", entry)

    def _listing(self, cls: type) -> Source:
        """Return the entry that lists a class, if possible with the related ones that later moves may need."""
        module = cls.__module__
        package = libraries.package_of(cls)
        listed = self._catalog.namespaces
        is_own = module in (self._home, "__main__", "types") or "<locals>" in cls.__qualname__
        if is_own or libraries.is_infrastructure(cls) or sys.modules.get(module) in listed:
            return self._suggest.name(cls)
        if package in libraries.TOOLKITS:
            return self._suggest.module(module) if module == "pygame.sprite" else self._suggest.name(cls)
        has_the_rules = package == self._home.partition(".")[0]
        if libraries.is_installed(package) and not has_the_rules and sys.modules.get(package) not in listed:
            return self._suggest.module(package)
        return self._suggest.module(module)

    def _function(self, function: Any, place: _Place) -> None:
        if _has_global_name(function):
            entry = self._suggest.name(function)
            self._report(
                place, f"is a function, which must be listed by itself; add {entry.text} to state_types", entry
            )
            return
        remedy = 'use a named function and list that, or list the table that holds it, as in {"FX": model.FX}'
        if place.path.endswith(".default_factory"):
            remedy = "set default_factory to int, list, or a function that is listed in state_types"
        elif place.owner is not None:
            _, advice = self._leave_out(place, type(function))
            remedy += f", or {advice}"
        self._report(place, f"is the function {function.__qualname__}, which has no global name; {remedy}")

    def _unsupported(self, cls: type, place: _Place, problem: str, alternative: str = "") -> None:
        if cls in self._available and cls not in self._catalog.codecs:
            package = cls.__module__.partition(".")[0]
            self._report(place, f"is a {cls.__name__}; import {package} before the game opens")
            return
        remedy = f"add adapter({self._suggest.name(cls).text}, dump=..., load=...)"
        is_iterator = hasattr(cls, "__next__") and not issubclass(cls, io.IOBase)
        if is_iterator:
            remedy = "keep its position in a list or a number"
        elif libraries.is_system_resource(cls):
            remedy = "keep it outside the state, and store a player's id or a name in its place"
        elif public_name(cls) is None:
            remedy = "replace it with plain data"
        entry = None
        if place.owner is not None:
            entry, advice = self._leave_out(place, cls)
            remedy = f"{advice}, or else {remedy}"
        elif variable := self._variable_at(place):
            entry, advice = self._leave_out_variable(*variable)
            remedy = f"{advice}, or else {remedy}"
        is_likely_state = is_iterator or "__call__" in dir(cls)
        self._report(place, f"{problem}; {remedy}{alternative}", None if is_likely_state else entry)

    def _parts(self, kind: Kind, value: Any, place: _Place) -> Iterator[tuple[Any, _Place]]:
        if self._values_left <= 0:
            return
        for name, item in _stored_attributes(kind, value).items():
            inner = place.inside(f".{name}", kind, name)
            inner = replace(inner, container=type(item) if type(item) in (list, dict, set) else None)
            if libraries.is_sprite_group(kind.cls) and type(item) in (dict, list) and "sprite" in name:
                inner = place.inside(f".{name}")  # a group does not work without its members
            if kind.hides_method(name):
                problem = f"hides a method of {kind.cls.__name__}, or has a name that Python reserves"
                _, advice = self._leave_out(inner, type(item))
                self._report(inner, f"{problem}; rename it, or {advice}")
            else:
                yield item, inner
        try:
            items = self._budget.take_items(kind, value)
        except TooLarge as error:
            self._report(_Place("state"), error.problem)
            self._values_left = 0
        except Mismatch as error:
            self._unsupported(kind.cls, place, error.problem)
        except Exception as error:
            self._report(
                place, f"cannot be stored, because dumping a {kind.cls.__name__} raised {describe(error)}"
            )
        else:
            if set(map(type, items)) == {int} and max(map(int.bit_length, items)) <= INTEGER_BITS_MAX:
                return
            if self._problems or self._is_brief:  # a dict's items must stay in pairs
                items = items[: _FURTHER_ITEMS_MAX + len(items) % 2]
            for item, step in zip(items, item_steps(kind, items), strict=True):
                yield item, place.inside(step)


def _stored_attributes(kind: Kind, value: Any) -> dict[str, Any]:
    return {name: item for name, item in kind.stored_attributes(value).items() if isinstance(name, str)}


def _has_global_name(function: Any) -> bool:
    is_bound = not isinstance(getattr(function, "__self__", None), types.ModuleType | None)
    return "<" not in getattr(function, "__qualname__", "<") and not is_bound
