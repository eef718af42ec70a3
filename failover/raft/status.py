"""Immutable descriptions of the core's state, which any thread may keep and read."""

from collections.abc import Container, Hashable, Mapping
from enum import Enum
from typing import NamedTuple

from failover.ids import LogIndex, MemberId, Term, immutable
from failover.raft.membership import Membership
from failover.raft.messages import FitnessHandover

HeldAppends = Mapping[MemberId, Container[Hashable]]
"""For each member, `(term, last_index)` of each append that the transport is still delivering."""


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
    """The current role, leader and membership.

    These values rarely change. They are grouped so that the core's caller can detect a change with one cheap
    comparison.
    """

    role: Role
    term: Term
    leader: MemberId | None
    membership: Membership | None
    """The membership in force, or None if this member is still joining and has received no log entry yet."""
    membership_index: LogIndex
    previous_membership: Membership | None
    """The previous membership while the latest change is not known to be committed. Otherwise None."""
    quorum_loss: QuorumLoss | None
    crashed_term: Term
    """The latest term whose leader is known to have crashed, or 0 if no crash has been reported."""
    released_term: Term
    """The latest term whose leader is known to have stopped hosting for good.

    If this member promised not to vote in that term or an earlier one, the promise no longer applies.
    """
    exited: frozenset[MemberId] = frozenset()
    """The members whose latest known process is proved to have ended. Empty unless `survivor.py` is in use."""
    fitness_handover: FitnessHandover | None = None
    """The latest known handover from a running host to a fitter voter."""

    @property
    def host(self) -> MemberId | None:
        """The leader, or None if there is none or it is a witness. A witness can lead, but never hosts."""
        is_witness = self.membership is not None and self.leader in self.membership.witnesses
        return None if is_witness else self.leader

    @property
    def memberships(self) -> tuple[Membership, ...]:
        """The current membership, plus the previous one if the latest change may still be rolled back."""
        return tuple(each for each in (self.membership, self.previous_membership) if each is not None)

    @property
    def members(self) -> frozenset[MemberId]:
        """All current members, plus the previous members while the latest change might still be rolled back.

        A member that is being removed is therefore included for as long as its vote might be needed.
        """
        return frozenset().union(*(each.members for each in self.memberships))


@immutable
class FollowerStatus:
    """How far a follower has come, as far as its leader knows."""

    stored_index: LogIndex
    received_index: LogIndex
    """The end of the follower's log at its latest response. Entries after `stored_index` wait for its disk."""
    missing_bytes: int
    """The size of the committed entries after `received_index` that are still in the leader's log."""
    silent_s: float
    """The time since the follower's latest response."""


@immutable
class CoreStatus:
    """A point-in-time report of a member's log indexes, the fitness scores and the likely next hosts."""

    last_index: LogIndex
    last_term: Term
    commit_index: LogIndex
    applied_index: LogIndex
    durable_index: LogIndex
    snapshot_index: LogIndex
    leader_commit_index: LogIndex
    """The highest commit index that a leader has reported. It may be beyond the end of the local log."""
    fitness: Mapping[MemberId, int]
    """Each member's fitness to host. The scores of other members are those that the leader last announced."""
    next_hosts: tuple[MemberId, ...]
    """The voters in the order in which they would campaign if the leader failed."""
    promise_s: float
    """The longest election timeout that the leader asks any voter to use, in seconds. 0 on other members."""
    closing: frozenset[MemberId]
    """On the leader, the members whose last message announced that they are closing."""
    partner: MemberId | None = None
    """The other of two voters, if both have a watchdog and this member would continue after its crash."""
