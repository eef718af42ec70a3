"""Chooses which disconnected member the host evicts when the cluster is full.

Disconnected members accumulate over time. A member stays in the cluster after it shuts down. If the player returns
with a new storage file, the cluster gains a second member for that player.

At most `MEMBERS_MAX` members receive the log. To admit one more, the host evicts the learner that has been
disconnected longest.

An evicted member is called inactive. It is removed from the Raft membership, but stays in the replicated list of
members. Its keys therefore remain valid, and it can return without a ticket. If more than `INACTIVE_MAX` members
are inactive, the one that has been disconnected longest is removed permanently.
"""

import math
from collections.abc import Iterable
from dataclasses import replace

from failover.ids import MemberId
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.state.cluster_info import ClusterInfo

INACTIVE_MAX = 40
"""The maximum number of inactive members.

A member becomes inactive when a full cluster gives away its slot while it is offline. It may return later.

There are two reasons for the limit. First, every inactive member knows the cluster's secret keys. Second, each
inactive member's addresses and cached replies take up space in every snapshot.
"""
CONNECTED_S = 5.0
"""A member counts as connected for this many seconds after its last message."""
EVICT_AFTER_S = 20.0
"""A learner may be evicted after it has been unresponsive for this many seconds."""
EVICT_AFTER_CLOSE_S = 1.0
"""A learner that announced its shutdown may be evicted after this many seconds. The delay gives it time for a
quick restart.
"""


class AbsentMembers:
    """Chooses the disconnected members that the host should evict.

    A new instance is created each time this member becomes the host. Do not call its methods while a membership
    change is in progress.
    """

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._loop = context.loop
        self._hosting_since = context.loop.clock()
        """When this member became the host.

        Only the host is in regular contact with all members. A member's silence before this time therefore means
        nothing, and does not count toward its eviction.
        """

    def are_all_connected(self) -> bool:
        """Return whether all learners are connected, so that none can be evicted now or soon."""
        now = self._loop.clock()
        return all(
            now - self._last_contact_at(each) < CONNECTED_S and not self._has_closed(each)
            for each in self._learners()
        )

    def next_inactive(self) -> MemberId | None:
        """Return the next learner to evict, or None if no learner has been disconnected long enough."""
        return self._longest_disconnected(filter(self._is_evictable, self._learners()))

    def next_to_remove(self, cluster_info: ClusterInfo) -> MemberId | None:
        """Return an evicted (inactive) member that should be removed permanently, or None if there is none.

        If more than `INACTIVE_MAX` members are inactive, the result is the member that has been disconnected
        longest. Otherwise the result is an inactive member whose old version keeps the cluster from upgrading.
        """
        inactive = self._context.inactive_members()
        if len(inactive) > INACTIVE_MAX:
            return self._longest_disconnected(inactive)
        due = replace(cluster_info, members=self._context.active_members()).supported_by_all()
        for member in inactive:
            if cluster_info.members[member].versions.newest < due.version:
                return member
        return None

    def _learners(self) -> list[MemberId]:
        membership = self._loop.engine.view.membership
        assert membership is not None
        learners = membership.learners - membership.witnesses
        return [member for member in self._context.active_members() if member in learners]

    def _longest_disconnected(self, members: Iterable[MemberId]) -> MemberId | None:
        # All members that this host has never received a message from have the same last contact time. Among those
        # members, choose the one that started longest ago. The session number in a member's last request serves as
        # its start time, because the number is derived from that time.
        newest_session = self._context.replica.client_sessions.newest_session
        return min(
            members, key=lambda member: (self._last_contact_at(member), newest_session(member)), default=None
        )

    def _is_evictable(self, member: MemberId) -> bool:
        """Return whether the member has been disconnected long enough to be evicted."""
        last_contact_at, now = self._last_contact_at(member), self._loop.clock()
        return now - max(last_contact_at, self._hosting_since) >= EVICT_AFTER_S or (
            self._has_closed(member) and now - last_contact_at >= EVICT_AFTER_CLOSE_S
        )

    def _last_contact_at(self, member: MemberId) -> float:
        return self._loop.engine.last_heard(member) or -math.inf

    def _has_closed(self, member: MemberId) -> bool:
        return member in self._loop.engine.with_core(Core.status).closing
