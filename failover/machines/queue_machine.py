"""The replicated queue's state machine, which tracks items and the consumers that hold them.

An item is either ready for delivery or held by one consumer. An acknowledged item is deleted. The items of a topic
are delivered in FIFO order. An item is redelivered only if its consumer puts it back, or if the consumer is
removed.

A consumer is a member's process that has registered to take items. The public API also calls it a "taker". Each
consumer chooses a *visibility timeout*, which limits how long it can be unresponsive. The timeout is measured on
the cluster's replicated clock.

A consumer is removed when it times out or unregisters, or when its member restarts and registers again. The
consumer's items then return to their original positions in the queue.
"""

from collections.abc import Callable, Iterable, Iterator

import failover
from failover.machines.changes import DONE, EMPTY, FULL, MALFORMED, NO_CONSUMER, NOT_HELD, Listeners, reply
from failover.machines.coding import DEFAULT_VALUES, Codec, MultisetHash, Reader, number
from failover.machines.queue_snapshot import read, snapshot_chunks
from failover.machines.queue_state import Consumer, Item, QueueView, State, ready_key

TOPIC_SIZE_MAX = 255
"""Maximum size of a topic name, in bytes of UTF-8."""
BODY_SIZE_MAX = 60_000
"""Maximum size of an encoded item, in bytes."""
ITEM_COST = 300
"""Python's approximate memory overhead per item, in bytes. It counts toward the queue's size limit."""
SIZE_MAX = 64 * 1024 * 1024
HOLD_MIN_S, HOLD_MAX_S = 1.0, 3_600.0
CONSUMERS_MAX = 256
GONE_MAX = 64
"""The maximum number of consumers that one cleanup (`TIDY`) command can remove."""

PUT, HELLO, TAKE, FINISH, BACK, RENEW, TIDY, BYE = range(1, 9)


def encode(kind: int, *parts: bytes) -> bytes:
    """Encode a queue command: one byte for the command type `kind`, followed by `parts`."""
    return number(kind, 1) + b"".join(parts)


