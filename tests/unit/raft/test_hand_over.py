"""Leadership transfer (dissertation, 3.10), and the effects that start and stop a host session.

A "symptom" cites a bug in another Raft implementation.
"""

from dataclasses import replace

import pytest

from failover.ids import LogIndex, Term
from failover.raft.effects import StopReason
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Entry,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    InstallSnapshot,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    VoteRequest,
    VoteResponse,
)
from failover.raft.policy.backoff import DiskTimeout
from failover.raft.status import Role
from tests.unit.raft.support.harness import (
    FAR,
    THREE,
    TIMING,
    A,
    B,
    Bench,
    C,
    D,
    E,
    append,
    beat,
    log_of,
    meta,
    pre_vote,
    vote,
)

RELEASE = Release(A, Term(2))


def host(**options) -> Bench:
    bench = Bench(A, **options).lead()
    bench.sent.clear()
    return bench


def hand_over(bench: Bench, target) -> bool:
    begun = bench.core.hand_over(target, bench.now)
    bench.round()
    return begun


def test_an_up_to_date_target_is_asked_to_campaign_as_soon_as_the_host_stops():
    leader = host()
    assert hand_over(leader, B)
    assert leader.stops == [StopReason.HANDED_OVER]
    assert leader.last(HandOver, B) == HandOver(Term(2), RELEASE)


def test_the_release_waits_until_the_server_function_has_stopped():
    leader = host()
    leader.host_is_slow = True
    hand_over(leader, B)
    assert leader.stops and not leader.take(HandOver)
    leader.core.on_host_stopped(leader.now)
    assert leader.round().take(HandOver, B)


def test_the_release_waits_no_longer_than_the_old_lease():
    leader = host()
    leader.host_is_slow = True
    ends = leader.core.lease_until
    hand_over(leader, B)
    leader.keep_lease(ends - leader.now - 0.001, B, C)
    assert not leader.take(HandOver)
    leader.keep_lease(0.03, B, C)
    assert leader.take(HandOver, B)


def test_nothing_is_proposed_while_handing_over():
    """Symptom: writes during the transfer make the target lose (hashicorp/raft#581).

    Dissertation, 3.10.
    """
    leader = host()
    hand_over(leader, B)
    assert leader.propose() is None


def test_the_host_keeps_running_while_a_slow_target_catches_up():
    """Dissertation, 3.10."""
    leader = host()
    for _ in range(100):
        leader.propose()
    leader.answer_appends(C)
    assert hand_over(leader, B) and not leader.stops
    assert leader.propose() is not None, "nothing has stopped yet"
    leader.answer_appends(B)
    assert leader.stops == [StopReason.HANDED_OVER] and leader.take(HandOver, B)


def test_the_transfer_is_aborted_and_hosting_continues_if_the_target_never_catches_up():
    """Symptoms: the transfer flag is never cleared (hashicorp/raft#493); writes stay paused (NuRaft#659).

    Compare dissertation, 3.10. Related bugs: hashicorp/raft#581; NuRaft#357.
    """
    leader = host()
    for _ in range(100):
        leader.propose()
    leader.answer_appends(C)
    hand_over(leader, B)
    leader.keep_lease(1.1, B, C)
    assert leader.core._leader_role.transfer is None
    assert not leader.stops and leader.propose() is not None


@pytest.mark.parametrize("target", [A, D, E])
def test_the_target_cannot_be_the_leader_a_learner_or_a_non_member(target):
    """Symptoms: leadership goes to a learner (etcd-io/raft db54973, raft-rs#165) or a removed member
    (hashicorp#816fc51).
    """
    membership = Membership(frozenset((A, B, C)), learners=frozenset((D,)))
    leader = host(log=log_of(1, membership=membership))
    leader.get(D, HeartbeatResponse(Term(2), 1, 0.075, LogIndex(1)))  # D is alive but far behind
    assert not hand_over(leader, target)
    assert not leader.stops and leader.core._leader_role.transfer is None


