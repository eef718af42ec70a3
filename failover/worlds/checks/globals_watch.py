"""Notices when the rules change a global variable or a class attribute, which the next host lacks.

In a test, a change to the game's data in a listed module or class is an error: the author has declared that to be
the model, and can exempt a cache with `transient`. Any other change is a warning, because it may be a library's
bookkeeping, a test's own record, or a cache in a game that has no `state_types` in which to declare it.
"""

import enum
import sys
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from failover import UsageError
from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.libraries import is_random_source
from failover.worlds.catalog.modules import GameModules
from failover.worlds.catalog.namespaces import all_variables, label_of, namespaces_in, watched_variables
from failover.worlds.catalog.snapshots import START_VALUES, Snapshot, is_unknown_container
from failover.worlds.checks.game_code import Code
from failover.worlds.format import ATOMS
from failover.worlds.notices import Notices

_TEST_EDITS_MAX = 20
"""A variable that has changed this often between calls belongs to the test, so only its start is compared."""


@dataclass
class _Variable:
    whole: Snapshot
    start: Snapshot | None
    """For a storable variable of a listed module or class, its first values, without any unlisted object."""
    edits: int = 0


class Change(NamedTuple):
    """A variable that has changed, with its new contents."""

    namespace: Any
    name: str
    contents: Snapshot
    is_error: bool

    def is_used_by(self, functions: Iterable[Code]) -> bool:
        """Return whether any of these functions could have made the change."""
        for code in functions:
            if code.mentions(self.namespace, self.name):
                return True
            if self.contents.can_change and code.uses_object(self.contents.root):
                return True
        return False


class _Namespace:
    """The last known contents of the variables of one module or class."""

    def __init__(self, catalog: Catalog, namespace: Any, limit: int) -> None:
        self._catalog = catalog
        self._namespace = namespace
        self._limit = limit
        self._live = vars(namespace)
        self._bindings: dict[str, Any] = {}
        self._variables: dict[str, _Variable] = {}
        self._mutable: list[Snapshot] = []
        self.ignored: set[str] = set()
        self.opaque: list[str] = []
        """The variables that hold a container whose contents cannot be compared."""

    def update(self, *, reports: bool) -> list[Change]:
        """Take in the current contents. With `reports`, return what has changed since the last update."""
        with suppress(Exception):  # a new value's `__eq__` can raise anything
            if self._live == self._bindings and all(map(Snapshot.is_intact, self._mutable)):
                return []
        bindings = self._live.copy()
        current = {}
        changes = []
        for name, value in watched_variables(self._catalog, self._namespace).items():
            if name in self.ignored:
                continue
            old = self._variables.get(name)
            if old is not None and old.whole.root is value and old.whole.is_intact():
                current[name] = old
                continue
            new = current[name] = self._copy(value, old.edits + 1 if old else 0)
            if reports and (change := self._compare(name, old, new)):
                changes.append(change)
        # Only now, because another thread can make the loop fail, and the rest would then count as new.
        self._bindings = bindings
        self._variables = current
        self.opaque = [
            name
            for name, value in all_variables(self._catalog, self._namespace).items()
            if name not in current
            and name not in self.ignored
            and is_unknown_container(self._catalog, type(value))
        ]
        self._mutable = [each.whole for each in self._variables.values() if each.whole.can_change]
        return changes

    def _copy(self, value: object, edits: int) -> _Variable:
        catalog = self._catalog
        limit = self._limit if edits < _TEST_EDITS_MAX else START_VALUES
        is_storable = type(value) in ATOMS or type(value) in catalog.kinds or issubclass(type(value), enum.Enum)
        start = None
        if is_storable and self._namespace in catalog.namespaces:
            start = Snapshot(catalog, value, START_VALUES)
        return _Variable(Snapshot(catalog, value, limit, enters_unlisted=True), start, edits)

    def _compare(self, name: str, old: _Variable | None, new: _Variable) -> Change | None:
        if new.start is not None and (old is None or old.start is None or old.start.changes(new.start)):
            return Change(self._namespace, name, new.whole, is_error=True)
        is_comparable = new.edits != _TEST_EDITS_MAX
        if old is None or (is_comparable and old.whole.changes(new.whole)):
            return Change(self._namespace, name, new.whole, is_error=False)
        return None


