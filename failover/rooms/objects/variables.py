"""Makes the variables that `stored` names a part of the state.

They hold a match's values only while the game's code runs for that match. The program's own values return
afterward, so a failed call leaves nothing behind, and several rooms can share one process.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any

from failover.rooms.objects import classes
from failover.rooms.objects.catalog import Catalog, common_suffix
from failover.rooms.objects.encoding import ATOMS, Unreadable
from failover.rooms.objects.modules import GameModules
from failover.rooms.objects.outside import namespaces_in, variables

_LOCK = threading.RLock()
"""Held while any variables have a match's values. A view and a move can run in different threads."""


@dataclass
class WholeState:
    """A game's state and its stored variables, which can share objects."""

    state: Any
    variables: dict[str, Any] = field(default_factory=dict)


class StoredVariables:
    """The stored variables of one game."""

    def __init__(self, catalog: Catalog, game: type) -> None:
        self._places: dict[str, tuple[Any, str]] = {}
        """The owner and the name of each variable, by its stored name."""
        for entry in catalog.stored:
            owner = entry.owner
            prefix = classes.stored_name(owner) if isinstance(owner, type) else classes.module_name(owner.__name__)
            names = entry.names or [name for name in variables(catalog, owner) if not name.isupper()]
            for name in names:
                self._places[f"{prefix.replace(':', '.')}.{name}"] = owner, name
        self.names = tuple(sorted(self._places))
        modules = GameModules([game, *catalog.namespaces]).own if self._places else {}
        self._owner_names = {each.__name__.rpartition(".")[2] for each in namespaces_in(modules)}
        self._importers: dict[str, list[ModuleType]] = {}
        """The modules that hold a variable's object through `from model import bullets`."""
        for key, value in self.current().items():
            _, name = self._places[key]
            if type(value) not in ATOMS and type(value) is not tuple and id(value) not in catalog.constants:
                holders = [each for each in modules.values() if vars(each).get(name) is value]
                self._importers[key] = [each for each in holders if (each, name) not in self._places.values()]

    def __bool__(self) -> bool:
        return bool(self._places)

    def current(self) -> dict[str, Any]:
        """Return the values of the variables that exist."""
        with _LOCK:
            return {key: vars(owner)[name] for key, (owner, name) in self._places.items() if name in vars(owner)}

    def lacks_any(self, values: dict[str, Any]) -> bool:
        """Return whether stored values omit a variable, for example because it was declared after the save."""
        return len(values) < len(self._places) and not self.current().keys() <= values.keys()

    def match_untrusted(self, saved: dict[str, Any], on_drop: Callable[[str], None] | None) -> dict[str, Any]:
        """Return saved values under today's names. Without `on_drop`, raise Mismatch instead of dropping one."""
        values = {key: value for key, value in saved.items() if key in self._places}
        for key in sorted(saved.keys() - values.keys()):
            renamed = self._new_names(key, [each for each in self._places if each not in values])
            if len(renamed) == 1:
                values[renamed[0]] = saved[key]
            elif on_drop is not None:
                on_drop(f"{key!r:.80}")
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
    def installed(self, whole: WholeState) -> Iterator[None]:
        """Give the variables a state's values, and collect their new values at the end."""
        if not self._places:
            yield
            return
        with _LOCK:
            own = self.current()
            try:
                self._assign(whole.variables)
                yield
                whole.variables = self.current()
            finally:
                self._assign(own)

    def _assign(self, values: dict[str, Any]) -> None:
        for key, (owner, name) in self._places.items():
            if key in values:
                for each in (owner, *self._importers.get(key, ())):
                    setattr(each, name, values[key])
            elif name in vars(owner):
                delattr(owner, name)
