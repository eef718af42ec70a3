"""The replicated state of a service: a dictionary, a queue with topics, and a cache of idempotency keys.

A cluster can have only one state machine. `ServiceMachine` therefore wraps several state machines from
`failover.machines` as its components. Each component has its own commands and its own section in a snapshot. The
first byte of a command selects the component.

Example:

    async with failover.open_member(ServiceMachine(), storage="office.db", create=True) as member:
        settings = dictionary_of(member)
        await settings.set("color", b"blue")
        async with queue_of(member) as queue:
            await queue.put("mail", {"to": "ann"})
"""

import json
from collections.abc import Iterable, Iterator
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Any, Protocol, cast

import failover
from failover.machines import (
    RAW,
    TEXT,
    Codec,
    Dictionary,
    DictionaryMachine,
    DictionaryView,
    Queue,
    QueueMachine,
    QueueView,
    use_queue,
)
from failover.machines.changes import MALFORMED, reply
from failover.machines.chunks import ChunkReader
from failover.machines.coding import Reader, number, sized
from failover.machines.queue import HOLD_S
from failover.machines.service.idempotency_cache import IdempotencyCache, read_once_untrusted
from failover.machines.service.receipts import Receipts

DICTIONARY, QUEUE, TOPICS = 1, 2, 3
ONCE, MANY = 9, 10
"""The first byte of a command, which identifies the kind of command.

These values are stored in the Raft log and must never change. The `receipts` module uses the values 4 to 8.
"""
SIZE_MAX = 64 * 1024 * 1024
"""Size limit in bytes for the dictionary, and separately for the queue."""
TOPICS_SIZE_MAX = 1024 * 1024
"""Limit on the total size of all topic names, in bytes, counting 100 bytes of overhead per name."""
PAUSED = "\0paused"
"""The service is paused while the topic list contains this name, which HTTP clients cannot use for a topic.

A separate component of the state machine would change its digest, which members of release 0.7.0 compare.
"""

_FORMAT = b"failover service 1\n"
_FRAME_SIZE_MAX = 1024 * 1024


class _Json:
    """Encodes queue items as JSON, so that HTTP clients and Python code can read each other's items."""

    def encode(self, value: Any) -> bytes:
        """Encode `value` as JSON. Raises UsageError if it is not serializable."""
        try:
            text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
            # UTF-8 cannot encode an unpaired surrogate. Python's escape sequence for one is also valid JSON.
            return text.encode("utf-8", "backslashreplace")
        except (TypeError, ValueError, RecursionError) as error:
            raise failover.UsageError(f"a queue item must be JSON-serializable: {error}") from None

    def decode(self, data: bytes) -> Any:
        """Decode JSON. Raises MalformedBytes if `data` is invalid."""
        try:
            return json.loads(data)
        except (ValueError, RecursionError) as error:
            raise failover.MalformedBytes(f"invalid JSON: {error}") from None


JSON: Codec[Any] = _Json()


@dataclass(frozen=True, slots=True)
class ServiceView:
    """An immutable view of a service's whole replicated state. Safe to read from any thread."""

    dictionary: DictionaryView[str, bytes]
    """The key-value store, which maps strings to bytes."""
    queue: QueueView
    """The message queue."""
    topics: DictionaryView[str, bytes]
    """The queue topics that HTTP clients have created. Each key is a topic name, and all values are empty."""
    dictionary_digest: bytes = b""
    """A hash of the key-value store's contents and log index, which is the same on every member."""


class _Part(Protocol):
    def apply(self, command: bytes, context: failover.Context) -> bytes: ...


