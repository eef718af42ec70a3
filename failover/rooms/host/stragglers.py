"""Lets a player whose link cannot carry every change skip ahead to a recent state.

The game slows down only for the quorum. Any other member would fall further and further behind, so it is sent a
snapshot in place of its backlog. A snapshot includes the replies to moves and the latest emitted events.

The review runs on any leader, not only on the host. A new leader cannot host until a quorum has stored its first
entry, and that quorum may include a straggler.
"""

from collections import deque
from collections.abc import Callable
from typing import NoReturn

import trio

from failover import Member, MemberId
from failover.node.member_internals import MemberInternals
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

REVIEW_INTERVAL_S = 0.25
LAG_MAX_S = 1.0
SILENT_S = 0.5
SAVING_MIN = 2
"""The backlog must be this many times as large as the snapshot, because the view freezes during a snapshot."""


class Stragglers:
    """Watches the followers whenever a member is the leader.

    Args:
        on_behind: Receives the followers that lack an overdue entry, after each review.
    """

    def __init__(self, member: Member[RoomView], on_behind: Callable[[set[MemberId]], None]) -> None:
        self._member = member
        self._internals = MemberInternals(member)
        self._on_behind = on_behind
        self._recent: deque[tuple[float, int]] = deque()
        """The time and the applied index of each review within the last `LAG_MAX_S`."""
        self._overdue_index = 0
        """The entries up to this index have been committed for at least `LAG_MAX_S`."""

    async def run(self) -> NoReturn:
        """Review the followers while the log grows, and until those that respond have caught up."""
        poller = Poller(self._internals.changed, REVIEW_INTERVAL_S)
        is_idle = False
        while True:
            await poller.wait(is_idle=is_idle)
            self._review(trio.current_time())
            followers = self._internals.followers()
            if followers and not self._member.is_host:
                is_idle = False  # nothing is applied yet, so no signal would follow a straggler's first response
            else:
                is_idle = not any(each.missing_bytes and each.silent_s <= SILENT_S for each in followers.values())

    def _review(self, now: float) -> None:
        """Send a snapshot to each follower that is far behind, if that is faster and loses no event."""
        followers = self._internals.followers()
        if not followers:  # a new leader knows nothing of its followers, so each gets `LAG_MAX_S` to respond
            self._recent.clear()
            self._overdue_index = 0
            self._on_behind(set())
            return
        view = self._member.state
        self._recent.append((now, view.index))
        while self._recent[0][0] <= now - LAG_MAX_S:
            _, self._overdue_index = self._recent.popleft()
        snapshot_size = 0
        behind = {member for member, each in followers.items() if each.received_index < self._overdue_index}
        self._on_behind(behind)
        for member, follower in followers.items():
            if member not in behind or follower.silent_s > SILENT_S:
                continue
            if not self._internals.is_delivering_to(member):
                continue  # the link is not the cause, or a snapshot is already in transit
            size_max = follower.missing_bytes / SAVING_MIN
            if len(view.encoded) > size_max or not view.events.can_bridge(follower.stored_index):
                continue
            snapshot_size = snapshot_size or self._internals.measure_snapshot()
            if snapshot_size <= size_max:
                self._internals.skip_ahead(member)