def test_an_unresponsive_member_cannot_be_the_target():
    leader = Bench(A).lead((B,))
    assert not hand_over(leader, C)


def test_a_follower_cannot_hand_over():
    assert not hand_over(Bench(B).at(FAR).get(A, beat(2)), A)


def test_a_hand_over_to_another_member_is_rejected_while_one_is_in_progress():
    leader = host()
    for _ in range(100):
        leader.propose()
    assert hand_over(leader, B)
    assert hand_over(leader, B) and hand_over(leader, None)
    assert not hand_over(leader, C)


def test_a_pending_transfer_does_not_outlive_its_term():
    """Symptoms: writes are still rejected much later (hashicorp/raft#696, redpanda#24404); NuRaft#357."""
    leader = host()
    leader.host_is_slow = True
    hand_over(leader, B)
    leader.core.on_host_stopped(leader.now)
    leader.host_is_slow = False
    leader.round().get(B, vote(3, (9, 9), RELEASE))
    assert leader.core.role is Role.FOLLOWER
    leader.hosted.clear()
    leader.at(leader.now + 1).sent.clear()
    leader.win().answer_heartbeats(B, C).answer_appends(B, C)
    assert leader.hosted and leader.propose() is not None


def test_a_higher_term_ends_a_transfer_in_progress():
    leader = host()
    hand_over(leader, B)
    leader.sent.clear()
    leader.get(C, beat(9))
    leader.at(leader.now + 0.05)
    assert not leader.take(HandOver) and leader.stops == [StopReason.HANDED_OVER]


def test_the_hand_over_message_is_retransmitted_until_the_target_campaigns():
    """The first message may be lost."""
    leader = host()
    hand_over(leader, B)
    leader.sent.clear()
    assert len(leader.at(leader.now + 0.03).take(HandOver, B)) >= 3


def test_an_election_is_possible_if_the_target_crashes_after_the_host_stopped():
    """Symptoms: stale reads and no recovery, because heartbeats continue after the target has crashed
    (openraft#1747).
    """
    leader = host()
    hand_over(leader, B)
    leader.sent.clear()
    began = leader.now
    leader.at(began + 0.14)
    assert not leader.take(Heartbeat), "no new promises for a leader that will not host again"
    leader.at(began + 0.2)
    assert leader.core.role is not Role.LEADER
    assert len(leader.hosted) == 1, "a term has at most one host session"


def test_the_host_that_handed_over_may_become_host_again():
    member = Bench(A).oversleep(FAR).get(B, append(5, (1, 1), 5, commit=2))
    member.oversleep(member.now + 0.01).get(B, HandOver(Term(5), Release(B, Term(5))))
    assert member.core.role is Role.CANDIDATE
    member.get(C, VoteResponse(Term(6), Term(6), True))
    member.answer_heartbeats(B, C).answer_appends(B, C)
    assert member.hosted == [6]


def test_the_target_campaigns_at_once_with_the_release_and_without_a_pre_vote():
    """Symptom: the transfer never works with pre-vote on (lni/dragonboat#223).

    Dissertation, 3.10.
    """
    target = Bench(B).oversleep(FAR).get(A, append(2, (1, 1), 2), beat(2))
    target.sent.clear()
    target.get(A, HandOver(Term(2), RELEASE))
    assert not any(isinstance(m, PreVoteRequest) for _, m in target.sent)
    assert {m.release for m in target.take(VoteRequest)} == {RELEASE}


def test_the_release_in_the_vote_request_lifts_the_voters_promise():
    """Symptom: the target can never win, because heartbeats have renewed the leases (openraft 4490c678).

    Dissertation, 4.2.3.
    """
    voter = Bench(C).oversleep(FAR).get(A, beat(2))
    assert not voter.get(B, vote(3)).last(VoteResponse).granted
    assert voter.get(B, vote(3, (9, 9), RELEASE)).last(VoteResponse).granted


