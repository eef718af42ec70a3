"""Runs a state machine in a worker process that has its own `PYTHONHASHSEED`.

The parent process controls the worker through a pipe. A worker exits when its parent does. If a worker exits
early, the parent detects the exit.

Workers use the "spawn" start method on every platform, because a forked child would inherit its parent's hash
seed.
"""

import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from multiprocessing.connection import Connection
from types import TracebackType
from typing import Any

from failover.state.log_records import FEATURE_LEVEL
from failover.state.state_machine import Context, StateMachine
from failover.state.versions import versions_of
from failover.testing.checkers import Violation

CHUNK_MAX_MS = 5.0
RESPONSE_TIMEOUT_S = 120.0
"""Maximum time to wait for a response from a worker process."""
REPLY_SIZE_MAX = 65_536
BALLAST = 10_007
"""Number of extra objects that one worker allocates, so that the two workers use different memory addresses."""


@dataclass(frozen=True, slots=True)
class Applied:
    """The result of applying one command in a worker. `error` is empty on success."""

    reply: bytes = b""
    digest: bytes = b""
    error: str = ""


@dataclass(frozen=True, slots=True)
class SnapshotResult:
    """The result of taking a snapshot and restoring it in a worker. `error` is empty on success."""

    begun_after: int = 0
    digest_before: bytes = b""
    digest_after: bytes = b""
    chunks: int = 0
    slowest_chunk_ms: float = 0.0
    error: str = ""


# --- parent process ---


class WorkerProcess:
    """Starts a worker process and controls it from the parent process. Use it as a context manager."""

    def __init__(self, machine: Callable[[], StateMachine], hash_seed: int) -> None:
        context = multiprocessing.get_context("spawn")
        self.hash_seed = hash_seed
        self.name = f"the process with PYTHONHASHSEED={hash_seed}"
        self._connection, there = context.Pipe()
        self._process = context.Process(target=work, args=(there, machine, hash_seed), daemon=True)
        before = os.environ.get("PYTHONHASHSEED")
        os.environ["PYTHONHASHSEED"] = str(hash_seed)  # the child reads this variable at interpreter startup
        try:
            self._process.start()
        finally:
            if before is None:
                del os.environ["PYTHONHASHSEED"]
            else:
                os.environ["PYTHONHASHSEED"] = before
        there.close()
        self.string_hash = 0
        """The worker's hash of a fixed string, used to verify that its hash seed took effect."""

    def __enter__(self) -> WorkerProcess:
        try:
            self.string_hash = self._receive()
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._end()

    def _end(self) -> None:
        self._connection.close()  # the worker exits when the pipe closes
        self._process.join(1.0)
        self._process.kill()
        self._process.join()

    def reset(self) -> None:
        """Replace the worker's state machine with a new instance."""
        self._send("reset")

    def begin_apply(self, command: bytes, context: Context) -> None:
        """Send a command to the worker. Call `applied` to get the result."""
        self._send("apply", command, context)

    def applied(self) -> Applied:
        """Wait for the result of the last command and return it."""
        result: Applied = self._receive()
        return result

    def restore_from_snapshot(self) -> SnapshotResult:
        """Make the worker snapshot its state machine and restore the snapshot into a new instance.

        The new instance replaces the worker's state machine.
        """
        self._send("copy")
        result: SnapshotResult = self._receive()
        return result

    def begin_snapshot(self, begun_after: int) -> None:
        """Start a snapshot. The worker reads the first chunk now, and another chunk after each command."""
        self._send("begin", begun_after)

    def end_snapshot(self) -> SnapshotResult:
        """Read the remaining chunks and restore the snapshot into a temporary state machine."""
        self._send("end")
        result: SnapshotResult = self._receive()
        return result

    def _send(self, *what: object) -> None:
        try:
            self._connection.send(what)
        except OSError:
            self._raise_ended()

    def _receive(self) -> Any:
        if not self._connection.poll(RESPONSE_TIMEOUT_S):
            raise Violation(f"{self.name} did not respond within {RESPONSE_TIMEOUT_S:g} s")
        try:
            return self._connection.recv()
        except EOFError, OSError:
            self._raise_ended()

    def _raise_ended(self) -> None:
        self._process.join(1.0)
        raise Violation(
            f"{self.name} exited with code {self._process.exitcode}. Make sure that the process can import "
            "the state machine. In a script, call `check_deterministic` only under `if __name__ == "
            '"__main__":`'
        ) from None


# --- worker process ---


def work(connection: Connection, machine: Callable[[], StateMachine], hash_seed: int) -> None:
    """Run the worker process: execute the parent's requests until the pipe closes."""
    ballast = [object() for _ in range(BALLAST * (hash_seed % 2))]
    # Send the hash of an arbitrary fixed string, so that the parent can verify that PYTHONHASHSEED took effect.
    connection.send(hash("what its seed makes of this"))
    worker = Worker(machine)
    while True:
        try:
            what, *arguments = connection.recv()
        except EOFError:
            break
        result = getattr(worker, what)(*arguments)
        if result is not None:
            connection.send(result)
    del ballast


