"""In the server's process: notices the uncaught exceptions that stop the game, but not always the process.

In many servers, a player's thread ends with an exception whenever that player disconnects. So only two kinds of
threads count: the main one, and one that saves and is older than the first connection, such as a physics loop.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable
from types import TracebackType
from typing import Any
from weakref import WeakSet


class CrashWatch:
    """Extends Python's hooks for uncaught exceptions. They still print the traceback."""

    def __init__(self, on_crash: Callable[[BaseException], None]) -> None:
        self._on_crash = on_crash
        self._savers: WeakSet[threading.Thread] = WeakSet()
        self._early_threads: WeakSet[threading.Thread] | None = None
        self._main_hook = sys.excepthook
        self._thread_hook = threading.excepthook
        self._unraisable_hook = sys.unraisablehook
        sys.excepthook = self._on_main_error
        threading.excepthook = self._on_thread_error
        sys.unraisablehook = self._on_unraisable

    def record_save(self) -> None:
        """Record that the calling thread saves the world."""
        self._savers.add(threading.current_thread())

    def record_connection(self) -> None:
        """Record that a player is about to connect."""
        if self._early_threads is None:
            self._early_threads = WeakSet(threading.enumerate())

    def _on_main_error(
        self, kind: type[BaseException], error: BaseException, traceback: TracebackType | None
    ) -> None:
        self._main_hook(kind, error, traceback)
        self._on_crash(error)

    def _on_thread_error(self, failure: threading.ExceptHookArgs) -> None:
        self._thread_hook(failure)
        self._check_thread(failure.exc_value)

    def _on_unraisable(self, failure: Any) -> None:
        self._unraisable_hook(failure)
        if "thread started by" in (failure.err_msg or ""):  # `_thread.start_new_thread`
            self._check_thread(failure.exc_value)

    def _check_thread(self, error: BaseException | None) -> None:
        thread = threading.current_thread()
        is_early = self._early_threads is None or thread in self._early_threads
        if isinstance(error, Exception) and is_early and thread in self._savers:
            self._on_crash(error)
