"""A thread that makes calls in order, on behalf of threads that must not block."""

import atexit
import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Self

log = logging.getLogger("concurrent.futures")  # where any other future reports a failed callback

CLOSE_GRACE_S = 0.25
"""Closing gives a call this long from its submission, so that the effects of a prompt one are then visible."""

_running: list[Worker] = []


class _Call(NamedTuple):
    function: Callable[[], object]
    submitted_at: float


class Worker:
    """Runs from the start of its `with` block until that has ended and no calls are left. It is thread-safe.

    Args:
        exit_timeout_s: How long the program's exit waits for each remaining call, or None for no limit.
    """

    def __init__(self, name: str, *, exit_timeout_s: float | None) -> None:
        self._exit_timeout_s = exit_timeout_s
        self._changed = threading.Condition()
        self._calls: deque[_Call] = deque()
        """A call stays here until it has returned."""
        self._finished = 0
        self._is_closed = False
        self._given_up: _Call | None = None
        self._thread = threading.Thread(target=self._run, name=f"failover {name}", daemon=True)

    @property
    def backlog(self) -> int:
        """The number of calls that are waiting or running."""
        return len(self._calls)

    def is_working(self, stall_s: float) -> bool:
        """Return whether calls are pending, and the oldest is neither given up nor older than `stall_s`."""
        with self._changed:
            if not self._calls or self._calls[0] is self._given_up:
                return False
            return time.monotonic() < self._calls[0].submitted_at + stall_s

    def give_up_own_call(self) -> None:
        """If the caller is this worker's running call, record that it is about to wait for the worker's owner."""
        with self._changed:
            if threading.current_thread() is self._thread:
                self._given_up = self._calls[0]

    def submit(self, function: Callable[[], object]) -> None:
        """Queue a call. If the worker has ended, make the call at once."""
        with self._changed:
            if self._calls or not self._is_closed:
                self._calls.append(_Call(function, time.monotonic()))
                self._changed.notify_all()
                return
        function()

    def wait_unless_stalled(self, stall_s: float) -> None:
        """Wait for the calls so far, but only until the oldest of them has been pending for `stall_s`."""
        with self._changed:
            if self._calls and threading.current_thread() is not self._thread:
                left_s = self._calls[0].submitted_at + stall_s - time.monotonic()
                self._wait_for_next(len(self._calls), left_s)

    def finish_at_exit(self) -> None:
        """Wait for the calls so far, which would otherwise be lost with the daemon thread."""
        if not self._thread.is_alive():  # as in a forked process
            return
        with self._changed:
            target = self._finished + len(self._calls)
            while self._finished < target:
                if not self._wait_for_next(1, self._exit_timeout_s):
                    return

    def __enter__(self) -> Self:
        self._thread.start()
        _running.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        self.wait_unless_stalled(CLOSE_GRACE_S)
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        if not self._calls:
            self._thread.join(CLOSE_GRACE_S)

    def _wait_for_next(self, count: int, timeout_s: float | None) -> bool:
        target = self._finished + count
        return self._changed.wait_for(lambda: self._finished >= target, timeout_s)

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._calls or self._is_closed)
                if not self._calls:
                    break
            self._make_next_call()
        _running.remove(self)

    def _make_next_call(self) -> None:
        function = self._calls[0].function
        try:
            function()
        except BaseException:  # even `sys.exit` must not cost the later calls
            with suppress(Exception):  # the call that failed may have been to this same log handler
                log.exception("exception calling callback %r", function)
        with self._changed:
            self._calls.popleft()
            self._finished += 1
            self._changed.notify_all()


@atexit.register
def _finish_all() -> None:
    for worker in _running[::-1]:
        worker.finish_at_exit()
