"""Makes the variables that `stored` names a part of the state.

They hold a match's values only while the game's code runs for that match. The program's own values return
afterward, so a failed call leaves nothing behind, and several rooms can share one process.
"""

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import Any

from failover.worlds.catalog import classes
from failover.worlds.catalog.catalog import Catalog, common_suffix
from failover.worlds.catalog.namespaces import namespaces_in, variables
from failover.worlds.environment.variable_lock import VARIABLE_LOCK
from failover.worlds.format import ATOMS, Unreadable
from failover.worlds.model import World

_CONTAINERS = (list, deque, dict, set, defaultdict, OrderedDict, Counter)


def prefix_of(owner: type | ModuleType) -> str:
    """Return the stored name of a variable of this class or module, up to its last dot."""
    name = classes.stored_name(owner) if isinstance(owner, type) else classes.module_name(owner.__name__)
    return name.replace(":", ".")


class StoredVariables:
    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._places: dict[str, tuple[Any, str]] = {}
        """The owner and the name of each variable, by its stored name."""
        self._whole_owners: set[str] = set()
        """The prefixes of the entries without names. Their variables can differ between two runs of a program."""
        for entry in catalog.stored:
            owner = entry.owner
            prefix = prefix_of(owner)
            if not entry.names:
                self._whole_owners.add(prefix)
            names = entry.names or [name for name in variables(catalog, owner) if not name.isupper()]
            for name in names:
                self._places[f"{prefix}.{name}"] = owner, name
        self.names = tuple(sorted(self._places))
        modules = catalog.find_modules().own if self._places else {}
        self._owner_names = {each.__name__.rpartition(".")[2] for each in namespaces_in(modules)}
        self._aliases = self._find_aliases(catalog, modules.values())
        """The stored name for each other global with the same object, as after `from model import bullets`."""
        initial = self.current().items()
        self._empty = {key: value for key, value in initial if type(value) in _CONTAINERS and not value}
        """The containers that started empty, and so cannot be the template for a new match."""

    def __bool__(self) -> bool:
        return bool(self._places)

    def includes(self, owner: object, name: str) -> bool:
        """Return whether a variable of a module or a class is stored, or is an alias of one that is."""
        return (owner, name) in self._places.values() or (owner, name) in self._aliases

    def current(self) -> dict[str, Any]:
        """Return the values of the variables that exist."""
        if not self._places:
            return {}
        with VARIABLE_LOCK.held():
            return self._read()

    def lacking(self, values: dict[str, Any]) -> list[str]:
        """Return the variables that stored values omit, for example because they were declared after the save."""
        if self._places.keys() <= values.keys():
            return []
        return sorted(self.current().keys() - values.keys())

    def match_untrusted(self, saved: dict[str, Any], on_drop: Callable[[str], None] | None) -> dict[str, Any]:
        """Return saved values under today's names. Without `on_drop`, raise Mismatch instead of dropping one."""
        values = {key: value for key, value in saved.items() if key in self._places}
        for key in sorted(saved.keys() - values.keys()):
            renamed = self._new_names(key, [each for each in self._places if each not in values])
            if len(renamed) == 1:
                values[renamed[0]] = saved[key]
            elif on_drop is not None:
                on_drop(f"{key!r:.80}")
            elif key.rpartition(".")[0] in self._whole_owners:
                values[key] = saved[key]  # unused here, but kept for the next host
            else:
                raise Unreadable(
                    f"holds the variable {key!r:.80}, which this program does not store; keep its stored(...) "
                    "entry, or raise the game's version to drop its value",
                    "state",
                )
        return values

    def _new_names(self, key: str, free: list[str]) -> list[str]:
        """Return what a variable may be called if its module or class was moved or renamed."""
        owner_name = key.rpartition(".")[0].rpartition(".")[2]
        needed = 2 if owner_name in self._owner_names else 1
        scores = {each: common_suffix(key, each) for each in free}
        return [each for each in free if scores[each] == max(needed, *scores.values())]

    @contextmanager
    def installed(self, world: World) -> Iterator[None]:
        """Give the variables a state's values, and collect their new values at the end."""
        if not self._places:
            yield
            return
        with VARIABLE_LOCK.held():
            own = self._read()
            given = world.variables
            unused = {key: value for key, value in given.items() if key not in self._places}
            try:
                self._assign(given)
                self._redirect_aliases(own, given)
                yield
                world.variables = self._read() | unused
            finally:
                self._redirect_aliases(self._read(), own)  # the rules may have rebound both names
                self._assign(own)
                self._redirect_aliases(given, own)

    def adopt(self, values: dict[str, Any], unshared: Container[int]) -> dict[str, Any]:
        """Give the variables these values for good. Return those for which this program has no variable.

        A container that started empty is refilled, because the program may hold it anywhere, as in an attribute.

        Args:
            unshared: The IDs of the values to which no other part of the state refers.
        """
        if not self._places:
            return values
        with VARIABLE_LOCK.held():
            own = self._read()
            self._aliases |= self._find_aliases(self._catalog, self._catalog.find_modules().own.values())
            holders = Counter(map(id, own.values()))
            values = values.copy()
            for key in self._empty.keys() & values.keys():
                old = self._empty[key]
                is_free = own.get(key) is old and holders[id(old)] == 1 and id(old) not in self._catalog.constants
                if is_free and id(values[key]) in unshared and _refill(old, values[key]):
                    values[key] = old
            self._assign(values)
            self._redirect_aliases(own, values)
        return {key: value for key, value in values.items() if key not in self._places}

    def _find_aliases(self, catalog: Catalog, modules: Iterable[ModuleType]) -> dict[tuple[Any, str], str]:
        keys = {}
        for key, value in self.current().items():
            if type(value) not in (*ATOMS, tuple) and id(value) not in catalog.constants:
                keys[id(value)] = key
        return {
            (module, name): keys[id(value)]
            for module in modules
            for name, value in variables(catalog, module).items()
            if id(value) in keys and (module, name) not in self._places.values()
        }

    def _redirect_aliases(self, old: dict[str, Any], new: dict[str, Any]) -> None:
        """An alias that has been assigned something else is left alone, so a test reports it like any global."""
        for (module, name), key in self._aliases.items():
            if key in old and key in new and vars(module).get(name) is old[key]:
                setattr(module, name, new[key])

    def _read(self) -> dict[str, Any]:
        return {key: vars(owner)[name] for key, (owner, name) in self._places.items() if name in vars(owner)}

    def _assign(self, values: dict[str, Any]) -> None:
        for key, (owner, name) in self._places.items():
            if key in values:
                setattr(owner, name, values[key])
            elif name in vars(owner):
                delattr(owner, name)


def _refill(old: Any, new: Any) -> bool:
    """Give a standard container the items of another. Return False if it cannot become equivalent to that one."""
    if old is new or type(old) is not type(new):
        return False
    if any(getattr(old, name, None) != getattr(new, name, None) for name in ("maxlen", "default_factory")):
        return False
    old.clear()
    if type(old) in (list, deque):
        old.extend(new)
    else:
        old.update(new)
    return True
