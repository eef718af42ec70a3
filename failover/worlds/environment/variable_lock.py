"""Lets one thread at a time give the stored variables a world's values.

A move runs in the room's thread, and `view` in the program's, but a global has only one value in a process. A
window must not freeze during a slow move, so a reader can give up, and is woken when the move ends.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

TURN_S = 0.05
"""How long either side waits for the other. That outlasts a tick or a frame at 30 Hz, but is barely visible."""

Wake = Callable[[], None]


class VariableLock:
    """A reentrant lock."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._depth = 0
        """Only the thread that holds the lock uses this."""
        self._deferred: set[Wake] = set()
        """The readers that have given up. Threads can share it, because each operation on a set is atomic."""
        self._reader_entered = threading.Event()

    @contextmanager
    def held(self) -> Iterator[None]:
        """Wait for the lock, and hold it."""
        with self._attempt(timeout_s=-1):
            yield

    @contextmanager
    def held_unless_busy(self, wake: Wake) -> Iterator[bool]:
        """Hold the lock and yield True, or else yield False, and call `wake` in some thread once it is free."""
        if wake not in self._deferred:  # a reader waits only once for each slow call
            with self._attempt(TURN_S) as is_held:
                if is_held:
                    self._reader_entered.set()
                    yield True
                    return
        # A holder releases the lock before it reads `_deferred`, so either it sees this entry, or this succeeds.
        self._deferred.add(wake)
        with self._attempt(timeout_s=0) as is_held:
            if is_held:
                self._deferred.discard(wake)
                self._reader_entered.set()
            yield is_held

    @contextmanager
    def _attempt(self, timeout_s: float) -> Iterator[bool]:
        if not self._lock.acquire(timeout=timeout_s):
            yield False
            return
        try:
            self._depth += 1
            yield True
        finally:
            self._depth -= 1
            is_outermost = not self._depth
            self._lock.release()
            if is_outermost and self._deferred:
                self._let_readers_in()

    def _let_readers_in(self) -> None:
        """Without the pause, a series of slow moves would never leave a gap that a frame could hit."""
        self._reader_entered.clear()
        for wake in list(self._deferred):
            self._deferred.discard(wake)
            wake()
        self._reader_entered.wait(TURN_S)


VARIABLE_LOCK = VariableLock()
"""There is one for the process, because two games can store the same variable."""
