"""Voter selection: a table of clusters with the expected decisions, and properties that hold for every cluster.

support/cluster_notation.py explains how clusters are written.
"""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from failover.ids import MemberId
from failover.raft.membership import Membership
from failover.raft.policy.ranking import MemberHealth
from failover.raft.policy.voter_selection import VOTERS_MAX, fitness_swap, fitter_host, voters_wanted
from failover.raft.quorum import majority, survivable
from tests.support.tiers import examples
from tests.unit.raft.support.cluster_notation import AS_IT_IS, cluster


def decide(text: str, *, may_swap: bool = False, kept: int = 1) -> str:
    membership, me, seen = cluster(text)
    swap = fitness_swap(membership, me=me, health=seen, margin=48) if may_swap else None
    wanted = voters_wanted(membership, me=me, health=seen, swap=swap, kept=kept)
    return AS_IT_IS if wanted is None else " ".join(sorted(member.decode().upper() for member in wanted))


@pytest.mark.parametrize(
    ("before", "voters"),
    [
        # as many voters as improve fault tolerance, preferably an odd number
        ("A*", AS_IT_IS),
        ("A* b", "A B"),
        ("A* B", AS_IT_IS),
        ("A* B c", "A B C"),
        ("A* b c", "A B C"),
        ("A* B C d", AS_IT_IS),
        ("A* B C D", "A B C"),
        ("A* B C d e", "A B C D E"),
        ("A* B C D E f", AS_IT_IS),
        ("A* B C D E F", "A B C D E"),
        ("A* b c d e f g h i j", "A B C D E"),
        # the fittest members are chosen, but current voters come first
        ("A* b10 c30 d20", "A C D"),
        ("A*1 b10 c10 d10 e20 f20 g20", "A B E F G"),
        ("A*9 B1 c200 d100", "A B C"),
        ("A*1 B10 C30 D20", "A C D"),
        ("A* b!200 c30 d20", "A C D"),
        # only steady members are promoted
        ("A* b?", AS_IT_IS),
        ("A* B c? d", "A B D"),
        ("A* B c- d~", AS_IT_IS),
        ("A* B C? D", "A B D"),
        # a learner replaces a failed voter
        ("A* B C~ d", "A B D"),
        ("A* B~ C d20 e30", "A C E"),
        ("A* B C D~ E f", "A B C E F"),
        ("A* B C D~ E~ f g", "A B C F G"),
        ("A* B C D~ E~ f", "A B C"),
        # a failed voter is demoted without replacement if that improves fault tolerance
        ("A* B C D E~", AS_IT_IS),
        ("A* B C D~ E~", "A B C"),
        ("A* B C D~", "A B C"),
        ("A* B C~", AS_IT_IS),
        ("A* B C~ d?", AS_IT_IS),
        ("A* B~", "A"),  # the lease check will reject this change
        # a returning member is a learner, and is promoted again if that improves fault tolerance
        ("A* B D c", AS_IT_IS),
        ("A* B C d e~", AS_IT_IS),
        # a closing member gives up its vote
        ("A* B-", "A"),
        ("A* B C-", "A B"),
        ("A* B C- d", "A B D"),
        ("A* B- C-", "A"),
        ("A* B- C~", "A"),
        ("A* B C D E-", "A B C"),
        ("A* B C D- E-", "A B C"),
        ("A* B C D E- f", "A B C D F"),
        ("A* B- C~ d", "A D C"),
        ("A*- B C", AS_IT_IS),
        # a witness brings two voters to three or four to five, and yields to a member that can host
        ("A* B w+", "A B W"),
        ("A* w+", AS_IT_IS),
        ("A* W+ b", "A B W"),
        ("A* B W+ c", "A B C"),
        ("A* B C w+", AS_IT_IS),
        ("A* B C d w+", "A B C D W"),
        ("A* B W+~", AS_IT_IS),
        ("A* B- W+", "A"),
        ("A* B~ W+", AS_IT_IS),
        # a player and a witness as the only voters would depend on each other, and the witness cannot host
        ("A* W+", "A"),
        # a witness that leads hands over, or promotes a member that it can hand over to
        ("A*+ B c", AS_IT_IS),
        ("A*+ B~ W+ c", "A C W"),
        ("A*+ B? W+ c", "A B C"),
        ("A*+ B~ W+", AS_IT_IS),
        # a manually enlarged voter set is kept while it improves fault tolerance
        ("A* B C D E F G", AS_IT_IS),
        ("A* B C D E F G~", AS_IT_IS),
        ("A* B C D E F~ G~", "A B C D E"),
    ],
)
def test_voter_selection_makes_the_expected_decision(before, voters):
    assert decide(before) == " ".join(sorted(voters.split()))


