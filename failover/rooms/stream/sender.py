"""Sends the streamed states that fit in one datagram."""

from __future__ import annotations

import trio

from failover import Host
from failover.rooms.protocol.view import RoomView


class StateSender:
    """Serves one period as host."""

    def __init__(self, host: Host[RoomView]) -> None:
        self._host = host
        self._count = 0

    def send(self, state: bytes) -> None:
        """Send a state to the other members."""
        self._count += 1
        if len(state) <= 1000:
            self._host.send_unreliable(self._count.to_bytes(8) + state)

    async def run(self) -> None:
        """Run until canceled."""
        await trio.sleep_forever()
