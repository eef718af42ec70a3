"""Lets one thread at a time give the stored variables a world's values.

A move runs in the room's thread, and `view` in the program's, but a global has only one value in a process. A
window must not freeze during a slow move, so a reader can give up, and is woken when the move ends.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

TURN_S = 0.05
"""How long either side waits for the other. That outlasts a tick or a frame at 30 Hz, but is barely visible."""

Wake = Callable[[], None]


class VariableLock:
    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._owner: int | None = None
        """The thread that holds `_lock`. Only that thread writes this, so no other can find its own id here."""
        self._borrower: int | None = None
        """A thread for which the owner is waiting, and which acts in its place. Only the owner writes this."""
        self._queue = threading.RLock()
        """Keeps the next move out during the readers' turn. It is always taken before `_lock`."""
        self._readers = threading.Condition()
        """Guards the next two sets."""
        self._deferred: set[Wake] = set()
        """The readers that have given up."""
        self._woken: set[Wake] = set()
        """Those that have been woken since, but have not come back yet."""

    @contextmanager
    def held(self) -> Iterator[None]:
        """Wait for the lock, and hold it."""
        if threading.get_ident() in (self._owner, self._borrower):
            yield
            return
        with self._queue:
            if self._woken:  # otherwise, a series of slow moves would never leave a gap that a frame could hit
                with self._readers:
                    self._readers.wait_for(lambda: not self._woken, TURN_S)
                    self._woken.clear()
            with self._attempt(timeout_s=-1):
                yield

    @contextmanager
    def held_unless_busy(self, wake: Wake) -> Iterator[bool]:
        """Hold the lock and yield True, or else yield False, and call `wake` in some thread once it is free."""
        if threading.get_ident() in (self._owner, self._borrower):
            yield True
            return
        # A holder releases the lock before it reads `_deferred`, so either it sees this entry, or this succeeds.
        with self._readers:
            has_waited = wake in self._deferred  # a reader waits only once for each slow call
            self._deferred.add(wake)
        with self._attempt(0 if has_waited else TURN_S) as is_held:
            if is_held:
                with self._readers:
                    self._deferred.discard(wake)
                    self._woken.discard(wake)
                    self._readers.notify()
            yield is_held

    @contextmanager
    def lent_to(self, thread: threading.Thread) -> Iterator[None]:
        """If the caller holds the lock, let another thread reenter it, while the caller waits for that thread."""
        if self._owner != threading.get_ident():
            yield
            return
        try:
            self._borrower = thread.ident
            yield
        finally:
            self._borrower = None

    @contextmanager
    def _attempt(self, timeout_s: float) -> Iterator[bool]:
        try:
            is_held = self._lock.acquire(timeout=timeout_s)
            if is_held:
                self._owner = threading.get_ident()
            yield is_held
        finally:
            self._release_if_held()

    def _release_if_held(self) -> None:
        """Ctrl+C can arrive just after `acquire`, so only the lock itself knows whether this thread holds it."""
        if self._owner == threading.get_ident():
            self._owner = None
        with suppress(RuntimeError):
            self._lock.release()
            if self._deferred:
                self._wake_readers()

    def _wake_readers(self) -> None:
        with self._readers:
            deferred, self._deferred = self._deferred, set()
            self._woken |= deferred
        for wake in deferred:
            wake()


VARIABLE_LOCK = VariableLock()
"""There is one for the process, because two games can store the same variable."""
