"""How many failures a set of voters survives over the actual paths, and the voters that are selected as a result.

Clusters are written as in support/cluster_notation.py, and a link as the letters of its two ends.
"""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.ids import MemberId
from failover.raft.connectivity import FULLY_CONNECTED, Connectivity, failures_survived
from failover.raft.membership import Membership
from failover.raft.policy.voter_selection import best_connected, fitness_swap, voters_wanted
from tests.unit.raft.support.cluster_notation import AS_IT_IS, cluster


def links(text):
    return frozenset(frozenset(MemberId(letter.encode()) for letter in word) for word in text.split())


def running(health):
    return frozenset(member for member, each in health.items() if not each.is_absent)


def advise(membership, me, health, connectivity, kept=1):
    swap = fitness_swap(membership, me=me, health=health, margin=48)
    wanted = voters_wanted(membership, me=me, health=health, swap=swap, kept=kept)
    return best_connected(
        membership, wanted, me=me, health=health, connectivity=connectivity, relays=running(health), kept=kept
    )


@pytest.mark.parametrize(
    ("members", "paths", "survived"),
    [
        ("A* B C", {}, 1),
        ("A* B C D E", {}, 2),
        ("A* B~ C~", {}, -1),
        ("A* B C", {"via_member": "bc"}, 0),
        ("A* B C", {"via_member": "ab"}, 0),  # the only relay is a follower
        ("A* B C", {"via_server": "ab ac bc"}, 1),
        ("A* B C d", {"via_member": "bc"}, 1),  # the learner can take over as the relay
        ("A* B C d~", {"via_member": "bc"}, 0),
        ("A* B C d", {"via_member": "bc", "via_server": "cd"}, 0),  # a member relays only over direct paths
        ("A* B C d", {"via_member": "ab ac bc"}, 0),  # the only relay is a learner
        ("A* B C d e", {"via_member": "ab ac bc"}, 1),
        ("A* B C d", {"broken": "bc"}, 0),
        ("A* B C", {"broken": "ab ac bc"}, -1),
        ("A* B C D E", {"via_member": "be ce de"}, 1),
        ("A* B C D E", {"via_member": "bd cd be ce de"}, 0),
        ("A* B C+", {}, 1),
        ("A* B+ C+", {}, 0),  # witnesses cannot host
    ],
)
def test_failures_survived(members, paths, survived):
    membership, _, health = cluster(members)
    witnesses = frozenset(member for member, each in health.items() if each.is_witness)
    membership = Membership(membership.voters, learners=membership.learners, witnesses=witnesses)
    connectivity = Connectivity(**{kind: links(text) for kind, text in paths.items()})
    assert failures_survived(membership, running(health), connectivity) == survived


@pytest.mark.parametrize(
    ("members", "via_member", "voters"),
    [
        ("A* B C d", "bc cd", "A B D"),  # C reaches only the leader
        ("A* B c d", "bc cd", "A B D"),
        ("A* B C d?", "bc cd", AS_IT_IS),  # the replacement is not ready
        ("A* B C d", "bc", AS_IT_IS),  # the learner can relay
        ("A* B C", "bc", AS_IT_IS),
        ("A* B C d", "bc bd cd", AS_IT_IS),  # no choice helps
        ("A* B C d", "ac ad", "A C D"),  # the leader reaches only B, so the failure of B must cost no other vote
        ("A* B C D E", "bd cd be ce de", "A B C"),  # three voters survive a failure, but five do not
        ("A* B C d e", "bd cd be ce de", AS_IT_IS),
        ("A* b c D E", "bd cd be ce de", "A B C"),
        ("A* B C d e", "be ce de", "A B C D E"),  # five are no worse than three
        ("A* B C D E f", "be ce de ef", "A B C D F"),
        ("A* B C~ d200 e100", "bd de", "A B E"),
        ("A* B C- d200 e100", "bd de", "A B E"),
        ("A* B C- d", "bd", "A B D"),  # a poorly connected voter is better than a closing one
        ("A*100 B100 C10 d200", "bd cd", AS_IT_IS),  # connectivity outranks fitness
    ],
)
def test_voters_follow_connectivity(members, via_member, voters):
    advice = advise(*cluster(members), Connectivity(via_member=links(via_member)))
    assert " ".join(sorted(member.decode().upper() for member in advice or ())) == voters


def test_the_voters_are_not_reduced_below_voters_kept():
    assert advise(*cluster("A* B C D E"), Connectivity(via_member=links("bd cd be ce de")), kept=5) is None


@st.composite
def networks(draw):
    """Draw a cluster of healthy members, and the state of each link."""
    letters = "abcdefg"[: draw(st.integers(3, 7))]
    words = ["A*", *(draw(st.sampled_from([letter, letter.upper()])) for letter in letters[1:])]
    kinds = st.sampled_from(["direct", "via_member", "via_member", "via_server", "broken"])
    states = {"".join(pair): draw(kinds) for pair in combinations(letters, 2)}
    paths = {
        kind: links(" ".join(pair for pair, state in states.items() if state == kind))
        for kind in ("via_server", "via_member", "broken")
    }
    return *cluster(" ".join(words)), Connectivity(**paths)


@given(networks())
def test_failures_survived_agrees_with_trying_every_combination_of_failures(network):
    membership, _, health, connectivity = network
    members, is_direct = running(health), connectivity.is_direct

    def reaches(one, other, alive):
        has_relay = any(is_direct(one, each) and is_direct(each, other) for each in alive - {one, other})
        return connectivity.needs_no_member(one, other) or ({one, other} in connectivity.via_member and has_relay)

    def has_host(alive):
        hosts = membership.voters & alive
        return any(membership.has_quorum([m for m in alive if reaches(host, m, alive)]) for host in hosts)

    fatal = next(
        count
        for count in range(len(members) + 1)
        if not all(has_host(members - set(failed)) for failed in combinations(members, count))
    )
    assert failures_survived(membership, members, connectivity) == fatal - 1


@given(networks())
def test_the_voters_settle_and_survive_a_failure_if_any_three_with_the_leader_would(network):
    membership, me, health, connectivity = network
    members = running(health)
    for _ in range(5):
        if (voters := advise(membership, me, health, connectivity)) is None:
            break
        before = failures_survived(membership, members, connectivity)
        membership = Membership(voters, learners=members - voters)
        assert me in voters
        assert failures_survived(membership, members, connectivity) >= before
    else:
        pytest.fail("the voters keep changing")
    triples = [Membership(frozenset((me, *pair))) for pair in combinations(members - {me}, 2)]
    possible = max(failures_survived(each, members, connectivity) for each in triples)
    assert failures_survived(membership, members, connectivity) >= possible


@given(networks())
def test_the_relay_server_is_as_good_as_a_fully_connected_network(network):
    membership, me, health, connectivity = network
    served = Connectivity(via_server=connectivity.via_server | connectivity.via_member)
    usual = voters_wanted(membership, me=me, health=health)
    assert advise(membership, me, health, served) == advise(membership, me, health, FULLY_CONNECTED) == usual
