"""The replicated dictionary's state machine, which applies atomic conditional writes to several keys at once.

Keys and values are stored as bytes. Every command is a transaction with a list of conditions (a key must have a
given value, or be absent) and a list of writes (set or delete a key). `set`, `delete` and `compare_and_set` are
single-key transactions.
"""

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import cast

import failover
from failover.machines.changes import DONE, FULL, MALFORMED, UNMET, Listeners, reply
from failover.machines.chunks import ChunkReader, in_chunks
from failover.machines.coding import DEFAULT_KEYS, DEFAULT_VALUES, Codec, MultisetHash, Reader, number, sized
from failover.machines.tree import Tree, differences

KEY_SIZE_MAX = 1_024
"""Maximum size of an encoded key, in bytes."""
VALUE_SIZE_MAX = 60_000
"""Maximum size of an encoded value, in bytes."""
KEYS_MAX = 256
"""The maximum number of conditions in one transaction, and also the maximum number of writes."""
ENTRY_COST = 100
"""Python's approximate memory overhead per key, in bytes. It counts toward the size limit."""
SIZE_MAX = 64 * 1024 * 1024
VALUE_HASH_SIZE = 16

_FORMAT = b"failover dictionary 1\n"


class Absent(Enum):
    """The type of the `ABSENT` sentinel."""

    ABSENT = "absent"

    def __repr__(self) -> str:
        return "ABSENT"


ABSENT = Absent.ABSENT
"""Sentinel for a key that does not exist or should be deleted. It is needed because None is a valid value."""


@dataclass(frozen=True, slots=True)
class Change[K, V]:
    """A change to one key. `before` is `ABSENT` for a new key, and `after` is `ABSENT` for a deleted key."""

    key: K
    before: V | Absent
    after: V | Absent


@dataclass(frozen=True, slots=True)
class Command:
    """A dictionary transaction, with its keys and values already encoded."""

    conditions: tuple[tuple[bytes, bytes], ...]
    """The transaction's conditions: pairs of a key and the hash (see `value_hash`) of the key's expected value."""
    writes: tuple[tuple[bytes, bytes | None], ...]
    """The transaction's writes: pairs of a key and its new value. A value of None deletes the key."""

    def encode(self) -> bytes:
        """Serialize the command."""
        parts = [number(len(self.conditions), 2)]
        parts += [sized(key) + marked for key, marked in self.conditions]
        parts.append(number(len(self.writes), 2))
        parts += [sized(key) + (b"\0" if value is None else b"\1" + sized(value)) for key, value in self.writes]
        return b"".join(parts)


def decode_untrusted(data: bytes) -> Command:
    """Parse a dictionary command. Invalid input raises MalformedBytes, and never any other exception."""
    reader = Reader(data)
    conditions = tuple(
        (reader.sized_untrusted(KEY_SIZE_MAX), reader.take_untrusted(VALUE_HASH_SIZE))
        for _ in range(reader.number_untrusted(2, KEYS_MAX))
    )
    writes = tuple(
        (
            reader.sized_untrusted(KEY_SIZE_MAX),
            reader.sized_untrusted(VALUE_SIZE_MAX) if reader.number_untrusted(1, 1) else None,
        )
        for _ in range(reader.number_untrusted(2, KEYS_MAX))
    )
    reader.end_untrusted()
    return Command(conditions, writes)


def value_hash(value: bytes | None) -> bytes:
    """Return the hash of `value`, or all zeros if `value` is None, which stands for an absent key.

    A transaction's conditions contain these hashes instead of the expected values.
    """
    return (
        bytes(VALUE_HASH_SIZE) if value is None else hashlib.blake2b(value, digest_size=VALUE_HASH_SIZE).digest()
    )


class DictionaryView[K, V](Mapping[K, V]):
    """An immutable, thread-safe mapping with the dictionary's contents at one point in the log.

    Keys are ordered by their encoded bytes. Values are decoded on every access, so modifying a returned list does
    not affect the view. Accessing data that the codec cannot decode, for example because a different program wrote
    it, raises `MalformedBytes`.
    """

    __slots__ = ("_keys", "_values", "hub", "index", "tree")

    def __init__(self, tree: Tree[bytes], index: int, keys: Codec[K], values: Codec[V], hub: Listeners) -> None:
        self.tree = tree
        self.index = index
        """The log index of the last command included in this view."""
        self.hub = hub
        self._keys = keys
        self._values = values

    def __getitem__(self, key: K) -> V:
        value = self.tree.get(self.encode_key(key))
        if value is None:
            raise KeyError(key)
        return self._values.decode(value)

    def __iter__(self) -> Iterator[K]:
        return (self._keys.decode(key) for key, _ in self.tree.items())

    def __len__(self) -> int:
        return len(self.tree)

    def __contains__(self, key: object) -> bool:
        return self.tree.get(self.encode_key(cast(K, key))) is not None

    def __repr__(self) -> str:
        return f"<DictionaryView of {len(self)} keys at index {self.index}>"

    def changes_since(self, before: DictionaryView[K, V]) -> Iterator[Change[K, V]]:
        """Yield the changes between the earlier view `before` and this view, in key order.

        The cost is proportional to the number of changes, not to the size of the dictionary.
        """
        for key, old, new in differences(before.tree, self.tree):
            yield Change(self._keys.decode(key), self.decode_value(old), self.decode_value(new))

    def encode_key(self, key: K) -> bytes:
        """Encode a key. Raises UsageError if the codec rejects it or the result is too long."""
        data = self._keys.encode(key)
        if len(data) > KEY_SIZE_MAX:
            raise failover.UsageError(f"an encoded key must be at most {KEY_SIZE_MAX} bytes, got {len(data)}")
        return data

    def encode_value(self, value: V | Absent) -> bytes | None:
        """Encode a value, or return None for `ABSENT`. Raises UsageError if it is invalid or too long."""
        if isinstance(value, Absent):
            return None
        data = self._values.encode(value)
        if len(data) > VALUE_SIZE_MAX:
            raise failover.UsageError(f"an encoded value must be at most {VALUE_SIZE_MAX} bytes, got {len(data)}")
        return data

    def decode_value(self, data: bytes | None) -> V | Absent:
        """Decode a stored value, or return `ABSENT` if `data` is None."""
        return ABSENT if data is None else self._values.decode(data)


