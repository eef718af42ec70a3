"""The replies to saves that replace each other while they wait."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable
from concurrent.futures import Future
from weakref import WeakValueDictionary

from failover import UsageError
from failover.rooms.reply import Reply
from failover.rooms.threads.worker import Worker


class Batch:
    """The saves that one commit confirms, because each has replaced the one before.

    Most servers drop their replies, and keep saving while a commit is slow. A reply is therefore held weakly
    unless it has a callback. One shared reply would not do, because programs use replies as keys.
    """

    def __init__(self) -> None:
        self._numbers = itertools.count()
        self._replies: WeakValueDictionary[int, Reply[None]] = WeakValueDictionary()
        self.with_callbacks: list[Reply[None]] = []

    def add(self, reply: Reply[None]) -> None:
        """Add the reply to a later save. The caller holds a lock."""
        self._replies[next(self._numbers)] = reply

    def take_replies(self) -> list[Reply[None]]:
        """Return the replies that the program can still observe, in order. No more may be added."""
        replies = list(self._replies.values())
        self.with_callbacks.clear()
        return replies


class SaveReply(Reply[None]):
    """Reports that the program is waiting for it. `result` and `await` call these methods too."""

    def __init__(
        self, batch: Batch, on_wait: Callable[[Batch], None], committing_thread: int, worker: Worker | None
    ) -> None:
        super().__init__(worker=worker)
        self._batch = batch
        self._committing_thread = committing_thread
        self._on_wait = on_wait

    def done(self) -> bool:
        """See `Future`."""
        if not super().done():
            self._on_wait(self._batch)
        return super().done()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """See `Reply`."""
        if not self.done() and timeout != 0 and threading.get_ident() == self._committing_thread:
            raise UsageError(
                "waiting for this save would block the thread that commits it; "
                "use `await reply` or add_done_callback"
            )
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[None]], object]) -> None:
        """See `Reply`."""
        if not self.done():
            self._batch.with_callbacks.append(self)
        super().add_done_callback(fn)