class QueueMachine:
    """The state machine behind the replicated queue. Pass it to `open_member`, then call `use_queue`.

    Args:
        values: The codec for items: `PLAIN`, `TEXT`, `RAW` or your own.
        size_max: Maximum total size of all items and their topic names in bytes, counting 300 bytes of overhead
            per item. Must be the same on all members.
    """

    def __init__(self, values: Codec[object] = DEFAULT_VALUES, *, size_max: int = SIZE_MAX) -> None:
        self._values = values
        self._size_max = size_max
        self._listeners = Listeners()
        self._state = State()
        self._hash = MultisetHash()
        self._size = 0
        self._due_us = 0
        """A cluster time, in microseconds, before which no consumer can expire.

        It lets `apply` skip scanning the consumers for timeouts, and is not part of the replicated state.
        """
        self._kinds: dict[int, Callable[[Reader, bytes], bytes]] = {
            PUT: self._put,
            HELLO: self._hello,
            TAKE: self._take,
            FINISH: self._finish,
            BACK: self._nack,
            RENEW: self._renew,
            TIDY: self._tidy,
            BYE: self._bye,
        }

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Remove any expired consumers, then apply one command."""
        state = self._state
        state.index = context.index
        state.time_us = max(state.time_us, round(context.time * 1_000_000))
        self._expire_consumers()
        reader = Reader(command)
        try:
            kind = reader.number_untrusted(1)
            if kind not in self._kinds:
                raise failover.MalformedBytes("the queue command has an unknown type")
            return self._kinds[kind](reader, context.sender or b"")
        # Each handler parses the whole command before acting on it, so a malformed command has no effect.
        except failover.MalformedBytes:
            return self._reply(MALFORMED)

    def view(self) -> QueueView:
        """Return an immutable view of the queue, without copying its data.

        This also runs the callbacks that have subscribed to changes of the queue.
        """
        self._listeners.notify()
        return QueueView(self._state, self._values, self._listeners)

    def snapshot(self) -> Iterator[bytes]:
        """Yield a snapshot of all items and consumers in chunks of about 64 KiB."""
        return snapshot_chunks(self._state.copy())

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with a snapshot. An invalid snapshot raises MalformedBytes and changes nothing."""
        self._state = read(chunks)
        self._hash, self._size, self._due_us = MultisetHash(), 0, 0
        for _, item in self._state.ready.items():
            self._account_for(item)
        for key, item in self._state.held.items():
            self._account_for(item)
            self._hash.add(key)
        for key, taker in self._state.consumers.items():
            self._hash.add(key, taker.encode())

    def digest(self) -> bytes:
        """Return a 16-byte digest of the queue's contents, the log index and the cluster's clock.

        The cost does not depend on the size of the queue.
        """
        return self._hash.digest(number(self._state.index), number(self._state.time_us))

    # --- command handlers: each parses its whole command before changing any state ---

    def _put(self, reader: Reader, sender: bytes) -> bytes:
        topic = _topic_untrusted(reader)
        body = reader.sized_untrusted(BODY_SIZE_MAX)
        reader.end_untrusted()
        item = Item(self._state.index, topic, body)
        if self._size + _cost(item) > self._size_max:
            return self._reply(FULL)
        self._account_for(item)
        self._make_ready(item)
        return self._reply(DONE, number(item.number))

    def _hello(self, reader: Reader, sender: bytes) -> bytes:
        hold_us = reader.number_untrusted(8, round(HOLD_MAX_S * 1_000_000))
        reader.end_untrusted()
        state = self._state
        for key, consumer in state.consumers.items():  # the tree is immutable, so removals do not affect this loop
            if consumer.member == sender:
                self._remove_consumer(key)
        if len(state.consumers) >= CONSUMERS_MAX:
            return self._reply(FULL)
        hold_us = max(hold_us, round(HOLD_MIN_S * 1_000_000))
        key = number(state.index)
        self._set_consumer(key, Consumer(sender, hold_us, state.time_us + hold_us))
        return self._reply(DONE, key)

    def _take(self, reader: Reader, sender: bytes) -> bytes:
        key, topic = reader.take_untrusted(8), _topic_untrusted(reader)
        reader.end_untrusted()
        if not self._touch_consumer(key, sender):
            return self._reply(NO_CONSUMER)
        item = self._state.first(topic)
        if item is None:
            return self._reply(EMPTY)
        self._state.remove_ready(item)
        held = key + number(item.number)
        self._state.held = self._state.held.put(held, item)
        self._hash.add(held)
        return self._reply(DONE, number(item.number) + item.body)

    def _finish(self, reader: Reader, sender: bytes) -> bytes:
        item = self._release_requested(reader, sender)
        if item is None:
            return self._reply(NOT_HELD)
        self._size -= _cost(item)
        self._hash.remove(*item.digest_parts())
        return self._reply(DONE)

    def _nack(self, reader: Reader, sender: bytes) -> bytes:
        item = self._release_requested(reader, sender)
        if item is None:
            return self._reply(NOT_HELD)
        self._make_ready(item)
        return self._reply(DONE)

    def _renew(self, reader: Reader, sender: bytes) -> bytes:
        key = reader.take_untrusted(8)
        reader.end_untrusted()
        return self._reply(DONE if self._touch_consumer(key, sender) else NO_CONSUMER)

    def _tidy(self, reader: Reader, sender: bytes) -> bytes:
        """Remove the consumers that the command lists.

        Any member may remove any consumer. A permission check would add no security, because a malicious member
        could simply take every item.
        """
        gone = [reader.take_untrusted(8) for _ in range(reader.number_untrusted(1, GONE_MAX))]
        reader.end_untrusted()
        for key in gone:
            self._remove_consumer(key)
        return self._reply(DONE)

    def _bye(self, reader: Reader, sender: bytes) -> bytes:
        key = reader.take_untrusted(8)
        reader.end_untrusted()
        if self._touch_consumer(key, sender):
            self._remove_consumer(key)
        return self._reply(DONE)

    # --- helpers ---

    def _reply(self, code: int, more: bytes = b"") -> bytes:
        return reply(code, self._state.index, more)

    def _account_for(self, item: Item) -> None:
        self._size += _cost(item)
        self._hash.add(*item.digest_parts())

    def _make_ready(self, item: Item) -> None:
        state = self._state
        state.ready = state.ready.put(ready_key(item.topic, item.number), item)
        state.counts = state.counts.put(item.topic, (state.counts.get(item.topic) or 0) + 1)

    def _release_requested(self, reader: Reader, sender: bytes) -> Item | None:
        """Parse a consumer key and an item number from `reader`, and end the consumer's hold on that item.

        Returns the item, or None if the consumer does not hold it.
        """
        key, item_number = reader.take_untrusted(8), reader.take_untrusted(8)
        reader.end_untrusted()
        if not self._touch_consumer(key, sender):
            return None
        item = self._state.held.get(key + item_number)
        if item is not None:
            self._release(key + item_number)
        return item

    def _release(self, held: bytes) -> None:
        self._state.held = self._state.held.without(held)
        self._hash.remove(held)

    def _touch_consumer(self, key: bytes, sender: bytes) -> bool:
        """Restart the timeout of the consumer with the key `key`.

        Returns False if there is no such consumer, or if the consumer does not belong to `sender`.
        """
        consumer = self._state.consumers.get(key)
        if consumer is None or consumer.member != sender:
            return False
        self._hash.remove(key, consumer.encode())
        self._set_consumer(key, Consumer(sender, consumer.hold_us, self._state.time_us + consumer.hold_us))
        return True

    def _set_consumer(self, key: bytes, consumer: Consumer) -> None:
        self._state.consumers = self._state.consumers.put(key, consumer)
        self._hash.add(key, consumer.encode())
        self._due_us = min(self._due_us, consumer.until_us)

    def _expire_consumers(self) -> None:
        state = self._state
        if state.time_us < self._due_us:
            return
        for key, consumer in state.consumers.items():
            if consumer.until_us <= state.time_us:
                self._remove_consumer(key)
        # No scan is needed until the first of the remaining consumers is due to expire. If there are no consumers,
        # 0 makes the next command scan again.
        self._due_us = min((consumer.until_us for _, consumer in state.consumers.items()), default=0)

    def _remove_consumer(self, key: bytes) -> None:
        """Remove a consumer, and make the items that it holds available for delivery again."""
        consumer = self._state.consumers.get(key)
        if consumer is None:
            return
        self._state.consumers = self._state.consumers.without(key)
        self._hash.remove(key, consumer.encode())
        for held, item in self._state.held.items(key):
            if not held.startswith(key):
                break
            self._release(held)
            self._make_ready(item)


def _topic_untrusted(reader: Reader) -> bytes:
    return reader.sized_untrusted(TOPIC_SIZE_MAX, 1)


def _cost(item: Item) -> int:
    return len(item.topic) + len(item.body) + ITEM_COST
