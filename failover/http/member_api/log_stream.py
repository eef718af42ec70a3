"""Streams the library's log messages to HTTP clients, which this module calls readers.

A logging handler buffers the most recent lines and notifies the readers of new lines. While there are no readers,
that handler is the only overhead.

A reader can ask for more detail than the application has configured. The logger's level is then lowered for as
long as the reader is connected. The application's own handlers are set to the previous level, so that their output
does not change.
"""

import logging
from collections import deque
from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import trio

LEVELS = {"trace": 5, "debug": 10, "info": 20, "warning": 30, "error": 40, "critical": 50}
LINES_MAX = 2_000
LINE_SIZE_MAX = 4_000
"""Maximum characters per line. Longer records, such as tracebacks, are truncated."""
KEEPALIVE_INTERVAL_S = 15.0


@dataclass(frozen=True, slots=True)
class Line:
    """One formatted log record."""

    number: int
    unix_time: float
    level: str
    text: str


class _Reader:
    """A subscriber waiting for log lines. Different readers may run in different trio event loops."""

    def __init__(self, level: int) -> None:
        self.level = level
        self.arrived = trio.Event()
        self._token = trio.lowlevel.current_trio_token()

    def wake(self) -> None:
        """Wake the reader. Safe to call from any thread."""
        with suppress(trio.RunFinishedError):
            self._token.run_sync_soon(self._set, idempotent=True)

    def _set(self) -> None:
        self.arrived.set()


class LogStream(logging.Handler):
    """A logging handler that buffers one logger's records for all readers. Records may come from any thread.

    Use `open_log` to get one.
    """

    def __init__(self, logger: logging.Logger) -> None:
        super().__init__()
        self.users = 0
        self._logger = logger
        self._own_level = logger.level
        self._raised_handlers: list[tuple[logging.Handler, int]] = []
        self._lines: deque[Line] = deque(maxlen=LINES_MAX)
        self._last = 0
        self._readers: list[_Reader] = []

    def emit(self, record: logging.LogRecord) -> None:
        """Buffer a record and wake the readers. `logging` calls this with the handler's lock held."""
        self._last += 1
        text = self.format(record)[:LINE_SIZE_MAX]
        self._lines.append(Line(self._last, record.created, _name(record.levelno), text))
        for reader in self._readers:
            reader.wake()
        # Python prints a record to stderr through `logging.lastResort`, but only if the logger has no handlers.
        # This `LogStream` counts as a handler, so it would suppress that output. If there is no other handler,
        # call `lastResort` explicitly.
        last_resort = logging.lastResort
        if last_resort and record.levelno >= last_resort.level and not any(self._other_handlers()):
            last_resort.handle(record)

    def latest_warning(self) -> str:
        """Return the text of the most recent buffered warning, or "" if there is none."""
        return next((line.text for line in reversed(tuple(self._lines)) if line.level == "warning"), "")

    async def follow(self, level: str) -> AsyncGenerator[list[Line]]:
        """Yield the buffered lines at or above `level`, then batches of new lines as they are logged.

        Yields an empty list after `KEEPALIVE_INTERVAL_S` without new lines.
        """
        reader, seen = _Reader(LEVELS[level]), 0
        with self._subscribed(reader):
            while True:
                reader.arrived = trio.Event()
                new = [line for line in tuple(self._lines) if line.number > seen]
                seen = new[-1].number if new else seen
                yield [line for line in new if LEVELS[line.level] >= reader.level]
                with trio.move_on_after(KEEPALIVE_INTERVAL_S):
                    await reader.arrived.wait()

    @contextmanager
    def _subscribed(self, reader: _Reader) -> Iterator[None]:
        self._readers = [*self._readers, reader]
        self._set_levels()
        try:
            yield
        finally:
            self._readers = [each for each in self._readers if each is not reader]
            self._set_levels()

    def _set_levels(self) -> None:
        """Lower the logger's level to the most verbose level that any log reader has requested.

        The logger then emits more records than the application asked for. To filter those records out, this method
        raises the application's handlers to the logger's original level.
        """
        for handler, level in self._raised_handlers:
            handler.setLevel(level)
        self._raised_handlers.clear()
        self._logger.setLevel(self._own_level)
        usual = self._logger.getEffectiveLevel()
        wanted = min((reader.level for reader in self._readers), default=usual)
        if wanted >= usual:
            return
        for handler in self._other_handlers():
            if handler.level < usual:
                self._raised_handlers.append((handler, handler.level))
                handler.setLevel(usual)
        self._logger.setLevel(wanted)

    def _other_handlers(self) -> Iterator[logging.Handler]:
        """Yield all other handlers that receive this logger's records, including those of parent loggers."""
        logger: logging.Logger | None = self._logger
        while logger is not None:
            yield from (handler for handler in logger.handlers if handler is not self)
            logger = logger.parent if logger.propagate else None


def _name(level: int) -> str:
    """Return the name of a log level, rounding down if the level lies between two named ones."""
    return next((name for name, least in reversed(LEVELS.items()) if level >= least), "trace")


@contextmanager
def open_log(name: str = "failover") -> Iterator[LogStream]:
    """Keep the most recent lines of the logger `name` in a buffer while the `with` block runs.

    Nested or concurrent `with` blocks for the same logger share one buffer.
    """
    logger = logging.getLogger(name)
    stream = next((each for each in logger.handlers if isinstance(each, LogStream)), None)
    if stream is None:
        stream = LogStream(logger)
        logger.addHandler(stream)
    stream.users += 1
    try:
        yield stream
    finally:
        stream.users -= 1
        if not stream.users:
            logger.removeHandler(stream)
            stream.close()
