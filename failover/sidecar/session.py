"""The objects that the sidecar's modules share while a member is open, and helpers for event messages."""

import dataclasses
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import trio

import failover
from failover.http.member_api.member_handlers import to_json_value
from failover.machines import Dictionary
from failover.machines.service.state import dictionary_of
from failover.sidecar.calls import Object
from failover.sidecar.machine import SidecarMachine

EVENTS_MAX = 256
DEFAULT_TIMEOUT_S = failover.Settings().request_timeout_s


@dataclass
class Session:
    """An open member and its associated state. A session lasts until the member stops."""

    member: failover.Member
    machine: SidecarMachine
    nursery: trio.Nursery
    """The nursery for background tasks. Its tasks are canceled when the member stops."""
    request_timeout_s: float = DEFAULT_TIMEOUT_S
    """The value in the member's settings."""
    dictionary: Dictionary[str, bytes] = field(init=False)
    events: deque[Object] = field(default_factory=lambda: deque(maxlen=EVENTS_MAX))
    """Events that have not been sent to the game yet. When the queue is full, the oldest is dropped."""
    splits: dict[str, Object] = field(default_factory=dict)
    """The latest `generation_met` message about each member, for as long as it reports a split."""

    wake: Callable[[], None] = lambda: None
    """Called after an event has been added to `events`."""

    def __post_init__(self) -> None:
        """Create the handle for the replicated dictionary."""
        self.dictionary = dictionary_of(self.member)

    def queue_event(self, message: Object) -> None:
        """Queue an event message for the connected game."""
        if message["type"] == "generation_met":
            self.splits.pop(message["member"], None)
            if message["is_split"]:
                self.splits[message["member"]] = message
        self.events.append(message)
        self.wake()

    def reset_events(self) -> None:
        """Drop the events from before a game connected, except for discarded moves and ongoing splits."""
        reports = [each for each in self.events if each["type"] == "rejoined"]
        self.events.clear()
        self.events.extend((*reports, *self.splits.values()))


def epoch_text(epoch: failover.Epoch) -> str:
    """Encode an epoch (the ID of one period as host) as an opaque string for games to compare and send back."""
    return f"{epoch.generation.hex()}/{epoch.term}"


def event_message(event: failover.Event) -> dict[str, Any]:
    """Convert a library event to a protocol message with the same fields.

    The message type is the event's class name in snake case: `HostChanged` becomes `host_changed`.
    """
    name = "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in type(event).__name__)
    message: dict[str, Any] = {"type": name.lstrip("_")}
    for each in dataclasses.fields(event):
        value = getattr(event, each.name)
        message[each.name] = epoch_text(value) if isinstance(value, failover.Epoch) else to_json_value(value)
    return message
