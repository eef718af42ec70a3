"""Reports the state that `stored(module)` leaves out, although its author probably expects it to be stored.

That entry takes uppercase names for constants, and cannot store an iterator or a function. Storing more would
change the saves of released programs, so this only warns. It runs in every game, and must therefore be cheap.
"""

import enum
import inspect
import io
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from failover.worlds.advice.suggestions import Suggester
from failover.worlds.catalog import classes, libraries
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.modules import holds_no_state
from failover.worlds.catalog.namespaces import all_variables, is_data, is_watched, label_of
from failover.worlds.catalog.snapshots import START_VALUES, Snapshot, is_unknown_container
from failover.worlds.environment.variables import StoredVariables

VALUES_MAX = 100_000
"""How far the search for containers goes in each variable. Those that it finds are compared whole."""
VALUES_PER_CHECK = 500
"""A variable with ten times this many values is compared only in every tenth check, and so on."""
PERIOD_MAX = 200
"""A larger one, such as a list of words, would drop a frame each time, so it is compared ever more rarely."""
UNSTORABLE_PERIOD = 10

_CONNECTION_PACKAGES = ("asyncio", "socket", "ssl", "threading", "trio", "websockets")
_OPAQUE_CONTAINERS = ("queue", "_queue", "asyncio.queues", "weakref", "_weakrefset")

IsSaved = Callable[[str, object], bool]
"""Returns whether the program itself has put the variable with this name and value in its state."""