def test_a_released_promise_does_not_block_the_next_hand_over():
    """B takes over from A and immediately hands over again. The release voids the promise to A for all later
    requests.
    """
    voter = Bench(C).oversleep(FAR).get(A, beat(2)).get(B, vote(3, (9, 9), RELEASE)).get(B, beat(3))
    assert not voter.get(A, vote(4)).last(VoteResponse).granted
    assert voter.get(A, vote(4, (9, 9), Release(B, Term(3)))).last(VoteResponse).granted


def test_the_target_of_a_hand_over_can_hand_over_again_at_once():
    target = Bench(B).oversleep(FAR).get(A, beat(2), HandOver(Term(2), RELEASE))
    target.get(C, VoteResponse(Term(3), Term(3), True))
    assert target.core.role is Role.LEADER
    target.answer_heartbeats(A, C).answer_appends(A, C)
    assert hand_over(target, C)
    assert target.get(C, vote(4, (9, 9), Release(B, Term(3)))).last(VoteResponse).granted


def test_a_release_from_an_earlier_term_has_no_effect():
    voter = Bench(C).oversleep(FAR).get(A, beat(2))
    assert not voter.get(B, vote(3, (9, 9), Release(A, Term(1)))).last(VoteResponse).granted


def test_a_hand_over_of_an_old_term_is_ignored():
    """Symptom: a removed member wins through a late TimeoutNow (etcd-io/raft 816fc51)."""
    target = Bench(B, term=4).oversleep(FAR).get(A, HandOver(Term(2), RELEASE))
    assert target.core.role is Role.FOLLOWER and target.core.term == 4


def test_a_hand_over_with_another_members_release_is_ignored():
    target = Bench(B).oversleep(FAR).get(A, beat(2)).get(C, HandOver(Term(2), RELEASE))
    assert target.core.role is Role.FOLLOWER


def test_a_learner_or_removed_member_ignores_a_hand_over():
    """Symptom: etcd-io/raft 816fc51, cockroachdb#8535."""
    membership = Membership(frozenset((A, C)), learners=frozenset((B,)))
    target = Bench(B, log=log_of(1, membership=membership)).oversleep(FAR).get(A, beat(2))
    assert target.get(A, HandOver(Term(2), RELEASE)).core.role is Role.FOLLOWER


def test_a_duplicate_hand_over_to_a_candidate_or_leader_changes_nothing():
    """Symptom: a transfer to a candidate blocks for ever (hashicorp/raft#413)."""
    target = Bench(B).oversleep(FAR).get(A, append(2, (1, 1), 2), beat(2)).get(A, HandOver(Term(2), RELEASE))
    term = target.core.term
    target.get(A, HandOver(Term(2), RELEASE))
    assert (target.core.role, target.core.term) == (Role.CANDIDATE, term)


def test_the_old_leaders_late_appends_do_not_end_the_targets_candidacy():
    """Symptom: hashicorp/raft#487.

    Related bug: hashicorp/raft#581.
    """
    target = Bench(B).oversleep(FAR).get(A, append(2, (1, 1), 2), beat(2)).get(A, HandOver(Term(2), RELEASE))
    target.get(A, append(2, (2, 2), commit=2), beat(2, 9))
    assert target.core.role is Role.CANDIDATE


def test_the_released_leader_grants_its_target_the_vote():
    leader = host()
    hand_over(leader, B)
    assert leader.get(B, vote(3, (9, 9), RELEASE)).last(VoteResponse).granted


def test_a_leader_grants_no_votes_before_it_releases_its_lease():
    leader = host()
    leader.host_is_slow = True
    hand_over(leader, B)
    leader.sent.clear()
    assert not leader.get(B, vote(3, (9, 9), RELEASE)).last(VoteResponse).granted
    assert not leader.get(C, pre_vote(3)).last(PreVoteResponse).granted


def test_no_read_is_answered_after_the_release():
    """Symptom: stale lease read during a transfer (openraft#1747).

    Dissertation, 6.4.1.
    """
    leader = host()
    hand_over(leader, B)
    assert leader.core.read_index(leader.now) is None


