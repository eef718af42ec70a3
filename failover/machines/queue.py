"""The replicated queue's API for trio programs.

Producers add items to named topics. Each item is delivered to one consumer, which acknowledges it. `Queue.get`
waits until this member's copy of the queue shows an item in the topic, and only then asks the host for the item.
If two consumers compete for an item, the request that comes first in the log wins.

If a consumer is unresponsive for longer than its *visibility timeout*, its items are redelivered. A background
task keeps this process from timing out. The task also removes consumers that have timed out or left the cluster.

    async with failover.machines.open_queue(storage="jobs.db", create=True) as queue:
        await queue.put("mail", {"to": "ann"})
        async with await queue.get("mail") as item:
            send(item.value)
"""

import math
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from types import TracebackType
from typing import Any, cast

import trio

import failover
from failover.machines import queue_machine
from failover.machines.changes import (
    DONE,
    EMPTY,
    FULL,
    NO_CONSUMER,
    NOT_HELD,
    Full,
    NotHeld,
    read_reply,
    wait_for_index,
    wait_until,
)
from failover.machines.coding import DEFAULT_VALUES, Codec, Reader, number, sized
from failover.machines.queue_machine import BODY_SIZE_MAX, SIZE_MAX, TOPIC_SIZE_MAX, QueueMachine, encode
from failover.machines.queue_state import QueueView
from failover.util.trio_tools import open_unwrapping_nursery

HOLD_S = 30.0
MAINTENANCE_INTERVAL_S = 1.0
"""The maximum interval between runs of the queue's background maintenance, in seconds.

Each run renews this process's hold on its unacknowledged items and removes expired consumers.
"""
OVERDUE_S = 2.0
"""How long the other members wait for the host to remove an expired consumer, in seconds.

After this delay, they request the removal themselves.
"""
RELEASE_TIMEOUT_S = 1.0
"""How many seconds a closing `Queue` waits for the host to take back its unacknowledged items."""
MEMBER_ID_SIZE = 32


class Item:
    """An item that this process has taken from the queue.

    No other consumer can get the item while this process holds it. The hold ends when you call `done` or `nack`.
    It also ends if this process is unresponsive for longer than the visibility timeout, the `hold_s` argument of
    `open_queue` or `use_queue`.

    In an `async with` statement, the item calls `done` if the block succeeds, and `nack` if the block raises an
    exception.
    """

    __slots__ = ("_consumer", "_is_settled", "_queue", "body", "number", "topic")

    def __init__(self, queue: Queue, taker: bytes, topic: str, item: int, body: bytes) -> None:
        self._queue = queue
        self._consumer = taker
        self._is_settled = False
        self.topic = topic
        self.number = item
        """The number that identifies the item. Items that are added later have higher numbers.

        An item keeps its number when it is redelivered.
        """
        self.body = body
        """The item's encoded value."""

    @property
    def value(self) -> Any:
        """The decoded value. Raises MalformedBytes if the producer wrote data that this codec cannot decode."""
        return self._queue.view.values.decode(self.body)

    @property
    def is_held(self) -> bool:
        """True if this process still holds the item, according to this member's copy of the queue."""
        return not self._is_settled and self._queue.view.holds(self._consumer, self.number)

    async def done(self) -> None:
        """Acknowledge the item, removing it from the queue permanently. Waits indefinitely for a host.

        If the call is canceled, the item may or may not have been acknowledged. Call `done` again to find out.

        Raises:
            NotHeld: If this process no longer holds the item. It may have been delivered to another consumer.
            Closed: If the member was already closed.
            OutcomeUnknown: If the member was closed during the call.
        """
        self._check()
        await self._queue.finish(self._consumer, self.number)
        self._is_settled = True

    async def nack(self) -> None:
        """Put the item back at its original position in the queue, so that it is delivered again.

        The item is put back even if the call is canceled. Raises the same errors as `done`.
        """
        self._check()
        # The flag is never reset. If this process gets the same item again, it gets a new `Item` object.
        self._is_settled = True
        await self._queue.give_back(self._consumer, self.number)

    def _check(self) -> None:
        if self._is_settled:
            raise NotHeld(f"item {self.number} was already acknowledged or returned to the queue")

    async def __aenter__(self) -> Item:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if error is None:
            await self.done()
            return
        with (
            trio.CancelScope(shield=True),
            trio.move_on_after(RELEASE_TIMEOUT_S),
            suppress(failover.FailoverError),
        ):
            await self.nack()

    def __repr__(self) -> str:
        return f"<Item {self.number} of {self.topic!r}>"


