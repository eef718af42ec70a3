"""The saves of one server that are not confirmed yet, and their replies. This module does no I/O.

One save is in flight at a time, and each newer one replaces the one that waits behind it, so a slow link or disk
builds no backlog. The queue's owner calls `take` at `due_at`, commits the save, and calls `confirm`.

A game loop can instead ask `claim_frame` whether to capture its world at all, so that no save is ever replaced.
"""

import math
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from functools import partial
from typing import NamedTuple
from weakref import ref

from failover import NotHost, OutcomeUnknown, UsageError
from failover.logs import player_logger
from failover.rooms import Reply
from failover.util.worker import Worker

log = player_logger()

INTERVAL_S = 0.1
"""The time between two saves whose replies the program ignores. Each one costs every computer a disk write."""
FRAME_WAIT_S = 0.25
"""How long a handover waits for the frame that follows `request_frame`. The loop may have stopped."""
LOOP_STOPPED_S = 2.0
LOOP_STOPPED = (
    "no save has followed the last call of save_if_due, so the next host may miss the latest changes; "
    "call save in a message handler or a slow loop, and before a game loop pauses or closes"
)
NO_EFFECT = "this server is no longer the host, so the save had no effect"
UNCONFIRMED = "this server stopped being the host during the save; the next host may or may not have loaded it"


class Save(NamedTuple):
    """A world, which replaces those with lower numbers."""

    number: int
    world: bytes


class SaveQueue:
    """Any thread may use it. A save fails only after `stop_reason` has been set.

    Args:
        world: What earlier servers have saved, or None in a new game.
        on_due: Called, without the lock, when `due_at` may have become earlier.
        has_lease: Returns whether no other server can have saved anything newer.
        callbacks: Runs the replies' callbacks. Without it, the caller of `confirm` or `fail` does.
        committing_thread: A thread that must not wait for a reply, because that would never end.
    """

    def __init__(
        self,
        world: bytes | None,
        on_due: Callable[[], None],
        *,
        has_lease: Callable[[], bool] = lambda: True,
        callbacks: Worker | None = None,
        committing_thread: int | None = None,
    ) -> None:
        self.world = world
        """The latest world, confirmed or not."""
        self.has_saved = False
        self.has_failed = False
        self.is_frame_requested = False
        self.stop_reason = ""
        """Why saves are refused, or "" while they are accepted."""
        self.callbacks = callbacks
        self.committing_thread = committing_thread
        self._on_due = on_due
        self._has_lease = has_lease
        self._lock = threading.RLock()  # a signal handler may save
        self._waiting: _Batch | None = None
        """The saves that are confirmed when `world` is committed."""
        self._in_flight: dict[int, _Batch] = {}
        """By `Save.number`. There are several only if the owner has called `take` early."""
        self._number = 0
        self._paced_until = -math.inf
        self._next_frame_at = -math.inf
        self._is_frame_due = False
        self._since_frame_s: float | None = None
        """The time since the latest `claim_frame`, or None if the program has since saved by itself."""
        self._has_warned = False

    @property
    def is_pending(self) -> bool:
        """Whether any save has yet to get its reply."""
        return self._waiting is not None or self.is_in_flight

    @property
    def is_in_flight(self) -> bool:
        """Whether any save that `take` has returned has yet to get its reply."""
        return bool(self._in_flight)

    @property
    def is_awaited(self) -> bool:
        """Whether the program has shown any interest in the reply to a pending save."""
        with self._lock:
            return any(each is not None and each.is_awaited for each in (self._waiting, *self._in_flight.values()))

    @property
    def due_at(self) -> float:
        """When to call `take`, on the owner's clock. It needs no lock, because `on_due` follows any change."""
        waiting = self._waiting
        if waiting is None or self._in_flight:
            return math.inf
        return -math.inf if waiting.is_awaited or self.stop_reason else self._paced_until

    def claim_frame(self, now: float) -> bool:
        """Return whether a save would be sent at once. If so, the caller must capture the world and `add` it."""
        with self._lock:
            is_due = self.is_frame_requested or (now >= self._next_frame_at and not self.is_pending)
            if is_due:
                self._next_frame_at = now + INTERVAL_S
            self._is_frame_due = is_due
            self._since_frame_s = 0.0
            return is_due

    def watch_loop(self, step_s: float) -> None:
        """Warn once if the frames stop without a last save. The owner counts polls, which excludes a freeze."""
        with self._lock:
            if self._since_frame_s is None or self.stop_reason:
                return
            self._since_frame_s += step_s
            has_stopped = self._since_frame_s >= LOOP_STOPPED_S
        if has_stopped:
            self._warn_of_stopped_loop()

    def give_up_frame(self) -> None:
        """Warn once if the frame that `request_frame` has asked for has not come."""
        if self.is_frame_requested and not self.stop_reason:
            self._warn_of_stopped_loop()

    def _warn_of_stopped_loop(self) -> None:
        if not self._has_warned:
            self._has_warned = True
            log.warning(LOOP_STOPPED)

    def request_frame(self) -> None:
        """Make a game loop's next frame due. `add` resets `is_frame_requested`, and calls `on_due`.

        This holds even if the last frame was saved, because another thread may have changed the world since.
        """
        with self._lock:
            self.is_frame_requested = self._since_frame_s is not None

    def add(self, world: bytes) -> Reply[None]:
        """Replace the waiting save. A world that has not changed is not sent again."""
        with self._lock:
            if self.stop_reason:
                return refused_save()
            self._replace(world)
            reply = self._new_reply()
            waiting = self._waiting
            if not self._is_frame_due:
                self._since_frame_s = None
            self._is_frame_due = False
            was_requested = self.is_frame_requested
            self.is_frame_requested = False
        if was_requested:
            self._on_due()
        if waiting is not None and not waiting.is_scheduled:
            self._on_due()
            waiting.is_scheduled = True  # only now, so that the next save makes up for an interrupted one
        return reply

    def forward(self, world: bytes, on_commit: Callable[[], None]) -> None:
        """Like `add`, for a save that another queue has paced. If it fails, `on_commit` is never called."""
        with self._lock:
            if self.stop_reason:
                return
            self._replace(world)
            if batch := self._latest_batch():
                batch.is_awaited = True
                batch.on_commit.append(on_commit)
        if batch is None:
            on_commit()
        else:
            self._on_due()

    def latest_reply(self) -> Reply[None]:
        """Return a reply that completes with the saves so far."""
        with self._lock:
            return self._new_reply()

    def take(self, now: float) -> Save | None:
        """Return the waiting save, if there is one. It is in flight from now on."""
        with self._lock:
            if self._waiting is None or self.world is None:
                return None
            self._number += 1
            self._in_flight[self._number] = self._waiting
            self._waiting = None
            self._paced_until = now + INTERVAL_S
            return Save(self._number, self.world)

    def confirm(self, number: int) -> None:
        """Complete the replies up to a `Save.number`, unless they have already failed."""
        with self._lock:
            batches = [self._in_flight.pop(each) for each in list(self._in_flight) if each <= number]
            is_waiting = self._waiting is not None
        if is_waiting:
            self._on_due()
        for batch in batches:
            for on_commit in batch.on_commit:
                on_commit()
        if replies := _take_replies(batches):
            _call_all([partial(each.set_result, None) for each in replies])

    def stop(self, reason: str) -> None:
        """Refuse further saves. The pending ones can still be committed."""
        with self._lock:
            self.stop_reason = self.stop_reason or reason
        self._on_due()

    def fail(self, reason: str) -> None:
        """Like `stop`, but fail the pending saves."""
        with self._lock:
            self.stop_reason = self.stop_reason or reason
            self.has_failed |= self.is_pending
            in_flight = list(self._in_flight.values())
            waiting = [] if self._waiting is None else [self._waiting]
            self._in_flight.clear()
            self._waiting = None
        self._on_due()
        calls = [partial(each.set_exception, OutcomeUnknown(UNCONFIRMED)) for each in _take_replies(in_flight)]
        calls += [partial(each.set_exception, NotHost(NO_EFFECT)) for each in _take_replies(waiting)]
        _call_all(calls)

    def hurry(self, batch: _Batch) -> None:
        """Send a batch without pacing, because the program is waiting for it."""
        with self._lock:
            is_earlier = batch is self._waiting and not batch.is_awaited
            batch.is_awaited = True
        if is_earlier:
            self._on_due()

    def _replace(self, world: bytes) -> None:
        if world != self.world or not (self.is_pending or self._has_lease()):
            self._waiting = self._waiting or _Batch()
        self.world = world  # only now, because an interrupted save must not look like a committed one
        self.has_saved = True

    def _latest_batch(self) -> _Batch | None:
        return self._waiting or self._in_flight.get(self._number)

    def _new_reply(self) -> Reply[None]:
        batch = self._latest_batch()
        reply = _SaveReply(self, batch or _Batch())
        if batch is None:
            reply.set_result(None)
        return reply


