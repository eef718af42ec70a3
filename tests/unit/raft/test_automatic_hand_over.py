"""A leader that cannot act as the host automatically hands over to a member that can."""

import pytest

from failover.ids import LogIndex, Term
from failover.raft.effects import StopReason
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, HandOver, Heartbeat, HeartbeatResponse, Release
from failover.raft.status import Role
from tests.simulation.support.core.simulation import CoreSimulation
from tests.unit.raft.support.harness import A, B, Bench, C, D, entry, log_of, vote

WITNESSED = Membership(frozenset((A, B, C)), witnesses=frozenset((C,)))
"""A and B are players; C is a witness."""


def witness_with(*followers) -> Bench:
    """Return witness C as the leader, elected for its longest log by followers that have not acknowledged any
    entries.
    """
    return Bench(C, log=log_of(1, 1, 1, membership=WITNESSED)).win(followers).answer_heartbeats(*followers)


# --- a witness ---


def test_a_witness_brings_the_other_player_up_to_date_and_hands_over():
    """The host crashed after committing an entry with the witness, and the other player lacks that entry."""
    witness = witness_with(B)
    assert not witness.take(HandOver), "the witness's no-op is not committed yet"
    assert witness.answer_appends(B).take(HandOver, B) == [HandOver(Term(2), Release(C, Term(2)))]
    witness.get(B, vote(3, (9, 9), Release(C, Term(2))))
    assert witness.core.role is Role.FOLLOWER and witness.core._state.voted_for == B


def test_a_witness_hands_over_to_the_first_player_that_catches_up():
    witness = witness_with(A, B)
    witness.answer_appends(A)
    assert witness.take(HandOver, A)


def test_a_witness_waits_for_a_player():
    """The only live player is still catching up, so the witness keeps leading and renews its lease."""
    witness = witness_with(A)
    witness.get(A, AppendResponse(Term(2), True, LogIndex(2)))
    witness.keep_lease(5.0, A)
    assert witness.core.role is Role.LEADER and not witness.hosted
    assert not witness.take(HandOver)
    witness.answer_appends(A)
    assert witness.take(HandOver, A)


def test_a_witness_tries_another_player_if_the_first_stops_responding():
    witness = witness_with(A, B)
    witness.get(A, AppendResponse(Term(2), True, witness.core.log.last_index))
    assert witness.take(HandOver, A)
    witness.at(witness.now + 0.16)
    assert witness.core._leader_role is None, "a leader that has released its lease must step down"
    witness.win((A, B)).answer_heartbeats(A, B).answer_appends(A, B)
    assert witness.take(HandOver, A) == [] and witness.core._leader_role.transfer.target == B


def test_a_witness_promotes_a_learner_if_no_voting_player_is_left():
    """Two witnesses outlived the only voting player."""
    membership = Membership(frozenset((A, B, C)), learners=frozenset((D,)), witnesses=frozenset((B, C)))
    witness = Bench(C, log=log_of(1, membership=membership)).win((B,)).answer_heartbeats(B, D).answer_appends(B, D)
    for _ in range(3):
        witness.keep_lease(0.05, B, D).answer_appends(B, D)
    assert D in witness.core.log.membership.voters
    assert witness.core._leader_role.transfer.target == D


# --- a leader without a vote ---


def test_a_leader_that_is_demoted_by_the_change_it_completes_hands_over():
    """The leader was elected under a joint membership that its predecessor began, and must complete that
    change.
    """
    joint = Membership(frozenset((B, C, D)), outgoing=frozenset((A, B, C)), learners_next=frozenset((A,)))
    leader = Bench(A, log=[*log_of(1), entry(2, 1, membership=joint)]).win((B, C, D))
    leader.answer_heartbeats(B, C, D).answer_appends(B, C, D)
    assert leader.core.log.membership == joint.leave_joint()
    leader.answer_appends(B, C, D)
    assert leader.core._leader_role.transfer.stopped and leader.take(HandOver)


# --- a server function that never ends ---


def stuck_leader() -> Bench:
    """Return a reelected leader whose server function from the previous host session has not stopped yet."""
    leader = Bench(A).lead()
    leader.host_is_slow = True
    leader.at(leader.core.lease_until).win().answer_heartbeats(B, C).answer_appends(B, C)
    assert leader.hosted == [2] and leader.core.role is Role.LEADER
    leader.sent.clear()
    return leader


def test_a_leader_whose_old_server_function_never_stops_hands_over():
    leader = stuck_leader()
    leader.keep_lease(0.9, B, C)
    assert not leader.take(HandOver), "most functions end within a second"
    leader.keep_lease(0.3, B, C)
    assert leader.take(HandOver), "the old lease has expired, so there is nothing to wait for"


