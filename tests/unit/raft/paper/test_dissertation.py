"""Tests for Ongaro's dissertation: leadership transfer (3.10), reads (6.4), pre-vote (9.6) and performance
(10.2).
"""

import pytest

from failover.ids import LogIndex, Term
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    HandOver,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    VoteRequest,
)
from failover.raft.status import Role
from failover.raft.timing import LEASE_FRACTION
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, append, beat, log_of, pre_vote

# --- 3.10: leadership transfer ---


def test_the_target_leads_after_one_round_of_votes_and_the_old_leader_follows():
    """Dissertation, 3.10."""
    table = cluster_of(A, B, C)
    old = table.with_host()
    table.run(0.1).said.clear()
    target = max(table.benches.keys() - {old.core.me})
    began = table.now
    assert old.core.hand_over(target, old.now)
    old.round()
    table.until(lambda: table.host is table[target])
    assert table.now - began < 0.02
    assert old.core.role is Role.FOLLOWER and old.core.term == table[target].core.term == 3
    assert not [said for said in table.said if isinstance(said.message, PreVoteRequest)]


def test_the_transfer_target_is_caught_up_before_it_is_asked_to_campaign():
    """A target that is nearly caught up is close enough for the host to stop, but cannot campaign yet.

    Dissertation, 3.10.
    """
    leader = Bench(A).lead()
    made = [leader.propose(str(n)) for n in range(10)]
    leader.sent.clear()
    assert leader.core.hand_over(B, leader.now)
    assert leader.round().stops and not leader.take(HandOver)
    leader.get(B, AppendResponse(Term(2), True, made[-2].index))
    assert not leader.take(HandOver)
    leader.get(B, AppendResponse(Term(2), True, made[-1].index))
    assert leader.take(HandOver, B)


def test_the_cluster_elects_a_leader_if_the_transfer_target_fails():
    """In the dissertation the old leader resumes. Here its host session has ended, so it allows an election
    instead.

    Compare dissertation, 3.10.
    """
    table = cluster_of(A, B, C)
    old = table.with_host()
    table.run(0.1)
    target = max(table.benches.keys() - {old.core.me})
    table.crash(target)
    assert old.core.hand_over(target, old.now)
    old.round()
    host = table.with_host(2.0)
    assert host.core.term > 2 and host.propose("on") is not None


# --- 6.4: reads ---


def test_a_read_waits_for_the_entries_committed_when_it_was_requested():
    """Steps 2 and 4: the read index is the commit index at the time of the request, regardless of the applied
    index.

    Dissertation, 6.4.
    """
    leader = Bench(A).lead()
    leader.propose()
    assert leader.core.read_index(leader.now) == 2, "what is not committed is not promised to a reader"
    leader.answer_appends(B)
    assert leader.core.read_index(leader.now) == 3


def test_a_read_needs_no_entry_and_no_write():
    """Raft, 8."""
    leader = Bench(A).lead()
    writes, last = len(leader.writes), leader.core.log.last_index
    for _ in range(10):
        assert leader.core.read_index(leader.now) == 2
    leader.round()
    assert (len(leader.writes), leader.core.log.last_index) == (writes, last)


def test_a_follower_does_not_serve_reads_by_itself():
    """Dissertation, 6.4."""
    member = Bench(B).oversleep(FAR).get(A, beat(2, commit=1))
    assert member.core.read_index(member.now) is None


def test_a_heartbeat_round_extends_the_lease_by_less_than_the_election_timeout():
    """6.4.1: the lease ends at round start + election timeout / clock drift bound. Here the promise is that
    timeout.

    Dissertation, 6.4.1.
    """
    leader = Bench(A).lead()
    for _ in range(3):
        leader.sent.clear()
        leader.at(leader.now + 0.031)
        beats = leader.take(Heartbeat, B)
        leader.get(B, HeartbeatResponse(Term(2), beats[-1].round, 0.075, LogIndex(2)))
        assert leader.core.lease_until <= leader.now + LEASE_FRACTION * 0.075
        assert leader.core.lease_until > leader.now + 0.02
    assert LEASE_FRACTION < 0.9 / 1.1


# --- 9.6: pre-vote ---


