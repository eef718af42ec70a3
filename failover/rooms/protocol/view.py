"""What the state machine shows to the other tasks of its member."""

from collections import deque
from collections.abc import Container, Mapping
from dataclasses import dataclass

from failover.rooms.game import Player
from failover.rooms.protocol.event_log import EventLog
from failover.rooms.protocol.state import RoomState
from failover.util.signals import Signal


@dataclass(frozen=True)
class Drop:
    """A change in which a host has dropped fields that this program's types have."""

    index: int
    paths: list[str]
    people: set[bytes]
    """The ids of those who were in the room."""


@dataclass(frozen=True)
class RoomView:
    """The value of `Member.state` in a room."""

    room: RoomState
    encoded: bytes
    """The bytes to which the next change applies. They are empty under protocol 1."""
    index: int
    """The log index of the last command."""
    rejected: Container[int]
    """The log indexes of the latest changes that this member answered with `NOT_APPLIED`."""
    last_rejected: int
    changed: Signal
    """Notified after every batch of commands."""
    rescheduled: Signal
    """Notified only when a match or the game starts or ends, so that other moves wake no task."""
    events: EventLog
    generation: bytes
    """The generation of the last command."""
    last_revisions: Mapping[bytes, int]
    """For each generation whose commands this member has applied, the last revision that this history includes."""
    kicked_guests: deque[tuple[int, Player]]
    """Each kicked guest, with the log index of the kick. The link takes the items out."""
    last_drop: Drop | None

    def includes(self, generation: bytes, revision: int) -> bool:
        """Return whether this history is known to have passed through a state that a generation had."""
        if generation == self.generation:
            return revision <= self.room.revision
        return revision <= self.last_revisions.get(generation, -1)
