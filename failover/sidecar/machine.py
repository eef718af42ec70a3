"""The sidecar's state machine: a `ServiceMachine`, plus a log of the game's commands.

The sidecar does not interpret the game's commands. Each member stores the latest snapshot from its own game, and
the commands that came after that snapshot.

Each player's game takes its snapshots at different times, so the members store different data. The members
therefore cannot detect divergence by comparing hashes of that data. Instead, they compare a running hash of all
commands ever applied.
"""

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import failover
from failover.machines.changes import DONE, MALFORMED, reply
from failover.machines.chunks import ChunkReader, in_chunks
from failover.machines.coding import Reader, number, sized
from failover.machines.service.state import ServiceMachine, ServiceView, framed, frames

COMMAND, DIGEST = 20, 21
"""The values of a command's first byte: `COMMAND` for a game command, `DIGEST` for a hash of a game's state.

A command with any other first byte is handled by `ServiceMachine`. These values are stored in the Raft log and
must never change.
"""
TAG_SIZE_MAX = 16
BODY_SIZE_MAX = 65_000
ENTRY_COST = 100
"""Bytes of overhead that each command adds to `GameLog.size`."""

_FORMAT = b"failover sidecar 1\n"
_HASH_SIZE = 16


@dataclass(frozen=True, slots=True)
class GameCommand:
    """One committed game command, identical on all members."""

    index: int
    """The command's index in the Raft log."""
    time_us: int
    sender: bytes
    """ID of the member that requested the command, or empty if the host proposed it on its own."""
    tag: bytes
    """An opaque value that lets the sender match the committed command to its pending request."""
    body: bytes
    """The game's payload, encoded as JSON."""

    def encode(self) -> bytes:
        """Serialize the command as a record for `GameLog`."""
        return b"".join(
            (number(self.index), number(self.time_us), sized(self.sender, 1), sized(self.tag, 1), self.body)
        )

    @classmethod
    def decode(cls, record: bytes) -> GameCommand:
        """Parse a record that `encode` produced."""
        reader = Reader(record)
        index, time_us = reader.number_untrusted(), reader.number_untrusted()
        return cls(index, time_us, reader.sized_untrusted(255, 1), reader.sized_untrusted(255, 1), reader.rest())


def command(tag: bytes, body: bytes) -> bytes:
    """Encode a game command for the Raft log. Once it is committed, every player's game receives `body`."""
    return number(COMMAND, 1) + sized(tag, 1) + body


def parts_untrusted(data: bytes) -> tuple[bytes, bytes]:
    """Split an encoded game command into its tag and its body.

    `data` must not include the leading `COMMAND` byte. Raises MalformedBytes if `data` is invalid.
    """
    reader = Reader(data)
    return reader.sized_untrusted(TAG_SIZE_MAX, 1), reader.rest()


class GameLog:
    """The game's latest snapshot and the commands that follow it."""

    def __init__(self) -> None:
        self.first = 0
        """Number of commands that the game's latest snapshot includes. `records` holds the commands after
        those.
        """
        self.records: list[bytes] = []
        self.size = 0
        """Total size of `records` in bytes, including `ENTRY_COST` bytes of overhead per record."""
        self.state: tuple[bytes, ...] = ()
        """The parts of the game's latest snapshot. If empty, the game starts from its initial state."""
        self.state_index = 0
        """Log index of the last command that the game's snapshot includes."""
        self.restores = 0
        """Number of times that `restore` has replaced this log.

        When this number changes, the game must be sent the new snapshot so that it can reload its own state.
        """
        self._chain = bytes(_HASH_SIZE)

    @property
    def end(self) -> int:
        """Total number of game commands ever applied, including those that were discarded after a snapshot."""
        return self.first + len(self.records)

    def apply(self, data: bytes, context: failover.Context) -> bytes:
        """Append a command to this log, from which the game will receive it.

        Returns the reply for the sender: `DONE`, or `MALFORMED` if the command cannot be parsed.
        """
        try:
            tag, body = parts_untrusted(data)
        except failover.MalformedBytes:
            return reply(MALFORMED, context.index)
        time_us = round(context.time * 1_000_000)
        self._append(GameCommand(context.index, time_us, context.sender or b"", tag, body).encode())
        return reply(DONE, context.index)

    def _append(self, record: bytes) -> None:
        self.records.append(record)
        self.size += len(record) + ENTRY_COST
        self._chain = hashlib.blake2b(self._chain + record, digest_size=_HASH_SIZE).digest()

    def compact(self, upto: int, index: int, state: tuple[bytes, ...]) -> None:
        """Store the game's snapshot `state`, and discard the commands that the snapshot includes.

        `upto` is the number of included commands, counted from the start of the game. `index` is the Raft log
        index of the last included command.
        """
        dropped = self.records[: upto - self.first]
        self.size -= sum(map(len, dropped)) + ENTRY_COST * len(dropped)
        del self.records[: len(dropped)]
        self.first, self.state, self.state_index = upto, state, index

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the game's latest snapshot and the commands after it, as a sequence of chunks.

        Commands that are applied after this call do not affect the result.
        """
        head = self._chain + number(self.first) + number(self.state_index)
        return in_chunks(_parts(head, self.state, tuple(self.records)))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the log with the output of `snapshot`."""
        source = ChunkReader(chunks, b"")
        chain = source.take(_HASH_SIZE)
        self.first, self.state_index = source.number(), source.number()
        self.state = tuple(source.take(source.number(4)) for _ in range(source.number()))
        self.records, self.size = [], 0
        for _ in range(source.number()):
            self._append(source.take(source.number(4)))
        source.end()
        self._chain = chain
        self.restores += 1

    def digest(self) -> bytes:
        """Return a running hash of all game commands ever applied. Compacting the log does not change it."""
        return self._chain


