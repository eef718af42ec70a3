"""Promises, leases and lease-based reads. A "symptom" cites a bug in another Raft implementation."""

import math

import pytest

from failover.ids import LogIndex, Term
from failover.raft.effects import StopReason
from failover.raft.lease import Lease, Promise
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    VoteResponse,
)
from failover.raft.timing import LEASE_FRACTION
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, D, E, append, beat, log_of, pre_vote, vote


def test_a_lease_ends_before_its_promise_under_any_tolerated_clock_drift():
    """Starting at time s, a promise P lasts at least until s + P/1.1, and a lease L at most until s + L/0.9.

    Compare Raft, 5.6.
    """
    assert LEASE_FRACTION / 0.9 < 1 / 1.1


def test_a_promise_is_granted_up_to_the_durable_ceiling():
    follower = Bench(B, ceiling=0.1, disk_is_slow=True, now=FAR).get(A, beat(2, promise=0.075))
    follower.finish_writes()
    assert follower.last(HeartbeatResponse).promise_s == 0.075
    follower.get(A, beat(2, 2, promise=0.3))
    follower.finish_writes()
    assert follower.last(HeartbeatResponse).promise_s == 0.1, "0.1 was durable when it was asked"


def test_a_raised_ceiling_is_durable_before_a_promise_exceeds_the_old_one():
    follower = Bench(B, ceiling=0.1, disk_is_slow=True, now=FAR).get(A, beat(2)).finish_writes()
    follower.get(A, beat(2, 2, promise=0.3))
    written = follower.writes[-1].hard_state
    assert written is not None and written.promise_ceiling_s == 0.375
    follower.get(A, beat(2, 3, promise=0.3))
    follower.finish_writes().sent.clear()
    follower.get(A, beat(2, 4, promise=0.3))
    assert follower.last(HeartbeatResponse).promise_s == 0.3


def test_raising_the_ceiling_does_not_delay_heartbeat_responses():
    """Promises grow when the disk is busy, so responses that waited for the write would cost the leader its
    lease.
    """
    follower = Bench(B, ceiling=0.1, disk_is_slow=True, now=FAR).get(A, beat(2)).finish_writes()
    follower.sent.clear()
    follower.get(A, append(2, (1, 1), 2)).get(A, beat(2, 2, promise=0.3))
    assert follower.last(HeartbeatResponse).promise_s == 0.1
    follower.get(A, beat(3, 3, promise=0.3))
    assert not follower.take(HeartbeatResponse), "a response in a new term must wait until that term is durable"


def test_no_promise_exceeds_the_cluster_maximum():
    follower = Bench(B, ceiling=TIMING.promise_max_s, now=FAR).get(A, beat(2, promise=50.0))
    assert follower.last(HeartbeatResponse).promise_s == TIMING.promise_max_s


def test_a_restarted_member_waits_out_its_ceiling_before_it_votes():
    member = Bench(B, ceiling=0.4).at(0.39).get(C, vote(7))
    refusal = member.last(VoteResponse)
    assert not refusal.granted and refusal.retry_after_s == pytest.approx(0.01)
    assert member.core.term == 1, "a withheld vote must not raise the term"
    assert member.at(0.4).get(C, vote(7)).last(VoteResponse).granted


def test_a_restarted_member_waits_out_its_ceiling_before_it_campaigns():
    member = Bench(A, ceiling=0.4).at(0.399)
    assert not member.take(PreVoteRequest)
    assert member.at(0.5).take(PreVoteRequest)


def test_a_promise_withholds_votes_and_pre_votes_and_reports_the_remaining_time():
    """Compare Raft, 5.1."""
    member = Bench(B).oversleep(FAR).get(A, beat(2, promise=0.075))
    member.oversleep(FAR + 0.025).sent.clear()
    refusal = member.get(C, pre_vote(3)).last(PreVoteResponse)
    assert not refusal.granted and refusal.retry_after_s == pytest.approx(0.05)
    refusal = member.get(C, vote(3)).last(VoteResponse)
    assert not refusal.granted and refusal.retry_after_s == pytest.approx(0.05)
    assert member.core.term == 2


def test_a_promise_binds_a_member_in_every_role_including_its_own_campaign():
    member = Bench(A, now=FAR).get(B, beat(2, promise=0.1)).oversleep(FAR + 0.099).tick()
    assert not member.take(PreVoteRequest)


