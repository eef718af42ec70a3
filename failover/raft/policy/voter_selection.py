"""Decides which members should vote, as a pure function of the membership and the members' health.

- The voters are the fittest available members. Their number is odd, and at most five.
- A cluster of two is an exception: both members vote. If a witness joins such a cluster, all three vote.
- A voter that has failed or is closing is replaced by a learner.
- A failed voter is demoted even without a replacement, if that lets the cluster survive more failures.
- Closing voters are not demoted if that would leave fewer voters than `Timing.voters_kept`.
- All other members are learners. This module never removes a member.

If p of n voters are available, the cluster can survive `p - majority(n)` more failures. This module never
recommends a change that lowers that number. Every change also improves the result of `_score`, so the voters
cannot keep changing forever.

The rules above, in `voters_wanted`, assume that all members reach each other. `best_connected` then checks their
result against the actual paths, and overrides it only if another set of voters survives more failures.
"""

from collections.abc import Collection, Iterable, Mapping
from itertools import combinations

from failover.ids import MemberId
from failover.raft.connectivity import FULLY_CONNECTED, Connectivity, failures_survived
from failover.raft.membership import Membership
from failover.raft.messages import UNKNOWN_HINT
from failover.raft.policy.ranking import MemberHealth
from failover.raft.quorum import survivable

VOTERS_MAX = 5
"""The maximum number of voters to select.

More voters would slow down every commit. They would help only if three or more voters failed at once, which is
rare in games.
"""
LEARNERS_CONSIDERED = 4
"""How many of the best-connected learners `best_connected` considers. This limits it to about 100 voter sets."""
Swap = tuple[MemberId, MemberId]
"""A voter, and the learner that replaces it."""
Health = Mapping[MemberId, MemberHealth]


def voters_wanted(
    membership: Membership, *, me: MemberId, health: Health, swap: Swap | None = None, kept: int = 1
) -> frozenset[MemberId] | None:
    """Return the recommended new set of voters, or None if the current voters should stay.

    Args:
        membership: the membership in force.
        me: the leader. It always stays a voter. A leader that wants to close transfers leadership first.
        health: the health of every member, including the leader.
        swap: a voter to demote, and a consistently fitter learner to promote in its place.
        kept: the minimum number of voters that remain when members close (`Timing.voters_kept`).
    """
    if membership.is_joint or _should_defer_to_player(membership, me, health):
        return None
    present, spare = _eligible(membership, me, health)
    available = _by_preference(present | spare, present, me, health)
    size = _voter_count(available, health, at_most=max(VOTERS_MAX, len(present)))
    wanted = frozenset(available[:size])
    # Keep one failed voter as a third voter. This costs nothing, because the quorum is two with either two or
    # three voters. If the failed voter reconnects, the cluster can immediately survive another failure.
    if size == 2:
        failed = {voter for voter in membership.voters - present if not health[voter].is_leaving}
        wanted |= frozenset(_by_preference(failed, failed, me, health)[:1])
    if len(wanted) < kept <= len(membership.voters):
        absent = membership.voters - wanted
        wanted |= frozenset(_by_preference(absent, absent, me, health)[: kept - len(wanted)])
    if all(health[voter].is_witness for voter in wanted):
        return None
    is_different = wanted != membership.voters
    if is_different and _score(wanted, available, health) > _score(membership.voters, available, health):
        return wanted
    if swap is not None and swap[0] in present - {me} and swap[1] in spare:
        return (membership.voters - {swap[0]}) | {swap[1]}
    return None


