"""Lets a player whose link cannot carry every change skip ahead to a recent state.

The game slows down only for the quorum. Any other member would fall further and further behind, so it is sent a
snapshot in place of its backlog. A snapshot includes the replies to moves and the latest emitted events.
"""

from __future__ import annotations

from collections import deque
from typing import NoReturn

import trio

from failover import Host, MemberId
from failover.node.member_internals import HostInternals
from failover.node.runtime.signals import Poller
from failover.rooms.protocol.view import RoomView

REVIEW_INTERVAL_S = 0.25
LAG_MAX_S = 1.0
SILENT_S = 0.5
SAVING_MIN = 2
"""The backlog must be this many times as large as the snapshot, because the view freezes during a snapshot."""


class Stragglers:
    """Watches the followers during one period as host."""

    def __init__(self, host: Host[RoomView]) -> None:
        self._host = host
        self._internals = HostInternals(host)
        self._recent: deque[tuple[float, int]] = deque()
        """The time and the applied index of each review within the last `LAG_MAX_S`."""
        self._overdue_index = 0
        """The entries up to this index have been committed for at least `LAG_MAX_S`."""
        self.behind: set[MemberId] = set()
        """The followers that lack such an entry. They get no streamed ticks, which leaves the link to the log."""

    async def run(self) -> NoReturn:
        """Review the followers while the log grows, and until those that respond have caught up."""
        poller = Poller(self._internals.changed, REVIEW_INTERVAL_S)
        is_idle = False
        while True:
            await poller.wait(is_idle=is_idle)
            self._review(trio.current_time())
            followers = self._internals.followers()
            is_idle = not any(each.missing_bytes and each.silent_s <= SILENT_S for each in followers.values())

    def _review(self, now: float) -> None:
        """Send a snapshot to each follower that is far behind, if that is faster and loses no event."""
        view = self._host.state
        self._recent.append((now, view.index))
        while self._recent[0][0] <= now - LAG_MAX_S:
            _, self._overdue_index = self._recent.popleft()
        snapshot_size = 0
        followers = self._internals.followers()
        self.behind = {member for member, each in followers.items() if each.received_index < self._overdue_index}
        for member, follower in followers.items():
            if member not in self.behind or follower.silent_s > SILENT_S:
                continue
            if not self._internals.is_delivering_to(member):
                continue  # the link is not the cause, or a snapshot is already in transit
            size_max = follower.missing_bytes / SAVING_MIN
            if len(view.encoded) > size_max or not view.events.can_bridge(follower.stored_index):
                continue
            snapshot_size = snapshot_size or self._internals.measure_snapshot()
            if snapshot_size <= size_max:
                self._internals.skip_ahead(member)