def test_an_older_promise_is_not_shortened_by_a_newer_shorter_one():
    member = Bench(B, now=FAR).get(A, beat(2, 1, promise=0.1)).get(A, beat(2, 2, promise=0.01))
    member.oversleep(FAR + 0.09)
    assert not member.get(C, pre_vote(3)).last(PreVoteResponse).granted


@pytest.mark.parametrize(("released", "is_void"), [(2, False), (3, True), (4, True)])
def test_a_release_voids_the_promises_up_to_its_term(released, is_void):
    promise = Promise(ceiling_s=1.0, term=Term(1), restarted_at=-9.0)
    promise.grant(Term(2), 0.5, 0.0)
    promise.grant(Term(3), 0.3, 0.0)
    promise.void(Term(released))
    assert promise.until() == (-math.inf if is_void else 0.5)


@pytest.mark.parametrize(("released", "is_void"), [(2, False), (3, True)])
def test_a_release_ends_the_wait_after_a_restart_unless_a_later_term_was_stored(released, is_void):
    promise = Promise(ceiling_s=1.0, term=Term(3), restarted_at=0.0)
    promise.void(Term(released))
    assert promise.until() == (-math.inf if is_void else 1.0)


def test_a_learner_promises_too():
    """The learner may have been promoted by an entry that it has not received yet."""
    membership = Membership(frozenset((A, C)), learners=frozenset((B,)))
    learner = Bench(B, log=log_of(1, membership=membership), now=FAR).get(A, beat(2))
    assert learner.last(HeartbeatResponse).promise_s == 0.075
    assert not learner.get(C, vote(3)).last(VoteResponse).granted


def test_the_lease_is_measured_from_the_heartbeat_and_not_from_the_response():
    """Symptom: the lease lasts too long when ticks are late (etcd-io/etcd#6005, tikv/tikv#964, #1301).

    Dissertation, 6.4.1.
    """
    leader = Bench(A).win()
    sent_at = leader.now
    leader.oversleep(sent_at + 0.02).answer_heartbeats(B)
    until = leader.core._leader_role.lease.until(leader.core.log.membership)
    assert until == pytest.approx(sent_at + LEASE_FRACTION * 0.075, abs=1e-3)


def test_an_old_response_does_not_renew_the_lease():
    """Symptom: a stale read is confirmed by delayed responses (etcd-io/etcd#20418, etcd-io/raft#397)."""
    lease = Lease(A, TIMING, first_due=1.0)
    membership = Membership(frozenset((A, B, C)))
    first = lease.begin_round(0.0)
    second = lease.begin_round(5.0)
    lease.record_promise(B, second, 0.1)
    until = lease.until(membership)
    lease.begin_round(5.05)
    lease.record_promise(B, first, 0.1)
    lease.record_promise(B, first, 0.1)
    assert lease.until(membership) == until
    for n in range(300):
        lease.begin_round(6.0 + n)
    assert lease.record_promise(C, first, 0.1) is None, "too old to be remembered counts for nothing"


def test_a_promise_never_counts_for_longer_than_requested():
    """Mistaking milliseconds for seconds would otherwise allow two hosts."""
    lease = Lease(A, TIMING, first_due=1.0)
    lease.record_promise(B, lease.begin_round(0.0, 0.1), 100.0)
    assert lease.until(Membership(frozenset((A, B, C)))) == pytest.approx(0.1 * LEASE_FRACTION)


def test_a_response_from_another_term_does_not_renew_the_lease():
    leader = Bench(A).lead()
    until = leader.core.lease_until
    leader.at(leader.now + 0.02)
    leader.get(B, HeartbeatResponse(Term(1), 1, 1.0, leader.core.log.last_index))
    assert leader.core.lease_until == until


def test_a_refused_promise_backs_no_lease():
    leader = Bench(A).win().answer_heartbeats(B, C, granted=0.0).answer_appends(B, C)
    assert not leader.hosted


def test_a_joint_lease_is_the_minimum_over_both_voter_sets():
    lease = Lease(A, TIMING, first_due=1.0)
    joint = Membership(frozenset((A, B, C)), outgoing=frozenset((A, E)))
    round_ = lease.begin_round(0.0)
    lease.record_promise(B, round_, 1.0)
    lease.record_promise(E, round_, 0.1)
    assert lease.until(joint) == pytest.approx(0.081)
    assert lease.until(Membership(joint.voters)) == pytest.approx(0.81)


def test_a_single_voter_needs_no_promises_for_its_lease():
    lone = Bench(A, log=log_of(1, membership=Membership(frozenset((A,))))).at(FAR)
    assert lone.hosted == [2] and lone.core.lease_until == float("inf")


