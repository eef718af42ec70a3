"""Runs the checks that are too slow for a real room, and that `LocalRoom` and `simulate` make for every call."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from failover.rooms.objects.audit import Audit
from failover.rooms.objects.catalog import Catalog
from failover.rooms.objects.clock_watch import ClockWatch
from failover.rooms.objects.notices import Notices
from failover.rooms.objects.outside import GlobalsWatch
from failover.rooms.objects.reader import Loaded
from failover.rooms.objects.sharing import warn_of_shared_memory
from failover.rooms.objects.writer import Written


class StrictChecks:
    """The checks for one game."""

    def __init__(self, catalog: Catalog, game: type, notices: Notices) -> None:
        self._catalog = catalog
        self._notices = notices
        self.watching_globals = GlobalsWatch(catalog, game, notices).watching
        self._clocks = ClockWatch(catalog, game, notices)
        self._audit = Audit(catalog, game.__module__, notices)

    @contextmanager
    def watching_rules(self) -> Iterator[None]:
        """Surround only the game's code, without the encoding of its result."""
        try:
            with self._clocks.watching():
                yield
        except (AttributeError, TypeError) as error:
            self._explain_none(error)
            raise

    def check(self, written: Written, loaded: Loaded) -> None:
        """Inspect the state that the call has left, and its reloaded copy. Raises Mismatch."""
        self._clocks.check(written)
        warn_of_shared_memory(self._catalog, written.all_objects, self._notices)
        if written.static is not None and loaded.static is not None:
            self._audit.check(written.static.objects, loaded.static.objects)
        self._audit.check(written.objects, loaded.objects)

    def _explain_none(self, error: Exception) -> None:
        """Point to the transient attributes that the failed function uses."""
        if "None" not in str(error):
            return
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        for entry in self._catalog.transients:
            if entry.name in frame.f_code.co_names and entry.rebuild is None and isinstance(entry.owner, type):
                error.add_note(
                    f"{entry.owner.__name__}.{entry.name} is transient, so it is None after loading; if the rules "
                    "need it, give its entry in state_types a function that restores it, with rebuild=..."
                )
