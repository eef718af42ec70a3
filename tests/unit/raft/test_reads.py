"""Linearizable reads that a quorum confirms in a heartbeat round (dissertation, 6.4)."""

from failover.ids import LogIndex, Term
from failover.raft.effects import ReadAnswer
from failover.raft.membership import Membership
from failover.raft.messages import Heartbeat, HeartbeatResponse
from failover.raft.reads import READS_MAX
from tests.unit.raft.support.harness import THREE, A, B, Bench, C, D, E, beat, log_of


def host(**options) -> Bench:
    leader = Bench(A, **options).lead()
    leader.sent.clear()
    return leader


def ask(leader: Bench) -> int | None:
    number = leader.core.read(leader.now)
    leader.round()
    return number


def answers(leader: Bench) -> list[tuple[int, int | None]]:
    found = [(each.number, each.index) for each in leader.reads]
    leader.reads.clear()
    return found


def test_a_read_is_confirmed_by_a_quorum_that_answers_a_heartbeat_sent_after_it():
    """Compare dissertation, 6.4."""
    leader = host()
    number = ask(leader)
    assert answers(leader) == []
    leader.answer_heartbeats(B)
    assert answers(leader) == [(number, leader.core.commit_index)]


def test_a_read_does_not_wait_for_the_next_regular_heartbeat():
    leader = host()
    ask(leader)
    assert {to for to, m in leader.sent if isinstance(m, Heartbeat)} == {B, C}


def test_a_response_to_an_older_heartbeat_does_not_confirm_a_read():
    """Symptom: delayed heartbeat responses confirm a retried read (etcd-io/etcd#20418, etcd-io/raft#397)."""
    leader = host()
    older = leader.core._leader_role.lease.round
    ask(leader)
    for follower in (B, C):
        leader.get(follower, HeartbeatResponse(Term(2), older, 0.075, LogIndex(2)))
    assert answers(leader) == []


def test_a_repeated_read_needs_its_own_confirmation():
    """The round that confirmed the first request does not confirm the second.

    Related bugs: etcd-io/etcd#20418, etcd-io/raft#397.
    """
    leader = host()
    first = ask(leader)
    leader.answer_heartbeats(B)
    second = ask(leader)
    assert answers(leader) == [(first, leader.core.commit_index)] and second != first
    leader.answer_heartbeats(C)
    assert answers(leader) == [(second, leader.core.commit_index)]


def test_reads_that_arrive_during_a_round_share_the_next_one():
    leader = host()
    first = ask(leader)
    leader.take(Heartbeat)
    later = [ask(leader) for _ in range(50)]
    assert not leader.take(Heartbeat), "a round is already in flight"
    round_ = leader.core._leader_role.lease.round
    leader.get(B, HeartbeatResponse(Term(2), round_, 0.075, LogIndex(2)))
    assert [number for number, _ in answers(leader)] == [first]
    assert len(leader.sent) == 2, "fifty reads must share one heartbeat to each of the two followers"
    leader.answer_heartbeats(C)
    assert [number for number, _ in answers(leader)] == later


def test_later_heartbeats_confirm_a_read_if_its_round_is_lost():
    leader = host()
    number = ask(leader)
    leader.sent.clear()
    leader.at(leader.now + 0.02).answer_heartbeats(C)
    assert [each for each, _ in answers(leader)] == [number]


def test_the_read_index_is_the_commit_index_at_the_time_of_the_request():
    leader = host()
    before = leader.core.commit_index
    ask(leader)
    leader.propose()
    leader.answer_appends(B).answer_heartbeats(B)
    assert answers(leader) == [(1, before)] and leader.core.commit_index > before


def test_no_read_is_served_before_the_leaders_no_op_is_committed():
    """Symptom: stale read by a fresh leader (etcd-io/etcd#7331, tikv/tikv#6340, #9239)."""
    leader = Bench(A).win().answer_heartbeats(B, C)
    assert ask(leader) is None
    assert ask(leader.answer_appends(B, C)) is not None


