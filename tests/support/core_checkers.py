"""The checkers that only the simulator of the Raft core uses, in addition to `failover.testing.checkers`."""

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.testing.checkers import OneVotePerTerm, TwoHosts, Violation, quorum_of


class OneHost:
    """Checks that no two members are host at once, and that each term has at most one host session.

    A host session is an uninterrupted period in which one member is the host.
    """

    def __init__(self) -> None:
        self._running: dict[MemberId, float] = {}
        """Maps each current host to the latest simulation time at which its lease can expire."""
        self._terms: set[Term] = set()
        self.tenures = 0

    def begins(self, member: MemberId, term: Term, now: float, lease_ends: float) -> None:
        """Record that `member` became the host at simulation time `now`."""
        for other, ends in self._running.items():
            if other != member and ends > now:
                raise TwoHosts(
                    f"{member!r} became host at time {now:.6f}, but {other!r} holds the host's lease until "
                    f"time {ends:.6f}"
                )
        if term in self._terms:
            raise Violation(f"a second host session started in term {term}")
        self._terms.add(term)
        self._running[member] = lease_ends
        self.tenures += 1

    def lease_moved(self, member: MemberId, now: float, lease_ends: float) -> None:
        """Record that a host's lease was extended or shortened."""
        if member not in self._running:
            return
        if lease_ends > self._running[member] < now:
            raise Violation(
                f"{member!r} renewed its lease, although the lease had already expired at time "
                f"{self._running[member]:.6f}"
            )
        for other, ends in self._running.items():
            if other != member and ends > now and lease_ends > now:
                raise TwoHosts(f"{member!r} and {other!r} both hold a lease at {now:.6f}")
        self._running[member] = lease_ends

    def ends(self, member: MemberId) -> None:
        """Record that the member is no longer the host: its server function returned or its process died.

        A member that has only been asked to stop hosting still counts as the host. It does so until this method is
        called or its lease expires.
        """
        self._running.pop(member, None)


class WitnessesNeverHost:
    """Checks that a witness never becomes host, even when it is the Raft leader."""

    def __init__(self) -> None:
        self.witnesses: set[MemberId] = set()
        """The ids of all members that have ever been witnesses. A witness can never become a player."""

    def begins(self, member: MemberId, term: Term) -> None:
        """Record the start of a host session."""
        if member in self.witnesses:
            raise Violation(f"witness {member!r} became host in term {term}")


class ElectedByQuorum(OneVotePerTerm):
    """Also checks that the recorded votes justify each election."""

    def is_elected(self, member: MemberId, term: Term, membership: Membership) -> None:
        """Check that a quorum of `membership` voted for `member` in `term`."""
        voters = {voter for (voter, at), candidate in self._votes.items() if at == term and candidate == member}
        if not quorum_of(membership, voters):
            raise Violation(
                f"{member!r} won the election for term {term} without a quorum: only {sorted(voters)} "
                f"voted for it, and the membership is {membership}"
            )
