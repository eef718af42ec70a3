"""Membership changes in the Raft core (Raft, 6). A "symptom" cites a bug in another Raft implementation."""

import pytest

from failover.ids import LogIndex, MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    VoteResponse,
)
from tests.unit.raft.support.harness import FAR, THREE, A, B, Bench, C, D, E, append, entry, log_of, pre_vote, vote

WITH_D = Membership(THREE.voters, learners=frozenset((D,)))


def change(bench: Bench, voters, learners=()):
    made = bench.core.change_membership(voters, learners, b"why", bench.now)
    bench.round()
    return made


def answer(bench: Bench, *followers) -> Bench:
    bench.answer_appends(*followers)
    return bench


def memberships(bench: Bench) -> list[Membership]:
    log = bench.core.log
    return [e.membership for e in log.between(log.base_index, log.last_index) if e.membership]


def test_a_membership_takes_effect_as_soon_as_it_is_appended():
    """Raft, 6; symptoms: etcd-io/etcd#7280, #11284, #12359 (membership applied at commit)."""
    follower = Bench(B).oversleep(FAR)
    two = Membership(frozenset((A, B)))
    message = AppendEntries(Term(2), LogIndex(1), Term(1), (entry(2, 2, membership=two),), LogIndex(0))
    assert follower.get(A, message).core.log.membership == two
    assert follower.core.commit_index < 2


def test_a_truncated_membership_is_rolled_back():
    """Raft, 6; symptom: canonical/raft#250, #323."""
    follower = Bench(B).oversleep(FAR)
    two = Membership(frozenset((A, B)))
    follower.get(A, AppendEntries(Term(2), LogIndex(1), Term(1), (entry(2, 2, membership=two),), LogIndex(0)))
    follower.get(C, append(3, (1, 1), 3))
    assert follower.core.log.membership == THREE


def test_no_membership_change_starts_before_the_leaders_no_op_is_committed():
    """Symptom: the single-server bug (Ongaro, raft-dev, 2015).

    Compare Raft, 6.
    """
    member = Bench(A).oversleep(FAR).get(B, append(2, (1, 1), 2, commit=2))
    assert member.core.commit_index == 2, "the membership is committed, by another leader"
    leader = member.win().answer_heartbeats(B, C)
    assert change(leader, (A, B)) is None
    assert change(answer(leader, B, C), (A, B)) is not None


def test_a_change_stays_joint_until_the_new_voters_cover_a_reserved_lease():
    leader = Bench(A, ceiling=1.0).lead()
    leader.at(leader.now + 0.03).answer_heartbeats(C)  # C's promise now ends later than B's
    leader.core.reserve_lease(leader.now)
    assert change(leader, (A, B)) is not None
    assert answer(leader, B, C).core.log.membership.is_joint
    assert not leader.answer_heartbeats(B).core.log.membership.is_joint


def test_a_member_that_discarded_its_log_takes_no_part_in_elections_until_it_has_its_new_admission():
    """Symptom: a wiped node that rejoins with its old ID causes split brain (Vanlightly/raft-tlaplus)."""
    member = Bench(B)
    member.core._state.votes_from_index = 3
    assert not member.at(FAR).take(PreVoteRequest)
    assert not member.get(C, pre_vote(2)).last(PreVoteResponse).granted
    assert not member.get(C, vote(2)).last(VoteResponse).granted
    assert member.core.recovery_blocker(member.now) == "it has not received the state yet"
    member.get(A, append(2, (1, 1), 2, 2))
    assert member.oversleep(2 * FAR).get(C, vote(3)).last(VoteResponse).granted


def test_only_one_membership_change_runs_at_a_time():
    """Symptoms: valid changes rejected and invalid ones accepted (etcd-io/raft#80).

    Raft, 6.
    """
    leader = Bench(A).lead()
    assert change(leader, (A, B)) is not None
    assert change(leader, (A, C)) is None and change(leader, (A, B, C), (D,)) is None
    answer(answer(leader, B, C), B, C)
    assert not leader.core.log.membership.is_joint
    assert change(leader, (A, B), (D,)) is not None


def test_the_leader_leaves_a_joint_membership_automatically_and_only_once():
    """Symptom: the entry that leaves the joint membership is proposed several times (etcd-io/raft bd3c759).

    Raft, 6.
    """
    leader = Bench(A).lead()
    change(leader, (A, B))
    leader.propose()
    answer(leader, B, C)
    leader.tick().tick()
    assert [m.is_joint for m in memberships(leader)] == [False, True, False]


def test_a_joint_entry_needs_a_majority_of_both_voter_sets():
    """Symptoms: openraft 6c0ccaf3, beb0302b; databendlabs/openraft#1802.

    Raft, 6.
    """
    leader = Bench(A, log=log_of(1, membership=Membership(frozenset((A, B)), learners=frozenset((C, D))))).lead(
        (B,)
    )
    for learner in (C, D):
        leader.at(leader.now + 0.001)
        leader.get(learner, HeartbeatResponse(leader.core.term, 1, 0.075, LogIndex(2)))
    made = change(leader, (A, C, D))
    assert made is not None
    leader.get(C, AppendResponse(leader.core.term, True, made.index))
    assert leader.core.commit_index < made.index, "the outgoing voters have no majority without B"
    leader.get(B, AppendResponse(leader.core.term, True, made.index))
    assert leader.core.commit_index >= made.index


