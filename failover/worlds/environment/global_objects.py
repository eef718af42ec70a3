"""Finds the objects that a state shares with the game's globals, and that it would not share after loading.

After `state.deck = FULL_DECK`, dealing a card would change the global, on this host only. A `WorkingCopy`
therefore continues with a copy of such a state.
"""

from collections.abc import Iterable
from typing import Any, NamedTuple

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.kinds import Kind
from failover.worlds.catalog.namespaces import label_of, namespaces_in, watched_variables
from failover.worlds.catalog.snapshots import IMMUTABLE, Snapshot
from failover.worlds.notices import Notices

_VALUES_MAX = 2_000
"""How much of each variable is searched. Every room pays for this when it opens."""
_SEPARATE_WARNINGS_MAX = 3
_IMMUTABLE_MODULES = ("datetime", "decimal", "fractions", "logging", "pathlib", "uuid")


class _Global(NamedTuple):
    """A mutable object, and the variable from which it is reachable."""

    value: Any
    namespace: Any
    name: str
    root: Any
    """The variable's value."""
    has_identity: bool
    """Whether no copy equals it, and it is the root or one of its entries, so that it could become a constant."""


class GlobalObjects:
    """The mutable objects that the game's modules held when its first room opened, other than constants."""

    def __init__(self, catalog: Catalog, notices: Notices) -> None:
        self._catalog = catalog
        self._notices = notices
        self._objects: dict[int, _Global] = {}
        self._listed: set[int] = set()
        """The objects that are reachable from a listed module or class."""
        self._reported: set[int] = set()
        own = catalog.find_modules().own
        for namespace in dict.fromkeys([*catalog.namespaces, *namespaces_in(own)]):
            for name, root in watched_variables(catalog, namespace).items():
                self._add(namespace, name, root)

    def instances(self) -> list[object]:
        """Return the objects that have the same class as a constant."""
        kinds = {type(each) for each in self._catalog.named.values()}.intersection(self._catalog.namespaces)
        return [each.value for each in self._objects.values() if type(each.value) in kinds]

    def check(self, objects: dict[int, Any], reassigned: Iterable[object] = ()) -> bool:
        """Return whether the host must reload a state with these objects, so that it cannot change a global.

        Warns about the objects whose copies will not equal them, except for the `reassigned` globals.
        """
        self._reported |= self._objects.keys() & map(id, reassigned)
        shared = [self._objects[key] for key in self._objects.keys() & objects.keys()]
        kept_roots = set()
        for each in shared:
            if not each.has_identity:
                continue
            is_listed = id(each.value) in self._listed
            if each.value is each.root or not is_listed:
                self._warn(each)
            if not is_listed:  # a copy would make `KEY in bag` false, although it works until the next reload
                kept_roots.add(id(each.root))
        return any(id(each.root) not in kept_roots for each in shared)

    def _add(self, namespace: Any, name: str, root: Any) -> None:
        parts = Snapshot(self._catalog, root, _VALUES_MAX).parts
        nameable = {id(root), *map(id, parts[0].items)} if parts else set()
        for part in parts:
            key = id(part.value)
            if key in self._catalog.constants or _is_immutable(part.kind):
                continue
            is_adapted = part.kind.codec_name == "adapter"  # its `load` may return this very object
            if is_adapted and namespace not in self._catalog.namespaces:
                continue
            known = self._objects.get(key)
            is_defined_here = namespace.__name__ == part.kind.cls.__module__
            if known is None or (part.value is root and (is_defined_here or known.value is not known.root)):
                has_identity = key in nameable and not is_adapted and self._equals_only_itself(part.kind.cls)
                self._objects[key] = _Global(part.value, namespace, name, root, has_identity)
            if namespace in self._catalog.namespaces:
                self._listed.add(key)

    def _equals_only_itself(self, cls: type) -> bool:
        return cls in self._catalog.namespaces and classes.class_attribute(cls, "__eq__") is object.__eq__

    def _warn(self, found: _Global) -> None:
        if id(found.root) in self._reported:
            return
        self._reported.add(id(found.root))
        *_, base = (each for each in type(found.value).__mro__ if each in self._catalog.namespaces)
        siblings = [each for each in list(vars(found.namespace).values()) if issubclass(type(each), base)]
        unnamed = {id(each) for each in siblings} - self._catalog.constants.keys()
        if found.value is found.root and len(unnamed) > _SEPARATE_WARNINGS_MAX:
            self._reported |= unnamed
            self._warn_of_all(found, base)
        else:
            self._warn_of_one(found)

    def _warn_of_all(self, found: _Global, base: type) -> None:
        entry = Suggester(self._catalog.home).instances(found.namespace, base)
        self._notices.warn(
            f"the state holds globals such as {label_of(found.namespace, found.name)}, which are stored as "
            "copies, so `is`, `==` and `in` will not recognize them after loading; if they never change, add "
            f"{entry.text} to state_types{entry.imports_note()}"
        )

    def _warn_of_one(self, found: _Global) -> None:
        home = self._catalog.home
        label = label_of(found.namespace, found.name)
        entry = Suggester(home).stored(found.namespace, found.name)
        what = label if found.value is found.root else f"an entry of {label}"
        self._notices.warn(
            f"the state holds {what}, which is stored as a copy, so `is`, `==` and `in` will not recognize it "
            f'after loading; if it never changes, add {{"{found.name}": {label.removeprefix(f"{home}.")}}} to '
            f"state_types, or else {entry.text}{entry.imports_note()}"
        )


def _is_immutable(kind: Kind) -> bool:
    """Return whether a class is a built-in value such as `Decimal` or `Path`, which is safe to share."""
    if kind.base in IMMUTABLE or kind.codec_name == "view":
        return True
    return kind.cls in (range, complex) or kind.cls.__module__ in _IMMUTABLE_MODULES