def test_a_leader_with_a_stalled_disk_hands_over_to_a_member_that_is_further_ahead():
    """Symptom: a leader stuck in fdatasync keeps leading (etcd-io/etcd#15247)."""
    leader = host()
    leader.disk_is_slow = True
    leader.propose()
    leader.answer_appends(B, C)
    leader.keep_lease(1.99, B, C)
    assert not leader.stops
    leader.keep_lease(0.06, B, C)
    assert leader.stops == [StopReason.HANDED_OVER] and leader.take(HandOver)


def test_a_leader_with_a_stalled_disk_stays_if_the_others_are_not_a_quorum():
    """The others could neither elect nor commit without this disk, so stepping down would leave no host."""
    two = Membership(frozenset((A, B)))
    leader = Bench(A, log=log_of(1, membership=two)).lead((B,))
    leader.disk_is_slow = True
    leader.propose()
    leader.answer_appends(B).keep_lease(4.0, B)
    assert not leader.stops


def test_a_leader_with_a_stalled_disk_stays_if_too_few_others_are_reachable():
    leader = host()
    leader.keep_lease(1.1, B)
    leader.disk_is_slow = True
    leader.propose()
    leader.answer_appends(B).keep_lease(4.0, B)
    assert not leader.stops


def test_the_disk_timeout_doubles_with_each_hand_over_and_is_reset_much_later():
    """Otherwise, if all disks were slow, every write would cause a host migration."""
    timeout = DiskTimeout(0.25)
    for now, seconds in ((10.0, 2.0), (20.0, 4.0), (30.0, 8.0)):
        assert timeout.seconds(now) == seconds
        timeout.back_off(now)
    assert timeout.seconds(630.0) == 16.0
    assert timeout.seconds(630.1) == 2.0


def test_a_leader_with_a_stalled_disk_stays_if_no_other_member_is_better():
    leader = host()
    leader.disk_is_slow = True
    leader.propose()
    leader.keep_lease(4.0, B, C)
    assert not leader.stops


# --- starting and stopping a host session ---


def test_become_host_comes_after_the_leaders_no_op_is_committed_and_applied():
    """Symptom: BecomeLeader delivered before the state machine caught up (NuRaft#662)."""
    leader = Bench(A, log=log_of(1, 1, 1)).win().answer_heartbeats(B, C)
    assert not leader.hosted
    leader.answer_appends(B)
    assert leader.hosted == [2] and [e.index for e in leader.applied] == [1, 2, 3, 4]


def test_become_host_needs_the_lease():
    leader = Bench(A).win().answer_appends(B, C)
    assert not leader.hosted
    assert leader.answer_heartbeats(B).hosted == [2]


def test_become_host_waits_for_the_previous_server_function_to_stop():
    """A member runs one server function at a time, even while an old one is still shutting down."""
    leader = host()
    leader.host_is_slow = True
    leader.at(leader.core.lease_until)
    leader.win().answer_heartbeats(B, C).answer_appends(B, C)
    assert leader.hosted == [2] and leader.core.host_term is None
    leader.core.on_host_stopped(leader.now)
    assert leader.round().hosted == [2, leader.core.term]


def test_become_host_and_stop_host_effects_come_in_pairs():
    """Symptom: missed notifications (hashicorp/raft#384, vault#8547)."""
    member = Bench(A)
    for _ in range(3):
        member.lead()
        member.at(member.core.lease_until)
    assert len(member.hosted) == len(member.stops) == 3
    assert member.hosted == sorted(set(member.hosted))


def test_a_leader_whose_server_function_failed_can_resign():
    """Symptom: a leader whose application failed keeps leading (nomad#8470, consul#5047)."""
    leader = host()
    leader.core.resign(leader.now, 5.0)
    leader.round()
    assert leader.stops == [StopReason.CLOSED]
    leader.sent.clear()
    assert not leader.at(leader.now + 4.9).take(PreVoteRequest)
    assert leader.at(leader.now + 0.5).take(PreVoteRequest)


