"""Notices the uncaught exceptions that stop the game, but not always the process.

In many servers, a player's thread or task ends with an exception whenever that player disconnects. Those must not
end the server, so only these do so at once:

- the main thread;
- a thread that saves, and is older than the first connection, such as a physics loop;
- an asyncio task that has saved before that connection, and whose exception no other task retrieves.

Any other thread or task is reported to the player's process, which sees the traffic, and so can judge whether it
was a game loop; see `player/loops.py`.

A framework that schedules a game loop, as Twisted and gevent do, catches the loop's exception. That is reported
too, if the exception has left the game's code, and the calls of `save_if_due` have then stopped.
"""

import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from inspect import CO_COROUTINE
from sys import monitoring
from types import CodeType, FrameType, TracebackType
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary, WeakSet

from failover.hosting.server.messages import ThreadCrashed
from failover.hosting.server.reports import crash_message
from failover.util.standard_library import is_standard
from failover.worlds import is_installed

if TYPE_CHECKING:
    import asyncio

RETRIEVAL_S = 0.2
LOOP_STOPPED_S = 1.0
SAVES_KEPT = 250
"""This covers a second of the fastest loops."""


@dataclass
class _Activity:
    """What one thread or task has done."""

    is_early: bool
    """Whether it has called the library before the first connection."""
    has_player: bool = False
    is_watched: bool = False
    """Whether an exception has passed through a task, so that its end will be checked."""
    saved_at: deque[float] = field(default_factory=lambda: deque(maxlen=SAVES_KEPT))


class CrashWatch:
    """Extends Python's hooks for uncaught exceptions.

    Args:
        on_crash: Receives an exception that must end the server, and a function that prints its traceback.
        on_thread_crashed: Receives the report of one that may have to. Its traceback has been printed.
    """

    def __init__(
        self,
        on_crash: Callable[[BaseException, Callable[[], object]], None],
        on_thread_crashed: Callable[[ThreadCrashed], None],
    ) -> None:
        self.late_ports: set[int] = set()
        """The players' ports that were introduced after the main thread had ended."""
        self._on_crash = on_crash
        self._on_thread_crashed = on_thread_crashed
        self._activities: WeakKeyDictionary[threading.Thread | asyncio.Task[Any], _Activity] = WeakKeyDictionary()
        self._early_threads: WeakSet[threading.Thread] | None = None
        self._loop: CodeType | None = None
        """The function that a framework calls to run the game loop, unless it has called `save` for a pause."""
        self._loop_error: tuple[Exception, float] | None = None
        """The first exception to end it since the latest frame, and its time, unless another check covers it."""
        self._main_hook = sys.excepthook
        self._thread_hook = threading.excepthook
        self._unraisable_hook = sys.unraisablehook
        sys.excepthook = self._on_main_error
        threading.excepthook = self._on_thread_error
        sys.unraisablehook = self._on_unraisable
        # asyncio has no hook for a task that fails while the script still refers to it.
        self.tool_id = max(each for each in range(monitoring.OPTIMIZER_ID) if not monitoring.get_tool(each))
        monitoring.use_tool_id(self.tool_id, "failover")
        monitoring.register_callback(self.tool_id, monitoring.events.PY_UNWIND, self._on_unwind)
        monitoring.set_events(self.tool_id, monitoring.events.PY_UNWIND)

    def record_save(self) -> None:
        """Record that the calling thread or task saves the world."""
        now = time.monotonic()
        self._activity_of(threading.current_thread()).saved_at.append(now)
        if task := _current_task():
            self._activity_of(task).saved_at.append(now)
        if self._loop is not None and self._loop is _find_entry_point(sys._getframe()):
            self._loop = None

    def record_frame(self) -> None:
        """Record a call of `save_if_due`, after `record_save`."""
        self._loop_error = None
        self._loop = _find_entry_point(sys._getframe())

    def check_loop(self) -> None:
        """Report a game loop whose exception a framework has caught. Any thread may call this regularly."""
        if (failure := self._loop_error) and time.monotonic() - failure[1] >= LOOP_STOPPED_S:
            self._loop = self._loop_error = None
            traceback.print_exception(failure[0])
            self._report(failure[0], _Activity(is_early=False))  # the framework may call it again, so only offer

    def record_player_lookup(self) -> None:
        """Record that the calling thread or task serves a player."""
        self._activity_of(threading.current_thread()).has_player = True
        if task := _current_task():
            self._activity_of(task).has_player = True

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
        if early is not None and not threads <= set(early):
            return True
        return any(self._activity_of(each).has_player for each in threads)

    def _activity_of(self, runner: threading.Thread | asyncio.Task[Any]) -> _Activity:
        activity = self._activities.get(runner)
        return activity or self._activities.setdefault(runner, _Activity(is_early=self._early_threads is None))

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
        if self._loop_error and self._loop_error[0] is error:
            self._loop_error = None
        thread = threading.current_thread()
        activity = self._activity_of(thread)
        is_early = self._early_threads is None or thread in self._early_threads
        if isinstance(error, Exception) and is_early and activity.saved_at:
            self._on_crash(error, print_traceback)
            return
        print_traceback()
        if isinstance(error, Exception):
            self._report(error, activity)

    def _on_unwind(self, code: CodeType, offset: int, error: BaseException) -> None:
        if code.co_flags & CO_COROUTINE and isinstance(error, Exception) and (task := _current_task()):
            activity = self._activity_of(task)
            if not activity.is_watched:
                activity.is_watched = True
                task.add_done_callback(self._on_task_done)
        elif code is self._loop and isinstance(error, Exception) and self._loop_error is None:
            self._loop_error = error, time.monotonic()

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        if _has_unretrieved_error(task):
            task.get_loop().call_later(RETRIEVAL_S, self._check_task, task)

    def _check_task(self, task: asyncio.Task[Any]) -> None:
        if _has_unretrieved_error(task) and (error := task.exception()):
            activity = self._activity_of(task)
            if activity.is_early and activity.saved_at:
                self._on_crash(error, partial(traceback.print_exception, error))
            else:
                traceback.print_exception(error)
                self._report(error, activity)

    def _report(self, error: BaseException, activity: _Activity) -> None:
        now = time.monotonic()
        ages_s = [now - each for each in activity.saved_at]
        self._on_thread_crashed(ThreadCrashed(crash_message(error).problem, ages_s, activity.has_player))


def _find_entry_point(frame: FrameType | None) -> CodeType | None:
    """Return the outermost of the game's functions that the stack reaches before any framework's."""
    entry_point = None
    while frame is not None:
        if _is_game_module(frame.f_globals.get("__name__", "")):
            entry_point = frame.f_code
        elif entry_point is not None:
            break
        frame = frame.f_back
    return entry_point


@cache
def _is_game_module(name: str) -> bool:
    package = name.partition(".")[0]
    return package == "__main__" or not (package == "failover" or is_standard(package) or is_installed(package))


def _has_unretrieved_error(task: asyncio.Task[Any]) -> bool:
    return getattr(task, "_log_traceback", False)  # asyncio reports this only on garbage collection


def _current_task() -> asyncio.Task[Any] | None:
    with suppress(
        KeyError, AttributeError, RuntimeError
    ):  # the script does not use asyncio, or not in this thread
        task: asyncio.Task[Any] | None = sys.modules["asyncio"].current_task()
        return task
    return None
