"""Carries the events of `ctx.emit` from the room's changes to each player.

An event is part of the change that caused it, so it is committed exactly once and in order. A member that falls
behind may receive a snapshot instead of those changes. Snapshots therefore include the latest events, and the
events' numbers show whether any are missing.
"""

import threading
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile
from typing import Any, NamedTuple

from failover.rooms.protocol.state import FAILURE, SEAT_MOVED, Emitted, RoomState
from failover.worlds.annotated.conversion import Converter, Plain

KEPT_MAX, KEPT_SIZE_MAX = 1024, 256_000
"""How many events, and how many bytes of their values, a snapshot holds."""
UNREAD_MAX, UNREAD_SIZE_MAX = 4096, 4_000_000
"""The same limits for the events that a player has not polled."""
MISSED = Emitted(0, 0, None, b"")
"""Stands for events that a player may have missed."""


class _Record(NamedTuple):
    event: Emitted
    log_index: int
    arrivals: tuple[bytes, ...]
    """The people who joined or reconnected in the change that holds the event."""


_RECORDS = Converter(list[_Record], "events")


class EventLog:
    """The latest events of a room."""

    def __init__(self) -> None:
        self._records: deque[_Record] = deque()
        self._size = 0
        self._listeners: list[Callable[[Emitted], None]] = []

    def on_change(self, before: RoomState, after: RoomState, log_index: int) -> None:
        """Record the events of a change that has been applied."""
        if after.event_count > before.event_count:
            present = {each.id for each in before.people if each.is_connected}
            arrivals = tuple(each.id for each in after.people if each.is_connected and each.id not in present)
            for event in after.events:
                self._append(_Record(event, log_index, arrivals))

    def dump(self) -> Plain:
        """Return the events as plain data, for a snapshot."""
        return _RECORDS.dump(list(self._records))

    def restore(self, plain: Any) -> None:
        """Replace the events with those of a snapshot. The listeners receive all of them."""
        self._records = deque()
        self._size = 0
        for record in _RECORDS.load(plain):
            self._append(record)

    def subscribe(self, listener: Callable[[Emitted], None]) -> None:
        """Pass the recorded events to `listener`, and then every new one."""
        self._listeners.append(listener)
        for record in self._records:
            listener(record.event)

    def between(self, after: int, last: int) -> list[Emitted]:
        """Return the recorded events whose numbers are above `after`, up to and including `last`."""
        newer = takewhile(lambda record: record.event.number > after, reversed(self._records))
        return [each.event for each in newer if each.event.number <= last][::-1]

    def can_bridge(self, log_index: int) -> bool:
        """Return whether a snapshot that is taken soon will hold all the events after a log index.

        Half of its capacity is set aside for the events that are emitted in the meantime.
        """
        newer = list(takewhile(lambda record: record.log_index > log_index, reversed(self._records)))
        if newer and len(newer) == len(self._records) and newer[-1].event.number > 1:
            return False
        size = sum(len(each.event.value) for each in newer)
        return 2 * len(newer) <= KEPT_MAX and 2 * size <= KEPT_SIZE_MAX

    def count_before_arrival(self, member: bytes, after_index: int) -> int | None:
        """Return how many events preceded a person's latest arrival, if that caused any and followed an index."""
        found = [each for each in self._records if each.log_index > after_index and member in each.arrivals]
        return next((each.event.number - 1 for each in found if each.log_index == found[-1].log_index), None)

    def _append(self, record: _Record) -> None:
        self._records.append(record)
        self._size += len(record.event.value)
        while len(self._records) > KEPT_MAX or self._size > KEPT_SIZE_MAX:
            self._size -= len(self._records.popleft().event.value)
        for listener in self._listeners:
            listener(record.event)


class Inbox:
    """One player's unread events. The member's thread fills it, and any thread may empty it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._member: bytes | None = None
        self._unread: deque[Emitted] = deque()
        self._size = 0
        self._last = 0
        """The number of the last event that was offered to this inbox, whoever its recipients were."""
        self._has_lost = False
        self.kicked: set[bytes] = set()
        """The IDs of the people who were kicked. The room's state shows only that they have left."""

    def follow(self, log: EventLog, room: RoomState, member: bytes, stored_index: int) -> None:
        """Start receiving the events after the state `room`, and those that the player's own arrival caused.

        `on_join` and `on_reconnect` run before the player has caught up. Their events are new to the player unless
        they are at or before `stored_index`, where the member's log ended when it was opened.
        """
        arrival = log.count_before_arrival(member, stored_index)
        with self._lock:
            # After a rejoin, the numbers belong to another history.
            self._has_lost = self._member is not None and bool(self._last or room.event_count)
            self._unread = deque()
            self._size = 0
            self._member = member
            self._last = room.event_count if arrival is None else arrival
        log.subscribe(self._put)

    def take(self, room: RoomState) -> list[Emitted]:
        """Remove and return the events up to the state `room`. An empty value marks a gap."""
        with self._lock:
            taken = [MISSED] * self._has_lost
            self._has_lost = False
            while self._unread and self._unread[0].number <= room.event_count:
                taken.append(self._pop())
        return taken

    def _put(self, event: Emitted) -> None:
        with self._lock:
            if event.number > self._last + 1:
                self._unread.append(replace(MISSED, number=event.number))
            is_recipient = event.to is None or event.to in (FAILURE, SEAT_MOVED) or self._member in event.to
            if event.number > self._last and is_recipient:
                self._unread.append(event)
                self._size += len(event.value)
            self._last = max(self._last, event.number)
            while len(self._unread) > UNREAD_MAX or self._size > UNREAD_SIZE_MAX:
                self._pop()
                self._has_lost = True

    def _pop(self) -> Emitted:
        event = self._unread.popleft()
        self._size -= len(event.value)
        return event