class DictionaryMachine[K, V]:
    """The state machine behind the replicated dictionary.

    Pass it to `open_member`, then wrap the member in a `Dictionary`.

    Args:
        keys: The codec for keys: `TEXT`, `PLAIN`, `RAW` or your own.
        values: The codec for values.
        size_max: Maximum total size of all keys and values in bytes, counting 100 bytes of overhead per key. Must
            be the same on all members.
    """

    def __init__(
        self,
        keys: Codec[K] = DEFAULT_KEYS,
        values: Codec[V] = DEFAULT_VALUES,
        *,
        size_max: int = SIZE_MAX,
    ) -> None:
        self._keys, self._values = keys, values
        self._size_max = size_max
        self._listeners = Listeners()
        self._tree: Tree[bytes] = Tree()
        self._hash = MultisetHash()
        self._size = 0
        self._index = 0

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply a transaction's writes if all of its conditions hold. Otherwise, write nothing."""
        self._index = context.index
        try:
            asked = decode_untrusted(command)
        except failover.MalformedBytes:
            return reply(MALFORMED, self._index)
        if any(value_hash(self._tree.get(key)) != marked for key, marked in asked.conditions):
            return reply(UNMET, self._index)
        writes = dict(asked.writes)  # if a key appears twice, the last write wins
        growth = sum(_cost(key, value) - _cost(key, self._tree.get(key)) for key, value in writes.items())
        if growth > 0 and self._size + growth > self._size_max:
            return reply(FULL, self._index)
        for key, value in writes.items():
            self._write(key, value)
        self._size += growth
        return reply(DONE, self._index)

    def view(self) -> DictionaryView[K, V]:
        """Notify the change listeners, and return an immutable view of the dictionary without copying its data."""
        self._listeners.notify()
        return DictionaryView(self._tree, self._index, self._keys, self._values, self._listeners)

    def snapshot(self) -> Iterator[bytes]:
        """Yield a snapshot of all keys and values in chunks of about 64 KiB."""
        return in_chunks(_parts(self._index, self._tree))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with a snapshot. An invalid snapshot raises MalformedBytes and changes nothing."""
        entries = _SnapshotReader(chunks)
        self._tree = Tree.from_sorted(entries.read())
        self._hash, self._size, self._index = entries.sum, entries.size, entries.index

    def digest(self) -> bytes:
        """Return a 16-byte digest that covers both the contents and the log index. Takes constant time."""
        return self._hash.digest(number(self._index))

    def _write(self, key: bytes, value: bytes | None) -> None:
        before = self._tree.get(key)
        if before is not None:
            self._hash.remove(key, before)
        if value is None:
            self._tree = self._tree.without(key)
        else:
            self._tree = self._tree.put(key, value)
            self._hash.add(key, value)


def _cost(key: bytes, value: bytes | None) -> int:
    return 0 if value is None else len(key) + len(value) + ENTRY_COST


# --- snapshots ---


def _parts(index: int, tree: Tree[bytes]) -> Iterator[bytes]:
    yield _FORMAT + number(index) + number(len(tree))
    for key, value in tree.items():
        yield b"".join((len(key).to_bytes(2, "big"), len(value).to_bytes(2, "big"), key, value))


class _SnapshotReader:
    """Parses a dictionary snapshot, accumulating the total size and the hash of its entries."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._source = ChunkReader(chunks, _FORMAT)
        self.index = self._source.number()
        self.size = 0
        self.sum = MultisetHash()

    def read(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the snapshot's key-value pairs, checking that the keys are in ascending order."""
        source, last = self._source, None
        for _ in range(source.number()):
            sizes = source.take(4)
            key = source.take(int.from_bytes(sizes[:2], "big"))
            value = source.take(int.from_bytes(sizes[2:], "big"))
            source.check(last is None or key > last, "keys are out of order")
            last = key
            self.sum.add(key, value)
            self.size += _cost(key, value)
            yield key, value
        source.end()
