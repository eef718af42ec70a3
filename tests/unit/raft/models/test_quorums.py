"""Exhaustive tests that the quorums of consecutive memberships always intersect.

They cover every size of the old and new voter sets up to five, and every overlap between the two. The voters'
identities do not matter, so one example of each shape is enough.
"""

from collections.abc import Iterator
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.ids import MemberId
from failover.raft import quorum
from failover.raft.membership import Membership

SIZES = range(1, 6)
SHAPES = [(old, new, shared) for old in SIZES for new in SIZES for shared in range(min(old, new) + 1)]


def people(numbers: range) -> frozenset[MemberId]:
    return frozenset(MemberId(bytes([number])) for number in numbers)


def all_sets(of: frozenset[MemberId]) -> Iterator[frozenset[MemberId]]:
    ordered = sorted(of)
    return (frozenset(chosen) for count in range(len(ordered) + 1) for chosen in combinations(ordered, count))


def can_decide_apart(one: Membership, other: Membership) -> bool:
    """Return whether some quorum of `one` is disjoint from some quorum of `other`."""
    everybody = one.all_voters | other.all_voters
    return any(one.has_quorum(side) and other.has_quorum(everybody - side) for side in all_sets(everybody))


@pytest.mark.parametrize(("old", "new", "shared"), SHAPES)
def test_quorums_of_consecutive_memberships_intersect(old, new, shared):
    """Raft, 6: checks old against joint, joint against new, and each against itself.

    Related bugs: etcd-io/etcd#11284, discussion #7625.
    """
    before = Membership(people(range(old)))
    during = before.enter_joint(people(range(old - shared, old - shared + new)), ())
    after = during.leave_joint()
    for one, other in ((before, before), (before, during), (during, during), (during, after), (after, after)):
        assert not can_decide_apart(one, other)


def test_old_and_new_quorums_can_be_disjoint_without_a_joint_membership():
    """Shows that the previous test can fail if the joint step is skipped (Raft, figure 10).

    Related bug: Ongaro's 2015 post to raft-dev.
    """
    three, five = Membership(people(range(3))), Membership(people(range(5)))
    assert can_decide_apart(three, five)
    assert not can_decide_apart(three, Membership(people(range(4)))), "one at a time is the other remedy"


@pytest.mark.parametrize("size", SIZES)
def test_learners_and_witnesses_do_not_change_quorum_rules(size):
    """A learner never counts toward a quorum, and a witness counts like any other voter."""
    plain = Membership(people(range(size)))
    learning = Membership(plain.voters, learners=people(range(size, 8)))
    witnessed = Membership(plain.voters, witnesses=people(range(1, size)))
    for chosen in all_sets(people(range(8))):
        assert plain.has_quorum(chosen) == learning.has_quorum(chosen) == witnessed.has_quorum(chosen)


voters = st.sets(st.integers(0, 9), min_size=1, max_size=5)


@given(voters, voters, st.lists(st.integers(0, 20), min_size=10, max_size=10))
def test_a_joint_quorum_value_is_reached_by_a_majority_of_both_voter_sets(old, new, values):
    """The quorum value, an index or a time, is the largest one that a majority of each voter set has reached.

    Related bug: databendlabs/openraft#1802.
    """
    old_ids, new_ids = (frozenset(MemberId(bytes([n])) for n in numbers) for numbers in (old, new))
    during = Membership(old_ids).enter_joint(new_ids, ())
    by_member = {MemberId(bytes([n])): value for n, value in enumerate(values)}

    def held(value: int, half: set[int]) -> bool:
        return 2 * sum(values[n] >= value for n in half) > len(half)

    agreed = during.quorum_value(by_member.__getitem__)
    assert held(agreed, old) and held(agreed, new)
    assert not (held(agreed + 1, old) and held(agreed + 1, new))
    assert agreed == min(Membership(half).quorum_value(by_member.__getitem__) for half in (old_ids, new_ids))


@given(voters, st.sets(st.integers(0, 9)))
def test_rejections_end_an_election_exactly_when_a_quorum_becomes_impossible(electorate, refusing):
    """The reference is a direct count: more than half of the voters must still be able to grant their vote."""
    members, against = (frozenset(MemberId(bytes([n])) for n in numbers) for numbers in (electorate, refusing))
    hopeful = 2 * len(electorate - refusing) > len(electorate)
    assert Membership(members).can_reach_quorum(against) == hopeful
    assert quorum.is_majority(members, members - against) == hopeful