class GlobalsWatch:
    """Compares the variables of a game's modules, and of the libraries that they import, with earlier copies."""

    def __init__(self, catalog: Catalog, notices: Notices, values_max: int, *, is_annotated: bool) -> None:
        self._is_annotated = is_annotated
        self._values_max = values_max
        self._catalog = catalog
        self._notices = notices
        self._namespaces: dict[Any, _Namespace] = {}
        self._modules = GameModules(())
        self._module_count = 0

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Detect whether the block changes a global or a class attribute, which the next host would not receive.

        Tests run each call of the rules in this block. A change raises UsageError or issues a warning.
        """
        self.refresh()
        yield
        changes = self.changes()
        messages = dict.fromkeys(map(self.explain, changes))
        if any(each.is_error for each in changes):
            raise UsageError("\n".join(messages))
        for message in messages:
            self._notices.warn(message)

    def refresh(self) -> None:
        """Accept the variables' current contents."""
        self._add_new_modules()
        for namespace in self._namespaces.values():
            namespace.update(reports=False)

    def changes(self) -> list[Change]:
        """Return the changes since the last call of this method or of `refresh`."""
        changes = [change for each in self._namespaces.values() for change in each.update(reports=True)]
        changes = [each for each in changes if each.is_error or self._is_state(each)]
        return [each._replace(is_error=each.is_error or self._is_model_data(each)) for each in changes]

    def opaque_problems(self, functions: Iterable[Code], skipped: Container[object]) -> list[str]:
        """Return a warning for each container that these functions use, and in which a change would go unseen."""
        problems = []
        for namespace, watched in self._namespaces.items():
            if not watched.opaque or namespace in skipped or self._is_library(namespace):
                continue
            for name in watched.opaque:
                if any(code.mentions(namespace, name) for code in functions):
                    watched.ignored.add(name)
                    problems.append(self._explain_opaque(namespace, name))
            watched.opaque = [name for name in watched.opaque if name not in watched.ignored]
        return problems

    def ignore(self, change: Change) -> None:
        """Stop watching a variable."""
        self._namespaces[change.namespace].ignored.add(change.name)

    def explain(self, change: Change) -> str:
        """Return the message for a change, with the entry to add."""
        suggest = Suggester(self._catalog.home)
        owner = suggest.namespace(change.namespace).text
        if self._is_annotated:
            return (
                f"{label_of(change.namespace, change.name)} has changed, but is not part of the state, so the "
                "next host would not have it; keep it in the state, or if it is only a cache, use functools.cache"
            )
        if self._is_library(change.namespace):
            entry = suggest.stored(change.namespace)
            return (
                f"{owner} keeps objects of the game in its own variables, which are not part of the state, so the "
                f"next host would not have them; add {entry.text} to state_types{entry.imports_note()}"
            )
        problem = (
            f"{label_of(change.namespace, change.name)} has changed, but is not part of the state, so the next "
            "host would not have it"
        )
        if isinstance(change.namespace, type) and issubclass(change.namespace, self._catalog.excluded):
            return f"{problem}; keep it in the state"  # the game's class cannot name itself in its own body
        if any(each.owner is change.namespace and change.name in each.names for each in self._catalog.stored):
            return (
                f"{label_of(change.namespace, change.name)} is stored, but its original object has changed "
                "through another reference, such as a default argument; store that too, or use only this name"
            )
        entry = suggest.stored(change.namespace, change.name)
        return (
            f"{problem}; add {entry.text} to state_types, or if it is only a cache, "
            f'transient({owner}, "{change.name}"){entry.imports_note()}'
        )

    def _explain_opaque(self, namespace: Any, name: str) -> str:
        problem = (
            f"{label_of(namespace, name)} is a {type(vars(namespace).get(name)).__name__}, which cannot be stored "
            "or inspected, so the next host would lack any change to it; if the rules change it, keep its "
            "contents in the state"
        )
        if self._is_annotated:
            return problem
        entry = Suggester(self._catalog.home).transient_variable(namespace, name)
        return f"{problem}, or else add {entry.text} to state_types{entry.imports_note()}"

    def _add_new_modules(self) -> None:
        if len(sys.modules) == self._module_count:
            return
        self._module_count = len(sys.modules)
        modules = self._modules = self._catalog.find_modules()
        limits = dict.fromkeys(namespaces_in(modules.libraries), START_VALUES)
        limits |= dict.fromkeys([*self._catalog.namespaces, *namespaces_in(modules.own)], self._values_max)
        for namespace, limit in limits.items():
            is_relevant = limit == self._values_max or watched_variables(self._catalog, namespace)
            if namespace not in self._namespaces and is_relevant:
                self._namespaces[namespace] = _Namespace(self._catalog, namespace, limit)

    def _is_model_data(self, change: Change) -> bool:
        """Return whether a variable is in a listed module or class, and holds no other library's objects."""
        catalog = self._catalog
        kinds = {part.kind for part in change.contents.parts}
        return change.namespace in catalog.namespaces and all(
            kind.cls in catalog.kinds or kind.codec_name == "view" or kind.cls.__module__ in self._modules.own
            for kind in kinds
        )

    def _is_library(self, namespace: Any) -> bool:
        name = namespace.__module__ if isinstance(namespace, type) else namespace.__name__
        return name in self._modules.libraries

    def _is_state(self, change: Change) -> bool:
        """Return False for a source of random numbers, and for a library's caches and statistics."""
        if is_random_source(type(change.contents.root)):
            return False
        if self._is_library(change.namespace):
            return any(each.kind.cls.__module__ in self._modules.own for each in change.contents.parts)
        return True
