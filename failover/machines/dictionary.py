"""The replicated dictionary's API for trio programs.

A read uses this member's copy of the dictionary and returns immediately. A write goes through the host and returns
once this member's copy includes the change. Callers therefore always read their own writes. To be sure of also
reading the writes of other members, call `Dictionary.latest`.

    async with failover.machines.open_dictionary(storage="board.db", create=True) as board:
        await board.set("a", 1)
        print(board["a"])
"""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager
from typing import Any, cast

import trio

import failover
from failover.machines.changes import DONE, FULL, UNMET, Full, read_reply, wait_for_index, wait_until
from failover.machines.coding import DEFAULT_KEYS, DEFAULT_VALUES, Codec
from failover.machines.dictionary_machine import (
    ABSENT,
    KEYS_MAX,
    SIZE_MAX,
    Absent,
    Change,
    Command,
    DictionaryMachine,
    DictionaryView,
    value_hash,
)

COMMAND_SIZE_MAX = 65_536


class Reads[K, V]:
    """Read access to the local copy of the dictionary. Reads are thread-safe and never use the network.

    The local copy may lag slightly behind the host. Each call uses the latest view, so fetch `view` once if
    several reads must be consistent with each other.

    Each read returns a copy, so changing it changes nothing in the dictionary. Use `update` for that.
    """

    def __init__(self, member: failover.Member | failover.MemberThread) -> None:
        if not isinstance(member.state, DictionaryView):
            raise failover.UsageError(
                "this member's state machine is not a DictionaryMachine; pass one when you open the member"
            )
        self._source = member

    @property
    def view(self) -> DictionaryView[K, V]:
        """An immutable view of this member's copy of the whole dictionary."""
        return cast("DictionaryView[K, V]", self._source.state)

    def get(self, key: K, default: V | None = None) -> V | None:
        """Return the value for `key`, or `default` if the key is absent."""
        return self.view.get(key, default)

    def __getitem__(self, key: K) -> V:
        return self.view[key]

    def __contains__(self, key: object) -> bool:
        return key in self.view

    def __iter__(self) -> Iterator[K]:
        return iter(self.view)

    def __len__(self) -> int:
        return len(self.view)


