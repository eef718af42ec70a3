"""Cluster membership (voters and learners), and membership changes by joint consensus.

Voters elect the leader and count toward commits. Learners only receive the log. Either kind of member can also be
a witness, which holds the log but runs no application. A member that joins as a witness always stays a witness.

Each membership is recorded in a log entry. A member adopts the membership as soon as it appends that entry,
without waiting for the commit (Raft paper, §6). If the entry is later truncated, the member returns to the
previous membership. Members therefore switch to a new membership at different times.

If the voters changed in one step, a majority of the old voters and a majority of the new voters might have no
member in common. Each majority could then elect its own leader. To prevent this, every change of voters passes
through a joint membership. In a joint membership, a decision needs a majority of the new `voters` and also a
majority of the `outgoing` voters. For example, replacing voter C with learner D takes two entries:

    membership      voters    outgoing    learners    learners_next
    before          A B C     -           D           -
    enter_joint     A B D     A B C       -           C
    leave_joint     A B D     -           C           -

The leader appends the second entry automatically once the first is committed, even if an earlier leader began the
change. Every quorum of the joint membership overlaps every quorum of the memberships before and after it. The old
and the new voters can therefore never decide independently.

A voter that is being demoted still votes as part of `outgoing`. It cannot be listed in `learners` yet, because no
member is both a voter and a learner. It is listed in `learners_next` until the change is complete. A change that
affects only learners alters no quorum, and takes a single entry.

`LeaderRole.change_membership` allows only one change at a time, and only after the leader has committed an entry
in its own term. That method also refuses a change that would remove the leader's vote or invalidate the leader's
lease.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import cached_property

from failover.errors import require
from failover.ids import MemberId
from failover.raft import quorum


@dataclass(frozen=True)
class Membership:
    """An immutable assignment of members to roles."""

    voters: frozenset[MemberId]
    """The members that vote. In a joint membership, these are the voters after the change."""
    outgoing: frozenset[MemberId] = frozenset()
    """In a joint membership, the voters before the change. Otherwise empty."""
    learners: frozenset[MemberId] = frozenset()
    """Members that receive the log but do not vote. Disjoint from `voters` and `outgoing`."""
    learners_next: frozenset[MemberId] = frozenset()
    """In a joint membership, the outgoing voters that will become learners."""
    witnesses: frozenset[MemberId] = frozenset()
    """The voters and learners that run no application, and therefore never host."""

    def __post_init__(self) -> None:
        require(self.voters, "a membership must have at least one voter")
        require(not self.learners & (self.voters | self.outgoing))
        require(self.learners_next <= self.outgoing - self.voters)
        require(self.witnesses <= self.members)
        require(self.voters - self.witnesses, "a membership must have at least one voter that is not a witness")

    @cached_property
    def is_joint(self) -> bool:
        """Whether a change of voters is in progress."""
        return bool(self.outgoing)

    @cached_property
    def all_voters(self) -> frozenset[MemberId]:
        """Every member that votes, including the outgoing voters of a joint membership."""
        return self.voters | self.outgoing

    @cached_property
    def members(self) -> frozenset[MemberId]:
        """All members that receive the log."""
        return self.voters | self.outgoing | self.learners

    @cached_property
    def voters_that_may_host(self) -> frozenset[MemberId]:
        """The voters that can become the host, which excludes witnesses."""
        return self.voters - self.witnesses

    def voter_sets(self) -> tuple[frozenset[MemberId], ...]:
        """Return the voter sets that each need a majority: two in a joint membership, otherwise one."""
        return (self.voters, self.outgoing) if self.outgoing else (self.voters,)

    def has_quorum(self, agreeing: Collection[MemberId]) -> bool:
        """Return whether `agreeing` includes a majority of each voter set."""
        return all(quorum.is_majority(voters, agreeing) for voters in self.voter_sets())

    def can_reach_quorum(self, refusing: Collection[MemberId]) -> bool:
        """Return whether a quorum is still possible without the members in `refusing`."""
        return all(quorum.is_majority(voters, voters - set(refusing)) for voters in self.voter_sets())

    def survivable(self, present: Collection[MemberId]) -> int:
        """Return how many of the voters in `present` can fail before the rest no longer form a quorum."""
        return min(quorum.survivable(voters, present) for voters in self.voter_sets())

    def quorum_value[Value: float](self, value_of: Callable[[MemberId], Value]) -> Value:
        """Return the largest value, such as a log index, that a majority of each voter set has reached."""
        value = quorum.majority_value(map(value_of, self.voters))
        return min(value, quorum.majority_value(map(value_of, self.outgoing))) if self.outgoing else value

    def with_learners(
        self, learners: Collection[MemberId], new_witnesses: Collection[MemberId] = frozenset()
    ) -> Membership:
        """Return a copy of this membership with exactly these learners.

        The learners in `new_witnesses` are added as witnesses. An existing member never becomes a witness.
        """
        assert not self.is_joint
        new_learners = frozenset(learners)
        witnesses = self._witnesses_among(self.voters | new_learners, new_witnesses)
        return Membership(voters=self.voters, learners=new_learners, witnesses=witnesses)

    def enter_joint(
        self,
        voters: Collection[MemberId],
        learners: Collection[MemberId],
        new_witnesses: Collection[MemberId] = frozenset(),
    ) -> Membership:
        """Return the joint membership that begins a change to exactly these voters and learners."""
        assert not self.is_joint
        new_voters, new_learners = frozenset(voters), frozenset(learners)
        return Membership(
            voters=new_voters,
            outgoing=self.voters,
            learners=new_learners - self.voters,
            learners_next=new_learners & self.voters,
            witnesses=self._witnesses_among(new_voters | new_learners | self.voters, new_witnesses),
        )

    def leave_joint(self) -> Membership:
        """Return the membership that follows this joint one."""
        assert self.is_joint
        learners = self.learners | self.learners_next
        return Membership(
            voters=self.voters, learners=learners, witnesses=self._witnesses_among(self.voters | learners)
        )

    def _witnesses_among(
        self, members: frozenset[MemberId], new: Collection[MemberId] = frozenset()
    ) -> frozenset[MemberId]:
        return (self.witnesses | (frozenset(new) - self.members)) & members
