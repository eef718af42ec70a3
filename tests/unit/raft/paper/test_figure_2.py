"""The rules in figure 2 of the Raft paper that no other test covers."""

from hypothesis import given, settings
from hypothesis import strategies as st

from failover.ids import LogIndex, Term
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    Message,
    PreVoteResponse,
    VoteRequest,
    VoteResponse,
)
from failover.raft.status import Role
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import FAR, A, B, Bench, C, append, beat, log_of, pre_vote, vote

# --- State ---


def test_the_first_entry_has_index_one_and_a_new_member_has_none():
    """State: the first log index is 1. A new member has term 0, no vote and commit index 0."""
    core = Bench(B, log=[], term=0).core
    assert (core.term, core._state.voted_for, core.commit_index, core.applied_index, core.log.last_index) == (
        0,
        None,
        0,
        0,
        0,
    )
    assert Bench(B, log=[], term=0).oversleep(FAR).get(A, append(1, (0, 0), 1)).core.log.last_index == 1


def test_a_restart_keeps_term_vote_and_log_but_resets_the_commit_index():
    """State: the persistent and the volatile state on all servers."""
    core = Bench(B, log=log_of(1, 2, 2), term=5, voted_for=C).core
    assert (core.term, core._state.voted_for, core.log.last_index, core.commit_index, core.applied_index) == (
        5,
        C,
        3,
        0,
        0,
    )


terms = st.integers(1, 6)
anything = st.one_of(
    st.builds(beat, terms, st.integers(1, 5), commit=st.integers(0, 4)),
    st.builds(vote, terms, st.tuples(st.integers(0, 4), terms)),
    st.builds(pre_vote, terms, st.tuples(st.integers(0, 4), terms)),
    st.builds(lambda t, i: CommitNotice(Term(t), LogIndex(i)), terms, st.integers(0, 4)),
    st.builds(lambda t, r, g: VoteResponse(Term(t), Term(r), g), terms, terms, st.just(False)),
    st.builds(lambda t, i: AppendResponse(Term(t), False, LogIndex(i)), terms, st.integers(0, 4)),
    st.builds(lambda t: HeartbeatResponse(Term(t), 1, 0.0, LogIndex(1)), terms),
)


@settings(deadline=None)
@given(st.lists(st.tuples(anything, st.sampled_from((0.0, 0.01, 0.3))), max_size=30))
def test_term_commit_index_and_applied_index_never_decrease(heard: list[tuple[Message, float]]):
    """State: current term, commit index and last applied increase monotonically."""
    member = Bench(B, log=log_of(1, 1, 1)).oversleep(FAR)
    seen = []
    for message, later in heard:
        # Raft allows one leader per term, so A sends all of the leader messages.
        member.at(member.now + later)
        if member.core._leader_role is None:
            member.get(A, message)
        core = member.core
        seen.append((core.term, core.commit_index, core.applied_index))
        assert core.applied_index <= core.commit_index <= core.log.last_index
    for each in zip(*seen, strict=True):
        assert list(each) == sorted(each)


def test_a_new_term_clears_the_vote():
    """State: votedFor is the candidate voted for in the current term, or null."""
    member = Bench(B, term=4, voted_for=A).oversleep(FAR).get(C, append(5, (1, 1)))
    assert (member.core.term, member.core._state.voted_for) == (5, None)
    stored = member.writes[-1].hard_state
    assert stored is not None and (stored.term, stored.voted_for) == (5, None)


def test_a_new_leader_resets_next_and_match_index_of_every_follower():
    """State on leaders, reinitialized after each election: nextIndex = last index + 1, matchIndex = 0."""
    leader = Bench(A, log=log_of(1, 1, 1)).win()
    leader.answer_appends(B)
    leader.at(leader.now + 1.0)
    assert leader.core.role is not Role.LEADER
    last = leader.core.log.last_index
    leader.win()
    progress = leader.core._leader_role.replication.progress
    assert {(p.match_index, p.next_index) for p in progress.values()} == {(0, last + 1)}


# --- AppendEntries ---


def test_an_append_carries_the_index_and_term_of_the_preceding_entry():
    """AppendEntries, arguments: term, prevLogIndex, prevLogTerm, entries, leaderCommit."""
    leader = Bench(A, log=log_of(1, 2, 2), term=2).win()
    sent = leader.last(AppendEntries, B)
    assert (sent.term, sent.prev_log_index, sent.prev_log_term, sent.commit_index) == (3, 3, 2, 0)
    assert [(e.index, e.term) for e in sent.entries] == [(4, 3)]