def test_a_proposal_carries_the_term_of_the_host_session():
    """Symptom: a request accepted by the old leader under the new term (NuRaft#294).

    Raft, 5.3.
    """
    leader = host()
    assert leader.propose().term == leader.core.host_term == 2


def test_a_heartbeat_response_from_an_earlier_term_does_not_back_a_later_lease():
    """Related bug: cockroachdb/cockroach#133764."""
    leader = host()
    old = HeartbeatResponse(Term(2), 1, 0.1, LogIndex(2))
    leader.at(leader.core.lease_until)
    leader.hosted.clear()
    leader.win().answer_appends(B, C).get(B, old).get(C, old)
    assert not leader.hosted


def test_the_uncommitted_tail_of_the_log_is_bounded():
    """Scenario: bounded log growth in a partition.

    Related bug: etcd-io/raft a370b6f.
    """
    leader = host()
    big = "x" * (1 << 20)
    accepted = sum(leader.propose(big) is not None for _ in range(40))
    assert 16 <= accepted <= 17
    leader.get(B, AppendResponse(Term(2), True, leader.core.log.last_index))
    assert leader.propose() is not None


def test_a_hand_over_waits_for_the_leaders_no_op_to_commit():
    leader = Bench(A).win().answer_heartbeats(B, C)
    assert hand_over(leader, B) and not leader.take(HandOver)
    assert leader.answer_appends(B, C).take(HandOver, B)
    assert not leader.hosted, "a host session must not start only to be stopped"


def joint_host() -> tuple[Bench, Entry]:
    """Return a host that is in the middle of promoting D."""
    leader = host(log=log_of(1, membership=Membership(THREE.voters, learners=frozenset((D,)))))
    leader.get(D, HeartbeatResponse(Term(2), 1, 0.075, LogIndex(1)))
    made = leader.core.change_membership((A, B, C, D), (), b"", leader.now)
    assert made is not None
    return leader.round(), made


def test_a_hand_over_waits_for_a_membership_change_to_complete():
    leader, _ = joint_host()
    assert hand_over(leader, B) and leader.propose() is not None
    leader.answer_appends(B, C, D)
    assert not leader.stops and not leader.core.log.membership.is_joint, "the final entry is not committed yet"
    leader.answer_appends(B, C, D)
    assert leader.stops == [StopReason.HANDED_OVER] and leader.take(HandOver, B)


def test_a_hand_over_does_not_wait_forever_for_a_membership_change():
    leader, _ = joint_host()
    assert hand_over(leader, B)
    leader.keep_lease(1.1, B, C, D)
    assert leader.core._leader_role.transfer is None
    assert not leader.stops and leader.propose() is not None


def test_a_newly_promoted_target_receives_its_promotion_before_it_must_campaign():
    """Symptom: transfer to a just promoted learner panics or fails (openraft#1805)."""
    leader, made = joint_host()
    assert hand_over(leader, D)
    leader.answer_appends(B, C).answer_appends(B, C)
    assert not leader.core._leader_role.is_changing_membership and not leader.stops, "D has not responded yet"
    leader.get(D, AppendResponse(Term(2), True, made.index))
    assert leader.stops == [StopReason.HANDED_OVER] and not leader.take(HandOver), "it lacks the last entry"
    leader.answer_appends(D)
    assert leader.take(HandOver, D)


@pytest.mark.parametrize("learners", [(), (B,)], ids=["removed", "demoted"])
def test_the_transfer_is_aborted_if_the_target_loses_its_vote(learners):
    """Scenario: hand-over to a removed or demoted member (etcd's raft tests)."""
    leader = host()
    assert leader.core.change_membership((A, C), learners, b"", leader.now) is not None
    assert not hand_over(leader.round(), B)
    assert hand_over(leader, C)


