"""`check_deterministic`: verifies that a state machine is deterministic and that its snapshots are complete.

Two processes with different `PYTHONHASHSEED` values apply the same commands. Their replies and digests are
compared after each command.

The first process periodically takes a snapshot of its state machine and continues from the restored snapshot. The
second process keeps applying commands while it takes a snapshot. Those commands must not affect the snapshot.

The check needs no network and no virtual time.
"""

import hashlib
import pickle
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from failover.errors import UsageError
from failover.ids import Epoch, Generation, LogIndex, MemberId, Term
from failover.state.state_machine import Context, StateMachine
from failover.testing.checkers import Violation
from failover.testing.determinism.worker import CHUNK_MAX_MS, SnapshotResult, WorkerProcess

SEED_MAX = 1_000_000_000
SHOWN_MAX = 200
"""Maximum number of bytes of a command or reply to show in an error message."""

DETERMINISM_HINT = (
    "`apply` must depend only on the state, the command and its context: not on set order, hash(), id(), "
    "clocks, random numbers other than `context.random`, or the computer that it runs on."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Command:
    """A command for `check_deterministic`, together with its sender and its timing.

    The state machine sees the sender and the time in the command's `Context`.
    """

    body: bytes
    """The bytes that are passed to the state machine's `apply`."""
    sender: int | None = 0
    """A number that identifies the sending member (see `fake_member_id`), or None for a command from the host."""
    after_s: float = 0.05
    """How many seconds `Context.time` advances between the previous command and this command."""


Commands = Iterable[bytes | Command] | Callable[[Random], Iterable[bytes | Command]]
"""A sequence of commands, or a function that generates them.

A generator function can receive the state machine's reply to each command: `reply = yield command`.
"""


@dataclass(slots=True)
class DeterminismReport:
    """Statistics from a successful `check_deterministic` run."""

    commands: int = 0
    """Number of commands that both processes applied."""
    restores: int = 0
    """Number of snapshots that were restored and produced the expected digest."""
    chunks: int = 0
    """Total number of chunks in the restored snapshots."""
    slowest_chunk_ms: float = 0.0
    """The most CPU time taken to produce one snapshot chunk, in milliseconds.

    A chunk that takes more than 5 ms delays a member's heartbeats.
    """

    def add(self, copied: SnapshotResult) -> None:
        """Add the measurements of one restored snapshot to the report."""
        self.restores += 1
        self.chunks += copied.chunks
        self.slowest_chunk_ms = max(self.slowest_chunk_ms, copied.slowest_chunk_ms)

    def __str__(self) -> str:
        late = f" (recommended maximum: {CHUNK_MAX_MS:g} ms)" if self.slowest_chunk_ms > CHUNK_MAX_MS else ""
        return (
            f"{self.commands} commands matched in two processes; {self.restores} snapshots restored, "
            f"{self.chunks} chunks, slowest chunk {self.slowest_chunk_ms:.2f} ms{late}"
        )


def fake_member_id(number: int) -> MemberId:
    """Return the member ID that `check_deterministic` puts in `Context.sender` for the given sender number."""
    return MemberId(hashlib.blake2b(b"made-up member %d" % number, digest_size=32).digest())


def check_deterministic(
    machine: Callable[[], StateMachine], commands: Commands, *, seed: int = 0
) -> DeterminismReport:
    """Apply the same commands in two processes and compare the replies, digests and snapshots.

    The check finds nondeterminism that is visible on one computer: dependence on hash order, memory addresses,
    clocks or random numbers. It cannot find differences between platforms, such as the last digits of `math.sin`.

    In a script, call this function only inside the `if __name__ == "__main__":` block.

    Args:
        machine: A callable that returns a new state machine, such as its class. It must be defined at the top
            level of a module, because the worker processes import it.
        commands: An iterable of bytes or `Command` objects, or a function that takes a `random.Random` and returns
            such an iterable. A generator can receive each reply with `reply = yield command`, so later commands
            can depend on earlier replies.
        seed: A number from 0 to 1,000,000,000. It seeds the `random.Random` passed to `commands`, and determines
            each process's `PYTHONHASHSEED`. Try several seeds, because a set of two or three elements can have the
            same order in both processes by coincidence.

    Returns:
        The number of commands and snapshots checked, and the CPU time of the slowest snapshot chunk.

    Raises:
        Violation: The processes diverged, the state machine raised an exception, or a snapshot was wrong. A
            snapshot is wrong if it is incomplete or includes commands applied after it began. The message
            identifies the command.
        UsageError: There are no commands, or the worker processes cannot import `machine`.

    Example:
        >>> import failover.testing
        >>> print(failover.testing.check_deterministic(Chest, [b"take"] * 200))  # doctest: +SKIP
    """
    _check_importable(machine)
    if not 0 <= seed <= SEED_MAX:
        raise UsageError(f"seed must be between 0 and {SEED_MAX}, got {seed}")
    asked: list[Command] = []
    with ExitStack() as stack:
        one, two = (stack.enter_context(WorkerProcess(machine, 2 * seed + each)) for each in (1, 2))
        if one.string_hash == two.string_hash:
            raise UsageError("this Python interpreter ignores PYTHONHASHSEED; run it without -I or -E")
        try:
            return _run(one, two, _contexts(_generate(commands, seed), asked), restores=True)
        except _Mismatch as difference:
            # Find the cause by rerunning the commands without snapshots. If the processes still differ, `apply` is
            # nondeterministic. If they agree, restoring a snapshot lost some state.
            try:
                _run(one, two, _contexts(_replay(asked), []), restores=False)
            except _Mismatch as again:
                raise Violation(f"{again}\n{DETERMINISM_HINT}") from None
            raise Violation(
                f"{difference}\nThe processes agree when no snapshots are taken, so restoring a snapshot "
                "changes the state. The digest did not reveal that change. Look for a field that is "
                "missing from both the snapshot and the digest."
            ) from None


class _Mismatch(Exception):
    """Raised when the two processes return different replies or digests."""


_CommandStream = Generator[tuple[Command, Context], bytes]


def _run(one: WorkerProcess, two: WorkerProcess, stream: _CommandStream, *, restores: bool) -> DeterminismReport:
    report = DeterminismReport()
    one.reset()
    two.reset()
    step = next(stream, None)
    if step is None:
        raise UsageError("the `commands` argument must provide at least one command")
    while step is not None:
        command, context = step
        report.commands += 1
        one.begin_apply(command.body, context)
        two.begin_apply(command.body, context)
        reply = _compare(report.commands, command, one, two)
        # Check snapshots after commands 1, 2, 4, 8, ...
        if restores and report.commands & (report.commands - 1) == 0:
            if report.commands > 1:
                report.add(_check_interleaved_snapshot(one))
            one.begin_snapshot(report.commands)
            report.add(_check_restore(report.commands, two))
        try:
            step = stream.send(reply)
        except StopIteration:
            step = None
    if restores:
        report.add(_check_interleaved_snapshot(one))
        report.add(_check_restore(report.commands, two))
    return report


def _compare(number: int, command: Command, one: WorkerProcess, two: WorkerProcess) -> bytes:
    """Check that both processes produced the same reply and digest for a command. Return the reply."""
    what = f"command {number} ({_shown(command.body)} from {_name(command.sender)})"
    first, second = one.applied(), two.applied()
    for twin, applied in ((one, first), (two, second)):
        if applied.error:
            raise Violation(f"{what} in {twin.name}: {applied.error}")
    for name in ("reply", "digest"):
        if (ours := getattr(first, name)) != (theirs := getattr(second, name)):
            raise _Mismatch(
                f"{what}: the {name} differs between two processes\n"
                f"    PYTHONHASHSEED={one.hash_seed}: {_shown(ours)}\n"
                f"    PYTHONHASHSEED={two.hash_seed}: {_shown(theirs)}"
            )
    return first.reply


def _check_restore(number: int, worker: WorkerProcess) -> SnapshotResult:
    """Make the worker take a snapshot and restore it, and check that its digest is unchanged.

    The worker applies all later commands to the restored state.
    """
    copied = worker.restore_from_snapshot()
    if copied.error:
        raise Violation(f"could not take and restore a snapshot after command {number}: {copied.error}")
    if copied.digest_before != copied.digest_after:
        raise Violation(
            f"the snapshot after command {number} restores to digest {_shown(copied.digest_after)} instead "
            f"of {_shown(copied.digest_before)}; either the snapshot is incomplete, or `restore` keeps "
            "part of the old state"
        )
    return copied


def _check_interleaved_snapshot(worker: WorkerProcess) -> SnapshotResult:
    """Check that a snapshot was not affected by the commands applied while its chunks were being read."""
    copied = worker.end_snapshot()
    if copied.error:
        raise Violation(
            f"could not finish and restore the snapshot that started after command {copied.begun_after}: "
            f"{copied.error}"
        )
    if copied.digest_before != copied.digest_after:
        raise Violation(
            f"the snapshot that started after command {copied.begun_after} was changed by later commands: "
            f"it restores to digest {_shown(copied.digest_after)} instead of "
            f"{_shown(copied.digest_before)}. `snapshot` must capture the state at the time of the call"
        )
    return copied


# --- commands ---


def _generate(commands: Commands, seed: int) -> Generator[Command, bytes]:
    source = iter(commands(Random(seed)) if callable(commands) else commands)
    reply: bytes | None = None
    while True:
        try:
            item = source.send(reply) if isinstance(source, Generator) else next(source)
        except StopIteration:
            return
        reply = yield Command(body=item) if isinstance(item, bytes) else item


def _replay(commands: list[Command]) -> Generator[Command, bytes]:
    for command in commands:  # noqa: UP028  # `yield from` fails because a list has no `send`
        yield command


def _contexts(commands: Generator[Command, bytes], recorded: list[Command]) -> _CommandStream:
    """Yield each command together with a realistic `Context`.

    Each command is also appended to `recorded`, so that the commands can be run again later.
    """
    time_us, generation = 0, Generation(bytes(16))
    command = next(commands, None)
    for index in _indices():
        if command is None:
            return
        recorded.append(replace(command))
        time_us += max(0, round(command.after_s * 1_000_000))
        sender = None if command.sender is None else fake_member_id(command.sender)
        # Imitate a real log, in which the term changes occasionally and internal entries leave gaps in the
        # indexes.
        epoch = Epoch(generation, Term(1 + index // 50))
        reply = yield command, Context(LogIndex(index), epoch, sender, time_us / 1_000_000)
        try:
            command = commands.send(reply)
        except StopIteration:
            return


def _indices() -> Iterator[int]:
    index = 2
    while True:
        yield index
        index += 3 if index % 7 == 0 else 1


def _check_importable(machine: Callable[[], StateMachine]) -> None:
    try:
        pickle.dumps(machine)
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        raise UsageError(
            f"the worker processes cannot import the state machine ({error}); pass a class or function "
            "defined at the top level of a module"
        ) from None


def _name(sender: int | None) -> str:
    return "the host" if sender is None else f"member {sender}"


def _shown(data: Any) -> str:
    return repr(data) if len(data) <= SHOWN_MAX else f"{data[:SHOWN_MAX]!r}... ({len(data)} bytes)"