def test_followers_and_candidates_reject_reads():
    assert ask(Bench(B).oversleep(10).get(A, beat(2))) is None
    assert ask(Bench(A).at(10).stand()) is None


def test_a_minority_cannot_confirm_a_read():
    """Symptom: reads are served with one response fewer than a majority (openraft d60f1e85)."""
    five = Membership(frozenset((A, B, C, D, E)))
    leader = Bench(A, log=log_of(1, membership=five)).lead((B, C))
    leader.sent.clear()
    number = ask(leader)
    assert answers(leader.answer_heartbeats(B)) == []
    assert answers(leader.answer_heartbeats(E)) == [(number, leader.core.commit_index)]


def test_learners_and_non_members_cannot_confirm_a_read():
    leader = host(log=log_of(1, membership=Membership(THREE.voters, learners=frozenset((D,)))))
    ask(leader)
    assert answers(leader.answer_heartbeats(D, E)) == []


def test_a_joint_membership_needs_both_voter_sets_to_confirm_a_read():
    leader = Bench(A).lead()
    leader.get(D, HeartbeatResponse(Term(2), 1, 0.075, LogIndex(1)))
    assert leader.core.change_membership((A, B, C), (D, E), b"", leader.now)
    leader.round().answer_appends(B, C).answer_heartbeats(D, E)
    assert leader.core.change_membership((A, D, E), (B, C), b"", leader.now)
    leader.round().sent.clear()
    number = ask(leader)
    assert answers(leader.answer_heartbeats(B, C)) == []
    assert answers(leader.answer_heartbeats(D)) == [(number, leader.core.commit_index)]


def test_a_lone_voter_confirms_its_reads_itself():
    lone = Bench(A, log=log_of(1, membership=Membership(frozenset((A,))))).at(10.0)
    number = ask(lone)
    assert number is not None and answers(lone) == [(number, lone.core.commit_index)]


def test_a_higher_term_rejects_all_pending_reads():
    leader = host()
    numbers = [ask(leader) for _ in range(3)]
    leader.get(B, beat(3))
    assert answers(leader) == [(number, None) for number in numbers]


def test_losing_the_lease_rejects_all_pending_reads():
    """A pending read ends with the leader's role, and that role ends with the lease."""
    leader = host()
    number = ask(leader)
    leader.at(leader.now + 0.5)
    assert answers(leader) == [(number, None)]


def test_a_release_rejects_all_pending_and_future_reads():
    """Symptom: reads not gated by a transfer (openraft#1747)."""
    leader = host()
    number = ask(leader)
    leader.core.hand_over(B, leader.now)
    leader.round()
    assert answers(leader) == [(number, None)] and ask(leader) is None


def test_a_response_from_an_earlier_term_does_not_confirm_a_later_read():
    leader = host()
    leader.keep_lease(0.5, B, C)
    late = HeartbeatResponse(Term(2), leader.core._leader_role.lease.round, 0.075, LogIndex(2))
    leader.at(leader.now + 0.2).win().answer_heartbeats(B, C).answer_appends(B, C)
    leader.sent.clear()
    assert ask(leader) is not None
    assert answers(leader.get(B, late).get(C, late)) == []


def test_the_number_of_pending_reads_is_bounded():
    leader = host()
    numbers = [ask(leader) for _ in range(READS_MAX + 10)]
    assert numbers.count(None) == 10
    leader.answer_heartbeats(B).answer_heartbeats(B)
    assert len(answers(leader)) == READS_MAX and ask(leader) is not None


def test_each_read_result_is_reported_once():
    leader = host()
    number = ask(leader)
    leader.answer_heartbeats(B, C)
    assert leader.reads == [ReadAnswer(number, leader.core.commit_index)]


def test_a_response_to_a_heartbeat_that_was_never_sent_confirms_no_read():
    leader = Bench(A).lead()
    leader.core.read(leader.now)
    leader.round().get(B, HeartbeatResponse(leader.core.term, 1000, 0.075, leader.core.log.last_index))
    assert leader.reads == []
    assert leader.keep_lease(0.05, B).reads