def test_a_change_that_would_invalidate_the_lease_is_rejected():
    """Compare dissertation, 4.3."""
    leader = Bench(A).lead((B,))
    assert change(leader, (A, C)) is None, "C has promised nothing"


def test_a_leader_does_not_remove_itself():
    """The leader hands over first. Symptoms: etcd-io/raft#79, #83; etcd-io/etcd#10563.

    Compare dissertation, 4.2.2.
    """
    assert change(Bench(A).lead(), (B, C)) is None


def test_shrinking_to_one_voter_commits():
    """Symptom: a hang because the commit index is not rechecked when the quorum shrinks (etcd-io/etcd#4246,
    NuRaft#488, raft-rs#363).
    """
    leader = Bench(A).lead()
    change(leader, (A,))
    answer(leader, B, C)
    assert leader.core.log.membership == Membership(frozenset((A,)))
    proposed = leader.propose()
    assert proposed is not None and leader.core.commit_index == proposed.index


def test_a_learner_does_not_count_toward_commits_and_is_promoted_when_caught_up():
    """Symptoms: openraft a10d9906; a member added before it exists freezes commits (EastGuard#150).

    Dissertation, 4.2.1.
    """
    leader = Bench(A, log=log_of(1, membership=Membership(frozenset((A, B)), learners=frozenset((D,))))).lead((B,))
    proposed = leader.propose()
    leader.get(D, AppendResponse(leader.core.term, True, LogIndex(1)))
    assert leader.core.commit_index < proposed.index
    answer(leader, B).get(D, AppendResponse(leader.core.term, True, proposed.index))
    leader.keep_lease(0.4, B, D)
    assert D not in leader.core.log.membership.all_voters, "it may be gone again at once"
    leader.keep_lease(0.4, B, D)
    assert D in leader.core.log.membership.all_voters


def test_an_unresponsive_joiner_is_not_promoted():
    """Dissertation, 4.2.1."""
    leader = Bench(A, log=log_of(1, membership=WITH_D)).lead()
    leader.keep_lease(0.5, B, C)
    assert D not in leader.core.log.membership.all_voters


def test_replication_progress_survives_a_membership_change():
    """Symptoms: progress reset when a learner is promoted (openraft#584); NuRaft#473."""
    leader = Bench(A).lead()
    before = leader.core._leader_role.replication.progress[B]
    change(leader, (A, B))
    assert leader.core._leader_role.replication.progress[B] is before
    answer(answer(leader, B, C), B, C)
    assert set(leader.core._leader_role.replication.progress) == {B}


def test_a_response_from_a_removed_member_is_ignored():
    """Symptom: a response was still in flight when its sender was removed (etcd-io/raft#79)."""
    leader = Bench(A).lead()
    change(leader, (A, B))
    answer(answer(leader, B, C), B)
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(99)))
    assert leader.core.commit_index <= leader.core.log.last_index


def test_a_new_member_does_not_cost_the_leader_its_lease():
    """Symptom: a spurious step-down when a member is added (etcd-io/raft a3afec7)."""
    leader = Bench(A).lead()
    newcomers = (D, E, MemberId(b"f"), MemberId(b"g"))
    assert change(leader, (A, B, C), newcomers) is not None, "of seven, three would be no majority"
    assert not leader.keep_lease(0.5, B, C).stops


def test_only_the_leader_can_change_the_membership():
    assert Bench(B).core.change_membership(frozenset((A, B)), frozenset(), b"", 0.0) is None


def test_a_member_that_knows_of_its_removal_never_campaigns():
    """Symptom: a removed member disrupts (hashicorp/raft#477)."""
    removed = Bench(C).oversleep(FAR)
    two = Membership(frozenset((A, B)))
    removed.get(A, AppendEntries(Term(2), LogIndex(1), Term(1), (entry(2, 2, membership=two),), LogIndex(2)))
    removed.sent.clear()
    assert not removed.at(FAR + 10).take(PreVoteRequest)


def test_a_restarted_member_derives_its_role_from_its_log():
    """Symptoms: openraft 39690593; dragonboat#204, #94.

    Related bugs: bakwc/PySyncObj#133; etcd-io/etcd#19557, #20793.
    """
    promoted = WITH_D.enter_joint((A, B, C, D), ()).leave_joint()
    member = Bench(D, log=[*log_of(1, membership=WITH_D), entry(2, 1, membership=promoted)]).at(FAR)
    assert member.take(PreVoteRequest)


def test_demoted_voters_become_learners_when_the_joint_membership_ends():
    """Scenario: demote and promote (etcd's confchange tests)."""
    leader = Bench(A).lead()
    leader.core._leader_role.replication.progress[C].is_leaving = True
    change(leader, (A, B), (C,))
    assert C in leader.core.log.membership.learners_next
    answer(leader, B, C)
    assert leader.core.log.membership.learners == {C}


@pytest.mark.parametrize(
    ("membership", "reason"),
    [
        (Membership(frozenset((A, B, C))), ""),
        (Membership(frozenset((B, C)), outgoing=frozenset((A, B, C))), "its membership is ending"),
        (Membership(frozenset((A, B, C)), witnesses=frozenset((A,))), "a witness has no application"),
    ],
)
def test_neither_a_departing_member_nor_a_witness_may_continue_alone(membership, reason):
    member = Bench(A, log=log_of(1, membership=membership)).at(FAR)
    assert member.core.recovery_blocker(member.now) == reason
