"""The member of a sidecar while it is open, as the other modules see it."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import trio

import failover
from failover.machines import Dictionary
from failover.service.http.member_calls import plain
from failover.service.state import dictionary_of
from failover.sidecar.calls import Object
from failover.sidecar.machine import SidecarMachine

EVENTS_MAX = 256


@dataclass
class Session:
    """From the opening of the member to its end."""

    member: failover.Member
    machine: SidecarMachine
    nursery: trio.Nursery
    """Ends with the member."""
    dictionary: Dictionary[str, bytes] = field(init=False)
    events: deque[Object] = field(default_factory=lambda: deque(maxlen=EVENTS_MAX))
    """What happened and was not told yet; of more, the newest."""

    wake: Callable[[], None] = lambda: None
    """Called when there is something in `events`."""

    def __post_init__(self) -> None:
        """Keys and values have a handle of their own."""
        self.dictionary = dictionary_of(self.member)

    def tell(self, message: Object) -> None:
        """Have a game told, if there is one."""
        self.events.append(message)
        self.wake()


def epoch_text(epoch: failover.Epoch) -> str:
    """A tenure as games know it; they only compare it, and hand it back."""
    return f"{epoch.generation.hex()}/{epoch.term}"


def event_message(event: failover.Event) -> dict[str, Any]:
    """An event of the library as a message: `HostChanged` is `host_changed`, with the same fields."""
    name = "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in type(event).__name__)
    message: dict[str, Any] = {"type": name.lstrip("_")}
    for each in dataclasses.fields(event):
        value = getattr(event, each.name)
        message[each.name] = epoch_text(value) if isinstance(value, failover.Epoch) else plain(value)
    return message
