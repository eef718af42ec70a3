"""Error handling and timing for calls into the application's state machine.

If the state machine raises an exception, the member stops with an error that names the method and the log index.

The member's main loop is blocked while the state machine produces a snapshot chunk. If that takes too long, the
library logs a warning, but only the first time.
"""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import TracebackType

from failover.errors import FailoverError, MachineFailed, MalformedBytes
from failover.ids import LogIndex
from failover.state.log_records import AppCommand, KeyedCommand

log = logging.getLogger("failover")

CHUNK_BUDGET_S = 0.005
"""The time budget for `StateMachine.snapshot` to produce one chunk, in seconds.

The member cannot send heartbeats while a chunk is being produced. The budget is therefore well below the heartbeat
interval, which is only 20 ms with `Settings.wired()`.
"""
SLOW_CHUNKS_TO_WARN = 5
"""Log a warning when this many snapshot chunks in a row have each taken longer than `CHUNK_BUDGET_S`.

An occasional slow chunk is not reported, because the computer might just be busy.
"""
VERY_SLOW_CHUNK_S = 0.05
"""Log a warning if producing a single snapshot chunk takes longer than this many seconds.

If the cluster uses short timeouts, a stall of this length is nearly enough to cause a host migration.
"""


class wrap_machine_errors:  # noqa: N801  # used like a function
    """A context manager that converts exceptions from a state machine call into `MachineFailed`."""

    __slots__ = ("_index", "_method")

    def __init__(self, method: str, index: LogIndex) -> None:
        self._method, self._index = method, index

    def __enter__(self) -> None:
        pass

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        # The library's own errors, such as a storage failure, are not the state machine's fault and propagate
        # unchanged. MalformedBytes is treated differently, because here it means that the state machine could not
        # parse its own data.
        is_ours = isinstance(error, FailoverError) and not isinstance(error, MalformedBytes)
        if isinstance(error, Exception) and not is_ours:
            raise MachineFailed(self._method, self._index, f"{type(error).__name__}: {error}") from error


def is_move(machine: object, index: LogIndex, record: object) -> bool:
    """Return whether the record at `index` is an application command that the state machine counts as a move."""
    if not isinstance(record, AppCommand | KeyedCommand):
        return False
    if (ask := getattr(machine, "is_move", None)) is None:
        return True
    with wrap_machine_errors("is_move", index):
        return bool(ask(record.body, record.caller.member if record.caller else None))


def checked_chunks(chunks: Iterator[bytes], index: LogIndex) -> Iterator[bytes]:
    """Yield the chunks of a state machine's snapshot.

    Raises MachineFailed if the state machine raises an exception or yields something other than bytes.
    """
    while True:
        with wrap_machine_errors("snapshot", index):
            chunk = next(chunks, None)
            if chunk is not None and not isinstance(chunk, bytes | bytearray | memoryview):
                raise TypeError(f"snapshot must yield bytes, got {type(chunk).__name__}")
        if chunk is None:
            return
        yield bytes(chunk)


class ChunkTimer:
    """Measures how long a state machine takes to produce each snapshot chunk, and warns once if it is slow."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._late_in_a_row = 0
        self._longest_s = 0.0
        self._is_slow = False

    @property
    def slow_ms(self) -> float:
        """The longest time that producing a snapshot chunk has taken, in milliseconds.

        The value is 0 unless the warning about slow chunks has been logged.
        """
        return self._longest_s * 1_000 if self._is_slow else 0.0

    @contextmanager
    def chunk(self) -> Iterator[None]:
        """Measure the duration of the `with` block, and record it as the time taken by one snapshot chunk."""
        began = self._clock()
        yield
        self._record(self._clock() - began)

    def timed(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Yield the given chunks, timing how long each takes to produce."""
        while True:
            with self.chunk():
                chunk = next(chunks, None)
            if chunk is None:
                return
            yield chunk

    def _record(self, seconds: float) -> None:
        self._longest_s = max(self._longest_s, seconds)
        self._late_in_a_row = self._late_in_a_row + 1 if seconds > CHUNK_BUDGET_S else 0
        if self._is_slow or (self._late_in_a_row < SLOW_CHUNKS_TO_WARN and seconds <= VERY_SLOW_CHUNK_S):
            return
        self._is_slow = True
        log.warning(
            "StateMachine.snapshot stalled the game for %.0f ms to produce one chunk (the limit is %.0f "
            "ms); yield smaller chunks",
            seconds * 1_000,
            CHUNK_BUDGET_S * 1_000,
        )
