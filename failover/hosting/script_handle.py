"""The `Hosting` of a game whose server the library runs."""

from __future__ import annotations

from typing import Any, NoReturn

from failover import Epoch, HostChanged, UsageError, rooms
from failover.hosting.handle import Hosting, HostingEvent
from failover.hosting.locator import HostUnavailable
from failover.hosting.script.supervisor import Supervisor
from failover.rooms import Room
from failover.worlds import LiveWorld


class ScriptHosting(Hosting):
    """Reports no roles. `store` serves only to give the client's modules the `room_clock`."""

    def __init__(self, room: Room[Any], supervisor: Supervisor, store: LiveWorld) -> None:
        super().__init__(room, supervisor, store)
        self._supervisor = supervisor
        self._notice = ""

    @property
    def address(self) -> tuple[str, int]:
        """See `Hosting`."""
        return self._supervisor.address

    def load(self) -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., only the script loads the world, with attach().load()")

    def save(self, world: object, epoch: Epoch | None = None) -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., only the script saves the world, with attach().save(world)")

    def resign(self, reason: object = "") -> NoReturn:
        """Raise UsageError."""
        raise UsageError("with server=..., call hand_over(), or let the script exit to give up the host role")

    def _shown_problem(self) -> HostUnavailable | None:
        return self._supervisor.problem  # a blocking client may not poll

    def _warning(self) -> str:
        return self._supervisor.notice

    def _follow_role(self) -> list[HostingEvent]:
        events = self._follow_host()
        notice = self._supervisor.notice
        if notice and notice != self._notice:  # a terminal game prints the prompt only for an event
            events.append(rooms.MoveRejected("server", notice))
        self._notice = notice
        return events

    def _agrees_with_role(self, event: HostChanged) -> bool:
        return True