class SkippedVariables:
    """Compares the skipped variables of one module or class with the values that they had when the game opened.

    Those values are kept, so a check that leaves out a large table only delays the warning.

    Args:
        compares_data: False in tests, where `GlobalsWatch` does that, and lets a test change its own constants.
    """

    def __init__(self, catalog: Catalog, stored: StoredVariables, owner: Any, *, compares_data: bool) -> None:
        self._catalog = catalog
        self._stored = stored
        self._owner = owner
        self._compares_data = compares_data
        self._checks = 0
        self._size = len(vars(owner))
        self._values = self._skipped()
        """The variables that are still watched."""
        self._known = set(self._values)
        self._opaque = [name for name, value in self._values.items() if self._is_opaque(name, value)]
        self._contents: dict[str, tuple[Snapshot, int]] = {}
        """A copy of each mutable value, and after how many checks it is compared again."""
        self._readings: dict[str, object] = {}
        """The result of `read_unstorable` for each value that has one."""
        for name, value in self._values.items():
            self._copy(name, value)

    def problems(self, is_saved: IsSaved) -> Iterator[str]:
        """Yield a warning for each variable that has turned out to be state."""
        self._checks += 1
        current = vars(self._owner)
        while self._opaque:
            name = self._opaque.pop()
            yield self._explain(name, self._values.pop(name))
        if len(current) != self._size:
            self._size = len(current)
            yield from self._check_new(is_saved)
        for name, original in list(self._values.items()):
            value = current.get(name, original)
            may_have_changed = value is not original or name in self._contents or name in self._readings
            if may_have_changed and self._has_changed(name, original, value):
                del self._values[name]
                if not is_saved(name, value):
                    yield self._explain(name, value)

    def _skipped(self) -> dict[str, Any]:
        variables = all_variables(self._catalog, self._owner).items()
        return {
            name: value
            for name, value in variables
            if not self._stored.includes(self._owner, name) and not _is_definition(name, value)
        }

    def _copy(self, name: str, value: object) -> None:
        self._values[name] = value
        self._contents.pop(name, None)
        if (reading := libraries.read_unstorable(value)) is not None:
            self._readings[name] = reading
        elif self._is_compared(value):
            snapshot = Snapshot(self._catalog, value, VALUES_MAX, enters_unlisted=True)
            if snapshot.can_change:
                self._contents[name] = snapshot, 1 + _size_of(snapshot) // VALUES_PER_CHECK

    def _check_new(self, is_saved: IsSaved) -> Iterator[str]:
        for name, value in self._skipped().items():
            if name in self._known:
                continue
            self._known.add(name)
            # A script's top level continues after the game has opened, and may define more constants.
            may_be_constant = name.isupper() and self._owner.__name__ == "__main__"
            if self._is_opaque(name, value):
                yield self._explain(name, value)
            elif may_be_constant or not self._is_compared(value):
                self._copy(name, value)
            elif not is_saved(name, value):
                entry = Suggester(self._catalog.home).stored(self._owner, name)
                yield (
                    f"{label_of(self._owner, name)} is not saved, because it did not exist when the game was "
                    f"opened; give it an initial value, and add {entry.text} to state_types{entry.imports_note()}"
                )

    def _has_changed(self, name: str, original: object, value: object) -> bool:
        if name in self._readings:
            reading = libraries.read_unstorable(value) if self._is_due(UNSTORABLE_PERIOD) else None
            return reading not in (None, self._readings[name])
        snapshot, period = self._contents.get(name, (None, 1))
        if value is original:
            if snapshot is None or not self._is_due(period) or snapshot.is_intact():
                return False
        elif _is_function(value) or _is_function(original) or self._is_opaque(name, value):
            return True
        # A socket that was closed is not state, and neither is an image that was loaded.
        if self._is_compared(original) and self._is_compared(value):
            copy = partial(Snapshot, self._catalog, limit=VALUES_MAX, enters_unlisted=True)
            if (snapshot or copy(original)).changes(copy(value)):
                return True
        self._copy(name, value)
        if name in self._contents:  # it keeps changing in harmless ways, and each new copy is slow
            self._contents[name] = self._contents[name][0], 2 * period
        return False

    def _is_due(self, period: int) -> bool:
        """Checks 1, 2, 4, 8 and so on compare everything, because a turn-based game may make only a few."""
        return self._checks.bit_count() == 1 or (period <= PERIOD_MAX and self._checks % period == 0)

    def _holds_connections(self, value: object) -> bool:
        return holds_connections(Snapshot(self._catalog, value, START_VALUES, enters_unlisted=True))

    def _is_compared(self, value: object) -> bool:
        return (
            self._compares_data
            and is_watched(self._catalog, value)
            and not libraries.is_random_source(type(value))
        )

    def _is_opaque(self, name: str, value: object) -> bool:
        """Return whether a value may hold state that cannot be seen. A socket, a lock or a font does not."""
        cls = type(value)
        if is_data(self._catalog, value) or issubclass(cls, io.IOBase | type | enum.Enum):
            return False
        if is_unknown_container(self._catalog, cls):  # only a constant's contents need no storing
            return not (name.isupper() and is_watched(self._catalog, value))
        if hasattr(cls, "__next__") or cls.__module__ in _OPAQUE_CONTAINERS or libraries.is_physics_space(cls):
            return True
        bases = [each for each in cls.__mro__ if each.__module__ not in ("builtins", "abc", "typing")]
        is_tool = not bases or any(holds_no_state(each.__module__) for each in bases)
        return not (is_tool or name.isupper() or callable(value))

    def _explain(self, name: str, value: object) -> str:
        suggest = Suggester(self._catalog.home)
        owner = suggest.namespace(self._owner).text
        entry = suggest.stored(self._owner, name)
        event = "has changed"
        if self._is_opaque(name, value):
            event = f"is a {type(value).__name__}"
            skipped = "what it cannot inspect"
            remedy = "keep its contents and its position in lists and numbers"
        elif name in self._readings:
            skipped = "what it cannot store"
            remedy = "keep its contents in lists, numbers or bytes"
        elif self._holds_connections(value):
            skipped = "it"
            remedy = "keep what is state apart from its sockets and threads"
        elif name.isupper():
            skipped = "uppercase names"
            remedy = f"add {entry.text} to state_types"
        else:
            skipped = "functions and classes"
            remedy = f"add {entry.text} and each function that it can hold to state_types"
        return (
            f"{label_of(self._owner, name)} {event}, but stored({owner}) skips {skipped}, so the next host would "
            f'not have it; {remedy}, or if it is not state, add transient({owner}, "{name}"){entry.imports_note()}'
        )


def holds_connections(contents: Snapshot) -> bool:
    """Return whether a variable holds sockets or the like, which no other host could use."""
    values = [each for part in contents.parts for each in (*part.attributes.values(), *part.items)]
    return any(libraries.package_of(type(each)) in _CONNECTION_PACKAGES for each in values)


def _size_of(snapshot: Snapshot) -> int:
    """Return how many values a comparison reads. An array is one byte string, and counts by its 8-byte words."""
    size = snapshot.cost
    for part in snapshot.parts:
        size += len(part.items) + len(part.attributes)
        size += sum(len(each) // 8 for each in part.items if type(each) is bytes)
    return size


def _is_function(value: object) -> bool:
    return inspect.isroutine(value) or isinstance(value, type | partial)


def _is_definition(name: str, value: object) -> bool:
    """Return whether a variable comes from `def`, `class` or `import`, unlike `phase = bidding`."""
    if not classes.is_hashable(type(value)) or inspect.ismodule(value):
        return True
    return _is_function(value) and getattr(value, "__name__", None) == name
