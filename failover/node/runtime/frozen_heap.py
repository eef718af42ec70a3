"""Uses `gc.freeze` to keep long-lived objects out of garbage collections while members are open.

On a busy computer, a full collection stops every thread for up to 30 ms. The `Settings.wired()` preset has such
short timeouts that this pause can cause a host migration.

`gc.unfreeze` affects the whole process, so this module calls it only after the last member has closed. If the
application has called `gc.freeze` itself, this module never calls `gc.unfreeze`.
"""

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

        `gc.freeze` freezes only the objects that already exist. This class creates a new, unfrozen marker after
        each of its own calls. If the marker is later found frozen, the application must have called `gc.freeze`.
        The marker holds a reference to this module, so that `gc.get_referrers` can find the marker.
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
        # `gc.get_referrers` omits frozen objects, so the marker is frozen if it is missing from the result. Do not
        # use `gc.get_objects` here. It also returns tuples that another thread is still building, and the extra
        # reference makes that thread fail with SystemError.
        return not any(each is self._marker for each in gc.get_referrers(sys.modules[__name__]))


frozen_heap = _Freezer().frozen
