"""Notices when a server changes an object that loading has replaced, so that no save includes the change."""

from collections.abc import Iterator
from contextlib import contextmanager

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.libraries import is_random_source
from failover.worlds.catalog.snapshots import IMMUTABLE, START_VALUES, Snapshot
from failover.worlds.environment.variables import REFILLED, StoredVariables
from failover.worlds.graph.writer import Written


class StaleReferences:
    """Watches what the `stored` variables held before the latest `load`."""

    def __init__(self, catalog: Catalog, variables: StoredVariables) -> None:
        self._catalog = catalog
        self._variables = variables
        self._replaced: dict[str, Snapshot] = {}

    @contextmanager
    def loading(self) -> Iterator[None]:
        """Remember the objects that the block replaces. For a container that it refills, those are the items."""
        before = self._variables.current()
        items = {name: value.copy() for name, value in before.items() if type(value) in REFILLED}
        yield
        after = self._variables.current()
        self._replaced = {}
        for name, value in before.items():
            replaced = items.get(name) if after.get(name) is value else value
            snapshot = Snapshot(self._catalog, replaced, START_VALUES)
            if snapshot.can_change and not is_random_source(type(value)):
                self._replaced[name] = snapshot

    def find(self, written: Written) -> str:
        """Return the problem if such an object has changed outside the world that was written, or else ""."""
        for name, old in list(self._replaced.items()):
            if old.is_intact():
                continue
            new = old.refreshed()
            mutable = {id(part.value) for part in old.parts if part.kind.base not in IMMUTABLE}
            if (mutable - self._catalog.constants.keys()) & written.all_objects.keys():
                del self._replaced[name]  # the server uses it on purpose, for example for the next match
            elif old.changes(new):
                return (
                    f"an object that {name} held before load() has changed, and no save includes it; call load() "
                    f"before you keep a reference to {name} or to anything in it"
                )
            else:
                self._replaced[name] = new
        return ""