def test_a_new_leader_steps_down_if_it_has_no_lease_after_one_promise_length():
    leader = Bench(A).win()
    began = leader.now
    leader.at(began + 0.074)
    assert leader.core._leader_role is not None
    leader.at(began + 0.0751)
    assert leader.core._leader_role is None and not leader.hosted


def test_the_host_is_stopped_a_margin_before_its_lease_ends():
    leader = Bench(A).lead()
    ends = leader.core.lease_until
    leader.at(ends - 0.0101)
    assert not leader.stops
    leader.at(ends - 0.0099)
    assert leader.stops == [StopReason.LEASE_LOST]


def test_a_late_response_does_not_restore_a_lost_lease():
    """The lease doubles as check-quorum: a leader that loses it steps down, so a term has at most one host
    session.

    Related bug: tikv/raft-rs#141.
    """
    leader = Bench(A).lead()
    leader.at(leader.now + 0.02)
    beats = leader.take(Heartbeat)
    leader.at(leader.core.lease_until)
    term = leader.core.term
    leader.get(B, HeartbeatResponse(term, beats[-1].round, 1.0, leader.core.log.last_index))
    assert leader.stops == [StopReason.LEASE_LOST] and leader.hosted == [term]
    assert leader.core.host_term is None and leader.core.lease_until == float("-inf")


@pytest.mark.parametrize("pause_s", [0.075, 1.0, 30.0, 2**31 / 1000, 25 * 86_400.0])
@pytest.mark.parametrize("first", ["tick", "message", "propose", "stored"])
def test_a_host_that_wakes_from_a_long_pause_stops_before_doing_anything_else(pause_s, first):
    """Symptoms: a dead member counts as alive after 24.8 days (NuRaft#660); tikv/tikv#1301; etcd-io/etcd#15247."""
    host = Bench(A).lead()
    host.sent.clear()
    host.oversleep(host.now + pause_s)
    match first:
        case "tick":
            host.core.tick(host.now)
        case "message":
            host.core.receive(B, HeartbeatResponse(host.core.term, 1, 1.0, host.core.log.last_index), host.now)
        case "propose":
            assert host.core.propose(b"x", host.now) is None
        case "stored":
            host.core.on_stored(99, host.now)
    effects = host.core.take_effects(host.now)
    assert effects.stop_host is StopReason.LEASE_LOST
    assert not any(isinstance(message, Heartbeat) for _, message in effects.messages_now)


def test_a_lease_that_expires_between_two_messages_of_one_round_stays_lost():
    """The first message arrives just before the lease expires, and the renewal arrives just after."""
    host = Bench(A).lead()
    ends, answer = host.core.lease_until, HeartbeatResponse(host.core.term, 1, 1.0, host.core.log.last_index)
    host.core.receive(C, AppendResponse(host.core.term, True, LogIndex(1)), ends - 0.011)
    host.core.receive(B, answer, ends + 0.001)
    assert host.core.take_effects(ends + 0.001).stop_host is StopReason.LEASE_LOST


def test_a_new_leader_serves_no_read_before_its_no_op_is_committed():
    """Symptom: a stale read by a fresh leader (etcd-io/etcd#7331, tikv/tikv#6340, #9239; Raft, 8)."""
    leader = Bench(A).win().answer_heartbeats(B, C)
    assert leader.core.read_index(leader.now) is None
    leader.answer_appends(B)
    assert leader.core.read_index(leader.now) == leader.core.commit_index


def test_a_deposed_leader_or_an_expired_lease_serves_no_reads():
    """Symptom: a stale read from a deposed leader (etcd-io/etcd#20418); leases without check-quorum
    (tikv/raft-rs#141).
    """
    leader = Bench(A).lead()
    assert leader.core.read_index(leader.now) is not None
    assert leader.core.read_index(leader.core.lease_until) is None
    deposed = Bench(A).lead()
    deposed.get(B, beat(deposed.core.term + 1))
    assert deposed.core.read_index(deposed.now) is None


def test_a_read_needs_a_majority_not_one_less():
    """Symptom: reads served with majority - 1 (openraft d60f1e85).

    Compare dissertation, 6.4.
    """
    five = Membership(frozenset((A, B, C, b"d", E)))
    leader = Bench(A, log=log_of(1, membership=five)).win((B, C)).answer_appends(B, C)
    leader.answer_heartbeats(B)
    assert leader.core.read_index(leader.now) is None
    assert leader.answer_heartbeats(C).core.read_index(leader.now) is not None