def best_connected(
    membership: Membership,
    wanted: frozenset[MemberId] | None,
    *,
    me: MemberId,
    health: Health,
    connectivity: Connectivity,
    relays: Collection[MemberId],
    kept: int = 1,
) -> frozenset[MemberId] | None:
    """Return `wanted`, unless another set of voters survives more failures over the actual paths.

    The other set can be smaller. If two of five members reach the rest only through the leader, five voters do not
    survive the leader's failure, but the three well-connected members do.

    Args:
        membership: the membership in force.
        wanted: the result of `voters_wanted`. None stands for the current voters, here and in the return value.
        me: the leader, which stays a voter.
        health: the health of every member, including the leader.
        connectivity: the links that are not direct.
        relays: the members that are running and can relay traffic, whether or not they are fit to vote.
        kept: `Timing.voters_kept`. The voters are not reduced below this number.
    """
    if connectivity == FULLY_CONNECTED or membership.is_joint or _should_defer_to_player(membership, me, health):
        return wanted
    present, spare = _eligible(membership, me, health)
    available = present | spare
    running = frozenset(available).union(membership.learners.intersection(relays))

    def survived(voters: frozenset[MemberId], links: Connectivity = connectivity) -> int:
        return failures_survived(Membership(voters, witnesses=voters & membership.witnesses), running, links)

    def score(voters: frozenset[MemberId]) -> tuple[int, ...]:
        leaving, *others = _score(voters, available, health)
        return leaving, survived(voters), *others

    usual = wanted or membership.voters
    if survived(usual) == survived(usual, FULLY_CONNECTED):
        return wanted
    learners = _by_preference(spare, present, me, health)
    learners.sort(key=lambda learner: -sum(connectivity.needs_no_member(learner, each) for each in available))
    pool = _by_preference([*(present - {me}), *learners[:LEARNERS_CONSIDERED]], present, me, health)
    sizes = [size for size in range(3, VOTERS_MAX + 1, 2) if size >= min(kept, len(membership.voters))]
    others = [frozenset((me, *chosen)) for size in sizes for chosen in combinations(pool, size - 1)]
    others = [each for each in others if each - membership.witnesses and survived(each) > survived(usual)]
    others.sort(key=lambda voters: len(voters - membership.voters))
    # Of several sets with the same score, `max` returns the first, which is the smallest change.
    best = max([usual, membership.voters, *others], key=score)
    return None if best == membership.voters else best


def overlooks_late_learner(membership: Membership, voters: Collection[MemberId], health: Health) -> bool:
    """Return whether changing to `voters` would shrink the set of voters too early.

    The change is too early if a voter is closing, and a learner that might replace that voter is not ready yet.

    For example, a new leader receives the members' first responses one by one. Suppose that one of three voters is
    closing, and the only learner has not responded yet. Without this check, the leader would shrink the set to two
    voters instead of promoting the learner. A crash of the leader would then leave the cluster without a quorum.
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


def swap_for(learner: MemberId, membership: Membership, *, me: MemberId, health: Health) -> Swap | None:
    """Return the swap that gives `learner` the vote of the least fit voter."""
    voters = _by_preference(membership.voters - {me}, membership.voters, me, health)
    return (voters[-1], learner) if voters else None


def fitter_host(membership: Membership, *, me: MemberId, health: Health, margin: int) -> MemberId | None:
    """Return the fittest voter, if its fitness score exceeds the leader's by at least `margin`."""
    voters = [each for each in _comparable(membership.voters - {me}, health) if not each.is_deprioritized]
    best = max(voters, key=lambda each: each.hint, default=None)
    mine = health[me].hint
    if membership.is_joint or best is None or mine == UNKNOWN_HINT or best.hint < mine + margin:
        return None
    return best.member


def _eligible(membership: Membership, me: MemberId, health: Health) -> tuple[set[MemberId], set[MemberId]]:
    """Return the voters that can stay voters, and the learners that can be promoted."""
    present = {voter for voter in membership.voters if voter == me or not health[voter].is_absent}
    spare = {each for each in membership.learners if health[each].is_steady and not health[each].is_absent}
    return present, spare


def _comparable(members: Iterable[MemberId], health: Health) -> list[MemberHealth]:
    """Return the members that are healthy, could host and have reported their fitness."""
    found = [health[member] for member in sorted(members)]
    return [h for h in found if h.hint != UNKNOWN_HINT and h.is_steady and not h.is_witness and not h.is_absent]


def _should_defer_to_player(membership: Membership, me: MemberId, health: Health) -> bool:
    """Return whether this leader should leave the choice of voters to the next leader.

    A witness does so, because it cannot host and will transfer leadership anyway. The exception is when no voter
    is ready to take over as the host.
    """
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
        # acceptable, but not if one is a witness. The other voter could run alone, yet it would lose its quorum
        # whenever the witness failed.
        len(voters) % 2 == 1 or (len(voters) == 2 and not any(health[voter].is_witness for voter in voters)),
        sum(not health[voter].is_witness for voter in present),
        len(present),
    )