class _BackgroundCall[T]:
    """A call that runs in its own task, so that it continues even if its caller is canceled."""

    def __init__(self) -> None:
        self.ended = trio.Event()
        self.result: T | None = None
        self._error: Exception | None = None

    async def run(self, function: Callable[[], Awaitable[T]]) -> None:
        """Call `function` and store its result or error."""
        try:
            self.result = await function()
        except failover.FailoverError as error:
            self._error = error
        # Closing the queue cancels this task. However, the caller is not canceled if it runs outside the queue's
        # `with` block. Store an error for such a caller to raise.
        except trio.Cancelled:
            self._error = failover.Closed(
                "the queue was closed during the call; items that this process has not acknowledged will "
                "be redelivered"
            )
            raise
        finally:
            self.ended.set()

    async def wait(self) -> T | None:
        """Wait for the call to finish, then return its result or raise its error."""
        await self.ended.wait()
        if self._error is not None:
            raise self._error
        return self.result


class Queue:
    """A handle to a replicated work queue that delivers each item to one consumer at a time.

    Create it with `open_queue` or `use_queue`. A member can have only one `Queue`, which its tasks share.
    """

    def __init__(self, member: failover.Member, nursery: trio.Nursery, hold_s: float) -> None:
        self.member = member
        self._nursery = nursery
        self._hold_s = hold_s
        self._consumer: bytes | None = None
        self._registration_lock = trio.Lock()
        self._renewed_at = -math.inf
        self._time_seen = (0, -math.inf)
        self._is_closed = False

    @property
    def view(self) -> QueueView:
        """An immutable view of this member's copy of the queue, with item counts per topic."""
        return cast(QueueView, self.member.state)

    # --- producing and consuming ---

    async def put(self, topic: str, value: Any, *, timeout: float | None = None) -> int:  # noqa: ASYNC109  # see Raises
        """Append an item to a topic and return the item's number.

        If the call is canceled, the item may or may not be added, but it is never added twice. Concurrent calls
        may be applied in any order.

        Args:
            topic: The topic name, up to 255 bytes in UTF-8. Topics are created on first use.
            value: Any value that the codec supports, up to 60,000 bytes when encoded.
            timeout: Seconds to wait for the reply. None means `Settings.request_timeout_s`.

        Raises:
            UsageError: If the topic or value is invalid or too large. Nothing was added.
            Full: If the queue has reached `size_max`. Nothing was added.
            OutcomeUnknown: If no reply arrived in time. The item may have been added, or may be added later. It is
                never added twice.
        """
        body = self.view.values.encode(value)
        if len(body) > BODY_SIZE_MAX:
            raise failover.UsageError(f"an encoded item must be at most {BODY_SIZE_MAX} bytes, got {len(body)}")
        command = encode(queue_machine.PUT, _topic(topic), sized(body))
        code, index, rest = read_reply(await self.member.request(command, timeout))
        if code == FULL:
            raise Full("the queue is full; consume and acknowledge some items first")
        await self._wait_applied(index)
        return rest.number_untrusted()

    async def get(self, topic: str) -> Item:
        """Wait for an item in `topic`, and take the oldest one.

        No other consumer gets the item while this process holds it. The call keeps waiting across host migrations
        and while the cluster has no host. Canceling the call never loses an item: if an item was already taken, it
        is returned to the queue.

        Raises:
            UsageError: If the topic name is invalid.
            Closed: If the member was closed before or during the call. Any items that it held are redelivered.
        """
        coded = _topic(topic)
        while True:
            self._check()
            await wait_until(self.member, self.view.hub, lambda: self._is_closed or self.view.waiting(topic))
            self._check()
            item = await self._take(topic, coded)
            if item is not None:
                return item

    async def _take(self, topic: str, coded: bytes) -> Item | None:
        """Ask the host for an item. Return None if another consumer emptied the topic first.

        The request runs in a background task, so it completes even if the caller is canceled. In that case, the
        item is put back in the queue.
        """
        call = self._start_background(partial(self._request_item, topic, coded))
        try:
            return await call.wait()
        except trio.Cancelled:
            self._nursery.start_soon(self._nack_abandoned, call)
            raise

    async def _nack_abandoned(self, call: _BackgroundCall[Item | None]) -> None:
        await call.ended.wait()
        if call.result is not None:
            with suppress(failover.FailoverError):
                await call.result.nack()

    def _start_background[T](self, function: Callable[[], Awaitable[T]]) -> _BackgroundCall[T]:
        self._check()
        call = _BackgroundCall[T]()
        self._nursery.start_soon(call.run, function)
        return call

    async def _request_item(self, topic: str, coded: bytes) -> Item | None:
        while True:
            try:
                consumer = await self._ensure_registered()
                code, index, rest = await self._request(encode(queue_machine.TAKE, consumer, coded))
            except failover.OutcomeUnknown:
                raise failover.Closed(
                    "this member is closed; queue items that it has not acknowledged will be redelivered"
                ) from None
            if code == NO_CONSUMER:
                self._clear_registration(consumer)
                continue
            # Wait until this member's copy of the queue has caught up with the reply. A stale copy would still
            # show the item as available, and `get` would request it again. This also applies if another consumer
            # took the item.
            await self._wait_applied(index)
            self.member.check_open()
            if code == EMPTY:
                return None
            self._renewed_at = trio.current_time()
            number_, body = rest.number_untrusted(), rest.rest()
            return Item(self, consumer, topic, number_, body)

    async def finish(self, taker: bytes, item: int) -> None:
        """Acknowledge the item with the number `item`, which the consumer with the key `taker` holds.

        Applications should call `Item.done`, which calls this method.
        """
        await self._settle(queue_machine.FINISH, taker, item)

    async def give_back(self, taker: bytes, item: int) -> None:
        """Put an item back in the queue. Applications should call `Item.nack` instead.

        `item` is the item's number, and `taker` is the key that identifies the consumer holding the item.
        """
        await self._start_background(partial(self._settle, queue_machine.BACK, taker, item)).wait()

    async def _settle(self, kind: int, consumer: bytes, item: int) -> None:
        code, index, _ = await self._request(encode(kind, consumer, number(item)))
        if code == NOT_HELD:
            raise NotHeld(
                f"item {item} is no longer reserved for this process; another consumer might have received it"
            )
        await self._wait_applied(index)

    async def _wait_applied(self, index: int) -> None:
        """Wait until this member's copy of the queue includes the command at log index `index`."""
        await wait_for_index(self.member, self.view.hub, lambda: self.view.index, index)

    async def _request(self, command: bytes, timeout_s: float = math.inf) -> tuple[int, int, Reader]:
        return read_reply(await self.member.request(command, timeout_s))

    # --- consumer registration and keepalive ---

    async def _ensure_registered(self) -> bytes:
        """Register this process as a consumer if necessary, and return the key that identifies it.

        If this member was restarted, its previous process may still be registered. The new registration replaces
        the old one.
        """
        async with self._registration_lock:
            self._check()
            if self._consumer is None:
                hold_us = round(self._hold_s * 1_000_000)
                code, index, rest = await self._request(encode(queue_machine.HELLO, number(hold_us)))
                if code == FULL:
                    most = queue_machine.CONSUMERS_MAX
                    raise Full(
                        f"the queue already has {most} consumers, which is the maximum; close a consumer and "
                        "try again"
                    )
                await self._wait_applied(index)
                self._consumer, self._renewed_at = rest.take_untrusted(8), trio.current_time()
            return self._consumer

    def _check(self) -> None:
        if self._is_closed:
            raise failover.Closed("this queue is closed and cannot be reused; open a new one")

    def _clear_registration(self, consumer: bytes) -> None:
        if self._consumer == consumer:
            self._consumer = None

    async def tend(self) -> None:
        """Run the queue's background maintenance. `use_queue` starts this task automatically.

        If this member was restarted, its previous process may still be registered as a consumer. The task first
        replaces that registration.

        The task then periodically reports that this process is alive, so that the items it holds are not
        redelivered. The task also removes a consumer if the consumer has timed out, or if its member has left the
        cluster.
        """
        with suppress(failover.FailoverError):
            await self.member.read_barrier()
            if any(taker.member == self.member.id for _, taker in self.view.takers):
                await self._ensure_registered()
        while True:
            await trio.sleep(min(MAINTENANCE_INTERVAL_S, self._hold_s / 4))
            try:
                await self._renew()
                await self._remove_dead_consumers()
            except failover.Closed:
                return
            # The cluster has no host at the moment, so try again on the next iteration.
            except failover.FailoverError:
                continue

    async def _renew(self) -> None:
        consumer = self._consumer
        if consumer is None or trio.current_time() < self._renewed_at + self._hold_s / 3:
            return
        if self.view.holds_any(consumer):
            code, _, _ = await self._request(encode(queue_machine.RENEW, consumer), self._hold_s / 3)
            if code == DONE:
                self._renewed_at = trio.current_time()
            else:
                self._clear_registration(consumer)

    async def _remove_dead_consumers(self) -> None:
        """Ask the state machine to remove consumers that have timed out or whose member has left the cluster.

        The state machine checks for timeouts only when it applies a command, so an idle queue needs this extra
        command.
        """
        view, now = self.view, trio.current_time()
        if view.time_us != self._time_seen[0]:
            self._time_seen = (view.time_us, now)
        consumers = [(key, consumer) for key, consumer in view.takers if view.holds_any(key)]
        if not consumers:
            return
        members = {each.member for each in self.member.status().members}
        left = [
            key for key, consumer in consumers if consumer.member not in members and _is_member_id(consumer.member)
        ]
        gone = left[: queue_machine.GONE_MAX]
        time_s = view.time_us / 1_000_000 + now - self._time_seen[1]
        due_s = min(consumer.until_us for _, consumer in consumers) / 1_000_000
        if not self.member.is_host:
            gone, due_s = [], due_s + OVERDUE_S
        if gone or time_s > due_s:
            await self._request(encode(queue_machine.TIDY, number(len(gone), 1), *gone), self._hold_s / 3)

    async def say_goodbye(self) -> None:
        """Close this `Queue`, and unregister this process as a consumer.

        If a host is reachable, any unacknowledged items return to the queue.
        """
        self._is_closed = True
        self.view.hub.notify()
        taker = self._consumer
        if taker is not None:
            with (
                trio.CancelScope(shield=True),
                trio.move_on_after(RELEASE_TIMEOUT_S),
                suppress(failover.FailoverError),
            ):
                await self._request(encode(queue_machine.BYE, taker))


