"""Warns when a server changes an object that loading has replaced, so that no save includes the change.

Such an object can also be a cache or a template, so the save is not refused.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.libraries import is_random_source
from failover.worlds.catalog.snapshots import Snapshot
from failover.worlds.environment.variables import StoredVariables
from failover.worlds.graph.writer import Written

VALUES_MAX = 20_000
"""How much of each variable is watched. Copying it delays a host migration."""


class StaleReferences:
    """Watches what each `stored` variable held before it was first replaced, until that changes."""

    def __init__(self, catalog: Catalog, variables: StoredVariables) -> None:
        self._catalog = catalog
        self._variables = variables
        self._replaced: dict[str, Snapshot] = {}

    @contextmanager
    def loading(self) -> Iterator[None]:
        """Remember the objects that the block replaces."""
        before = self._variables.current()
        yield
        after = self._variables.current()
        for name, value in before.items():
            if name not in self._replaced and after.get(name) is not value:
                self._replaced[name] = Snapshot(self._catalog, value, VALUES_MAX)

    def problems(self, written: Written) -> Iterator[str]:
        """Yield a warning for each variable whose old value has changed outside the world that was written."""
        for name in [name for name, old in self._replaced.items() if not old.is_intact()]:
            changed = [
                each for each in self._replaced.pop(name).find_changed() if not is_random_source(type(each))
            ]
            if set(map(id, changed)) - written.all_objects.keys() - self._catalog.constants.keys():
                yield (
                    f"an object that {name} held before load() has changed, and no save includes it; if it is "
                    f"state, call load() before you keep a reference to {name} or to anything in it"
                )
