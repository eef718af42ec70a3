"""The bounded, thread-safe queue that carries a member's events to a single reader in the application."""

import logging
import threading
from collections import deque
from collections.abc import Callable

import trio

from failover.events import (
    BecomeHost,
    Event,
    EventsDropped,
    MemberConnected,
    MemberDisconnected,
    StopHost,
    Stopped,
)
from failover.ids import MemberId
from failover.node.runtime import event_log
from failover.util.trio_tools import ki_protected

EVENTS_MAX = 256
_PRESENCE = (MemberConnected, MemberDisconnected)

log = logging.getLogger("failover")


@ki_protected
class EventQueue:
    """Buffers a member's events until the application reads them.

    A new `BecomeHost` or `StopHost` event replaces any unread event of those two types, so a slow reader sees only
    the member's current role.

    Presence events have their own limit, so that an unstable connection cannot displace other events. They are
    discarded in pairs, so the reader still sees them alternate and end in the current state.
    """

    def __init__(self, wake: Callable[[], None] | None = None) -> None:
        self._wakes = [wake] if wake is not None else []
        self._lock = threading.Lock()
        self._events: deque[Event] = deque()
        self._dropped = 0
        self._has_ended = False

    def put(self, event: Event, *, is_logged: bool = True) -> None:
        """Queue an event, then call the callbacks that wake the reader. Events after `Stopped` are discarded."""
        if is_logged:
            event_log.log_event(event)
        with self._lock:
            if self._has_ended:
                return
            self._has_ended = isinstance(event, Stopped)
            if isinstance(event, BecomeHost | StopHost):
                # Discard unread `BecomeHost` and `StopHost` events, because the new event supersedes them.
                self._events = deque(e for e in self._events if not isinstance(e, BecomeHost | StopHost))
            elif len(self._events) >= EVENTS_MAX:
                self._make_room(event)
            self._events.append(event)
        self.wake()

    def wake(self) -> None:
        """Call the callbacks that wake the reader."""
        for wake in self._wakes:
            try:
                wake()
            # A callback may fail, for example because the game's window has closed. That must not stop the member.
            except Exception:
                log.exception("the application's wake callback raised an exception")

    def add_wake_callback(self, wake: Callable[[], None]) -> None:
        """Register another callback to be called after each event is queued."""
        self._wakes.append(wake)

    @property
    def is_empty(self) -> bool:
        """Whether `take` would return nothing."""
        return not self._events and not self._dropped

    @property
    def is_over(self) -> bool:
        """Whether the reader has consumed the final `Stopped` event."""
        return self._has_ended and self.is_empty

    def take_one(self) -> Event | None:
        """Remove and return the oldest event, or None if there is none. This never blocks."""
        with self._lock:
            if self._dropped:
                dropped, self._dropped = self._dropped, 0
                return EventsDropped(dropped)
            return self._events.popleft() if self._events else None

    def take(self) -> list[Event]:
        """Remove and return all queued events, oldest first. This never blocks."""
        with self._lock:
            events = list(self._events)
            self._events.clear()
            if self._dropped:
                events.insert(0, EventsDropped(self._dropped))
                self._dropped = 0
            return events

    def _make_room(self, event: Event) -> None:
        is_presence = isinstance(event, _PRESENCE)
        alike = [each for each in self._events if isinstance(each, _PRESENCE) is is_presence]
        if len(alike) < EVENTS_MAX:
            return
        if is_presence:
            self._drop_presence_pair()
        else:
            self._events.remove(next(each for each in alike if not isinstance(each, BecomeHost | StopHost)))
            self._dropped += 1

    def _drop_presence_pair(self) -> None:
        """Discard the oldest two presence events that cancel each other out."""
        first_at: dict[MemberId, int] = {}
        for at, event in enumerate(self._events):
            if isinstance(event, _PRESENCE) and first_at.setdefault(event.member, at) != at:
                del self._events[at], self._events[first_at[event.member]]
                return


@ki_protected
class EventReader:
    """An async iterator that yields a member's events up to and including `Stopped`.

    It takes one event from the queue at a time, so breaking out of the loop loses no events.
    """

    def __init__(self, events: EventQueue) -> None:
        self._events = events
        self._arrived = trio.Event()
        events.add_wake_callback(self._wake)

    def __aiter__(self) -> EventReader:
        return self

    async def __anext__(self) -> Event:
        while (event := self._events.take_one()) is None:
            if self._events.is_over:
                raise StopAsyncIteration
            self._arrived = trio.Event()
            await self._arrived.wait()
        return event

    def _wake(self) -> None:
        self._arrived.set()
