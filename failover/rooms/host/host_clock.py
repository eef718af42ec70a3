"""Stops the cluster's time together with the game's clock.

Failover 0.3.0 knows no `GameClock`, and takes the cluster's time for `ctx.time`. If the two differed, such a host
would fire every running timer early by the difference.
"""

import trio

from failover import Host
from failover.rooms.protocol.view import RoomView


class HostClock:
    """Holds the cluster's time for one period as host, and measures the waits that must continue meanwhile."""

    def __init__(self, host: Host[RoomView]) -> None:
        self._host = host
        self._held_since: float | None = None
        self._held_s = 0.0
        """The total length of the holds that have ended."""

    def hold(self, is_held: bool) -> None:
        """Stop the cluster's time, or let it continue."""
        self._host.hold_time(is_held)
        self._held_s += self._current_hold_s()
        self._held_since = trio.current_time() if is_held else None

    def running_time(self) -> float:
        """Return what the cluster's time would be without this host's holds."""
        return self._host.time + self._held_s + self._current_hold_s()

    def _current_hold_s(self) -> float:
        if self._held_since is None:
            return 0.0
        return trio.current_time() - self._held_since
