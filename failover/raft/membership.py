"""Voters, learners and witnesses, and joint consensus.

A membership takes effect when its entry is appended (Raft, 6). Every change of voters goes through a joint
membership, so one rule covers all of them: a decision needs a majority of `voters` and, unless `outgoing` is
empty, also a majority of `outgoing`.

A witness holds the log but runs no application. A member is a witness either for all of its membership or not at
all.
"""

from __future__ import annotations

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
    """In a joint membership, the voters after the change."""
    outgoing: frozenset[MemberId] = frozenset()
    """In a joint membership, the voters before the change. Otherwise empty."""
    learners: frozenset[MemberId] = frozenset()
    """Members that receive the log but do not vote. Disjoint from `voters` and `outgoing`."""
    learners_next: frozenset[MemberId] = frozenset()
    """In a joint membership, the outgoing voters that will become learners."""
    witnesses: frozenset[MemberId] = frozenset()
    """The voters and learners that run no application, and therefore never host."""

    def __post_init__(self) -> None:
        require(self.voters, "a cluster has at least one voter")
        require(not self.learners & (self.voters | self.outgoing))
        require(self.learners_next <= self.outgoing - self.voters)
        require(self.witnesses <= self.members)
        require(self.voters - self.witnesses, "a voter that may host")

    @cached_property
    def is_joint(self) -> bool:
        """Whether a change of voters is in progress."""
        return bool(self.outgoing)

    @cached_property
    def all_voters(self) -> frozenset[MemberId]:
        """The members of both voter sets."""
        return self.voters | self.outgoing

    @cached_property
    def members(self) -> frozenset[MemberId]:
        """All members that receive the log."""
        return self.voters | self.outgoing | self.learners

    @cached_property
    def voters_that_may_host(self) -> frozenset[MemberId]:
        """The voters that run the application."""
        return self.voters - self.witnesses

    def voter_sets(self) -> tuple[frozenset[MemberId], ...]:
        """Return the one or two sets that must each agree by majority."""
        return (self.voters, self.outgoing) if self.outgoing else (self.voters,)

    def has_quorum(self, agreeing: Collection[MemberId]) -> bool:
        """Return whether `agreeing` includes a majority of each voter set."""
        return all(quorum.is_majority(voters, agreeing) for voters in self.voter_sets())

    def can_reach_quorum(self, refusing: Collection[MemberId]) -> bool:
        """Return whether a quorum is still possible without the members in `refusing`."""
        return all(quorum.is_majority(voters, voters - set(refusing)) for voters in self.voter_sets())

    def survivable(self, present: Collection[MemberId]) -> int:
        """Return how many more failures a quorum survives, given the members that are present."""
        return min(quorum.survivable(voters, present) for voters in self.voter_sets())

    def quorum_value(self, value_of: Callable[[MemberId], quorum.Value]) -> quorum.Value:
        """Return the largest value that a majority of each voter set has reached."""
        value = quorum.majority_value(map(value_of, self.voters))
        return min(value, quorum.majority_value(map(value_of, self.outgoing))) if self.outgoing else value

    def with_learners(
        self, learners: Collection[MemberId], new_witnesses: Collection[MemberId] = frozenset()
    ) -> Membership:
        """Return this membership with exactly these learners. `new_witnesses` applies only to new members."""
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
        """Return the joint membership that leads to exactly these voters and learners."""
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
