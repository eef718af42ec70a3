"""The sidecar's state machine: a `ServiceMachine`, plus a log of game commands that are opaque to the sidecar.

Each member keeps the latest snapshot from its own game and the commands after it. Games take their snapshots at
different points, so members may hold different suffixes of the same history. To stay comparable, their digests use
a hash chain over all commands since the beginning.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import failover
from failover.machines.changes import DONE, MALFORMED, reply
from failover.machines.chunks import ChunkReader, in_chunks
from failover.machines.coding import Reader, number, sized
from failover.service.state import ServiceMachine, ServiceView, framed, frames

COMMAND, DIGEST = 20, 21
"""The first byte of the two kinds of command that the sidecar adds to those of `failover.service.state`.

These values are stored in the Raft log and must never change.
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
    """An opaque ID with which the game that sent this command matches it to its pending request."""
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
    """Encode a state machine command that delivers `body` to every game."""
    return number(COMMAND, 1) + sized(tag, 1) + body


def parts_untrusted(data: bytes) -> tuple[bytes, bytes]:
    """Parse a `command`, without its first byte, into (tag, body). Raises MalformedBytes if it is invalid."""
    reader = Reader(data)
    return reader.sized_untrusted(TAG_SIZE_MAX, 1), reader.rest()


class GameLog:
    """The game's latest snapshot and the commands that follow it."""

    def __init__(self) -> None:
        self.first = 0
        """Number of commands that precede `records`, all of which are covered by the game's snapshot."""
        self.records: list[bytes] = []
        self.size = 0
        """Total size of `records` in bytes, plus `ENTRY_COST` for each."""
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
        """Total number of game commands ever applied, including those that a snapshot has since replaced."""
        return self.first + len(self.records)

    def apply(self, data: bytes, context: failover.Context) -> bytes:
        """Append a command for the game to apply, and return the reply."""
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
        """Replace the first `upto` commands of the history with the game's snapshot `state`.

        `index` is the Raft log index of the last command that the snapshot includes.
        """
        dropped = self.records[: upto - self.first]
        self.size -= sum(map(len, dropped)) + ENTRY_COST * len(dropped)
        del self.records[: len(dropped)]
        self.first, self.state, self.state_index = upto, state, index

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the game's snapshot and the later commands, as of this call, as a sequence of chunks."""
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
    """Collects the state digests that the games report for the latest log index, to detect divergence.

    The digests do not affect the replicated state, so snapshots omit them. A member that joins late just has fewer
    to compare.
    """

    def __init__(self) -> None:
        self.index = 0
        self._digests: dict[failover.MemberId, bytes] = {}

    def apply(self, data: bytes, context: failover.Context) -> bytes:
        """Record a game's digest for a log index. A report for a newer index discards the older reports."""
        index, digest = int.from_bytes(data[:8], "big"), data[8:]
        if index > self.index:
            self.index, self._digests = index, {}
        if index == self.index and context.sender is not None:
            self._digests[context.sender] = digest
        return reply(DONE, context.index)

    @property
    def differing(self) -> tuple[failover.MemberId, ...]:
        """The members whose game reported a different digest than most games did.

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

    def __init__(self) -> None:
        self.game = GameLog()
        self.comparison = DigestComparison()
        self._service = ServiceMachine()

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command to the game log, the digest comparison or the service, depending on its first byte."""
        if command[0] == COMMAND:
            return self.game.apply(command[1:], context)
        if command[0] == DIGEST:
            return self.comparison.apply(command[1:], context)
        return self._service.apply(command, context)

    def view(self) -> ServiceView:
        """Return a view of the embedded service's state.

        As a side effect, creating the view wakes the tasks that are waiting for new game commands.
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
