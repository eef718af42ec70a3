"""Keeps long-lived objects out of garbage collections while members are open.

A full collection stops every thread, for up to 30 ms on a busy computer, and `Settings.wired()` allows about that.
`gc.unfreeze` has no scope, so it must wait for the last member and must not undo the application's own freeze.
"""

from __future__ import annotations

import gc
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager


class _Freezer:
    """Reference-counts the heap freeze across all members of the process, which may run in different threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._members = 0
        self._marker: object = sys.modules
        """A container of this module that only a `gc.freeze` by the application can have frozen.

        `gc.get_freeze_count` cannot show that: Python 3.12 moves objects to the frozen generation by itself.
        """

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Freeze the heap for the duration of the block, unless the application manages freezing itself."""
        with self._lock:
            self._members += 1
            if not self._has_application_frozen():
                # A full collection would delay opening by tens of milliseconds. Older garbage is frozen along with
                # the rest, and is collected after the last member closes.
                gc.collect(1)
                gc.freeze()
                self._marker = [sys.modules[__name__]]
        try:
            yield
        finally:
            with self._lock:
                self._members -= 1
                if not self._members and not self._has_application_frozen():
                    gc.unfreeze()

    def _has_application_frozen(self) -> bool:
        if not gc.get_freeze_count():  # the common case, which needs no scan of the heap
            return False
        # `get_referrers` omits frozen objects. So does `get_objects`, but it also returns tuples that another
        # thread is still building, and the extra reference makes that thread fail with SystemError.
        return not any(each is self._marker for each in gc.get_referrers(sys.modules[__name__]))


frozen_heap = _Freezer().frozen