def _parts(head: bytes, state: tuple[bytes, ...], records: tuple[bytes, ...]) -> Iterator[bytes]:
    yield head
    for parts in (state, records):
        yield number(len(parts))
        for part in parts:
            yield sized(part, 4)


class DigestComparison:
    """Compares hashes (digests) of the players' game states, to detect games that have diverged.

    Each game reports its digest as of some log index. This class keeps only the digests for the highest index so
    far.

    The digests do not affect the replicated state, so snapshots omit them. A member that starts from a snapshot
    therefore misses earlier digests, which is harmless.
    """

    def __init__(self) -> None:
        self.index = 0
        self._digests: dict[failover.MemberId, bytes] = {}

    def apply(self, data: bytes, context: failover.Context) -> bytes:
        """Record the digest that one game has reported for its state at a log index.

        If that index is newer than any reported before, all earlier digests are discarded.
        """
        index, digest = int.from_bytes(data[:8], "big"), data[8:]
        if index > self.index:
            self.index, self._digests = index, {}
        if index == self.index and context.sender is not None:
            self._digests[context.sender] = digest
        return reply(DONE, context.index)

    @property
    def differing(self) -> tuple[failover.MemberId, ...]:
        """The members whose game reported a digest other than the most common one.

        If several digests are equally common, the one that was reported first is taken as correct.
        """
        if len(set(self._digests.values())) < 2:
            return ()
        usual = Counter(self._digests.values()).most_common(1)[0][0]
        return tuple(member for member, digest in self._digests.items() if digest != usual)


class SidecarMachine:
    """The `failover.StateMachine` of `failover sidecar`.

    Its `view` method returns a `ServiceView`, so that the sidecar can serve the same HTTP API as a service.
    """

    def __init__(self, application_id: str = "", max_members: int | None = None) -> None:
        self.application_id, self.max_members = application_id, max_members
        self.game = GameLog()
        self.comparison = DigestComparison()
        self._service = ServiceMachine()

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command. Its first byte marks it as a game command, a digest report or a service command."""
        if command[0] == COMMAND:
            return self.game.apply(command[1:], context)
        if command[0] == DIGEST:
            return self.comparison.apply(command[1:], context)
        return self._service.apply(command, context)

    def is_move(self, command: bytes, sender: failover.MemberId | None) -> bool:
        """Return whether a command is play. The game's commands are opaque, so only digests are not."""
        return command[0] != DIGEST

    def view(self) -> ServiceView:
        """Return a view of the state of the embedded `ServiceMachine`.

        As a side effect, this method notifies the listeners that are waiting for state changes. That notification
        is what prompts the sidecar to send new commands to the game.
        """
        return self._service.view()

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the service's state and the game log as a sequence of chunks."""
        return framed(_FORMAT, [self._service.snapshot(), self.game.snapshot()])

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with the output of `snapshot`.

        Raises MalformedBytes if the data is invalid. The state machine must not be used after that.
        """
        source = ChunkReader(chunks, _FORMAT)
        self._service.restore(frames(source))
        self.game.restore(frames(source))
        source.end()

    def digest(self) -> bytes:
        """Return a 32-byte digest of the service's state and the game log."""
        return hashlib.blake2b(self._service.digest() + self.game.digest(), digest_size=32).digest()