def refused_save() -> Reply[None]:
    """Return the reply to the save of a server that has stopped."""
    reply: Reply[None] = Reply()
    reply.set_exception(NotHost(NO_EFFECT))
    return reply


class _Batch:
    """The saves that one commit confirms, because each has replaced the one before.

    Most servers drop their replies, and keep saving while a commit is slow. A reply is therefore held weakly
    unless it has a callback. One shared reply would not do, because programs use replies as keys.
    """

    def __init__(self) -> None:
        self.replies: dict[ref[Reply[None]], None] = {}
        """An ordered weak set. Those of `weakref` remove an entry with Python code, which would lose a Ctrl+C."""
        self.with_callbacks: list[Reply[None]] = []
        self.on_commit: list[Callable[[], None]] = []
        self.is_scheduled = False
        self.is_awaited = False


class _SaveReply(Reply[None]):
    """Reports that the program is waiting for it. `result` and `await` call these methods too."""

    def __init__(self, queue: SaveQueue, batch: _Batch) -> None:
        super().__init__(worker=queue.callbacks)
        self._queue = queue
        self._batch = batch
        batch.replies[ref(self, batch.replies.pop)] = None

    def done(self) -> bool:
        if not super().done():
            self._queue.hurry(self._batch)
        return super().done()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if not self.done() and timeout != 0 and threading.get_ident() == self._queue.committing_thread:
            raise UsageError(
                "waiting for this save would block the thread that commits it; "
                "use `await reply` or add_done_callback"
            )
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[None]], object]) -> None:
        if not self.done():
            self._batch.with_callbacks.append(self)
        super().add_done_callback(fn)


def _take_replies(batches: Sequence[_Batch]) -> list[Reply[None]]:
    """Return the replies that the program can still observe, in order. No more may be added."""
    replies = [reply for batch in batches for each in list(batch.replies) if (reply := each()) is not None]
    for batch in batches:
        batch.with_callbacks.clear()
    return replies


def _call_all(calls: Sequence[Callable[[], None]]) -> None:
    """Make the calls in order, even if one raises an exception, as when a reply's callback calls `sys.exit`."""
    with ExitStack() as stack:
        for call in reversed(calls):
            stack.callback(call)
