"""Writes and reads snapshots of the replicated queue's state."""

from collections.abc import Iterable, Iterator

from failover.machines.chunks import ChunkReader, in_chunks
from failover.machines.coding import number, sized
from failover.machines.queue_state import Consumer, Item, State, ready_key
from failover.machines.tree import Tree

_FORMAT = b"failover queue 1\n"


def snapshot_chunks(state: State) -> Iterator[bytes]:
    """Yield a snapshot of `state` in chunks. The caller must not modify `state` afterward."""
    return in_chunks(_parts(state))


def _parts(state: State) -> Iterator[bytes]:
    yield _FORMAT + number(state.index) + number(state.time_us)
    for tree in (state.consumers, state.ready, state.held):
        yield number(len(tree))
    for key, consumer in state.consumers.items():
        yield key + consumer.encode()
    for _, item in state.ready.items():
        yield _coded(item)
    for key, item in state.held.items():
        yield key[:8] + _coded(item)


def _coded(item: Item) -> bytes:
    return number(item.number) + sized(item.topic, 1) + sized(item.body)


def read(chunks: Iterable[bytes]) -> State:
    """Parse a snapshot written by `snapshot_chunks`. Raises MalformedBytes if it is invalid."""
    source, state = ChunkReader(chunks, _FORMAT), State()
    state.index, state.time_us = source.number(), source.number()
    consumer_count, ready, held = source.number(), source.number(), source.number()
    state.consumers = Tree.from_sorted(_check_ascending(_consumers(source, consumer_count), source))
    state.ready = Tree.from_sorted(_check_ascending(_ready(source, ready), source))
    state.held = Tree.from_sorted(_check_ascending(_held(source, held), source))
    source.end()
    counts: dict[bytes, int] = {}
    for _, item in state.ready.items():
        counts[item.topic] = counts.get(item.topic, 0) + 1
    state.counts = Tree.from_sorted(sorted(counts.items()))
    return state


def _consumers(source: ChunkReader, count: int) -> Iterator[tuple[bytes, Consumer]]:
    for _ in range(count):
        key = source.take(8)
        yield key, Consumer(source.take(source.number(1)), source.number(), source.number())


def _ready(source: ChunkReader, count: int) -> Iterator[tuple[bytes, Item]]:
    for _ in range(count):
        item = _item(source)
        yield ready_key(item.topic, item.number), item


def _held(source: ChunkReader, count: int) -> Iterator[tuple[bytes, Item]]:
    for _ in range(count):
        key, item = source.take(8), _item(source)
        yield key + number(item.number), item


def _item(source: ChunkReader) -> Item:
    return Item(source.number(), source.take(source.number(1)), source.take(source.number(2)))


def _check_ascending[V](pairs: Iterator[tuple[bytes, V]], source: ChunkReader) -> Iterator[tuple[bytes, V]]:
    last = b""
    for key, value in pairs:
        source.check(key > last, "keys are out of order")
        last = key
        yield key, value
