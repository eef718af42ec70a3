"""Immutable descriptions of the core's state, which any thread may keep and read."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import NamedTuple

from failover.ids import LogIndex, MemberId, Term, immutable
from failover.raft.membership import Membership


class Role(Enum):
    """Raft's roles. A learner is a follower that never campaigns."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


@immutable
class QuorumLoss:
    """The outcome of an election round in which too few voters responded."""

    reachable: int
    """The number of voters that responded, including this member."""
    missing: frozenset[MemberId]


class CoreView(NamedTuple):
    """The current role, leader and membership. They rarely change, and are cheap to compare after every input."""

    role: Role
    term: Term
    leader: MemberId | None
    membership: Membership | None
    """The membership in force; None until a joiner has received its first entry."""
    membership_index: LogIndex
    previous_membership: Membership | None
    """The previous membership, for as long as the change from it is not known to be committed."""
    quorum_loss: QuorumLoss | None
    crashed_term: Term
    """The latest term whose leader is known to have crashed."""
    released_term: Term
    """The latest term whose leader released this member from its promises."""

    @property
    def host(self) -> MemberId | None:
        """The leader, unless it is a witness, which only leads until it can hand over."""
        is_witness = self.membership is not None and self.leader in self.membership.witnesses
        return None if is_witness else self.leader

    @property
    def memberships(self) -> tuple[Membership, ...]:
        """The memberships that may turn out to be in force."""
        return tuple(each for each in (self.membership, self.previous_membership) if each is not None)

    @property
    def members(self) -> frozenset[MemberId]:
        """The members of all possible memberships. A departing member is included while its vote may be needed."""
        return frozenset().union(*(each.members for each in self.memberships))


@immutable
class CoreStatus:
    """The log's indexes and the policy's results at one moment."""

    last_index: LogIndex
    last_term: Term
    commit_index: LogIndex
    applied_index: LogIndex
    durable_index: LogIndex
    snapshot_index: LogIndex
    leader_commit_index: LogIndex
    """The highest commit index that a leader has reported, even if this log is shorter."""
    fitness: Mapping[MemberId, int]
    """This member's own fitness hint, and the others' as the leader last announced them."""
    next_hosts: tuple[MemberId, ...]
    """The voters in the order in which they would campaign if the leader failed."""
    promise_s: float
    """On the leader, the longest promise that it requests from a voter; otherwise 0."""
    closing: frozenset[MemberId]
    """On the leader, the members whose last message announced that they are closing."""
