"""The `Hosting` of a game whose server the library runs."""

from __future__ import annotations

from typing import Any, NoReturn

from failover import Epoch, HostChanged, UsageError
from failover.hosting.handle import Hosting, HostingEvent
from failover.hosting.locator import HostUnavailable
from failover.hosting.role import HostRole, Notice
from failover.hosting.world import Keeper
from failover.rooms import Room


class ScriptHosting(Hosting):
    """Reports no roles. The keeper serves only to give the client's modules the `room_clock`."""

    def __init__(self, room: Room[Any], role: HostRole, keeper: Keeper, address: tuple[str, int]) -> None:
        super().__init__(room, role, keeper)
        self._address = address

    @property
    def address(self) -> tuple[str, int]:
        """See `Hosting`."""
        return self._address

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
        return self._role.problem  # a blocking client may not poll

    def _follow_role(self) -> list[HostingEvent | Notice]:
        if self._role.notice is None:
            self._notice = None  # a server's problem is reported again if it recurs
        return self._follow_host()

    def _agrees_with_role(self, event: HostChanged) -> bool:
        return True
