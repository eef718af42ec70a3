"""Sends and receives unreliable messages, which bypass the log. They suit 60 Hz position updates.

Every message carries its sender's epoch. An epoch identifies one member's period as host. Each member derives its
current epoch from the newest Raft term in which it has seen a leader, so the epoch never decreases.

A message is delivered only if the sender and the receiver are in the same epoch. Queued messages are discarded
when the epoch changes. Once a member knows of a new host, its application therefore receives no more messages from
the old epoch, even if they were delayed in the network. `Settings.unreliable_across_hosts` exempts the messages
between members from this rule.

Messages from the server function are marked as coming from the host. A receiver accepts such a message only from
the leader of the receiver's current epoch.

A message can be lost in the network. In addition, a member drops a message and counts the drop in these cases:

- The message exceeds the rate limit (`net/peer/unreliable_rate.py`).
- The message belongs to a different epoch.
- The receive queue is full, and the message is the oldest in the queue.

Rooms stream their ticks in two directions of their own, which go to a handler and never to a receive queue.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Literal, NamedTuple

import trio

from failover.encoding.bounds import check_bytes
from failover.errors import UsageError
from failover.ids import MEMBER_ID_SIZE, Epoch, MemberId, Term
from failover.net import frames
from failover.net.frames import UNRELIABLE_SIZE_MAX, Direction
from failover.node.runtime.context import Lifecycle, NodeContext
from failover.util.trio_tools import ki_protected

RECEIVE_QUEUE_MAX = 1024
"""The capacity of each receive queue, in messages. The application and the server function have one queue each."""

To = MemberId | Literal["host", "all"]
"""The type of the `to` argument when a member sends an unreliable message."""
HostTo = MemberId | Literal["all"]
"""The type of the `to` argument when the server function sends an unreliable message."""


class Unreliable(NamedTuple):
    """A received unreliable message."""

    sender: MemberId
    """The authenticated member that sent the message."""
    epoch: Epoch
    """The epoch (one member's period as host) in which the message was received, and by default also sent."""
    is_from_host: bool
    """Whether the host's server function sent the message, rather than an ordinary member."""
    body: bytes
    """The payload of 1 to 1,024 bytes. Treat it as untrusted input."""


Handler = Callable[[Unreliable], None]
"""Runs within the main loop's iteration, which saves waking a task. It must not block or raise."""


class ReceiveQueue:
    """A bounded queue of received messages. The member's thread fills it, and any thread may empty it."""

    __slots__ = ("_arrived", "_counters", "_items", "_reader_waits")

    def __init__(self, counters: Counter[str]) -> None:
        self._items: deque[Unreliable] = deque(maxlen=RECEIVE_QUEUE_MAX)
        self._counters = counters
        self._arrived = trio.Event()
        self._reader_waits = False

    def put(self, item: Unreliable) -> None:
        """Append a message, dropping the oldest one if the queue is full."""
        if len(self._items) == RECEIVE_QUEUE_MAX:
            self._counters["lane: not taken in time"] += 1
        self._items.append(item)
        if self._reader_waits:
            self.wake()

    def discard_all(self, *, keeps_members: bool = False) -> None:
        """Discard the messages from the previous host's period, except perhaps those that members sent."""
        for item in self.take():
            if keeps_members and not item.is_from_host:
                self._items.append(item)
            else:
                self._counters["lane: older epoch"] += 1

    def wake(self) -> None:
        """Wake the tasks that are blocked in `wait`."""
        self._reader_waits = False
        self._arrived.set()

    def take(self) -> list[Unreliable]:
        """Remove and return all queued messages, oldest first."""
        taken, items = [], self._items
        try:
            while items:
                taken.append(items.popleft())
        except IndexError:  # the member's thread emptied the queue at the same time
            pass
        return taken

    def take_one(self) -> Unreliable | None:
        """Remove and return the oldest message, or None if the queue is empty."""
        return self._items.popleft() if self._items else None

    async def wait(self) -> None:
        """Wait for a new message or a call to `wake`. The queue may still be empty afterward."""
        if not self._reader_waits:
            self._arrived, self._reader_waits = trio.Event(), True
        await self._arrived.wait()


class UnreliableMessages:
    """Sends and receives one member's unreliable messages.

    A message is dropped if its sender and its receiver disagree about the current host or its Raft term.
    """

    def __init__(self, context: NodeContext) -> None:
        self._me = context.me
        self._loop = context.loop
        self._replica = context.replica
        self._active_members = context.active_members
        self._lifecycle = context.lifecycle
        self._counters = context.loop.engine.counters
        self._spans_hosts = context.settings.unreliable_across_hosts
        self.hosting: Epoch | None = None
        """While this member is the host, the id of its period as host (its epoch). Otherwise None."""
        self._term = Term(0)
        self.leader: MemberId | None = None
        """The most recent leader that this member has seen. That leader may have failed since."""
        self.for_member = ReceiveQueue(self._counters)
        self.for_host = ReceiveQueue(self._counters)
        self._handlers: dict[Direction, Handler] = {}
        self.on_new_leader: Callable[[], None] | None = None
        defer = partial(self._loop.engine.defer, "lane: not taken in time", self.on_received)
        self._loop.with_peers(lambda peers, _: setattr(peers.unreliable, "received", defer))

    @property
    def epoch(self) -> Epoch | None:
        """The epoch of the latest host that this member knows of, or None if it knows of none yet.

        An epoch identifies one member's period as host.
        """
        cluster_info = self._replica.cluster_info
        return Epoch(cluster_info.generation, self._term) if cluster_info is not None and self._term else None

    def set_leader(self, leader: MemberId | None, term: Term) -> None:
        """Record a new leader, and discard all queued messages, which date from before the change.

        Does nothing if `leader` is None, or if `term` is not newer than the previous leader's term.
        """
        if leader is None or term <= self._term:
            return
        self.leader, self._term = leader, term
        self.for_member.discard_all(keeps_members=self._spans_hosts)
        self.for_host.discard_all()
        if self.on_new_leader is not None:
            self.on_new_leader()

    # --- sending ---

    def send_as_member(self, body: bytes, to: To) -> None:
        """Send a message from the application. See `Member.send_unreliable`."""
        check_unreliable(body, to)
        epoch = self.epoch
        if epoch is None:
            self._counters["lane: no host"] += 1
        elif to == "host":
            self._send_to_host(epoch, body)
        else:
            self._send(epoch, Direction.MEMBER, body, self._others() if to == "all" else (to,))

    def send_as_host(self, epoch: Epoch, body: bytes, to: HostTo) -> None:
        """Send a message from the server function. See `Host.send_unreliable`."""
        check_unreliable(body, to, ("all",))
        self._send(epoch, Direction.FROM_HOST, body, (*self._others(), self._me) if to == "all" else (to,))

    def send_stream(self, epoch: Epoch, direction: Direction, bodies: Iterable[tuple[MemberId, bytes]]) -> None:
        """Send messages to other members at once, and without the rate limit."""
        batch = [(to, frames.unreliable(direction, epoch.generation, epoch.term, body)) for to, body in bodies]
        if batch and not self._loop.engine.is_stopped:
            self._loop.with_peers(lambda peers, now: peers.send_stream(batch, now))

    def _send_to_host(self, epoch: Epoch, body: bytes) -> None:
        host = self._loop.engine.view.leader
        if host is None:
            self._counters["lane: no host"] += 1
        elif host == self._me:
            self._deliver_to_host(epoch, body, self._me)
        else:
            self._send(epoch, Direction.TO_HOST, body, (host,))

    def _send(self, epoch: Epoch, direction: Direction, body: bytes, to: tuple[MemberId, ...]) -> None:
        if to and to[-1] == self._me:
            to = to[:-1]
            if epoch == self.epoch:
                self.for_member.put(Unreliable(self._me, epoch, direction is Direction.FROM_HOST, body))
        if to:
            self._loop.send_unreliable(to, frames.unreliable(direction, epoch.generation, epoch.term, body))

    def _others(self) -> tuple[MemberId, ...]:
        return tuple(member for member in self._active_members() if member != self._me)

    # --- receiving ---

    @contextmanager
    def handling(self, direction: Direction, handler: Handler) -> Iterator[None]:
        """Pass the peers' messages of a direction other than `TO_HOST` to a handler, instead of queuing them."""
        self._handlers[direction] = handler
        try:
            yield
        finally:
            if self._handlers.get(direction) is handler:  # the next period as host may have begun
                del self._handlers[direction]

    def on_received(self, sender: MemberId, item: frames.Unreliable) -> None:
        """Deliver an unreliable message from a peer. If it is stale or not allowed, drop it and count the drop."""
        epoch = self.epoch
        is_from_host = item.direction in (Direction.FROM_HOST, Direction.STREAM_FROM_HOST)
        if epoch is None or item.generation != epoch.generation:
            self._counters["lane: no such epoch"] += 1
        elif item.term != epoch.term and not (self._spans_hosts and item.direction is Direction.MEMBER):
            self._counters["lane: older epoch" if item.term < epoch.term else "lane: newer epoch"] += 1
        elif sender in self._loop.engine.departed:
            self._counters["lane: not a member"] += 1
        elif item.direction is Direction.TO_HOST:
            self._deliver_to_host(epoch, item.body, sender)
        elif is_from_host and sender != self.leader:
            self._counters["lane: not from the host"] += 1
        elif handler := self._handlers.get(item.direction):
            handler(Unreliable(sender, epoch, is_from_host, item.body))
        elif item.direction in (Direction.STREAM_TO_HOST, Direction.STREAM_FROM_HOST):
            self._counters["lane: not streaming"] += 1
        else:
            self.for_member.put(Unreliable(sender, epoch, is_from_host, item.body))

    def _deliver_to_host(self, epoch: Epoch, body: bytes, sender: MemberId) -> None:
        if epoch != self.hosting:
            self._counters["lane: not host"] += 1
        else:
            self.for_host.put(Unreliable(sender, epoch, False, body))

    # --- readers ---

    def member_reader(self) -> MemberReader:
        """Return an async iterator over the application's messages. See `Member.unreliable`."""
        return MemberReader(self.for_member, self._lifecycle)

    def stop(self) -> None:
        """Wake all readers, so that they notice that the member has stopped."""
        self.for_member.wake()
        self.for_host.wake()


@ki_protected
class MemberReader:
    """Yields unreliable messages one at a time, until the member stops."""

    def __init__(self, waiting: ReceiveQueue, lifecycle: Lifecycle) -> None:
        self._waiting = waiting
        self._lifecycle = lifecycle

    def __aiter__(self) -> MemberReader:
        return self

    async def __anext__(self) -> Unreliable:
        await trio.lowlevel.checkpoint_if_cancelled()
        while (item := self._waiting.take_one()) is None:
            if self._lifecycle.is_over.is_set():
                raise StopAsyncIteration
            await self._waiting.wait()
        return item


def check_unreliable(body: object, to: object, keywords: tuple[str, ...] = ("host", "all")) -> None:
    """Raise UsageError if the body or the recipient of an unreliable message is invalid."""
    check_bytes("an unreliable message", body, UNRELIABLE_SIZE_MAX)
    if to not in keywords and not (isinstance(to, bytes) and len(to) == MEMBER_ID_SIZE):
        raise UsageError(f"the `to` argument must be a member id or one of: {', '.join(keywords)}; got {to!r:.60}")
