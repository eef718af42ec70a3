"""Checks that members keep their promises, and that every lease is backed by promises that were actually made.

The checker keeps its own records in true time, based on the messages that members decide to send.
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    HandOver,
    HeartbeatResponse,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    ReleaseNotice,
    VoteRequest,
    VoteResponse,
)
from failover.testing.checkers import Violation, quorum_of

FASTEST_CLOCK = 1.1
"""The highest tolerated clock rate. A promise of P seconds lasts at least P / 1.1 seconds of true time."""
ROUNDING_S = 1e-6
"""The tolerance for floating-point rounding in the readings of clocks that have been running for weeks."""


@dataclass(slots=True)
class _Promise:
    ends: float
    """The true time at which the promise ends, according to the clock of the process that made it."""
    life: int
    ends_after_restart: float
    """The earliest true time at which the promise may end if the member has restarted with a different clock."""

    def ends_in(self, life: int) -> float:
        return self.ends if life == self.life else min(self.ends, self.ends_after_restart)


class PromisesKept:
    """Checks the two rules that rule out simultaneous hosts.

    While its promise lasts, a member supports no candidate, not even itself, unless the leader has released it. A
    lease ends no later than the promises of a quorum.
    """

    def __init__(self) -> None:
        self._made: dict[MemberId, dict[Release, _Promise]] = defaultdict(dict)
        self._released_term = Term(0)

    def release(self, term: Term) -> None:
        """Record that the leader of `term` has stopped for good, which ends all promises up to that term."""
        self._released_term = max(self._released_term, term)

    def decides(
        self,
        member: MemberId,
        life: int,
        to: MemberId,
        message: Message,
        now: float,
        true_after: Callable[[float], float],
    ) -> None:
        """Record or check a message that `member` has decided to send.

        Args:
            member: The sender.
            life: The sender's incarnation, which changes with each restart.
            to: The recipient.
            message: Any Raft message.
            now: The current true time.
            true_after: Returns the true time at which the given number of seconds has passed on the sender's
                clock.
        """
        match message:
            case HeartbeatResponse() if message.promise_s > 0:
                holder = Release(to, message.term)
                made = _Promise(true_after(message.promise_s), life, now + message.promise_s / FASTEST_CLOCK)
                known = self._made[member].get(holder)
                if known is None or known.ends_in(life) < made.ends:
                    self._made[member][holder] = made
            case HandOver() | ReleaseNotice(crashed=False):
                self.release(message.term)
            case ReleaseNotice() if message.term > self._released_term:
                raise Violation(f"{member!r} reports a crash of the leader of term {message.term}, which is alive")
            case PreVoteRequest():
                self._is_free(member, life, now, f"requests pre-votes for term {message.term}")
            case PreVoteResponse() if message.granted:
                self._is_free(member, life, now, f"grants {to!r} a pre-vote for term {message.request_term}")
            case VoteRequest():
                if message.release is not None and message.release.term > self._released_term:
                    raise Violation(f"{member!r} campaigns with {message.release}, which was never given")
                self._is_free(member, life, now, f"campaigns in term {message.term}")
            case VoteResponse() if message.granted:
                # A late duplicate request: the candidate already leads that term.
                given = Release(to, message.request_term)
                self._is_free(member, life, now, f"votes for {to!r} in term {message.request_term}", given)

    def _is_free(self, member: MemberId, life: int, now: float, does: str, given: Release | None = None) -> None:
        made = self._made.get(member)
        if not made:
            return
        for holder, promise in list(made.items()):
            if promise.ends_in(life) <= now + ROUNDING_S:
                del made[holder]
            elif holder != given and holder.term > self._released_term:
                raise Violation(
                    f"{member!r} {does} at {now:.6f}, but has promised to {holder} until {promise.ends:.6f}"
                )

    def leases(
        self, leader: MemberId, term: Term, ends: float, membership: Membership, lives: dict[MemberId, int]
    ) -> None:
        """Check that the promises of a quorum back the lease of `leader` until the true time `ends`."""
        holder = Release(leader, term)
        backing = {leader}
        for voter in membership.voters | membership.outgoing:
            promise = self._made[voter].get(holder)
            if promise is not None and promise.ends_in(lives[voter]) >= ends - ROUNDING_S:
                backing.add(voter)
        if not quorum_of(membership, backing):
            raise Violation(f"{leader!r} leads term {term} until {ends:.6f} by the word of {sorted(backing)} only")
