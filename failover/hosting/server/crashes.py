"""Notices the uncaught exceptions that stop the game, but not always the process.

In many servers, a player's thread or task ends with an exception whenever that player disconnects. Those must not
end the server, so only these count:

- the main thread;
- a thread that saves, and is older than the first connection, such as a physics loop;
- a later thread that keeps saving and sleeping, as the loop of a match does, and serves no single player;
- an asyncio task that keeps saving, serves no single player, and whose exception no other task retrieves.

Once there are players, the last two must also have failed for another reason than a closed connection.
"""

import re
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary, WeakSet

if TYPE_CHECKING:
    import asyncio

LOOP_SAVES_MIN = 10
RETRIEVAL_S = 0.2
_CONNECTION_ERROR = re.compile("Closed|Disconnect|Connection|BrokenPipe|IncompleteRead")
"""Matches the names of such exceptions in asyncio and in WebSocket libraries."""
_RECEIVING_METHOD = re.compile("(sock_)?recv|receive(_(json|str|text|bytes))?|read_message")
"""The same for their methods that wait for a message."""
_RECEIVING_NAME = re.compile(r"\w*(recv|receive)\w*|makefile|read(line|_\w+)?", re.IGNORECASE)
"""A thread often receives in a function of the game's own."""
_SLEEPING_NAMES = frozenset({"sleep", "tick"})


class CrashWatch:
    """Extends Python's hooks for uncaught exceptions.

    Args:
        on_crash: Receives the exception, and a function that prints its traceback.
    """

    def __init__(self, on_crash: Callable[[BaseException, Callable[[], object]], None]) -> None:
        self.late_ports: set[int] = set()
        """The players' ports that were introduced after the main thread had ended."""
        self._on_crash = on_crash
        self._player_threads: WeakSet[threading.Thread] = WeakSet()
        self._thread_saves: WeakKeyDictionary[threading.Thread, int] = WeakKeyDictionary()
        self._early_threads: WeakSet[threading.Thread] | None = None
        self._task_saves: WeakKeyDictionary[asyncio.Task[Any], int] = WeakKeyDictionary()
        self._player_tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._main_hook = sys.excepthook
        self._thread_hook = threading.excepthook
        self._unraisable_hook = sys.unraisablehook
        sys.excepthook = self._on_main_error
        threading.excepthook = self._on_thread_error
        sys.unraisablehook = self._on_unraisable

    def record_save(self) -> None:
        """Record that the calling thread or task saves the world."""
        thread = threading.current_thread()
        self._thread_saves[thread] = self._thread_saves.get(thread, 0) + 1
        task = _current_task()
        if task is not None and task not in self._player_tasks:
            count = self._task_saves[task] = self._task_saves.get(task, 0) + 1
            if count == LOOP_SAVES_MIN and not _reads_connection(task):
                task.add_done_callback(lambda _: task.get_loop().call_later(RETRIEVAL_S, self._check_task, task))

    def record_player_lookup(self) -> None:
        """Record that the calling thread or task serves a player."""
        self._player_threads.add(threading.current_thread())
        if task := _current_task():
            self._player_tasks.add(task)

    def record_connection(self, port: int) -> None:
        """Record that a player is about to connect."""
        if not threading.main_thread().is_alive():
            self.late_ports.add(port)
        if self._early_threads is None:
            self._early_threads = WeakSet(threading.enumerate())

    def has_player_threads(self) -> bool:
        """Return whether any thread but the main one seems to serve a player."""
        threads = set(threading.enumerate()) - {threading.main_thread()}
        early = self._early_threads
        return any(each in self._player_threads or (early is not None and each not in early) for each in threads)

    def _on_main_error(
        self, kind: type[BaseException], error: BaseException, frames: TracebackType | None
    ) -> None:
        self._on_crash(error, partial(self._main_hook, kind, error, frames))

    def _on_thread_error(self, failure: threading.ExceptHookArgs) -> None:
        self._check_thread(failure.exc_value, partial(self._thread_hook, failure))

    def _on_unraisable(self, failure: Any) -> None:
        is_from_thread = "thread started by" in (failure.err_msg or "")  # `_thread.start_new_thread`
        self._check_thread(failure.exc_value if is_from_thread else None, partial(self._unraisable_hook, failure))

    def _check_thread(self, error: BaseException | None, print_traceback: Callable[[], object]) -> None:
        if isinstance(error, Exception) and self._is_game_loop(threading.current_thread(), error):
            self._on_crash(error, print_traceback)
        else:
            print_traceback()

    def _is_game_loop(self, thread: threading.Thread, error: Exception) -> bool:
        saves = self._thread_saves.get(thread, 0)
        if self._early_threads is None or thread in self._early_threads:
            return saves > 0
        if saves < LOOP_SAVES_MIN or thread in self._player_threads:
            return False
        if isinstance(error, OSError) or _is_connection_error(error):
            return False
        names = {name for frame, _ in traceback.walk_tb(error.__traceback__) for name in frame.f_code.co_names}
        return not names.isdisjoint(_SLEEPING_NAMES) and not any(map(_RECEIVING_NAME.fullmatch, names))

    def _check_task(self, task: asyncio.Task[Any]) -> None:
        is_unretrieved = getattr(task, "_log_traceback", False)  # asyncio reports this only on garbage collection
        if is_unretrieved and (error := task.exception()):
            has_had_players = self._early_threads is not None
            if not (has_had_players and _is_connection_error(error)):
                self._on_crash(error, partial(traceback.print_exception, error))


def _is_connection_error(error: BaseException) -> bool:
    return bool(_CONNECTION_ERROR.search(type(error).__name__))


def _reads_connection(task: asyncio.Task[Any]) -> bool:
    """Recognize a task that reads a player's messages. When that player quits, it often fails in its parser."""
    frame = getattr(task.get_coro(), "cr_frame", None)
    if frame is None:
        return False
    reader_class = sys.modules["asyncio"].StreamReader
    has_reader = any(type(each) is reader_class for each in frame.f_locals.values())
    return has_reader or any(map(_RECEIVING_METHOD.fullmatch, frame.f_code.co_names))


def _current_task() -> asyncio.Task[Any] | None:
    with suppress(
        KeyError, AttributeError, RuntimeError
    ):  # the script does not use asyncio, or not in this thread
        task: asyncio.Task[Any] | None = sys.modules["asyncio"].current_task()
        return task
    return None
