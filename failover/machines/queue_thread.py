"""The replicated queue for programs with their own main loop. Methods that contact the host return futures.

with failover.machines.start_queue(storage="jobs.db", create=True) as queue:
    queue.put("mail", {"to": "ann"}).result(10)
    item = queue.get("mail").result()
    send(item.value)
    queue.done(item).result(10)
"""

from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any, cast

import trio

import failover
from failover.machines.coding import DEFAULT_VALUES, Codec
from failover.machines.queue import HOLD_S, RELEASE_TIMEOUT_S, Item, Queue, use_queue
from failover.machines.queue_machine import SIZE_MAX, QueueMachine
from failover.machines.queue_state import QueueView


class QueueThread:
    """A non-blocking version of `Queue` for a `MemberThread`. Its futures raise the same errors as `Queue`."""

    def __init__(self, member: failover.MemberThread, queue: Queue) -> None:
        self.member = member
        self._queue = queue

    @property
    def view(self) -> QueueView:
        """An immutable view of the queue, as currently applied on this member. Safe to read from any thread."""
        return cast(QueueView, self.member.state)

    def put(self, topic: str, value: Any, *, timeout: float | None = None) -> Future[int]:
        """Append an item to a topic, and return a future for its number. See `Queue.put`.

        Concurrent puts may be applied in any order. If the order matters, wait for each future in turn.
        """
        return self.member.run(lambda _: self._queue.put(topic, value, timeout=timeout))

    def get(self, topic: str, *, timeout: float = float("inf")) -> Future[Item | None]:
        """Take the oldest item in `topic`, and return a future for it. See `Queue.get`.

        The future's result is None if no item arrives within `timeout` seconds. Use `timeout` to limit the wait,
        instead of canceling the future. Canceling does not withdraw the request, so this process could take an
        item that your code never sees.

        If the member is closed during the call, the future raises `OutcomeUnknown`. Any item that the call took is
        then redelivered.
        """

        async def get(_: failover.Member) -> Item | None:
            with trio.move_on_after(timeout):
                return await self._queue.get(topic)
            return None

        return self.member.run(get)

    def done(self, item: Item) -> Future[None]:
        """Acknowledge an item, removing it from the queue permanently. See `Item.done`."""
        return self.member.run(lambda _: item.done())

    def nack(self, item: Item) -> Future[None]:
        """Return an item to the queue for redelivery. See `Item.nack`."""
        return self.member.run(lambda _: item.nack())


@contextmanager
def start_queue(
    *,
    values: Codec[Any] = DEFAULT_VALUES,
    size_max: int = SIZE_MAX,
    hold_s: float = HOLD_S,
    **options: Any,
) -> Iterator[QueueThread]:
    """Start a member in a background thread, and yield a handle to its replicated queue.

    This is a synchronous context manager. See `open_queue` and `start_member` for the arguments.
    """
    with failover.start_member(QueueMachine(values, size_max=size_max), **options) as member:
        opened: Future[Queue] = Future()
        closing = trio.Event()

        async def live(opened_member: failover.Member) -> None:
            try:
                async with use_queue(opened_member, hold_s=hold_s) as queue:
                    opened.set_result(queue)
                    await closing.wait()
            except failover.UsageError as error:
                opened.set_exception(error)

        async def close(_: failover.Member) -> None:
            closing.set()

        living = member.run(live)
        try:
            yield QueueThread(member, opened.result())
        finally:
            member.run(close)
            # Wait for the queue to close. Closing takes up to `RELEASE_TIMEOUT_S`, and doubling that leaves a
            # margin.
            living.exception(2 * RELEASE_TIMEOUT_S)
