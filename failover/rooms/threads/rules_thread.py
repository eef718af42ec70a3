"""Runs each call of the rules in a second thread, so that the host can give up on one that never returns.

Python cannot interrupt a thread that waits for a lock, so only a thread that owns nothing can be abandoned. The
room's thread keeps all of the library's locks and state, and waits for the call without running its event loop.
The rules are thus as sequential as in a direct call, and a canceled call is undone like any other that fails.
"""

import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextvars import copy_context
from queue import SimpleQueue
from typing import Any

from failover import FailoverError
from failover.rooms.threads.stopping import Stopper
from failover.worlds import VARIABLE_LOCK

POLL_S = 0.25
SLOW_S = 3.0
"""A call that takes longer is shown as a pause."""
CLEANUP_S = 0.5
"""How long a canceled call may take to run its `finally` blocks."""

_delegated = threading.local()


class CallTimedOut(FailoverError):
    """A call of the rules has exceeded its time limit."""


def delegated_time() -> float:
    """Return the processor time of the calls that the current thread has waited for."""
    return getattr(_delegated, "seconds", 0.0)


class _Call:
    """The rules' thread writes the outcome before it releases `running`, and the room's reads it afterward."""

    def __init__(self, function: Callable[[], Any]) -> None:
        self._function = function
        self._profiler = sys.getprofile()  # the checks for globals and clocks watch one thread
        self.running = threading.Lock()
        self.running.acquire()
        self.value: Any = None
        self.error: BaseException | None = None
        self.processor_s = 0.0
        self.stopper: Stopper | None = None

    def run(self) -> None:
        began = time.thread_time()
        try:
            if self._profiler is not None:
                sys.setprofile(self._profiler)
            self.value = self._function()
        except BaseException as error:
            self.error = error
        finally:
            if self._profiler is not None:
                sys.setprofile(None)
            self.processor_s = time.thread_time() - began
            self.running.release()
            if self.stopper is not None:
                self.stopper.close()


class RulesThread:
    """Makes the calls of one period as host. Only the room's thread may use it.

    Args:
        on_wait: Is called every `POLL_S` during a call.
        on_slow: Receives True as often once the call is slow, and False at its end.
    """

    def __init__(self, limit_s: float, on_wait: Callable[[], None], on_slow: Callable[[bool], None]) -> None:
        self._limit_s = limit_s
        self._on_wait = on_wait
        self._on_slow = on_slow
        self._thread: threading.Thread | None = None
        self._calls: SimpleQueue[_Call | None] = SimpleQueue()

    def call(self, function: Callable[[], Any]) -> Any:
        """Return the function's result, or raise its exception or CallTimedOut."""
        if self._thread is None:
            self._thread = threading.Thread(
                target=_serve, args=(self._calls,), name="failover rules", daemon=True, context=copy_context()
            )
            self._thread.start()
        call = _Call(function)
        with VARIABLE_LOCK.lent_to(self._thread):  # a move may read a view, or try a move in a `LocalRoom`
            self._calls.put(call)
            try:
                self._wait_for(call, self._thread)
            except BaseException:  # this includes Ctrl+C, if the room runs in the main thread
                self._abandon(call, self._thread)
                raise
        _delegated.seconds = delegated_time() + call.processor_s
        if call.error is not None:
            raise call.error
        return call.value

    def close(self) -> None:
        """Let the thread end once its call has returned. A later call starts another."""
        self._calls.put(None)
        self._calls = SimpleQueue()
        self._thread = None

    def _wait_for(self, call: _Call, thread: threading.Thread) -> None:
        slow_s = min(SLOW_S, self._limit_s / 2)
        waited_s = 0.0  # counted in steps, which excludes a freeze and a debugger's pause
        try:
            while not call.running.acquire(timeout=POLL_S):
                waited_s += POLL_S
                if waited_s >= slow_s:
                    self._on_slow(True)
                self._on_wait()
                if waited_s >= self._limit_s:
                    error = CallTimedOut(f"it did not return within {self._limit_s:g} s, and was canceled")
                    if frame := sys._current_frames().get(thread.ident or 0):
                        error.add_note(f"The call was at:\n{''.join(traceback.format_stack(frame))}")
                    raise error
        finally:
            if waited_s >= slow_s:
                self._on_slow(False)

    def _abandon(self, call: _Call, thread: threading.Thread) -> None:
        """End a loop at once. A blocked call ends if it ever wakes."""
        stopper = call.stopper = Stopper(thread.ident or 0)
        try:
            if call.running.acquire(timeout=CLEANUP_S):
                stopper.close()
        finally:
            stopper.allows_cleanup = False
            self.close()


def _serve(calls: SimpleQueue[_Call | None]) -> None:
    while (call := calls.get()) is not None:
        call.run()