def test_a_host_keeps_its_lease_while_a_quorum_responds():
    host = Bench(A).lead().keep_lease(2.0, B)
    assert host.hosted == [2] and not host.stops


def test_a_stalled_disk_does_not_delay_the_loss_of_the_lease():
    """Symptom: leases revoked by a leader stuck in fdatasync (etcd-io/etcd#15247, #12528)."""
    host = Bench(A).lead()
    host.disk_is_slow = True
    host.propose()
    host.at(host.core.lease_until)
    assert host.stops == [StopReason.LEASE_LOST]


def test_a_higher_term_ends_the_host_session_at_once():
    """Symptom: a request accepted by the old leader under the new term (NuRaft#294)."""
    host = Bench(A).lead()
    host.get(B, append(9, (1, 1)))
    assert host.stops == [StopReason.HIGHER_TERM]
    assert host.propose() is None
    assert all(e.term < 9 for e in host.core.log.between(1, host.core.log.last_index))


def test_a_deposed_host_grants_no_votes_until_its_server_function_has_stopped():
    """The old lease relies on the host's own support, so its vote could elect a second host. Found by
    exploration.

    Compare Raft, 5.1.
    """
    host = Bench(A).lead()
    host.host_is_slow = True
    host.get(B, HeartbeatResponse(Term(3), 1, 0.0, 0))
    assert host.stops == [StopReason.HIGHER_TERM] and host.core.term == 3
    host.get(B, vote(3, (2, 2)))
    assert not host.last(VoteResponse).granted, "B would become a second host"
    host.core.on_host_stopped(host.now)
    host.get(B, vote(3, (2, 2)))
    assert host.last(VoteResponse).granted


def test_a_deposed_host_waits_no_longer_than_its_old_lease_for_its_server_function():
    host = Bench(A).lead()
    host.host_is_slow = True
    ends = host.core.lease_until
    host.core.resign(host.now)
    host.round().oversleep(ends - 0.001).get(B, vote(3, (2, 2)))
    assert not host.last(VoteResponse).granted
    host.oversleep(ends).get(B, vote(3, (2, 2)))
    assert host.last(VoteResponse).granted


def test_a_deposed_host_does_not_campaign_until_its_server_function_has_stopped():
    """The host is itself part of the quorum that backs its old lease."""
    host = Bench(A).lead()
    host.host_is_slow = True
    host.get(B, HeartbeatResponse(Term(9), 1, 0.0, 1))
    assert host.core._leader_role is None and not host.core._state.host_is_stopped
    lease_ends = host.core._state.promise.unwinding_until
    assert lease_ends > host.now
    host.sent.clear()
    host.core._candidate_role._due = host.now - 1.0  # make the election timer expire
    assert not host.at(lease_ends - 0.001).take(PreVoteRequest)
    assert host.at(lease_ends + 1.0).take(PreVoteRequest)


def test_unresponsive_learners_get_heartbeats_at_a_reduced_rate():
    membership = Membership(frozenset((A, B, C)), learners=frozenset((D,)))
    leader = Bench(A, log=log_of(1, membership=membership)).lead()
    leader.keep_lease(1.0, B, C)
    asked, until = 0, leader.now + 1.0
    while leader.now < until:
        leader.at(leader.now + 0.02)
        if any(isinstance(message, Heartbeat) for _, message in leader.sent):
            asked += len(leader.answer_heartbeats(B, C).take(Heartbeat, D))
    assert 3 <= asked <= 5


@pytest.mark.timeout(30)
def test_a_ceiling_of_zero_can_be_raised():
    """Zero is the default of `HardState`, so a custom storage may return it."""
    promise = Promise(0.0, Term(1), restarted_at=0.0)
    assert promise.raise_ceiling(0.075, 1.5)
    assert promise.grant(Term(1), 0.075, 0.0) == 0.0, "nothing is promised before the ceiling is durable"
    promise.on_ceiling_stored()
    assert promise.grant(Term(1), 0.075, 0.0) == 0.075


def test_only_the_host_can_reserve_a_lease():
    for bench in (Bench(A), Bench(A).win()):
        assert bench.core.reserve_lease(bench.now) == -math.inf


def test_a_reservation_never_outlasts_the_wait_that_is_on_disk():
    leader = Bench(A, ceiling=0.01).lead()
    leader.disk_is_slow = True
    stored_limit = leader.now + LEASE_FRACTION * 0.01
    assert leader.core.reserve_lease(leader.now) == stored_limit
    assert leader.round().core.reserve_lease(leader.now) == stored_limit
    assert leader.finish_writes().core.reserve_lease(leader.now) > stored_limit
