"""Uses `gc.freeze` to keep long-lived objects out of garbage collections while members are open.

On a busy computer, a full collection stops every thread for up to 30 ms. With `Settings.wired()`, a pause of about
that length can cost the host its role.

`gc.unfreeze` affects the whole process, so this module calls it only after the last member has closed. If the
application has called `gc.freeze` itself, this module never calls `gc.unfreeze`.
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
        """A marker object that shows whether the application has called `gc.freeze`.

        This class creates a new marker after each of its own calls to `gc.freeze`. A frozen marker therefore means
        that the application made a call too. The marker refers to this module, so `gc.get_referrers` can find it.

        `gc.get_freeze_count` is not enough, because Python 3.12 freezes some objects by itself.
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
        # `get_referrers` omits frozen objects, so a marker that is missing from the result is frozen.
        # `get_objects` is not a safe alternative, because it also returns tuples that another thread is still
        # building. An extra reference to such a tuple makes that thread fail with SystemError.
        return not any(each is self._marker for each in gc.get_referrers(sys.modules[__name__]))


frozen_heap = _Freezer().frozen
