"""The replicated queue's data structures, and the read-only view of them that applications use."""

from dataclasses import dataclass

from failover.machines.changes import Listeners
from failover.machines.coding import Codec, number, sized
from failover.machines.tree import Tree


@dataclass(frozen=True, slots=True)
class Item:
    """A queue item as the state machine stores it."""

    number: int
    """The item's id: the log index of the command that added it. Later items therefore have higher numbers."""
    topic: bytes
    body: bytes

    def digest_parts(self) -> tuple[bytes, bytes, bytes]:
        """Return this item's fields as byte strings, to be included in the hash of the queue's state."""
        return number(self.number), self.topic, self.body


@dataclass(frozen=True, slots=True)
class Consumer:
    """A process that has registered to take items from the queue.

    A consumer is identified by a key, which is the log index of the command that registered it.
    """

    member: bytes
    hold_us: int
    """The visibility timeout in microseconds: how long the consumer may be unresponsive before it is removed."""
    until_us: int
    """When the consumer expires, in microseconds on the cluster's replicated clock.

    The consumer can postpone this deadline by sending another command.
    """

    def encode(self) -> bytes:
        """Serialize the consumer for snapshots and digests."""
        return sized(self.member, 1) + number(self.hold_us) + number(self.until_us)


def ready_key(topic: bytes, item: int = 0) -> bytes:
    """Return the key under which an item is stored in `State.ready`. Keys sort by topic, then oldest first."""
    return sized(topic, 1) + number(item)


class State:
    """The queue's complete state. Its collections are immutable, so a shallow copy is a consistent snapshot."""

    __slots__ = ("consumers", "counts", "held", "index", "ready", "time_us")

    def __init__(self) -> None:
        self.index = 0
        self.time_us = 0
        self.ready: Tree[Item] = Tree()
        """Items waiting for delivery, keyed by `ready_key`."""
        self.counts: Tree[int] = Tree()
        """The number of items waiting for delivery in each topic. Topics with no waiting items are omitted."""
        self.held: Tree[Item] = Tree()
        """Delivered but unacknowledged items, keyed by the consumer's key followed by the item's number."""
        self.consumers: Tree[Consumer] = Tree()

    def copy(self) -> State:
        """Return a shallow copy that later commands do not affect."""
        other = State()
        for name in self.__slots__:
            setattr(other, name, getattr(self, name))
        return other

    def first(self, topic: bytes) -> Item | None:
        """Return the oldest item in `topic` that is waiting for delivery, or None if there is none."""
        start = sized(topic, 1)
        key, item = next(self.ready.items(start), (b"", None))
        return item if key.startswith(start) else None

    def remove_ready(self, item: Item) -> None:
        """Remove an item from the set of items waiting for delivery, and decrement its topic's count."""
        self.ready = self.ready.without(ready_key(item.topic, item.number))
        count = self.counts.get(item.topic)
        assert count is not None
        self.counts = self.counts.put(item.topic, count - 1) if count > 1 else self.counts.without(item.topic)


class QueueView:
    """An immutable, thread-safe view of the queue at one point in the log."""

    __slots__ = ("_state", "hub", "values")

    def __init__(self, state: State, values: Codec[object], hub: Listeners) -> None:
        self._state = state.copy()
        self.values = values
        """The codec for item values."""
        self.hub = hub

    @property
    def index(self) -> int:
        """The log index of the last command included in this view."""
        return self._state.index

    @property
    def time_us(self) -> int:
        """The timestamp of the last command in this view, in microseconds on the cluster's replicated clock."""
        return self._state.time_us

    @property
    def topics(self) -> tuple[str, ...]:
        """The sorted names of the topics that have items ready for delivery."""
        return tuple(topic.decode("utf-8", "replace") for topic, _ in self._state.counts.items())

    def waiting(self, topic: str) -> int:
        """Return the number of items in `topic` that are ready for delivery."""
        return self._state.counts.get(topic.encode("utf-8", "surrogatepass")) or 0

    @property
    def ready_count(self) -> int:
        """The number of items that are ready for delivery, across all topics."""
        return len(self._state.ready)

    @property
    def held_count(self) -> int:
        """The number of items that have been delivered but not yet acknowledged."""
        return len(self._state.held)

    @property
    def takers(self) -> tuple[tuple[bytes, Consumer], ...]:
        """The consumers that have registered to take items, as `(key, consumer)` pairs.

        The key is the ID that the queue assigned to the consumer when it registered.
        """
        return tuple(self._state.consumers.items())

    def holds_any(self, taker: bytes) -> bool:
        """Return True if the consumer with the key `taker` holds at least one item."""
        key, _ = next(self._state.held.items(taker), (b"", None))
        return key.startswith(taker)

    def holds(self, taker: bytes, item: int) -> bool:
        """Return True if the consumer with the key `taker` holds the item with the number `item`."""
        return self._state.held.get(taker + number(item)) is not None

    def __repr__(self) -> str:
        return f"<QueueView of {self.ready_count} ready and {self.held_count} held items at index {self.index}>"
