"""The replicated state behind a sidecar: that of a service, and commands of a game whose rules it does not know.

Each member keeps what its own game last gave as a snapshot, and the commands after it. So members hold different
parts of the same history, and that is what they compare: a hash over all commands from the first one on.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import failover
from failover.machines.changes import DONE, MALFORMED, reply
from failover.machines.chunks import Chunks, in_pieces
from failover.machines.coding import Reader, number, sized
from failover.service.state import ServiceMachine, ServicePicture, framed, frames

COMMAND, DIGEST = 20, 21
"""First bytes of commands, beside those of `failover.service.state`; stored in logs: none changes its meaning."""
TAG_SIZE_MAX = 16
BODY_SIZE_MAX = 65_000
ENTRY_COST = 100
"""Each command counts this many bytes beside its own."""

_FORMAT = b"failover sidecar 1\n"
_HASH_SIZE = 16


@dataclass(frozen=True, slots=True)
class GameCommand:
    """One command of the game, as all members have it."""

    index: int
    """Its place in the log."""
    time_us: int
    sender: bytes
    """The member whose request it is; empty for the host's own."""
    tag: bytes
    """By which the game that asked for it knows it again."""
    body: bytes
    """JSON."""

    def encode(self) -> bytes:
        """As it is kept."""
        return b"".join(
            (number(self.index), number(self.time_us), sized(self.sender, 1), sized(self.tag, 1), self.body)
        )

    @classmethod
    def decode(cls, record: bytes) -> GameCommand:
        """What `encode` wrote."""
        reader = Reader(record)
        index, time_us = reader.number_untrusted(), reader.number_untrusted()
        return cls(index, time_us, reader.sized_untrusted(255, 1), reader.sized_untrusted(255, 1), reader.rest())


def command(tag: bytes, body: bytes) -> bytes:
    """What a member asks for, so that every game gets this body."""
    return number(COMMAND, 1) + sized(tag, 1) + body


def parts_untrusted(asked: bytes) -> tuple[bytes, bytes]:
    """The tag and the body of a `command`, without its first byte. MalformedBytes: it is none."""
    reader = Reader(asked)
    return reader.sized_untrusted(TAG_SIZE_MAX, 1), reader.rest()


class GameLog:
    """The game's last snapshot, and the commands after it."""

    def __init__(self) -> None:
        self.first = 0
        """How many commands there were before those in `records`."""
        self.records: list[bytes] = []
        self.size = 0
        """Bytes of `records`, with `ENTRY_COST` for each."""
        self.state: tuple[bytes, ...] = ()
        """What the game gave, in pieces; none = it begins in its first state."""
        self.state_index = 0
        """After which entry of the log."""
        self.restores = 0
        """How often all of this was replaced by what another member sent."""
        self._chain = bytes(_HASH_SIZE)

    @property
    def end(self) -> int:
        """How many commands there were from the first one on."""
        return self.first + len(self.records)

    def apply(self, asked: bytes, context: failover.Context) -> bytes:
        """Keep a command for the game."""
        try:
            tag, body = parts_untrusted(asked)
        except failover.MalformedBytes:
            return reply(MALFORMED, context.index)
        time_us = round(context.time * 1_000_000)
        self._keep(GameCommand(context.index, time_us, context.sender or b"", tag, body).encode())
        return reply(DONE, context.index)

    def _keep(self, record: bytes) -> None:
        self.records.append(record)
        self.size += len(record) + ENTRY_COST
        self._chain = hashlib.blake2b(self._chain + record, digest_size=_HASH_SIZE).digest()

    def compact(self, upto: int, index: int, state: tuple[bytes, ...]) -> None:
        """The game gave its state after the first `upto` commands, the last of which is at `index`."""
        dropped = self.records[: upto - self.first]
        self.size -= sum(map(len, dropped)) + ENTRY_COST * len(dropped)
        del self.records[: len(dropped)]
        self.first, self.state, self.state_index = upto, state, index

    def snapshot(self) -> Iterator[bytes]:
        """Yield the game's snapshot and the commands after it, as they are now."""
        head = self._chain + number(self.first) + number(self.state_index)
        return in_pieces(_parts(head, self.state, tuple(self.records)))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Take over what `snapshot` wrote."""
        source = Chunks(chunks, b"")
        chain = source.take(_HASH_SIZE)
        self.first, self.state_index = source.number(), source.number()
        self.state = tuple(source.take(source.number(4)) for _ in range(source.number()))
        self.records, self.size = [], 0
        for _ in range(source.number()):
            self._keep(source.take(source.number(4)))
        source.end()
        self._chain = chain
        self.restores += 1

    def digest(self) -> bytes:
        """Of all commands from the first one on."""
        return self._chain


def _parts(head: bytes, state: tuple[bytes, ...], records: tuple[bytes, ...]) -> Iterator[bytes]:
    yield head
    for parts in (state, records):
        yield number(len(parts))
        for part in parts:
            yield sized(part, 4)


class Comparison:
    """What the games say of their own states at the newest index at which they were asked. Of no consequence for
    the state, and so in no snapshot: who comes late has less to compare."""

    def __init__(self) -> None:
        self.index = 0
        self._digests: dict[failover.MemberId, bytes] = {}

    def apply(self, asked: bytes, context: failover.Context) -> bytes:
        """A game said: after the entry at this index my state has this digest."""
        index, digest = int.from_bytes(asked[:8], "big"), asked[8:]
        if index > self.index:
            self.index, self._digests = index, {}
        if index == self.index and context.sender is not None:
            self._digests[context.sender] = digest
        return reply(DONE, context.index)

    @property
    def differing(self) -> tuple[failover.MemberId, ...]:
        """Who has another state than most; of two that are alone with theirs, the later one."""
        if len(set(self._digests.values())) < 2:
            return ()
        usual = Counter(self._digests.values()).most_common(1)[0][0]
        return tuple(member for member, digest in self._digests.items() if digest != usual)


class SidecarMachine:
    """The `failover.StateMachine` of `failover sidecar`. Its picture is that of a service, for HTTP."""

    def __init__(self) -> None:
        self.game = GameLog()
        self.comparison = Comparison()
        self._service = ServiceMachine()

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Have the part that it belongs to carry out a command."""
        if command[0] == COMMAND:
            return self.game.apply(command[1:], context)
        if command[0] == DIGEST:
            return self.comparison.apply(command[1:], context)
        return self._service.apply(command, context)

    def view(self) -> ServicePicture:
        """Return the picture of keys and values; it also wakes whoever waits for commands."""
        return self._service.view()

    def snapshot(self) -> Iterator[bytes]:
        """Yield both parts, each piece behind its size."""
        return framed(_FORMAT, [self._service.snapshot(), self.game.snapshot()])

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Take over what `snapshot` wrote. MalformedBytes: it did not write this, and this machine is useless."""
        source = Chunks(chunks, _FORMAT)
        self._service.restore(frames(source))
        self.game.restore(frames(source))
        source.end()

    def digest(self) -> bytes:
        """Return 32 bytes of both."""
        return hashlib.blake2b(self._service.digest() + self.game.digest(), digest_size=32).digest()
