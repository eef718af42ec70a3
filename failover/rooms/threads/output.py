"""Keeps a blocked terminal from blocking the library, while any room runs in its own thread.

A write blocks after Ctrl+S, while text is selected in a Windows console, and when a pipe is full. So does a log
call while another thread is stuck in such a write, because that thread holds the handler's lock.

Each write is therefore made by a worker. The caller waits for it briefly, so that a working terminal shows the
library's output and the program's in their true order, and a crash loses none. This applies to every thread,
because the heartbeat thread logs too, and with `share_hosting`, so does the thread of the game's server.
"""

import io
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar, copy_context
from functools import partial

from failover.util.worker import Worker

STALL_S = 0.05
"""Once a write has been pending for this long, no caller waits for it or for later ones."""
BACKLOG_MAX = 1000
"""Further writes are dropped and counted."""
LOGGERS = ("failover", "failover.events", "failover.raft", "failover.messages")

_outputs: list[_Output] = []
"""One for each room. Only the first is used, which keeps the writes in order."""
_is_writing = ContextVar("is_writing_output", default=False)

if sys.platform != "win32":
    os.register_at_fork(after_in_child=_outputs.clear)  # the workers do not exist there


@contextmanager
def guarded_output() -> Iterator[None]:
    """Pass the library's output through a worker during the `with` block."""
    for name in LOGGERS:
        logging.getLogger(name).addFilter(_guard_handlers)
    with Worker("output", exit_timeout_s=None) as worker:
        output = _Output(worker)
        _outputs.append(output)
        try:
            yield
        finally:
            _outputs.remove(output)


def print_line(text: str) -> None:
    """Write a line to standard error."""
    if not _divert(partial(_print_now, text)):
        _print_now(text)


class _Output:
    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._lock = threading.RLock()
        self._dropped = 0

    def submit(self, write: Callable[[], object]) -> None:
        if self._worker.backlog >= BACKLOG_MAX:
            with self._lock:
                self._dropped += 1
                if self._dropped == 1:
                    self._worker.submit(self._report_dropped)
            return
        context = copy_context()  # the program's filters and formatters may read context variables
        context.run(_is_writing.set, True)
        self._worker.submit(partial(context.run, write))
        self._worker.wait_unless_stalled(STALL_S)

    def _report_dropped(self) -> None:
        with self._lock:
            count = self._dropped
            self._dropped = 0
        _print_now(f"failover dropped {count} messages while its output was blocked")


class _HandlerGuard(logging.Filter):
    """Diverts the library's records. A handler runs its filters before it takes its lock."""

    def __init__(self, handler: logging.Handler) -> None:
        super().__init__()
        self._handler = handler

    def filter(self, record: logging.LogRecord) -> bool:
        return record.name not in LOGGERS or not _divert(partial(self._handler.handle, record))


def _divert(write: Callable[[], object]) -> bool:
    """Pass a write to the worker, or return False if the caller must make it."""
    output = next(iter(_outputs), None)
    if output is None or _is_writing.get():
        return False
    output.submit(write)
    return True


def _guard_handlers(record: logging.LogRecord) -> bool:
    """Guard the handlers that a record is about to reach. The program can add one at any time."""
    if _outputs:
        for handler in filter(_may_block, _handlers_of(logging.getLogger(record.name))):
            if not any(isinstance(each, _HandlerGuard) for each in handler.filters):
                # The guard comes first, so that the program's filters see each record once.
                handler.filters = [_HandlerGuard(handler), *handler.filters]
    return True


def _handlers_of(logger: logging.Logger | None) -> Iterator[logging.Handler]:
    while logger is not None:
        yield from logger.handlers
        logger = logger.parent if logger.propagate else None
    if logging.lastResort is not None:
        yield logging.lastResort


def _may_block(handler: logging.Handler) -> bool:
    """A log in a file or in memory must stay complete and current while the terminal is blocked."""
    if isinstance(handler, logging.FileHandler):
        return handler.baseFilename.startswith("/dev/") and handler.baseFilename != os.devnull
    if isinstance(handler, logging.StreamHandler):
        return not isinstance(getattr(handler, "stream", None), io.StringIO)
    return not isinstance(handler, logging.NullHandler)


def _print_now(text: str) -> None:
    if sys.stderr is not None:
        with suppress(OSError, ValueError):  # the terminal has been closed
            sys.stderr.write(f"{text}\n")
            sys.stderr.flush()
