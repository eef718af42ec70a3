"""Limits the processor time for loading a state.

Most of the work is proportional to the size of the data, but hashing is not. Forged keys can all collide, and a
`__hash__` that follows shared references can take exponential time.
"""

import gc
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import chain
from typing import Any

_CHUNK = 64


class OutOfTime(BaseException):
    """The deadline has passed. An `except Exception` in the game's code does not catch this."""


class Deadline:
    """Counts only this thread's processor time, so a busy or sleeping computer does not refuse a valid state."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._collections: int | None = _full_collections()
        self.restart()

    def restart(self) -> None:
        """Allow the full time again."""
        self._end = time.thread_time() + self._seconds
        self._next_check = time.perf_counter() + self._seconds
        """Reading the thread's time needs a system call, so this cheaper clock decides when to do it."""

    def check(self, *_: object) -> None:
        """Raise OutOfTime if the deadline has passed."""
        if time.perf_counter() >= self._next_check:
            left = self._end - time.thread_time()
            if left <= 0:
                # A full garbage collection takes as long as the whole program's heap demands, so one is excused.
                if self._collections in (None, _full_collections()):
                    raise OutOfTime
                self._collections = None
                self.restart()
                return
            self._next_check = time.perf_counter() + left

    def paced(self, items: list[Any]) -> Iterable[Any]:
        """Return the items as an iterable that checks the deadline between chunks."""
        if len(items) <= _CHUNK:
            self.check()
            return items
        return chain.from_iterable(self.paced(items[at : at + _CHUNK]) for at in range(0, len(items), _CHUNK))

    @contextmanager
    def enforced(self) -> Iterator[None]:
        """Also check the deadline at every function call in this thread, unless a profiler is using that hook."""
        if sys.getprofile() is not None:
            yield
            return
        try:
            sys.setprofile(self.check)
            yield
        finally:
            sys.setprofile(None)


def _full_collections() -> int:
    count: int = gc.get_stats()[-1]["collections"]
    return count
