"""Uses `gc.freeze` to keep long-lived objects out of garbage collections while members are open.

A full collection stops every thread for up to 30 ms on a busy computer, which is about the longest pause that a
host can survive with `Settings.wired()`.

`gc.unfreeze` affects the whole process. It is therefore called only after the last member has closed, and never if
the application has called `gc.freeze` itself.
"""

from __future__ import annotations

import gc
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager


class _Freezer:
    """Reference-counts `gc.freeze` across all members in the process, which may run in different threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._members = 0
        self._marker: object = sys.modules
        """An object that reveals whether the application has called `gc.freeze`. It refers to this module, and
        this class never freezes it, so if it is frozen, the application must have done that.

        `gc.get_freeze_count` cannot answer the question, because Python 3.12 moves some objects to the frozen
        generation by itself.
        """

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Apply `gc.freeze` during the `with` block, unless the application uses `gc.freeze` itself."""
        with self._lock:
            self._members += 1
            if not self._has_application_frozen():
                # Collect only the young generations, because a full collection would delay opening the member by
                # tens of milliseconds. Older garbage is frozen along with the live objects, and is collected after
                # the last member closes.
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
        if not gc.get_freeze_count():  # nothing is frozen, which is the common case and needs no heap scan
            return False
        # `get_referrers` omits frozen objects, so the marker is frozen if it is missing from the result.
        # `get_objects` would show this too, but it also returns tuples that another thread is still building, and
        # the extra reference to such a tuple makes that thread fail with SystemError.
        return not any(each is self._marker for each in gc.get_referrers(sys.modules[__name__]))


frozen_heap = _Freezer().frozen
