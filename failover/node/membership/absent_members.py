"""Which of the members that are away makes room, as the host sees them.

Whoever closes stays a member, and whoever comes with a new storage is a new one. Up to `MEMBERS_MAX` get the log.
For one more, the one without a vote that was away for longest becomes inactive: it is taken out of the log's
membership and stays in the cluster info, so it may come back without a ticket, and its keys still count. Beyond
`INACTIVE_MAX` of those, the membership of the one that was away for longest ends.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import replace

from failover.ids import MemberId
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.state.cluster_info import ClusterInfo

INACTIVE_MAX = 40
"""Each is in every snapshot with its addresses and last replies, and knows the secrets."""
HERE_S = 5.0
"""Who was heard so lately is here."""
AWAY_S = 20.0
"""Who was not heard for this long, and has no vote, makes room where there is none left."""
CLOSED_S = 1.0
"""The same for who said that it closes: it may only start again."""


class AbsentMembers:
    """Of one tenure. It is asked only while no change of membership is under way."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._loop = context.loop
        self._hosts_since = context.loop.clock()
        """Or earlier: before it, this member may not have known who is here."""

    def are_all_here(self) -> bool:
        """Whether nobody can make room, now or soon."""
        now = self._loop.clock()
        return all(now - self._heard_at(each) < HERE_S and not self._has_closed(each) for each in self._learners())

    def next_inactive(self) -> MemberId | None:
        """Who makes room; None if all may be back in a moment."""
        return self._longest_away(filter(self._is_gone, self._learners()))

    def next_forgotten(self, cluster_info: ClusterInfo) -> MemberId | None:
        """An inactive member that is one too many, or that keeps the others from a newer version."""
        inactive = self._context.inactive_members()
        if len(inactive) > INACTIVE_MAX:
            return self._longest_away(inactive)
        due = replace(cluster_info, members=self._context.active_members()).known_to_all()
        for member in inactive:
            versions = cluster_info.members[member].versions
            if versions.newest < due.version or versions.level < due.level:
                return member
        return None

    def _learners(self) -> list[MemberId]:
        membership = self._loop.engine.view.membership
        assert membership is not None
        learners = membership.learners - membership.witnesses
        return [member for member in self._context.active_members() if member in learners]

    def _longest_away(self, members: Iterable[MemberId]) -> MemberId | None:
        # Whom this host has not heard at all was here before it was: the last time that each asked for something.
        asked = self._context.replica.answered_requests.newest_session
        return min(members, key=lambda member: (self._heard_at(member), asked(member)), default=None)

    def _is_gone(self, member: MemberId) -> bool:
        """Whether it is away for so long that it need not be waited for."""
        heard_at, now = self._heard_at(member), self._loop.clock()
        return now - max(heard_at, self._hosts_since) >= AWAY_S or (
            self._has_closed(member) and now - heard_at >= CLOSED_S
        )

    def _heard_at(self, member: MemberId) -> float:
        return self._loop.engine.last_heard(member) or -math.inf

    def _has_closed(self, member: MemberId) -> bool:
        return member in self._loop.engine.with_core(Core.status).closing