class Dictionary[K, V](Reads[K, V]):
    """A handle to the dictionary that all members share. A member can have any number of handles.

    Every write method takes a `timeout` in seconds (None means `Settings.request_timeout_s`) and can raise:

    - `UsageError` if a key or value is invalid, or too large for one command. Nothing was written.
    - `Full` if the dictionary has reached `size_max`. Nothing was written.
    - `OutcomeUnknown` if no reply arrived in time. The write may have been applied or may still be, at most once.
    - `NotHost` if no host was available within the timeout. Nothing was written.
    - `Closed` if the member was already closed or stopped. Nothing was written.

    A canceled write may or may not be applied, but it is never applied twice.
    """

    def __init__(self, member: failover.Member) -> None:
        super().__init__(member)
        self.member = member

    async def latest(self) -> DictionaryView[K, V]:
        """Return a view that includes every write committed before this call (a linearizable read).

        Waits indefinitely while the cluster has no host. Canceling the call has no side effects.
        """
        await self.member.read_barrier()
        return self.view

    async def set(self, key: K, value: V, *, timeout: float | None = None) -> None:  # noqa: ASYNC109  # custom timeout errors
        """Set `key` to `value`, replacing any existing value."""
        await self._change({}, {key: value}, timeout)

    async def delete(self, key: K, *, timeout: float | None = None) -> None:  # noqa: ASYNC109  # as above
        """Delete `key`. Does nothing if the key is absent."""
        await self._change({}, {key: ABSENT}, timeout)

    async def compare_and_set(
        self,
        key: K,
        expected: V | Absent,
        value: V | Absent,
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # as above
    ) -> bool:
        """Set `key` to `value` only if its current value is `expected`. Return True if the write was applied.

        Pass `ABSENT` as `expected` to require that the key is absent, or as `value` to delete the key.
        """
        return await self._change({key: expected}, {key: value}, timeout)

    async def transact(
        self,
        expect: Mapping[K, V | Absent],
        write: Mapping[K, V | Absent],
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # as above
    ) -> bool:
        """Atomically write several keys, provided that every condition in `expect` holds.

        Returns True if the keys were written. The whole encoded transaction, including keys, is limited to 65,536
        bytes.

        Args:
            expect: Up to 256 keys and the values that they must have. `ABSENT` means that the key must not exist.
            write: Up to 256 keys and their new values. `ABSENT` deletes the key.
            timeout: Seconds to wait for the reply. None means `Settings.request_timeout_s`.
        """
        return await self._change(expect, write, timeout)

    async def update[T](
        self,
        function: Callable[[Draft[K, V]], T],
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # as above
    ) -> T:
        """Run `function` as an optimistic read-modify-write transaction and return its result.

        `function` receives a `Draft`, which it reads and writes like a dict. The writes are applied only if none
        of the keys that were read have changed in the meantime. Otherwise, `function` is called again with a newer
        draft. It can therefore run several times, and should have no other side effects.

        If `function` raises an exception, nothing is written. The exception propagates only if the keys that were
        read are unchanged. Otherwise, `function` is called again, because stale data may have caused the
        exception.

        Example:
            >>> def pay(draft):
            ...     draft["ann"] -= 5
            ...     draft["bob"] += 5
            >>> await board.update(pay)  # doctest: +SKIP
        """
        while True:
            draft, failure = Draft(self.view), None
            try:
                result = function(draft)
                command = draft.command(with_writes=True)
            # Do not raise the error yet. This member can lag behind the host, so `function` may have failed only
            # because it read stale values.
            except Exception as error:
                failure = error
                command = draft.command(with_writes=False)
            if await self._send(command, timeout):
                if failure is not None:
                    raise failure
                return result

    def watch(self, *keys: K, since: DictionaryView[K, V] | None = None) -> Watch[K, V]:
        """Return a `Watch` that reports changes to the given keys.

        Iterate with `async for change in board.watch()`, or call `Watch.poll`.

        Args:
            keys: The keys to watch. If none are given, all keys are watched.
            since: Report the changes made since this view was taken. None means the current view.
        """
        return Watch(self, keys, since)

    async def _change(
        self, expect: Mapping[K, V | Absent], write: Mapping[K, V | Absent], timeout_s: float | None
    ) -> bool:
        view = self.view
        conditions = tuple((view.encode_key(key), value_hash(view.encode_value(v))) for key, v in expect.items())
        writes = tuple((view.encode_key(key), view.encode_value(value)) for key, value in write.items())
        return await self._send(Command(conditions, writes), timeout_s)

    async def _send(self, command: Command, timeout_s: float | None) -> bool:
        if max(len(command.conditions), len(command.writes)) > KEYS_MAX:
            raise failover.UsageError(
                f"a transaction may read at most {KEYS_MAX} keys and write at most {KEYS_MAX} keys"
            )
        body = command.encode()
        if len(body) > COMMAND_SIZE_MAX:
            raise failover.UsageError(
                f"an encoded transaction must be at most {COMMAND_SIZE_MAX} bytes, got {len(body)} bytes"
            )
        code, index, _ = read_reply(await self.member.request(body, timeout_s))
        if code == FULL:
            raise Full(
                "the dictionary is full; delete some keys, or create the cluster with a larger "
                "DictionaryMachine(size_max=...)"
            )
        assert code in (DONE, UNMET)
        await wait_for_index(self.member, self.view.hub, lambda: self.view.index, index)
        return code == DONE


