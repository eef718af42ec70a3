"""The replicated dictionary for programs with their own main loop.

Reads return immediately, writes return futures, and changes are fetched with `Watch.poll`.

    with failover.machines.start_dictionary(storage="board.db", create=True) as board:
        board.set("a", 1).result(10)
        print(board["a"])
"""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

import failover
from failover.machines.coding import DEFAULT_KEYS, DEFAULT_VALUES, Codec
from failover.machines.dictionary import Dictionary, Draft, Reads, Watch
from failover.machines.dictionary_machine import SIZE_MAX, Absent, DictionaryMachine, DictionaryView


class DictionaryThread[K, V](Reads[K, V]):
    """A non-blocking version of `Dictionary` for a `MemberThread`. Methods that contact the host return futures.

    To wait for a write, call `result` on its future: `board.set("a", 1).result(10)`. The futures raise the same
    errors as `Dictionary`. Canceling a future does not cancel the write.
    """

    def __init__(self, member: failover.MemberThread) -> None:
        super().__init__(member)
        self.member = member

    def latest(self) -> Future[DictionaryView[K, V]]:
        """Return a future for a view that includes every write committed so far. See `Dictionary.latest`."""
        return self.member.run(lambda member: Dictionary[K, V](member).latest())

    def set(self, key: K, value: V, *, timeout: float | None = None) -> Future[None]:
        """Set `key` to `value`, and return a future for the write. See `Dictionary.set`."""
        return self.member.run(lambda member: Dictionary[K, V](member).set(key, value, timeout=timeout))

    def delete(self, key: K, *, timeout: float | None = None) -> Future[None]:
        """Delete `key`, and return a future for the write. See `Dictionary.delete`."""
        return self.member.run(lambda member: Dictionary[K, V](member).delete(key, timeout=timeout))

    def compare_and_set(
        self, key: K, expected: V | Absent, value: V | Absent, *, timeout: float | None = None
    ) -> Future[bool]:
        """Set `key` to `value` only if its current value is `expected`. See `Dictionary.compare_and_set`."""
        return self.member.run(
            lambda member: Dictionary[K, V](member).compare_and_set(key, expected, value, timeout=timeout)
        )

    def transact(
        self, expect: Mapping[K, V | Absent], write: Mapping[K, V | Absent], *, timeout: float | None = None
    ) -> Future[bool]:
        """Atomically apply `write` if every condition in `expect` holds. See `Dictionary.transact`."""
        return self.member.run(lambda member: Dictionary[K, V](member).transact(expect, write, timeout=timeout))

    def update[T](self, function: Callable[[Draft[K, V]], T], *, timeout: float | None = None) -> Future[T]:
        """Run `function` as a transaction in the member's thread. See `Dictionary.update`."""
        return self.member.run(lambda member: Dictionary[K, V](member).update(function, timeout=timeout))

    def watch(self, *keys: K, since: DictionaryView[K, V] | None = None) -> Watch[K, V]:
        """Watch the given keys, or all keys if none are given. Fetch the changes with `Watch.poll`."""
        return Watch(self, keys, since)

    @contextmanager
    def calling(self, wake: Callable[[], None]) -> Iterator[None]:
        """Call `wake` from the member's thread whenever the state may have changed, until the `with` block exits.

        `wake` must return immediately. Use it to post an event to the program's own main loop, which then reads
        the dictionary or polls a watch.
        """
        with self.view.hub.listening(wake):
            yield


@contextmanager
def start_dictionary[K, V](
    *,
    keys: Codec[K] = DEFAULT_KEYS,
    values: Codec[V] = DEFAULT_VALUES,
    size_max: int = SIZE_MAX,
    **options: Any,
) -> Iterator[DictionaryThread[K, V]]:
    """Start a member in a background thread, and yield a handle to its replicated dictionary.

    This is a synchronous context manager. See `open_dictionary` and `start_member` for the arguments.
    """
    with failover.start_member(DictionaryMachine(keys, values, size_max=size_max), **options) as member:
        yield DictionaryThread(member)
