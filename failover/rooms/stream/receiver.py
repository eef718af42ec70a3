"""Receives streamed states."""

from __future__ import annotations

from collections.abc import Callable

from failover import Epoch, Member
from failover.rooms.protocol.view import RoomView


class StateReceiver:
    """Passes each newer state to `deliver`."""

    def __init__(self, member: Member[RoomView], deliver: Callable[[bytes], None]) -> None:
        self._member = member
        self._deliver = deliver
        self._epoch: Epoch | None = None
        self._number = b""

    def on_message(self, sender: bytes, epoch: Epoch, message: bytes) -> None:
        """Handle a message from the host."""
        if sender != self._member.id and (epoch != self._epoch or message[:8] > self._number):
            self._epoch = epoch
            self._number = message[:8]
            self._deliver(message[8:])