class ServiceMachine:
    """The `failover.StateMachine` of a service, with a dictionary and a queue.

    Pass an instance to `open_member`, then access the state with `dictionary_of` and `queue_of`.
    """

    def __init__(self) -> None:
        self._dictionary = DictionaryMachine(TEXT, RAW, size_max=SIZE_MAX)
        self._queue = QueueMachine(JSON, size_max=SIZE_MAX)
        self._topics = DictionaryMachine(TEXT, RAW, size_max=TOPICS_SIZE_MAX)
        self._receipts = Receipts(self._queue)
        self._idempotency = IdempotencyCache()
        self._by_kind: dict[int, _Part] = {
            DICTIONARY: self._dictionary,
            QUEUE: self._queue,
            TOPICS: self._topics,
        }
        self._stored = (self._dictionary, self._queue, self._topics, self._idempotency)
        """The component state machines, in the order in which they appear in a snapshot."""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a command to the dictionary, the queue or the topic list, and return the reply.

        A command with a known idempotency key is not applied again; its cached reply is returned.
        """
        try:
            if command[:1] != number(MANY, 1):
                return self._apply_untrusted(command, context)
            writes = _sized_parts_untrusted(command[1:])
            if not writes:
                raise failover.MalformedBytes("a batch must contain at least one write")
        # A command is parsed before it changes any state, so a malformed command has no effect.
        except failover.MalformedBytes:
            return reply(MALFORMED, context.index)
        return _sized_parts([self._apply_one_of_many(write, context) for write in writes])

    def _apply_one_of_many(self, command: bytes, context: failover.Context) -> bytes:
        """Apply one write from a batch, and return the reply to that write.

        A batch can contain only dictionary writes. The queue uses the log index as an item's ID, so queue items in
        the same batch would all get the same ID.
        """
        try:
            inner = read_once_untrusted(command[1:])[1] if command[:1] == number(ONCE, 1) else command
            if inner[:1] != number(DICTIONARY, 1):
                raise failover.MalformedBytes("a batch can contain only writes to the key-value store")
            return self._apply_untrusted(command, context)
        except failover.MalformedBytes:
            return reply(MALFORMED, context.index)

    def _apply_untrusted(self, command: bytes, context: failover.Context) -> bytes:
        if command[:1] != number(ONCE, 1):
            return self._dispatch_untrusted(command, context)
        key, inner = read_once_untrusted(command[1:])
        if not inner or inner[0] not in self._by_kind:
            raise failover.MalformedBytes("this kind of command does not support an idempotency key")
        answer = self._idempotency.find(key, inner, context.index)
        if answer is None:
            answer = self._dispatch_untrusted(inner, context)
            self._idempotency.add(key, inner, answer)
        return answer

    def _dispatch_untrusted(self, command: bytes, context: failover.Context) -> bytes:
        part = self._by_kind.get(command[0]) if command else None
        return part.apply(command[1:], context) if part else self._receipts.apply_untrusted(command, context)

    def view(self) -> ServiceView:
        """Return an immutable view of the current state, without copying the data."""
        return ServiceView(
            self._dictionary.view(), self._queue.view(), self._topics.view(), self._dictionary.digest()
        )

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the dictionary, the queue, the topics and the idempotency cache as a sequence of chunks."""
        return framed(_FORMAT, [part.snapshot() for part in self._stored])

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with the output of `snapshot`.

        Raises MalformedBytes if the data is invalid. The state machine must not be used after that.
        """
        source = ChunkReader(chunks, _FORMAT)
        for part in self._stored:
            part.restore(frames(source))
        source.end()

    def digest(self) -> bytes:
        """Return a 32-byte digest of the state.

        It consists of 8 bytes each from the digests of the dictionary, the queue, the topics and the idempotency
        cache.
        """
        return b"".join([part.digest()[:8] for part in self._stored])


def framed(form: bytes, parts: list[Iterator[bytes]]) -> Iterator[bytes]:
    """Combine the snapshots in `parts` into one stream of chunks that starts with the header `form`.

    Each chunk of a snapshot is prefixed with its length. A length of zero marks the end of each snapshot.
    """
    yield form
    for chunks in parts:
        for chunk in chunks:
            if chunk:
                yield number(len(chunk), 4) + chunk
        yield number(0, 4)


def frames(source: ChunkReader) -> Iterator[bytes]:
    """Yield the chunks of the next snapshot in `source`. The `framed` function defines the format."""
    while size := source.number(4):
        source.check(size <= _FRAME_SIZE_MAX, f"a snapshot chunk exceeds {_FRAME_SIZE_MAX} bytes")
        yield source.take(size)


# --- access to the dictionary and the queue from Python ---


class _PartOfMember:
    """Wraps a member so that it appears to have only one component: the dictionary or the queue.

    The `state` property returns the view of that component. The `request` method prefixes each command with the
    byte that selects the component.
    """

    def __init__(self, member: failover.Member, kind: int, name: str) -> None:
        self._member = member
        self._first = number(kind, 1)
        self._name = name

    @property
    def state(self) -> object:
        return getattr(self._member.state, self._name)

    async def request(
        self,
        body: bytes,
        timeout: float | None = None,  # noqa: ASYNC109  # as `Member.request`
        *,
        key: bytes | None = None,
    ) -> bytes:
        return await self._member.request(self._first + body, timeout, key=key)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._member, name)


def _part(member: failover.Member, kind: int, name: str) -> failover.Member:
    if not isinstance(member.state, ServiceView):
        raise failover.UsageError("the member must be opened with a ServiceMachine")
    return cast(failover.Member, _PartOfMember(member, kind, name))


def dictionary_of(member: failover.Member) -> Dictionary[str, bytes]:
    """Return the replicated dictionary of a member that was opened with a `ServiceMachine`.

    Keys are strings and values are bytes. Raises UsageError if the member has a different state machine.
    """
    return Dictionary(_part(member, DICTIONARY, "dictionary"))


def queue_of(member: failover.Member, *, hold_s: float = HOLD_S) -> AbstractAsyncContextManager[Queue]:
    """Return an async context manager that opens the member's replicated queue.

    Items are JSON values. A member can have only one open `Queue` at a time. If this process is unresponsive for
    `hold_s` seconds, the items that it holds are redelivered (see `failover.machines.use_queue`).

    Raises UsageError if the member was not opened with a `ServiceMachine`.
    """
    return use_queue(_part(member, QUEUE, "queue"), hold_s=hold_s)


def once(key: bytes, command: bytes) -> bytes:
    """Return `command` with an idempotency key of 1 to 128 bytes attached.

    The resulting command takes effect only once, even if it is retried through a different member.
    """
    return number(ONCE, 1) + sized(key, 1) + command


def many(commands: list[bytes]) -> bytes:
    """Combine several dictionary writes into one batch command.

    Each write succeeds or fails separately, and can have its own idempotency key (see `once`).
    """
    return number(MANY, 1) + _sized_parts(commands)


def split_batch_reply(answer: bytes) -> list[bytes]:
    """Split the reply to a batch of writes (see `many`) into one reply per write."""
    return _sized_parts_untrusted(answer)


def _sized_parts(parts: list[bytes]) -> bytes:
    return b"".join([sized(part) for part in parts])


def _sized_parts_untrusted(data: bytes) -> list[bytes]:
    reader, parts, left = Reader(data), [], len(data)
    while left > 0:
        parts.append(reader.sized_untrusted(left))
        left -= 2 + len(parts[-1])
    return parts