def test_a_leader_whose_old_server_function_stops_in_time_becomes_the_host():
    leader = stuck_leader()
    leader.keep_lease(0.9, B, C).core.on_host_stopped(leader.now)
    leader.round().keep_lease(1.0, B, C)
    assert leader.hosted == [2, leader.core.term] and not leader.take(HandOver)


def test_a_leader_whose_old_server_function_never_stops_stays_if_no_other_can_host():
    alone = Bench(A, log=log_of(1, membership=WITNESSED)).lead((C,))
    alone.host_is_slow = True
    alone.at(alone.core.lease_until).win((C,)).answer_heartbeats(C).answer_appends(C)
    alone.keep_lease(3.0, C)
    assert alone.core.role is Role.LEADER and not alone.take(HandOver)
    alone.core.on_host_stopped(alone.now)
    assert alone.round().hosted == [2, alone.core.term]


def test_a_member_whose_server_function_is_still_stopping_campaigns_last():
    rested, unwinding = Bench(A).lead(), Bench(A).lead()
    unwinding.host_is_slow = True
    for bench in (rested, unwinding):
        bench.sent.clear()
    assert rested.stand().now < unwinding.stand().now


# --- a leader whose entries do not arrive ---


def answer_without_entries(leader: Bench, seconds: float, *, reaches: int) -> Bench:
    """Have B and C renew the lease and report the given last log index."""
    until = leader.now + seconds
    while leader.now < until and leader.core._leader_role is not None:
        leader.at(leader.now + 0.02)
        beats = [m for _, m in leader.sent if isinstance(m, Heartbeat)]
        leader.sent.clear()
        for follower in (B, C) if beats else ():
            answer = HeartbeatResponse(leader.core.term, beats[-1].round, beats[-1].promise_s, LogIndex(reaches))
            leader.get(follower, answer)
    return leader


def test_a_leader_whose_entries_never_arrive_steps_down():
    """Symptom: followers still in contact with a stuck leader elect no replacement
    (cockroachdb/cockroach#107060).
    """
    leader = Bench(A).lead()
    leader.propose()
    answer_without_entries(leader, 4.5, reaches=2)
    assert leader.core.role is Role.LEADER, "a slow link may need this long"
    answer_without_entries(leader, 1.0, reaches=2)
    assert leader.core._leader_role is None and leader.stops == [StopReason.LEASE_LOST]


@pytest.mark.slow
def test_a_leader_whose_followers_wait_for_their_disks_stays():
    leader = Bench(A).lead()
    leader.propose()
    answer_without_entries(leader, 30.0, reaches=3)
    assert leader.core.role is Role.LEADER and not leader.stops


@pytest.mark.slow
def test_a_leader_stays_while_its_follower_is_receiving_a_snapshot():
    leader = Bench(A).lead()
    leader.propose()
    leader.core._leader_role.replication.progress[B].begin_snapshot(LogIndex(2), Term(2), leader.now)
    answer_without_entries(leader, 30.0, reaches=0)
    assert leader.core.role is Role.LEADER


@pytest.mark.slow
def test_a_leader_with_nothing_to_commit_stays():
    leader = Bench(A).lead()
    answer_without_entries(leader, 30.0, reaches=0)
    assert leader.core.role is Role.LEADER


@pytest.mark.slow
def test_stepping_down_without_effect_backs_off():
    """No other member can be elected, because only this leader has the newest entries."""
    leader = Bench(A).lead()
    led_s = []
    for _ in range(3):
        leader.propose()
        began = leader.now
        answer_without_entries(leader, 100.0, reaches=2)
        led_s.append(leader.now - began)
        leader.sent.clear()
        leader.win().answer_heartbeats(B, C)
    assert led_s[0] < 6 < led_s[1] < 11 < led_s[2]


def test_a_leader_that_cannot_replicate_is_replaced_promptly():
    """The leader's appends are lost but its heartbeats arrive. The links between the other members work.

    Related bug: cockroachdb/cockroach#107060.
    """
    simulation = CoreSimulation(1, 3)
    simulation.run_until(lambda: simulation.host() is not None, 5)
    useless = simulation.host()
    deliver = simulation.send

    def send(sender, to, message):
        if sender == useless.me and isinstance(message, AppendEntries) and message.entries:
            return False
        return deliver(sender, to, message)

    simulation.send = send
    simulation.run(1.0)
    useless.propose(b"lost")
    simulation.run_until(lambda: simulation.host() not in (None, useless), 8)
    entry = simulation.host().propose(b"kept")
    simulation.run_until(lambda: len(simulation.one_history.committed) >= entry.index, 1)
