"""Runs a trio event loop in a background thread, for `MemberThread` and for rooms."""

import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import wait
from contextlib import suppress
from contextvars import copy_context

import trio

from failover.errors import Closed
from failover.util.call_result import CallResult
from failover.util.process_timing import switch_threads_quickly

CTRL_C_POLL_S = 0.1
"""On Windows, the interval in seconds between checks for Ctrl+C while waiting for a thread to open."""


class LoopThread[T]:
    """A daemon thread that runs `await main(on_open)` until it returns or is canceled.

    `main` opens something, passes it to `on_open`, and keeps it open. Any thread may call this class's methods.

    Args:
        what: The name of the thing that `main` opens, for the thread's name and for error messages.
    """

    def __init__(self, what: str, main: Callable[[Callable[[T], None]], Awaitable[None]]) -> None:
        self._what, self._main = what, main
        self.opened: CallResult[T] = CallResult()
        """Receives the argument of `on_open`, or the error that ended `main` before that call."""
        self.ended: CallResult[None] = CallResult()
        """Completes when the event loop has ended, or when the thread is canceled without having been started."""
        for future in (self.opened, self.ended):
            future.set_running_or_notify_cancel()  # canceling an asyncio task that awaits it must not cancel it
        self._lock = threading.Lock()
        self._is_canceled = False
        self._token: trio.lowlevel.TrioToken | None = None
        self._scope = trio.CancelScope()
        # The game's code runs in this thread, and must keep settings such as those of `decimal`.
        self._thread = threading.Thread(
            target=self._run, name=f"failover {what}", daemon=True, context=copy_context()
        )

    def start(self) -> None:
        """Start the thread, unless it has been canceled. Never blocks."""
        switch_threads_quickly()
        with self._lock:
            if not self._is_canceled:
                self._thread.start()

    def wait_until_open(self) -> T:
        """Block until `opened` completes, and return its result.

        On Windows, Ctrl+C cannot interrupt a wait on a lock (CPython: Python/thread_nt.h), so this polls with a
        short timeout.
        """
        while sys.platform == "win32" and not self.opened.done():
            wait((self.opened,), CTRL_C_POLL_S)
        return self.opened.result()

    def run_soon(self, callback: Callable[[], None], *, idempotent: bool = False) -> bool:
        """Schedule a call in the event loop. Return False if the loop is not running, and the call is dropped."""
        if self._token is not None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(callback, idempotent=idempotent)
                return True
        return False

    def cancel(self) -> None:
        """Cancel `main`. Never blocks."""
        with self._lock:
            will_never_run = not self._is_canceled and self._thread.ident is None
            self._is_canceled = True
        if will_never_run:
            self._finish(None)
        else:
            self.run_soon(self._scope.cancel)

    def join(self, timeout: float | None = None) -> bool:
        """Wait for the thread to exit, and return False on a timeout. In the thread itself, this does nothing."""
        if self._thread.ident in (None, threading.get_ident()):
            return True
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def _run(self) -> None:
        error = None
        try:
            trio.run(self._run_main)
        except BaseException as raised:
            if self.opened.done():
                raise
            error = _unwrap_group(raised)
        finally:
            self._finish(error)

    async def _run_main(self) -> None:
        # `cancel` sets the flag before it reads the token, and this method does the reverse. At least one of the
        # two therefore sees the other's write.
        self._token = trio.lowlevel.current_trio_token()
        if not self._is_canceled:
            with self._scope:
                await self._main(self.opened.set_result)

    def _finish(self, error: BaseException | None) -> None:
        if not self.opened.done():
            self.opened.set_exception(error or Closed(f"this {self._what} was closed before it finished starting"))
        self.ended.set_result(None)


def _unwrap_group(error: BaseException) -> BaseException:
    """Unwrap any exception groups around `error` that contain just one exception, and return the result."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error
