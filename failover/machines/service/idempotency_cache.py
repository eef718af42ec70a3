"""Remembers the replies to writes that carry an idempotency key, so that a retried write is applied only once.

The cache is part of the replicated state, because a retry may reach a different member or follow a host migration.
When the cache is full, the oldest key is evicted.
"""

import hashlib
from collections.abc import Iterable, Iterator

from failover.machines.changes import reply
from failover.machines.chunks import ChunkReader, in_chunks
from failover.machines.coding import MultisetHash, Reader, number, sized
from failover.machines.tree import Tree

KEYS_MAX = 65_536
"""Default number of keys to remember. At 100 keyed writes per second, this covers about 11 minutes."""
KEY_SIZE_MAX = 128
REPLY_SIZE_MAX = 64
KEY_REUSED = 7
"""Reply code for an idempotency key that was already used for a different write.

Codes 0 to 6 are taken by the state machines in `failover.machines`.
"""

_FORMAT = b"answered keys 1\n"
_HASH_SIZE = 16


class IdempotencyCache:
    """A bounded map from each idempotency key to the reply of the write that first used it."""

    def __init__(self, keys_max: int = KEYS_MAX) -> None:
        """Create an empty cache for up to `keys_max` keys. All members must use the same `keys_max`."""
        self._keys_max = keys_max
        self._by_key: Tree[bytes] = Tree()
        """Maps each idempotency key to its sequence number, command hash and reply, as one byte string."""
        self._by_age: Tree[bytes] = Tree()
        """Maps each sequence number to its idempotency key, so that the oldest key can be evicted."""
        self._last = 0
        self._sum = MultisetHash()

    def find(self, key: bytes, command: bytes, index: int) -> bytes | None:
        """Return the reply to a command whose idempotency key is `key`, or None if the key is new.

        If the key was first used with the same command, the result is the cached reply. If it was first used with
        a different command, the result is an error reply with the code `KEY_REUSED`.
        """
        known = self._by_key.get(key)
        if known is None:
            return None
        return (
            known[8 + _HASH_SIZE :]
            if known[8 : 8 + _HASH_SIZE] == _command_hash(command)
            else reply(KEY_REUSED, index)
        )

    def add(self, key: bytes, command: bytes, answer: bytes) -> None:
        """Cache the reply for a new key, evicting the oldest key if the cache is full."""
        assert len(answer) <= REPLY_SIZE_MAX
        self._last += 1
        self._put(key, number(self._last) + _command_hash(command) + answer)
        if len(self._by_key) > self._keys_max:
            age, oldest = next(self._by_age.items())
            known = self._by_key.get(oldest)
            assert known is not None
            self._by_key, self._by_age = self._by_key.without(oldest), self._by_age.without(age)
            self._sum.remove(oldest, known)

    def snapshot(self) -> Iterator[bytes]:
        """Serialize the cache as a sequence of chunks, oldest key first."""
        return in_chunks(_parts(self._by_age, self._by_key))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the cache with the output of `snapshot`. Raises MalformedBytes if the data is invalid."""
        source = ChunkReader(chunks, _FORMAT)
        self._by_key, self._by_age, self._last, self._sum = Tree(), Tree(), 0, MultisetHash()
        for _ in range(source.number()):
            key, value = source.take(source.number(1)), source.take(source.number(1))
            age = int.from_bytes(value[:8], "big")
            source.check(
                age > self._last and self._by_key.get(key) is None,
                "idempotency keys are out of order or duplicated",
            )
            self._last = age
            self._put(key, value)
        source.end()

    def digest(self) -> bytes:
        """Return a 16-byte digest of the cache's contents."""
        return self._sum.digest()

    def _put(self, key: bytes, value: bytes) -> None:
        self._by_key = self._by_key.put(key, value)
        self._by_age = self._by_age.put(value[:8], key)
        self._sum.add(key, value)


def _command_hash(command: bytes) -> bytes:
    return hashlib.blake2b(command, digest_size=_HASH_SIZE).digest()


def _parts(by_age: Tree[bytes], by_key: Tree[bytes]) -> Iterator[bytes]:
    yield _FORMAT + number(len(by_age))
    for _, key in by_age.items():
        value = by_key.get(key)
        assert value is not None
        yield sized(key, 1) + sized(value, 1)


def read_once_untrusted(data: bytes) -> tuple[bytes, bytes]:
    """Split a command that has an idempotency key into the key and the inner command.

    `data` must not include the leading `ONCE` byte. Raises MalformedBytes if `data` is invalid.
    """
    reader = Reader(data)
    return reader.sized_untrusted(KEY_SIZE_MAX, 1), reader.rest()