class Worker:
    """Executes the parent process's requests inside the worker process.

    A request consists of the name of a `Worker` method and the arguments for that method.
    """

    def __init__(self, make: Callable[[], StateMachine]) -> None:
        self._make = make
        self.reset()

    def reset(self) -> None:
        """Replace the state machine with a new instance."""
        self._machine = self._make()
        self._taking: _PendingSnapshot | None = None
        versions = versions_of(self._machine, FEATURE_LEVEL)
        self._version, self._steps = versions.newest, range(versions.oldest + 1, versions.newest + 1)

    def apply(self, command: bytes, context: Context) -> Applied:
        """Apply a command, then read the next chunk of the snapshot in progress, if there is one."""
        try:
            self._migrate()
            reply = self._machine.apply(command, replace(context, version=self._version))
            if not isinstance(reply, bytes) or len(reply) > REPLY_SIZE_MAX:
                return Applied(error=f"`apply` must return 0 to {REPLY_SIZE_MAX} bytes, got {_kind(reply)}")
            self._machine.view()
            digest = self._machine.digest()
        except Exception as error:
            return Applied(error=f"the state machine raised {type(error).__name__}: {error}")
        if not isinstance(digest, bytes) or not 4 <= len(digest) <= 32:
            return Applied(error=f"`digest` must return 4 to 32 bytes, got {_kind(digest)}")
        if self._taking is not None:
            self._taking.read_chunk()
        return Applied(reply, digest)

    def _migrate(self) -> None:
        """Run the state machine's migrations before the first command, as a newly created cluster does."""
        steps, self._steps = self._steps, range(0)
        migrate = getattr(self._machine, "migrate", None)
        if migrate is not None:
            for version in steps:
                migrate(version)

    def copy(self) -> SnapshotResult:
        """Replace the state machine with a new instance restored from its own snapshot."""
        taking = _PendingSnapshot(self._machine, 0)
        machine, copied = taking.restored(self._make)
        self._machine = machine or self._machine
        return copied

    def begin(self, begun_after: int) -> None:
        """Start a snapshot. One more chunk of the snapshot is read after each later command."""
        self._taking = _PendingSnapshot(self._machine, begun_after)

    def end(self) -> SnapshotResult:
        """Finish the snapshot in progress and restore it into a temporary state machine."""
        taking, self._taking = self._taking, None
        assert taking is not None
        return taking.restored(self._make)[1]


class _PendingSnapshot:
    """A snapshot whose chunks are being read one at a time.

    If the state machine raises an exception, the exception is saved and reported in the snapshot's result.
    """

    def __init__(self, machine: StateMachine, begun_after: int) -> None:
        self._begun_after = begun_after
        self._taken: list[bytes] = []
        self._slowest_s = 0.0
        self._error = ""
        self._chunks: Iterator[bytes] = iter(())
        self._digest = b""
        try:
            self._digest = machine.digest()
            self._chunks = machine.snapshot()
        except Exception as error:
            self._error = f"`snapshot` raised {type(error).__name__}: {error}"
        # If `snapshot` is a generator, its code does not run until the first chunk is requested. Read that chunk
        # now, as a real member does, so that the generator captures the current state.
        self.read_chunk()

    def read_chunk(self) -> bool:
        """Read the next chunk. Return False if the snapshot is exhausted or has failed."""
        begun = _processor_time()
        try:
            chunk = next(self._chunks, None)
        except Exception as error:
            self._error = f"reading a snapshot chunk raised {type(error).__name__}: {error}"
            return False
        self._slowest_s = max(self._slowest_s, _processor_time() - begun)
        if chunk is None:
            return False
        if not isinstance(chunk, bytes):
            self._error = f"snapshot chunks must be bytes, got {_kind(chunk)}"
            return False
        self._taken.append(chunk)
        return True

    def restored(self, make: Callable[[], StateMachine]) -> tuple[StateMachine | None, SnapshotResult]:
        """Read the remaining chunks, and restore the whole snapshot into a new state machine.

        Returns the new state machine (None on an error) and a `SnapshotResult`.
        """
        while not self._error and self.read_chunk():
            pass
        if self._error:
            return None, SnapshotResult(self._begun_after, error=self._error)
        machine = make()
        try:
            machine.restore(iter(_rechunk(self._taken)))
            machine.view()
            digest = machine.digest()
        except Exception as error:
            return None, SnapshotResult(
                self._begun_after, error=f"`restore` raised {type(error).__name__}: {error}"
            )
        slowest_ms = self._slowest_s * 1_000
        return machine, SnapshotResult(self._begun_after, self._digest, digest, len(self._taken), slowest_ms)


def _rechunk(chunks: list[bytes]) -> Iterator[bytes]:
    """Join the snapshot's chunks and split the data again at different boundaries.

    A state machine must accept such chunks, because storage and network transfers do not preserve boundaries.
    """
    data = b"".join(chunks)
    step = max(1, min(len(data) // 3 + 1, 60_000))
    return (data[at : at + step] for at in range(0, len(data), step))


def _processor_time() -> float:
    """Return this thread's CPU time, or wall-clock time if the CPU clock's resolution is too low.

    CPU time is the better measure, because it does not depend on how busy the computer is.
    """
    if time.get_clock_info("thread_time").resolution <= 0.001:
        return time.thread_time()
    return time.perf_counter()


def _kind(value: object) -> str:
    return f"{len(value)} bytes" if isinstance(value, bytes) else type(value).__name__
