"""Decides which members should vote, as a pure function of the membership and the members' health.

- The voters are an odd number, at most five, of the fittest members that are present. With only two members both
  vote, and a witness makes them three.
- A voter that has failed or is closing gives its vote to a learner. A failed voter also loses its vote if the
  others can then survive more failures.
- If `Timing.voters_kept` asks for it, the voters that close last keep their votes.
- All other members are learners. No member is ever removed here.

A set of n voters of which p are present survives p - majority(n) more failures. No change lowers that number, and
every change improves `_score`, so the changes cannot continue forever.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from failover.ids import MemberId
from failover.raft.membership import Membership
from failover.raft.messages import UNKNOWN_HINT
from failover.raft.policy.ranking import MemberHealth
from failover.raft.quorum import survivable

VOTERS_MAX = 5
"""More voters would make every commit wait for more disks, to survive failures that games rarely see."""
Swap = tuple[MemberId, MemberId]
"""A voter, and the learner that replaces it."""
Health = Mapping[MemberId, MemberHealth]


def voters_wanted(
    membership: Membership, *, me: MemberId, health: Health, swap: Swap | None = None, kept: int = 1
) -> frozenset[MemberId] | None:
    """Return the voters to change to, or None if the current ones should stay.

    Args:
        membership: the membership in force.
        me: the leader, which stays a voter because it hands over before it leaves.
        health: of every member, including the leader.
        swap: a voter, and a learner that has been clearly fitter for long enough.
        kept: `Timing.voters_kept`.
    """
    if membership.is_joint or _should_defer_to_player(membership, me, health):
        return None
    present = {voter for voter in membership.voters if voter == me or not health[voter].is_absent}
    spare = {each for each in membership.learners if health[each].is_steady and not health[each].is_absent}
    available = _by_preference(present | spare, present, me, health)
    size = _voter_count(available, health, at_most=max(VOTERS_MAX, len(present)))
    wanted = frozenset(available[:size])
    if size == 2:  # a third vote costs nothing, and is useful as soon as its member reconnects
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
    """Return whether a closing voter would go unreplaced, although a learner may simply not have responded yet.

    A leader that has just taken over hears from the members one by one. If it went from three voters to two before
    the fourth player responded, its own crash would end the game.
    """
    return (
        len(voters) < len(membership.voters)
        and any(health[voter].is_leaving for voter in membership.voters)
        and any(not health[each].is_steady and not health[each].is_absent for each in membership.learners)
    )


def fitness_swap(membership: Membership, *, me: MemberId, health: Health, margin: int) -> Swap | None:
    """Return the least fit voter and the fittest learner, if their hints differ by at least `margin`."""
    voters = _comparable(membership.voters - {me}, health)
    learners = [each for each in _comparable(membership.learners, health) if not each.is_deprioritized]
    if membership.is_joint or not voters or not learners:
        return None
    worst = min(voters, key=lambda each: each.hint)
    best = max(learners, key=lambda each: each.hint)
    return (worst.member, best.member) if best.hint >= worst.hint + margin else None


def fitter_host(membership: Membership, *, me: MemberId, health: Health, margin: int) -> MemberId | None:
    """Return the fittest voter, if its hint exceeds the leader's by at least `margin`."""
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
    """Return whether the leader is a witness that can hand over, so that its successor should decide."""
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
    """Sort members by their claim to a vote: the leader, then the current voters, then the fittest."""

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
    """Rate a set of voters, with the most important criterion first."""
    present = [voter for voter in voters if voter in available]
    return (
        -sum(health[voter].is_leaving for voter in voters),
        survivable(voters, available),
        # Four voters survive no more failures than three. A player and a witness would each depend on the other.
        len(voters) % 2 == 1 or (len(voters) == 2 and not any(health[voter].is_witness for voter in voters)),
        sum(not health[voter].is_witness for voter in present),
        len(present),
    )