@pytest.mark.parametrize(
    ("before", "voters"),
    [
        ("A* B C-", AS_IT_IS),
        ("A* B- C-", AS_IT_IS),
        ("A* B- C~", AS_IT_IS),
        ("A* B C- d", "A B D"),
        ("A* B C- d~", AS_IT_IS),
        ("A* B C D E-", "A B C"),
        ("A* B- C- D E-", "A B D"),
        ("A* B- C- D- E-", "A B C"),
        ("A* B- W+", AS_IT_IS),
        # a cluster that never had three voters shrinks to one, which is as good as two
        ("A* B-", "A"),
    ],
)
def test_three_voters_are_kept_if_voters_kept_is_three(before, voters):
    assert decide(before, kept=3) == voters


@pytest.mark.parametrize(
    ("before", "voters"),
    [
        ("A*9 B100 C50 d98", "A B D"),
        ("A*9 B100 C50 d97", AS_IT_IS),
        ("A*9 B100 C50 d?255 e120", "A B E"),
        ("A*9 B100 C90 d99", AS_IT_IS),
        ("A*1 B100 C100 d99", AS_IT_IS),
        ("A*9 B100 C d200", "A C D"),
        ("A*9 B100 C d", AS_IT_IS),
        ("A*9 B100 C50 d!98", AS_IT_IS),
        ("A*9 B100 C50 d?98", AS_IT_IS),
        ("A*9 B100 C50 d-98", AS_IT_IS),
        ("A*9 B100 C~50 d98", "A B D"),
        ("A*9 B9 w+200", "A B W"),
        ("A*9 B9 C9 w+200", AS_IT_IS),
    ],
)
def test_a_fitness_swap_needs_a_margin_and_two_known_scores(before, voters):
    assert decide(before, may_swap=True) == voters


@pytest.mark.parametrize(
    ("members", "fitter"),
    [
        ("A*100 B164 C50", "b"),
        ("A*100 B163 C50", None),
        ("A*100 B180 C190", "c"),
        ("A*100 B190 C190", "b"),
        ("A* B190 C190", None),
        ("A*100 B~190 C50", None),
        ("A*100 B-190 C50", None),
        ("A*100 B?190 C50", None),
        ("A*100 B!190 C50", None),
        ("A*100 B50 W+190", None),
        ("A*100 B50 C50 d250", None),
    ],
)
def test_only_a_healthy_and_clearly_fitter_voter_justifies_a_host_migration(members, fitter):
    membership, me, seen = cluster(members)
    assert fitter_host(membership, me=me, health=seen, margin=64) == (fitter and fitter.encode())


def test_nothing_is_decided_while_a_change_is_in_progress():
    membership, me, seen = cluster("A* B C~ d")
    joint = membership.enter_joint(frozenset((b"a", b"b", b"d")), frozenset((b"c",)))
    assert voters_wanted(joint, me=me, health=seen) is None


def test_four_players_survive_two_crashes_one_after_the_other():
    for first, second in (("b", "c"), ("b", "d"), ("c", "b"), ("d", "b")):
        members = {"a": "A*", "b": "B", "c": "C", "d": "d"}
        members[first] += "~"
        voters = set((decide(" ".join(members.values())) or "A B C").lower().split())
        alive = voters - {first, second}
        assert len(alive) >= majority(len(voters)), (first, second, voters)


