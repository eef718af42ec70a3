"""Decides which members should vote, as a pure function of the membership and the members' health.

- The voters are the fittest available members. Their number is odd, and at most five. As an exception, both
  members of a two-member cluster vote, and adding a witness to such a cluster gives it three voters.
- A voter that has failed or is closing is replaced by a learner. A failed voter is also demoted without a
  replacement if the others can then survive more failures.
- Closing voters are not demoted if that would leave fewer voters than `Timing.voters_kept`.
- All other members are learners. No member is ever removed here.

A set of n voters of which p are available survives p - majority(n) more failures. No change lowers that number,
and every change improves `_score`, so the changes cannot continue forever.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from failover.ids import MemberId
from failover.raft.membership import Membership
from failover.raft.messages import UNKNOWN_HINT
from failover.raft.policy.ranking import MemberHealth
from failover.raft.quorum import survivable

VOTERS_MAX = 5
"""The most voters to select. More would slow down every commit, to survive failures that games rarely see."""
Swap = tuple[MemberId, MemberId]
"""A voter, and the learner that replaces it."""
Health = Mapping[MemberId, MemberHealth]


def voters_wanted(
    membership: Membership, *, me: MemberId, health: Health, swap: Swap | None = None, kept: int = 1
) -> frozenset[MemberId] | None:
    """Return the voters to change to, or None if the current ones should stay.

    Args:
        membership: the membership in force.
        me: the leader. It always stays a voter, because it transfers leadership before it leaves.
        health: the health of every member, including the leader.
        swap: a voter to replace, and a learner that has been clearly fitter than that voter for long enough.
        kept: the minimum number of voters to keep as members close (`Timing.voters_kept`).
    """
    if membership.is_joint or _should_defer_to_player(membership, me, health):
        return None
    present = {voter for voter in membership.voters if voter == me or not health[voter].is_absent}
    spare = {each for each in membership.learners if health[each].is_steady and not health[each].is_absent}
    available = _by_preference(present | spare, present, me, health)
    size = _voter_count(available, health, at_most=max(VOTERS_MAX, len(present)))
    wanted = frozenset(available[:size])
    # Keep a failed member as a third voter. The quorum is two either way, and fault tolerance returns as soon as
    # that member reconnects.
    if size == 2:
        failed = {voter for voter in membership.voters - present if not health[voter].is_leaving}
        wanted |= frozenset(_by_preference(failed, failed, me, health)[:1])
    if len(wanted) < kept <= len(membership.voters):
        absent = membership.voters - wanted
        wanted |= frozenset(_by_preference(absent, absent, me, health)[: kept - len(wanted)])
    if all(health[voter].is_witness for voter in wanted):
        return None
    if _score(wanted, available, health) > _score(membership.voters, available, health):
        return wanted
    if swap is not None and swap[0] in present - {me} and swap[1] in spare:
        return (membership.voters - {swap[0]}) | {swap[1]}
    return None


def overlooks_late_learner(membership: Membership, voters: Collection[MemberId], health: Health) -> bool:
    """Return whether `voters` drops a closing voter that a slow learner might still replace.

    A leader that has just taken over receives the members' first responses one by one. If it reduced three voters
    to two before a fourth member had responded, its own crash would leave the cluster without a quorum.
    """
    return (
        len(voters) < len(membership.voters)
        and any(health[voter].is_leaving for voter in membership.voters)
        and any(not health[each].is_steady and not health[each].is_absent for each in membership.learners)
    )


def fitness_swap(membership: Membership, *, me: MemberId, health: Health, margin: int) -> Swap | None:
    """Return the least fit voter and the fittest learner, if the learner scores at least `margin` higher."""
    voters = _comparable(membership.voters - {me}, health)
    learners = [each for each in _comparable(membership.learners, health) if not each.is_deprioritized]
    if membership.is_joint or not voters or not learners:
        return None
    worst = min(voters, key=lambda each: each.hint)
    best = max(learners, key=lambda each: each.hint)
    return (worst.member, best.member) if best.hint >= worst.hint + margin else None


def fitter_host(membership: Membership, *, me: MemberId, health: Health, margin: int) -> MemberId | None:
    """Return the fittest voter, if its fitness score exceeds the leader's by at least `margin`."""
    voters = [each for each in _comparable(membership.voters - {me}, health) if not each.is_deprioritized]
    best = max(voters, key=lambda each: each.hint, default=None)
    mine = health[me].hint
    if membership.is_joint or best is None or mine == UNKNOWN_HINT or best.hint < mine + margin:
        return None
    return best.member


def _comparable(members: Iterable[MemberId], health: Health) -> list[MemberHealth]:
    """Return the members that are healthy, could host and have reported their fitness."""
    found = [health[member] for member in sorted(members)]
    return [h for h in found if h.hint != UNKNOWN_HINT and h.is_steady and not h.is_witness and not h.is_absent]


def _should_defer_to_player(membership: Membership, me: MemberId, health: Health) -> bool:
    """Return whether the leader is a witness that should leave the choice of voters to its successor."""
    voters = (health[voter] for voter in membership.voters)
    return health[me].is_witness and any(h.is_ready and not h.is_witness and not h.is_absent for h in voters)


def _voter_count(available: Collection[MemberId], health: Health, *, at_most: int) -> int:
    if len(available) < 3:
        return max(1, sum(not health[member].is_witness for member in available))
    count = min(len(available), at_most)
    return count if count % 2 else count - 1


def _by_preference(
    members: Iterable[MemberId], voters: Collection[MemberId], me: MemberId, health: Health
) -> list[MemberId]:
    """Sort members by preference as voters: the leader, then the current voters, then the fittest."""

    def key(member: MemberId) -> tuple[bool, bool, bool, bool, bool, int, MemberId]:
        h = health[member]
        return (
            member != me,
            h.is_witness,
            member not in voters,
            not h.is_ready,
            h.is_deprioritized,
            -h.hint,
            member,
        )

    return sorted(members, key=key)


def _score(
    voters: frozenset[MemberId], available: Collection[MemberId], health: Health
) -> tuple[int, int, bool, int, int]:
    """Return a score for a set of voters, as a tuple with the most important criterion first. Higher is better."""
    present = [voter for voter in voters if voter in available]
    return (
        -sum(health[voter].is_leaving for voter in voters),
        survivable(voters, available),
        # Prefer an odd number of voters, since four survive no more failures than three. Two voters are also
        # acceptable, unless one is a witness, on which the only possible host would then depend.
        len(voters) % 2 == 1 or (len(voters) == 2 and not any(health[voter].is_witness for voter in voters)),
        sum(not health[voter].is_witness for voter in present),
        len(present),
    )