def _is_member_id(owner: bytes) -> bool:
    """Return whether `owner`, the id under which a consumer registered, is a member id.

    Some consumers, such as HTTP clients, are not members. They never appear in the member list, so they must not
    be mistaken for members that have left. They are removed only when they time out.
    """
    return len(owner) == MEMBER_ID_SIZE


def _topic(topic: str) -> bytes:
    try:
        coded = topic.encode()
    except AttributeError, UnicodeEncodeError:
        raise failover.UsageError(f"topic must be a valid Unicode string, got {topic!r}") from None
    if len(coded) > TOPIC_SIZE_MAX:
        raise failover.UsageError(f"topic must be at most {TOPIC_SIZE_MAX} bytes in UTF-8, got {len(coded)} bytes")
    return sized(coded, 1)


@asynccontextmanager
async def use_queue(member: failover.Member, *, hold_s: float = HOLD_S) -> AsyncIterator[Queue]:
    """Yield a `Queue` for an open member. Unacknowledged items return to the queue when the block exits.

    Args:
        member: A member that was opened with a `QueueMachine`.
        hold_s: The visibility timeout, from 1 to 3,600 seconds. If this process is unresponsive for that long, the
            items that it holds are redelivered. The timeout is paused while the cluster has no host. A background
            task keeps restarting the timeout, so your code can take as long as it needs to handle an item.

    Raises:
        UsageError: If the member does not run a `QueueMachine`, the member already has a `Queue`, or `hold_s` is
            out of range.
    """
    view = member.state
    if not isinstance(view, QueueView):
        raise failover.UsageError(
            "this member's state machine is not a QueueMachine; pass one when you open the member"
        )
    if not queue_machine.HOLD_MIN_S <= hold_s <= queue_machine.HOLD_MAX_S:
        raise failover.UsageError(
            f"hold_s (the visibility timeout) must be between 1 and 3600 seconds, got {hold_s}"
        )
    if view.hub.is_used:
        raise failover.UsageError(
            "this member already has an open Queue; reuse that Queue instead of opening another"
        )
    view.hub.is_used = True
    try:
        async with open_unwrapping_nursery() as nursery:
            queue = Queue(member, nursery, hold_s)
            nursery.start_soon(queue.tend)
            try:
                yield queue
            finally:
                await queue.say_goodbye()
                nursery.cancel_scope.cancel()
    finally:
        view.hub.is_used = False


@asynccontextmanager
async def open_queue(
    *,
    values: Codec[Any] = DEFAULT_VALUES,
    size_max: int = SIZE_MAX,
    hold_s: float = HOLD_S,
    **options: Any,
) -> AsyncIterator[Queue]:
    """Open a member that replicates a queue, and yield a `Queue` handle.

    This function combines `open_member` and `use_queue`, and raises the same errors as `open_member`. The codec
    and `size_max` must be the same on all members.

    Args:
        values: The codec for items: `PLAIN`, `TEXT` (str), `RAW` (bytes) or your own.
        size_max: The capacity of the queue in bytes, 64 MiB by default. Each item uses its encoded size, plus the
            size of its topic name, plus 300 bytes of overhead.
        hold_s: The visibility timeout, in seconds. If this process is unresponsive for that long, the items that
            it holds are redelivered. See `use_queue`.
        options: Passed to `open_member`, for example `storage`, `ticket` and `create`.
    """
    async with (
        failover.open_member(QueueMachine(values, size_max=size_max), **options) as member,
        use_queue(member, hold_s=hold_s) as queue,
    ):
        yield queue