# --- properties of every cluster ---

LETTERS = "abcdefghij"


@st.composite
def clusters(draw, most_voters=5):
    """Generate a cluster with a live quorum, because no decision can be made without one."""
    size = draw(st.integers(1, 10))
    voters = draw(st.integers(1, min(size, most_voters)))
    away_max = voters - majority(voters)
    words = []
    for number, letter in enumerate(LETTERS[:size]):
        if number == 0:
            marks = "*"
        elif number < voters:
            marks = draw(st.sampled_from(["", "", "", "?", "!", "~", "-"]))
            if "~" in marks:
                marks, away_max = (marks, away_max - 1) if away_max else ("", 0)
        else:
            marks = draw(st.sampled_from(["", "", "?", "!", "~", "-", "~-"]))
        hint = draw(st.sampled_from([0, 1, 50, 100, 150, 200, 255]))
        words.append((letter.upper() if number < voters else letter) + marks + str(hint))
    if draw(st.booleans()):
        last = words.pop() if size > 1 else None
        words += [] if last is None else [re.sub(r"(\w)(\D*)", r"\1\2+", last, count=1)]
    return " ".join(words)


def after(membership: Membership, voters: frozenset[MemberId]) -> Membership:
    return Membership(voters, learners=membership.members - voters)


def here(membership: Membership, me: MemberId, seen: dict[MemberId, MemberHealth]) -> set[MemberId]:
    there = {m for m in membership.members if not (seen[m].has_failed or seen[m].is_leaving)}
    return {m for m in there if m in membership.voters or seen[m].is_steady} | {me}


@given(clusters(), st.booleans())
@settings(max_examples=examples(600))
def test_no_decision_reduces_fault_tolerance(text, may_swap):
    membership, me, seen = cluster(text)
    swap = fitness_swap(membership, me=me, health=seen, margin=48) if may_swap else None
    wanted = voters_wanted(membership, me=me, health=seen, swap=swap)
    if wanted is not None:
        there = here(membership, me, seen)
        assert survivable(wanted, there) >= survivable(membership.voters, there)


@given(clusters(most_voters=9))
@settings(max_examples=examples(600))
def test_no_member_is_removed_and_the_leader_stays_a_voter(text):
    membership, me, seen = cluster(text)
    wanted = voters_wanted(membership, me=me, health=seen)
    if wanted is not None:
        assert me in wanted
        assert wanted <= membership.members
        assert any(not seen[voter].is_witness for voter in wanted)
        assert len(wanted) <= max(VOTERS_MAX, len(membership.voters))
        assert not any(seen[voter].is_leaving for voter in wanted - {me})


@given(clusters(most_voters=9), st.booleans())
@settings(max_examples=examples(600))
def test_repeated_decisions_reach_a_fixed_point(text, may_swap):
    membership, me, seen = cluster(text)
    decided = []
    while True:
        swap = fitness_swap(membership, me=me, health=seen, margin=48) if may_swap else None
        wanted = voters_wanted(membership, me=me, health=seen, swap=swap)
        if wanted is None:
            break
        assert wanted not in (membership.voters, *decided), "voter selection is cycling"
        decided.append(wanted)
        membership = after(membership, wanted)
        assert len(decided) <= 10
    assert voters_wanted(membership, me=me, health=seen) is None


@given(clusters())
@settings(max_examples=examples(300))
def test_a_structural_change_takes_one_decision(text):
    membership, me, seen = cluster(text)
    wanted = voters_wanted(membership, me=me, health=seen)
    if wanted is not None:
        assert voters_wanted(after(membership, wanted), me=me, health=seen) is None


@given(clusters(), st.permutations(range(10)))
def test_the_decision_does_not_depend_on_member_order(text, order):
    membership, me, seen = cluster(text)
    shuffled = dict(sorted(seen.items(), key=lambda item: order[item[0][0] - 97]))
    assert voters_wanted(membership, me=me, health=shuffled) == voters_wanted(membership, me=me, health=seen)
