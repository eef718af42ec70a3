"""Fails a call that changes a constant in the state, because the next host receives only the constant's name.

Drawing code shares the constants with the rules, and may keep images and animation counters on them. An attribute
belongs to the drawing code once it holds an image, or has changed between two calls, in any instance of its class.
"""

import enum
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from failover.worlds.annotated.shapes import Mismatch
from failover.worlds.catalog.catalog import Catalog
from failover.worlds.catalog.snapshots import Place, Snapshot
from failover.worlds.format import OBJECTS_MAX

_UNUSED_COST_MAX = 500
"""Limits the work per call for the constants that have not been in a state yet."""


class Constants:
    """Remembers the contents that the game's constants had when its first room opened."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._original: dict[int, Snapshot] = {}
        self._latest: dict[int, Snapshot] = {}
        """The contents at the start or the end of the latest call, for the constants that are watched."""
        self._used: set[int] = set()
        """The constants that have been in a state. The rules may change the others, such as a `CAMERA`."""
        self._checked: set[int] = set()
        """The constants in the result of the current call."""
        self._drawing: set[Place] = set()
        for value in catalog.named.values():
            if id(value) in catalog.constants and id(value) not in self._original:
                snapshot = Snapshot(catalog, value, OBJECTS_MAX)
                if snapshot.parts and (snapshot.parts[0].attributes or not isinstance(value, enum.Enum)):
                    self._original[id(value)] = snapshot
        self._has_started = False

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Surround a call and the encoding of its result. If it fails, its changes to constants are undone."""
        self._note_drawing()
        self._checked = set()
        try:
            yield
        except BaseException:
            self._restore()
            raise
        finally:
            # A change that is not recorded now would be attributed to the drawing code, for the whole class.
            for key in self._latest.keys() - self._checked:
                previous = self._latest[key]
                current = self._refresh(key)
                if key in self._used and previous.changes(current) - self._drawing:
                    self._used.discard(key)  # it has left the state, and a later failure must not undo this call

    def mark_used(self, objects: Iterable[object]) -> None:
        """Record the constants in a loaded state, so that a failure of even the first call restores them."""
        self._used |= self._original.keys() & map(id, objects)

    def check(self, constant: object) -> None:
        """Raise Mismatch if the rules have changed a constant in the state."""
        if id(constant) not in self._original:
            return
        self._used.add(id(constant))
        self._checked.add(id(constant))
        if self._has_changed(id(constant)):
            raise Mismatch(
                f"is the constant {self._catalog.name_of(constant)}, which is stored by name, but has changed; "
                "put a copy of it in the state, or declare the changed attribute with transient(...)"
            )

    def accept_changes(self) -> None:
        """Take the current contents as the original ones. Unlike `watching`, this excuses no later change."""
        for key in self._original:
            self._original[key] = self._refresh(key)

    def largest(self) -> Snapshot | None:
        """Return the largest constant that has been in a state, and that every call therefore checks."""
        used = [self._original[key] for key in list(self._used)]
        return max(used, key=lambda each: len(each.parts), default=None)

    def _note_drawing(self) -> None:
        if not self._has_started:
            self._latest = self._original.copy()
        for key, previous in list(self._latest.items()):
            if not previous.is_intact():
                self._drawing |= previous.changes(self._refresh(key))
        if not self._has_started:
            self._has_started = True
            self._limit_watching()

    def _limit_watching(self) -> None:
        count = 0
        for key, snapshot in sorted(self._latest.items(), key=lambda item: item[1].cost):
            count += snapshot.cost
            if count > _UNUSED_COST_MAX:
                self._latest.pop(key, None)

    def _refresh(self, key: int) -> Snapshot:
        previous = self._latest.get(key) or self._original[key]
        current = self._latest[key] = previous.refreshed()
        if current.image_count > previous.image_count:
            # Code that loads an image often sets its size or its rectangle too, and may run during a call.
            self._drawing |= current.media | current.additions(previous)
        return current

    def _has_changed(self, key: int) -> bool:
        current = self._refresh(key)
        if self._original[key].changes(current) - self._drawing:
            return True
        self._original[key] = current
        return False

    def _restore(self) -> None:
        for key in filter(self._has_changed, list(self._used)):
            original = self._original[key]
            original.restore(keep=self._drawing | original.media)
        for key in list(self._used):
            self._refresh(key)
