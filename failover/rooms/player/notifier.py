"""Queues the library's events for a player, and wakes the tasks and threads that are waiting for a change."""

import threading
from collections import deque
from collections.abc import Callable
from typing import Any

import trio

from failover.rooms.events import MoveRejected, RoomClosed, RoomEvent
from failover.rooms.player.frame import EVENTS_MAX
from failover.rooms.reply import Reply
from failover.util.signals import Signal
from failover.util.trio_tools import trio_caller
from failover.util.worker import Worker

ANNOUNCEMENTS_MAX = 16
CALLBACK_WORKER = trio.lowlevel.RunVar[Worker | None]("callback worker", default=None)
"""Runs the program's callbacks, if the current trio loop is a room's own."""


class Notifier:
    """All parts of a `Link` share one notifier, so a task can wait for a condition on several of them."""

    def __init__(self) -> None:
        self.run_soon = trio_caller()
        """Lets any thread run a callback in the member's trio loop."""
        self.changed = Signal()
        """Wakes the trio tasks, without waking the player's thread."""
        self.is_closed = False
        """Whether `RoomClosed` has been queued."""
        self.closed_from_outside: RoomClosed | None = None
        """That event, unless the program itself has asked to close the room."""
        self.polls = 0
        """How often the program has asked for events."""
        self.announced = Signal()
        """Notified by `announce` and by `close`."""
        self.screen: Callable[[list[RoomEvent]], None] | None = None
        """Gets the unread announcements, rejections and `RoomClosed`, in place of printing. It must not block."""
        self._announcements: deque[tuple[int, RoomEvent]] = deque(maxlen=ANNOUNCEMENTS_MAX)
        """The latest events of `announce`, each with the value of `polls` before it was queued."""
        self._events: deque[RoomEvent] = deque(maxlen=EVENTS_MAX)
        self._waiter: Reply[None] | None = None
        self._waiter_lock = threading.Lock()

    # --- any thread ---

    def take_events(self) -> list[RoomEvent]:
        """Remove and return the queued events. Only one thread at a time may call this."""
        self.polls += 1
        return [self._events.popleft() for _ in range(len(self._events))]

    def next_change(self) -> Reply[None]:
        """Return a future that completes at the next event or change of state."""
        with self._waiter_lock:
            if self._waiter is None:
                self._waiter = Reply()
            return self._waiter

    def queue(self, event: RoomEvent) -> None:
        """Queue an event for the next poll, without waking anything."""
        self._events.append(event)

    def reject(self, name: str, reply: Reply[Any], error: Exception) -> None:
        """Report a failed call, both as an event and through its reply."""
        self._queue_for_screen(MoveRejected(name, str(error)))
        reply.set_exception(error)
        self.wake_reader()

    def wake_reader(self) -> None:
        """Complete the future of `next_change`."""
        with self._waiter_lock:
            waiter = self._waiter
            self._waiter = None
        if waiter is not None:
            waiter.set_result(None)

    def _queue_for_screen(self, event: RoomEvent) -> None:
        if self.screen is not None:
            self._announcements.append((self.polls, event))
        self.queue(event)

    # --- the member's trio loop ---

    def notify(self, event: RoomEvent | None = None) -> None:
        """Queue an event, if one is given, and wake everything that waits for a change."""
        if event is not None:
            self.queue(event)
        self.changed.notify()
        self.wake_reader()

    def announce(self, event: RoomEvent) -> None:
        """Like `notify`, for an event that the player must see even if the program does not poll."""
        if self._waiter is not None:
            self.polls += 1  # a reader has been waiting, and needs a moment to wake up
        self._announcements.append((self.polls, event))
        self.notify(event)
        self.announced.notify()

    def take_announcements(self) -> list[RoomEvent]:
        """Return the announcements since the last call that the program has not read. It can still read them."""
        taken = [self._announcements.popleft() for _ in range(len(self._announcements))]
        return [event for polls, event in taken if polls == self.polls]

    async def wait_until(self, condition: Callable[[], object]) -> None:
        """Wait until `condition` is true or the room is closed."""
        while not condition() and not self.is_closed:
            await self.changed.wait()

    def close(self, event: RoomClosed, *, is_requested: bool) -> None:
        """Queue `event`, unless the room is already closed. The caller must then call `notify`."""
        if not self.is_closed:
            self.closed_from_outside = None if is_requested else event
            self._queue_for_screen(event)  # first, so that a reader that sees `is_closed` gets the event
            self.is_closed = True
            self.announced.notify()