def test_a_member_returning_from_a_partition_does_not_depose_the_leader():
    """Dissertation, 9.6."""
    table = cluster_of(A, B, C)
    host = table.with_host()
    table.run(0.1)
    alone = max(table.benches.keys() - {host.core.me})
    table.isolate(alone)
    table.run(5.0)
    assert table[alone].core.term == host.core.term
    table.cut.clear()
    table.run(1.0)
    assert table.host is host and host.hosted == [host.core.term]


def test_a_candidate_requests_votes_only_after_winning_the_pre_vote():
    """Dissertation, 9.6."""
    member = Bench(A).at(FAR).stand()
    assert not member.take(VoteRequest)
    member.get(B, PreVoteResponse(Term(1), Term(2), False))
    assert not member.take(VoteRequest) and member.core.term == 1
    member.get(C, PreVoteResponse(Term(1), Term(2), True))
    assert member.take(VoteRequest) and member.core.term == 2


@pytest.mark.parametrize(("later", "granted"), [(0.074, False), (0.0751, True)])
def test_a_pre_vote_is_granted_only_without_recent_contact_from_a_leader(later, granted):
    """Dissertation, 9.6."""
    member = Bench(B).oversleep(FAR).get(A, beat(2, promise=0.075)).oversleep(FAR + later)
    assert member.get(C, pre_vote(3)).last(PreVoteResponse).granted is granted


def test_a_pre_vote_is_not_granted_to_a_shorter_log():
    """Dissertation, 9.6."""
    member = Bench(B, log=log_of(1, 1, 1)).oversleep(FAR)
    assert not member.get(C, pre_vote(3, (2, 1))).last(PreVoteResponse).granted


# --- 10.2: performance ---


def test_the_leader_replicates_in_parallel_with_its_own_write():
    """Dissertation, 10.2.1."""
    leader = Bench(A).lead()
    leader.disk_is_slow = True
    leader.sent.clear()
    made = leader.propose()
    assert {to for to, m in leader.sent if isinstance(m, AppendEntries) and made in m.entries} == {B, C}
    assert leader.core._state.disk_progress.durable_index < made.index


def test_proposals_are_pipelined_without_waiting_for_responses():
    """10.2.2, pipelining: nextIndex advances when entries are sent, not when they are acknowledged.

    Dissertation, 10.2.2.
    """
    leader = Bench(A).lead()
    leader.sent.clear()
    made = [leader.propose() for _ in range(5)]
    sent = leader.take(AppendEntries, B)
    assert [message.entries for message in sent] == [(entry,) for entry in made]
    assert [message.prev_log_index for message in sent] == [2, 3, 4, 5, 6]


def test_lost_appends_are_retransmitted_from_the_match_index():
    """10.2.2: pipelining is optimistic, so after a loss nextIndex falls back to the last acknowledged entry.

    Dissertation, 10.2.2.
    """
    leader = Bench(A).lead()
    made = [leader.propose() for _ in range(5)]
    leader.get(B, AppendResponse(Term(2), True, made[1].index))
    leader.sent.clear()
    leader.at(leader.now + 0.04)
    again = leader.take(AppendEntries, B)
    assert again and again[0].entries[0] == made[2]


def test_an_out_of_order_pipelined_append_is_not_lost():
    """10.2.2: the consistency check rejects the append. Here the follower also buffers it, to avoid a
    retransmission.

    Dissertation, 10.2.2.
    """
    member = Bench(B).oversleep(FAR).get(A, append(2, (2, 2), 2), append(2, (1, 1), 2))
    assert member.core.log.last_index == 3 and member.last(AppendResponse).index == 3


def test_simultaneous_proposals_are_sent_and_written_as_one_batch():
    """10.2.2, batching.

    Dissertation, 10.2.2.
    """
    leader = Bench(A).lead()
    leader.sent.clear()
    writes = len(leader.writes)
    for n in range(100):
        leader.core.propose(str(n).encode(), leader.now)
    leader.round()
    assert len(leader.take(AppendEntries, B)) == 1 and len(leader.writes) == writes + 1


def test_a_batch_is_bounded():
    """Dissertation, 10.2.2."""
    leader = Bench(A).lead()
    leader.sent.clear()
    for _ in range(8):
        leader.core.propose(bytes(TIMING.batch_bytes // 6), leader.now)
    leader.round()
    assert [len(message.entries) for message in leader.take(AppendEntries, B)] == [5, 3]