def test_one_append_can_carry_several_entries():
    """AppendEntries, arguments: entries may be more than one."""
    leader = Bench(A).lead()
    leader.sent.clear()
    for _ in range(3):
        leader.core.propose(b"x", leader.now)
    leader.round()
    assert [len(message.entries) for message in leader.take(AppendEntries, B)] == [3]


def test_a_successful_append_response_carries_the_term_and_match_index():
    """AppendEntries, results. Here they also include the match index, to handle late or duplicated responses."""
    member = Bench(B, log=log_of(1, 1)).oversleep(FAR).get(A, append(3, (1, 1), 1, 3))
    assert member.last(AppendResponse) == AppendResponse(Term(3), True, LogIndex(3))


# --- RequestVote ---


def test_a_vote_request_of_an_older_term_is_refused_with_the_newer_term():
    """RequestVote, receiver 1."""
    member = Bench(B, term=7).oversleep(FAR).get(A, vote(6))
    assert member.last(VoteResponse) == VoteResponse(Term(7), Term(6), False)
    assert member.core._state.voted_for is None


def test_a_vote_request_carries_the_last_log_index_and_term():
    """RequestVote, arguments."""
    member = Bench(A, log=log_of(1, 2, 2)).at(FAR).stand()
    member.get(B, PreVoteResponse(Term(2), Term(3), True))
    asked = member.last(VoteRequest, B)
    assert (asked.term, asked.last_log_index, asked.last_log_term) == (3, 3, 2)


# --- Rules for servers ---


def test_committed_entries_are_applied_once_and_in_log_order():
    """All servers: while commitIndex > lastApplied, apply the next."""
    member = Bench(B).oversleep(FAR).get(A, append(2, (1, 1), 2, 2, 2))
    member.get(A, append(2, (4, 2), commit=2)).get(A, append(2, (4, 2), commit=4)).get(
        A, append(2, (4, 2), commit=4)
    )
    assert [e.index for e in member.applied] == [1, 2, 3, 4]


def test_granting_a_vote_resets_the_election_timer():
    """Followers: campaign only if no leader has made contact and no vote was granted during the election
    timeout.
    """
    member = Bench(B).oversleep(0.10)
    due = member.effects.deadline
    member.get(A, vote(2))
    assert member.last(VoteResponse).granted
    assert member.effects.deadline >= 0.10 + member.core._state.timing.promise_s > due


def test_denying_a_vote_does_not_reset_the_election_timer():
    """Followers: only granting a vote resets the timer."""
    member = Bench(B, log=log_of(1, 2)).oversleep(0.10)
    due = member.effects.deadline
    member.get(A, vote(2, (1, 1)))
    assert not member.last(VoteResponse).granted
    assert member.effects.deadline == due


def test_an_idle_leader_repeats_its_heartbeats():
    """Leaders: send heartbeats during idle periods to prevent election timeouts."""
    table = cluster_of(A, B, C)
    host = table.with_host()
    table.said.clear()
    table.run(2.0)
    beats = [said.to for said in table.said if isinstance(said.message, Heartbeat)]
    others = table.benches.keys() - {host.core.me}
    assert all(beats.count(other) >= 2.0 / host.core._state.timing.heartbeat_s - 2 for other in others)
    assert len(beats) <= 2 * (2.0 / host.core._state.timing.heartbeat_s + 2), "once each, as they are answered"
    assert table.host is host and host.hosted == [host.core.term]


def test_a_leader_sends_entries_starting_at_the_next_index():
    """Leaders: if the last index >= nextIndex, send the entries from nextIndex."""
    leader = Bench(A, log=log_of(1, 1, 1, 1)).win()
    leader.sent.clear()
    leader.get(C, AppendResponse(leader.core.term, True, LogIndex(2)))
    assert [e.index for e in leader.last(AppendEntries, C).entries] == [3, 4, 5]


def test_a_successful_append_advances_next_and_match_index():
    """Leaders: if successful, update nextIndex and matchIndex."""
    leader = Bench(A).win().answer_appends(B)
    progress = leader.core._leader_role.replication.progress[B]
    assert (progress.match_index, progress.next_index) == (2, 3)


def test_a_rejected_append_lowers_the_next_index_and_is_retried():
    """Leaders: if it fails because of inconsistency, decrement nextIndex and retry."""
    leader = Bench(A, log=log_of(1, 1, 1, 2, 2), term=2).win()
    at = leader.last(AppendEntries, C).prev_log_index
    leader.get(C, AppendResponse(leader.core.term, False, at, LogIndex(3), Term(1)))
    again = leader.last(AppendEntries, C)
    assert (again.prev_log_index, again.prev_log_term) == (3, 1)