class Draft[K, V]:
    """The transaction that `Dictionary.update` passes to your function. Read and write it like a dict.

    A draft shows the dictionary as it was when the draft was created, plus the draft's own writes. Changing a
    value in place, as in `draft["bag"].append("hat")`, is a write too. A draft does not support iteration.

    The writes are applied to the dictionary only if every key that your function read is still unchanged. If your
    function read a missing key, that key must still be missing.
    """

    def __init__(self, picture: DictionaryView[K, V]) -> None:
        self._view = picture
        self._read: dict[bytes, bytes | None] = {}
        self._values: dict[bytes, V | Absent] = {}
        """The object for each key that was read or assigned. The function may have changed it in place since."""
        self._assigned: set[bytes] = set()

    def __getitem__(self, key: K) -> V:
        value = self._lookup(key)
        if isinstance(value, Absent):
            raise KeyError(key)
        return value

    def get(self, key: K, default: V | None = None) -> V | None:
        """Return the value for `key`, or `default` if the key is absent."""
        value = self._lookup(key)
        return default if isinstance(value, Absent) else value

    def __contains__(self, key: K) -> bool:
        return self._lookup(key) is not ABSENT

    def __setitem__(self, key: K, value: V) -> None:
        coded = self._view.encode_key(key)
        self._view.encode_value(value)  # this reports an invalid value at the line that assigns it
        self._values[coded] = value
        self._assigned.add(coded)

    def __delitem__(self, key: K) -> None:
        if key not in self:
            raise KeyError(key)
        self._values[self._view.encode_key(key)] = ABSENT

    def _lookup(self, key: K) -> V | Absent:
        coded = self._view.encode_key(key)
        if coded not in self._values:
            self._read[coded] = self._view.tree.get(coded)
            self._values[coded] = self._view.decode_value(self._read[coded])
        return self._values[coded]

    def command(self, *, with_writes: bool) -> Command:
        """Build the command that applies this transaction.

        If `with_writes` is false, the command writes nothing and only checks that the keys read are unchanged.
        """
        conditions = tuple((key, value_hash(value)) for key, value in self._read.items())
        return Command(conditions, tuple(self._writes()) if with_writes else ())

    def _writes(self) -> Iterator[tuple[bytes, bytes | None]]:
        view = self._view
        for key, value in self._values.items():
            data = view.encode_value(value)
            if key in self._assigned or (
                data != self._read[key] and data != view.encode_value(view.decode_value(self._read[key]))
            ):
                yield key, data


class Watch[K, V]:
    """Reports which keys of the dictionary have changed, by comparing an earlier view with the latest one.

    A watch keeps only the last view that it saw, so there is no buffer for a slow reader to overflow. If a key
    changes several times between two polls, the watch reports one change from the first value to the last, or no
    change if those values are equal. A watch keeps working across host migrations and snapshot restores.
    """

    def __init__(self, reads: Reads[K, V], keys: tuple[K, ...], since: DictionaryView[K, V] | None) -> None:
        self._reads = reads
        self._keys = {reads.view.encode_key(key): key for key in keys}
        self._seen = reads.view if since is None else since
        self._pending: Iterator[Change[K, V]] = iter(())

    def poll(self) -> list[Change[K, V]]:
        """Return the changes since the previous poll, without blocking. Call it from one thread at a time."""
        found = list(self._pending)
        self._refresh()
        return found + list(self._pending)

    def __aiter__(self) -> Watch[K, V]:
        return self

    async def __anext__(self) -> Change[K, V]:
        """Wait for the next change. Canceling does not lose a change. Raises Closed if the member stops."""
        assert isinstance(self._reads, Dictionary), (
            "a DictionaryThread's watch does not support async iteration; use poll()"
        )
        await trio.lowlevel.checkpoint_if_cancelled()
        while (change := next(self._pending, None)) is None:
            await wait_until(self._reads.member, self._seen.hub, self._has_changes)
            self._refresh()
        return change

    def _has_changes(self) -> bool:
        return self._reads.view.tree is not self._seen.tree

    def _refresh(self) -> None:
        before, now = self._seen, self._reads.view
        self._seen = now
        self._pending = self._changes_for_keys(before, now) if self._keys else now.changes_since(before)

    def _changes_for_keys(self, before: DictionaryView[K, V], now: DictionaryView[K, V]) -> Iterator[Change[K, V]]:
        for coded, key in sorted(self._keys.items(), key=lambda item: item[0]):
            old, new = before.tree.get(coded), now.tree.get(coded)
            if old != new:
                yield Change(key, now.decode_value(old), now.decode_value(new))


@asynccontextmanager
async def open_dictionary[K, V](
    *,
    keys: Codec[K] = DEFAULT_KEYS,
    values: Codec[V] = DEFAULT_VALUES,
    size_max: int = SIZE_MAX,
    **options: Any,
) -> AsyncIterator[Dictionary[K, V]]:
    """Open a member that replicates a dictionary, and yield a `Dictionary` handle for it.

    The codecs and `size_max` must be the same on all members. Raises the same errors as `open_member`.

    Args:
        keys: The codec for keys: `TEXT` (str), `PLAIN`, `RAW` (bytes) or your own. An encoded key may be up to
            1,024 bytes.
        values: The codec for values. An encoded value may be up to 60,000 bytes.
        size_max: Maximum total size of all keys and values in bytes, counting 100 bytes of overhead per key.
            Defaults to 64 MiB.
        options: Passed to `open_member`, for example `storage`, `ticket` and `create`.
    """
    async with failover.open_member(DictionaryMachine(keys, values, size_max=size_max), **options) as member:
        yield Dictionary(member)