def test_a_hand_over_works_after_the_target_needed_a_snapshot():
    """Scenario: the target needed a snapshot (etcd's raft tests)."""
    leader = Bench(A, log=log_of(*[1] * 50), timing=replace(TIMING, snapshot_entries=10, kept_entries=0)).lead(
        (C,)
    )
    index = leader.core.applied_index
    leader.core.on_snapshot_stored(meta(index, 2), leader.now)
    leader.round().get(B, AppendResponse(Term(2), False, LogIndex(50)), HeartbeatResponse(Term(2), 1, 0.1, 0))
    assert leader.snapshots_sent == [B]
    assert hand_over(leader, B) and not leader.stops
    leader.get(B, AppendResponse(Term(2), True, index))
    assert leader.stops and leader.take(HandOver, B)


def test_another_member_takes_over_if_the_target_fails_after_the_host_stopped():
    """The target does not acknowledge the last entries between the stop and the release."""
    leader = host()
    leader.propose()
    assert hand_over(leader, B) and leader.stops
    leader.answer_appends(C)
    assert not leader.take(HandOver), "B is the one that was asked for"
    leader.keep_lease(0.1, C)
    assert not leader.take(HandOver, B) and leader.core._leader_role.transfer.target == C


def test_a_lease_that_outlasts_the_transfer_timeout_leaves_no_expired_deadline():
    """A deadline in the past would cause a busy loop."""
    leader = Bench(A).win().answer_heartbeats(B, C, granted=0.4).answer_appends(B, C)
    leader.host_is_slow = True
    hand_over(leader, B)
    leader.oversleep(leader.now + 0.1).tick()
    assert leader.stops == [StopReason.HANDED_OVER] and leader.effects.deadline > leader.now


def test_the_leader_steps_down_if_no_target_is_ready_after_the_host_stopped():
    """The host session has ended and cannot be resumed."""
    leader = host()
    leader.propose()
    assert hand_over(leader, B) and leader.stops
    leader.keep_lease(1.1, B, C)
    assert leader.core.role is not Role.LEADER


def test_a_target_that_failed_to_take_over_is_tried_last_the_next_time():
    leader = host()
    assert hand_over(leader, C)
    leader.at(leader.now + 0.16)
    assert leader.core._leader_role is None, "C did not take over"
    leader.win().answer_heartbeats(B, C).answer_appends(B, C)
    assert hand_over(leader, None)
    assert leader.core._leader_role.transfer.target == B
    assert leader.take(HandOver, C) == []


def test_the_new_host_can_hand_back_to_the_old_one_at_once():
    leader = host()
    assert hand_over(leader, B)
    leader.get(B, vote(3, (9, 9), RELEASE), append(3, (2, 2), 3), beat(3))
    leader.sent.clear()
    leader.get(B, HandOver(Term(3), Release(B, Term(3))))
    assert leader.core.role is Role.CANDIDATE and leader.core.term == 4


def test_others_can_be_elected_if_the_hand_over_message_never_arrives():
    """The message and all its retransmissions are lost. An ordinary election follows once the promises expire."""
    leader = host()
    assert hand_over(leader, B)
    leader.at(leader.now + 0.3)
    assert leader.core.role is not Role.LEADER
    assert leader.get(C, pre_vote(9)).last(PreVoteResponse).granted


@pytest.mark.parametrize(("reachable", "stops"), [((B, C), [StopReason.HANDED_OVER]), ((B,), [])])
def test_a_host_resigns_only_if_the_others_can_elect_a_successor_without_it(reachable, stops):
    leader = Bench(A).lead().keep_lease(2.0, *reachable)
    leader.core.resign_if_replaceable(leader.now)
    assert leader.round().stops == stops


def test_a_target_that_is_installing_a_snapshot_campaigns_only_on_a_later_retransmission():
    target = Bench(B).oversleep(FAR).get(A, InstallSnapshot(Term(2), LogIndex(9), Term(2), THREE, LogIndex(1), 0))
    message = HandOver(Term(2), Release(A, Term(2)))
    assert not target.get(A, message).take(VoteRequest)
    target.core.on_snapshot_installed(target.now)
    assert target.round().get(A, message).take(VoteRequest)
