"""Runs the checks that are too slow for a real room, and that `LocalRoom` and `simulate` make for every call."""

from __future__ import annotations

import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from failover.worlds.catalog.catalog import Catalog
from failover.worlds.checks.audit import Audit
from failover.worlds.checks.clock_watch import ClockWatch
from failover.worlds.checks.globals_watch import GlobalsWatch
from failover.worlds.checks.shared_memory import warn_of_shared_memory
from failover.worlds.codec import WorldCodec
from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written
from failover.worlds.graph_codec import GraphCodec
from failover.worlds.notices import Notices
from failover.worlds.observer import Observer


def new_observer(codec: WorldCodec) -> Observer:
    """Return the checks for a codec."""
    if isinstance(codec, GraphCodec) and codec.is_test:
        return StrictChecks(codec.catalog, codec.notices)
    return Observer()


class StrictChecks(Observer):
    """The checks for one game."""

    def __init__(self, catalog: Catalog, notices: Notices) -> None:
        self._catalog = catalog
        self._notices = notices
        self._globals = GlobalsWatch(catalog, notices)
        self._clocks = ClockWatch(catalog, notices)
        self._audit = Audit(catalog, notices)

    def watching_call(self, name: str) -> AbstractContextManager[object]:
        """Compare the globals."""
        return self._globals.watching()

    @contextmanager
    def watching_rules(self) -> Iterator[None]:
        """Surround only the game's code, without the encoding of its result."""
        try:
            with self._clocks.watching():
                yield
        except (AttributeError, TypeError) as error:
            self._explain_none(error)
            raise

    def on_call(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Inspect the state that the call has left, and its reloaded copy. Raises Mismatch."""
        loaded = reload()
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
