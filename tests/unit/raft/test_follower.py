"""How a follower handles duplicated, late, out-of-order and conflicting appends (Raft, 5.3).

A "symptom" cites a bug in another Raft implementation.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.ids import LogIndex, Term
from failover.raft.follower import BUFFERED_BYTES_MAX, BUFFERED_MESSAGES_MAX
from failover.raft.log import Log
from failover.raft.messages import AppendEntries, AppendResponse, CommitNotice, HeartbeatResponse, PreVoteRequest
from tests.unit.raft.support.harness import FAR, THREE, A, B, Bench, C, D, append, beat, entry, log_of, meta, vote


def follower(*terms: int, **options) -> Bench:
    return Bench(B, log=log_of(*terms), **options).oversleep(FAR)


def test_a_matching_append_is_accepted_and_acknowledged():
    """Raft, figure 2, AppendEntries 3 and 4."""
    bench = follower(1).get(A, append(2, (1, 1), 2, 2))
    assert bench.terms == [1, 2, 2]
    assert bench.last(AppendResponse) == AppendResponse(Term(2), True, LogIndex(3))


def test_an_append_of_an_older_term_is_rejected_with_the_current_term():
    """Raft, figure 2, AppendEntries 1; 5.1."""
    bench = follower(1, term=5).get(A, append(4, (1, 1), 4))
    answer = bench.last(AppendResponse)
    assert not answer.success and answer.term == 5 and bench.terms == [1]


def test_an_append_that_fails_the_consistency_check_is_rejected():
    """Raft, figure 2, AppendEntries 2."""
    bench = follower(1, 2).get(A, append(3, (2, 1), 3))
    assert not bench.last(AppendResponse).success and bench.terms == [1, 2]


def test_conflicting_entries_are_deleted_with_all_that_follow():
    """Raft, figure 2, AppendEntries 3: "delete the existing entry and all that follow it"."""
    bench = follower(1, 2, 2, 2).get(A, append(3, (2, 2), 3))
    assert bench.terms == [1, 2, 3]
    assert bench.writes[-1].truncate_from == 3


def test_a_matching_suffix_is_not_truncated_by_a_late_append():
    """Symptom: a duplicate append truncates later entries (hashicorp/raft 0f31a01, openraft 9540c904,
    raftos#26).

    Raft, figure 2.
    """
    first, second = append(2, (1, 1), 2), append(2, (2, 2), 2, 2)
    bench = follower(1).get(A, first, second)
    bench.get(A, first, append(2, (1, 1)))
    assert bench.terms == [1, 2, 2, 2]
    assert all(write.truncate_from is None for write in bench.writes)


@given(st.permutations(range(5)), st.lists(st.integers(0, 4), max_size=5))
def test_reordered_and_duplicated_appends_produce_the_same_log(order, again):
    """Symptom: match or commit index go backwards under reordering (PySyncObj#166, #167, raftos#25).

    Raft, 5.6.
    """
    messages = [append(2, (1 + n, 2 if n else 1), 2, commit=n) for n in range(5)]
    bench = follower(1)
    commits = []
    for n in (*order, *again, *range(5)):
        bench.get(A, messages[n])
        commits.append(bench.core.commit_index)
    assert bench.terms == [1, 2, 2, 2, 2, 2]
    assert commits == sorted(commits)


def test_an_out_of_order_append_is_buffered_until_the_gap_is_filled():
    bench = follower(1).get(A, append(2, (2, 2), 2), append(2, (3, 2), 2))
    assert bench.terms == [1]
    bench.get(A, append(2, (1, 1), 2))
    assert bench.terms == [1, 2, 2, 2]
    assert bench.last(AppendResponse).index == 4


def test_an_overlapping_buffered_append_is_used_too():
    bench = follower(1).get(A, append(2, (2, 2), 2, 2, 2)).get(A, append(2, (1, 1), 2, 2))
    assert bench.terms == [1, 2, 2, 2, 2]


def test_obsolete_appends_do_not_fill_up_the_reorder_buffer():
    """Otherwise, after some reordering, no out-of-order append would be buffered for the rest of the term."""
    bench = follower(1)
    for n in range(BUFFERED_MESSAGES_MAX):
        bench.get(A, append(2, (2 + n, 2), 2))
    bench.get(A, append(2, (1, 1), *[2] * 200))
    last = bench.core.log.last_index
    bench.get(A, append(2, (last + 1, 2), 2), append(2, (last, 2), 2))
    assert bench.core.log.last_index == last + 2


def test_the_reorder_buffer_is_bounded_in_messages():
    bench = follower(1)
    for n in range(3 * BUFFERED_MESSAGES_MAX):
        bench.get(A, append(2, (2 + n, 2), 2))
    bench.get(A, append(2, (1, 1), 2))
    assert bench.core.log.last_index == 2 + BUFFERED_MESSAGES_MAX


def test_the_reorder_buffer_is_bounded_in_bytes():
    big = bytes(BUFFERED_BYTES_MAX)
    bench = follower(1)
    bench.get(A, AppendEntries(Term(2), LogIndex(2), Term(2), (entry(3, 2, big),), LogIndex(0)))
    bench.get(A, append(2, (1, 1), 2))
    assert bench.core.log.last_index == 2


def test_a_new_term_clears_the_reorder_buffer():
    bench = follower(1).get(A, append(2, (2, 2), 2)).get(C, beat(3)).get(C, append(3, (1, 1), 2))
    assert bench.terms == [1, 2]


def test_an_append_commits_only_entries_that_it_proves_to_match():
    """Raft, figure 2, AppendEntries 5: min(leaderCommit, index of last new entry)."""
    bench = follower(1, 1, 1).get(A, append(2, (1, 1), commit=3))
    assert bench.core.commit_index == 1
    bench.get(A, append(2, (1, 1), 2, commit=9))
    assert bench.core.commit_index == 2


def test_the_commit_index_never_decreases():
    """Symptom: the commit index regresses (etcd-io/raft 8ecce32; PySyncObj#166).

    Raft, figure 2.
    """
    bench = follower(1).get(A, append(2, (1, 1), 2, 2, commit=3))
    bench.get(A, append(2, (1, 1), 2, commit=1), CommitNotice(Term(2), LogIndex(1)), beat(2, 5, commit=0))
    assert bench.core.commit_index == 3 and [e.index for e in bench.applied] == [1, 2, 3]


def test_a_commit_notice_is_capped_at_the_end_of_the_log():
    bench = follower(1).get(A, append(2, (1, 1), 2)).get(A, CommitNotice(Term(2), LogIndex(9)))
    assert bench.core.commit_index == 2


def test_a_commit_notice_of_an_old_term_changes_nothing():
    bench = follower(1, 1, term=5).get(A, CommitNotice(Term(4), LogIndex(2)))
    assert bench.core.commit_index == 0


def test_an_append_is_acknowledged_only_when_its_entries_are_durable():
    """Symptom: entries are acknowledged and then lost (PySyncObj#84; openraft docs io_ordering).

    Raft, figure 2.
    """
    bench = follower(1, disk_is_slow=True).get(A, append(2, (1, 1), 2))
    assert not bench.take(AppendResponse)
    assert bench.finish_writes().last(AppendResponse).index == 2


def test_a_late_completion_does_not_make_replaced_entries_durable():
    """Symptom: ABA across terms (etcd async_storage_writes_append_aba_race; openraft cecb5de8)."""
    bench = follower(1, disk_is_slow=True).get(A, append(2, (1, 1), 2, 2))
    first = bench.writes[-1].number
    bench.get(C, append(3, (1, 1), 3, 3))
    bench.finish_writes(first)
    assert bench.core._state.disk_progress.durable_index == 1
    assert bench.finish_writes().core._state.disk_progress.durable_index == 3


def test_a_truncation_lowers_the_durable_index():
    """Symptom: entries acknowledged as durable after a truncation (ClickHouse#102629)."""
    bench = follower(1, 2, 2, 2)
    bench.disk_is_slow = True
    bench.get(A, append(3, (2, 2), 3))
    assert bench.core._state.disk_progress.durable_index == 2


def test_a_heartbeat_response_does_not_wait_for_entries_once_the_term_is_durable():
    """Compare Raft, figure 2."""
    bench = follower(1, disk_is_slow=True).get(A, beat(2)).finish_writes()
    bench.sent.clear()
    bench.get(A, append(2, (1, 1), 2), beat(2, 2))
    assert bench.last(HeartbeatResponse).round == 2


def test_a_heartbeat_response_waits_for_a_new_term_to_be_durable():
    """Symptom: term never stored (PySyncObj#201, #202).

    Raft, figure 2.
    """
    bench = follower(1, disk_is_slow=True).get(A, beat(2))
    assert not bench.take(HeartbeatResponse)
    assert bench.finish_writes().last(HeartbeatResponse).term == 2


def rounds_answered_at_once(bench: Bench, rounds) -> list[int]:
    for round_ in rounds:
        bench.core.receive(A, beat(2, round_), bench.now)
    return [answer.round for answer in bench.round().take(HeartbeatResponse)]


@pytest.mark.parametrize("term", [1, 2], ids=["in a new term", "in a known term"])
def test_heartbeats_queued_during_a_pause_get_few_responses_including_the_newest(term):
    """Otherwise the leader would have to read all these responses before another member's, which its lease depends
    on.
    """
    answered = rounds_answered_at_once(follower(1, term=term), range(1, 65))
    assert len(answered) <= 5 and answered[-1] == 64


def test_a_small_burst_of_heartbeats_is_answered_in_full():
    """The leader treats an unanswered heartbeat as a lost datagram."""
    assert rounds_answered_at_once(follower(1, term=2), (1, 2, 3, 4)) == [1, 2, 3, 4]


def test_a_reordered_old_heartbeat_does_not_suppress_the_response_to_a_newer_one():
    assert 64 in rounds_answered_at_once(follower(1, term=2), (*range(2, 65), 1))


def test_a_heartbeat_never_makes_a_short_log_look_reverted():
    """Symptom: a heartbeat that uses the commit index as its log position makes the log appear to have lost
    entries (openraft#1500).

    Compare Raft, figure 2.
    """
    bench = follower(1).get(A, beat(2, commit=50))
    assert bench.core.commit_index == 1 and not bench.take(AppendResponse)


def test_a_large_commit_is_applied_in_batches_without_delay_between_them():
    bench = follower(1)
    bench.core.receive(A, append(2, (1, 1), *[2] * 299, commit=300), bench.now)
    for upto in (256, 300):
        effects = bench.core.take_effects(bench.now)
        assert effects.apply[-1].index == upto
        assert (effects.deadline <= bench.now) == (upto < 300)
        bench.core.on_applied(LogIndex(upto), bench.now)


def test_a_second_leader_in_the_same_term_fails_an_assertion():
    """This can only be a bug. Symptom: the member tolerates two leaders instead of stopping (eBay/NuRaft#531).

    Raft, 5.1.
    """
    leader = Bench(A).lead()
    with pytest.raises(AssertionError):
        leader.get(B, beat(leader.core.term))


def test_a_committed_entry_is_never_replaced():
    """Raft, 5.4.3; symptoms: eBay/NuRaft#185, canonical/raft#355."""
    bench = follower(1).get(A, append(2, (1, 1), 2, commit=2))
    bench.get(C, append(3, (1, 1), 3))
    assert bench.terms == [1, 2]


def test_duplicated_messages_change_nothing():
    """UDP can duplicate any message.

    Raft, 5.5.
    """
    bench = follower(1)
    for message in (beat(2), append(2, (1, 1), 2, 2, commit=3), CommitNotice(Term(2), LogIndex(3)), vote(2)):
        bench.get(A, message)
        seen = (
            bench.terms,
            bench.core.term,
            bench.core.commit_index,
            bench.core._state.voted_for,
            len(bench.applied),
        )
        writes = len(bench.writes)
        bench.get(A, message)
        again = (
            bench.terms,
            bench.core.term,
            bench.core.commit_index,
            bench.core._state.voted_for,
            len(bench.applied),
        )
        assert (again, len(bench.writes)) == (seen, writes)


# Raft, figure 7: the logs that a new leader of term 8 may find.
FIGURE_7 = {
    "leader": (1, 1, 1, 4, 4, 5, 5, 6, 6, 6),
    "a": (1, 1, 1, 4, 4, 5, 5, 6, 6),
    "b": (1, 1, 1, 4),
    "c": (1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6),
    "d": (1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7),
    "e": (1, 1, 1, 4, 4, 4, 4),
    "f": (1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3),
}


@pytest.mark.parametrize("name", "abcdef")
def test_a_new_leader_makes_every_log_of_figure_7_equal_to_its_own(name):
    """Raft, 5.3, figure 7. The repair takes one round trip per conflicting term, not one per entry."""
    leader = Bench(A, log=log_of(*FIGURE_7["leader"]), term=7).win()
    other = Bench(C, log=log_of(*FIGURE_7[name]), term=7).oversleep(FAR)
    rounds = 0
    while messages := leader.take(AppendEntries, C):
        rounds += 1
        other.get(A, *messages)
        leader.get(C, *other.take(AppendResponse))
    assert other.terms == leader.terms
    assert rounds <= 5


logs = st.lists(st.integers(1, 5), min_size=1, max_size=12).map(sorted)


@given(logs, st.integers(0, 14), st.integers(0, 6), st.integers(0, 4))
def test_find_conflict_returns_the_last_index_with_no_higher_term(terms, index, term, compacted):
    """Raft, 5.3."""
    log = Log(None, log_of(*terms))
    compacted = min(compacted, len(terms))
    if compacted:
        log.snapshot = meta(compacted, terms[compacted - 1])
        log.compact_to(LogIndex(compacted))
    places = [
        p for p in range(compacted, len(terms) + 1) if p <= index and (log.term_at(LogIndex(p)) or 0) <= term
    ]
    found, found_term = log.find_conflict(LogIndex(index), Term(term))
    assert found == max(places, default=compacted)
    assert found_term == log.term_at(found)


@given(logs, logs)
def test_probing_always_terminates(ours, theirs):
    """Both sides skip back over whole conflicting terms until they agree, and never loop.

    Raft, 5.3.
    """
    leader, other = Log(None, log_of(*ours)), Log(None, log_of(*theirs))
    place, steps = leader.last_index, 0
    while place and other.term_at(place) != leader.term_at(place):
        hint = other.find_conflict(place, leader.term_at(place))
        before, place = place, leader.find_conflict(min(hint[0], leader.last_index), hint[1])[0]
        assert place < before
        steps += 1
    assert steps <= len(set(ours)) + len(set(theirs))


def test_the_initial_membership_takes_effect_as_soon_as_it_is_appended():
    """Raft, 6."""
    bench = Bench(B, log=[], term=0).oversleep(FAR)
    assert bench.core.log.membership is None
    founding = AppendEntries(Term(1), LogIndex(0), Term(0), (entry(1, 1, membership=THREE),), LogIndex(0))
    assert bench.get(A, founding).core.log.membership == THREE


def test_a_joiner_without_a_log_forgets_an_unresponsive_leader():
    """The joiner never campaigns, so it would otherwise never ask the others for the new leader. Found by
    simulation.
    """
    newcomer = Bench(D, log=[]).get(A, beat(1))
    assert newcomer.core.leader == A
    newcomer.at(newcomer.now + 0.9)
    assert newcomer.core.leader == A
    newcomer.at(newcomer.now + 1.2)
    assert newcomer.core.leader is None
    assert not newcomer.take(PreVoteRequest)


@pytest.mark.parametrize(
    "entries",
    [
        (entry(2, 2), entry(2, 2)),
        (entry(2, 2), entry(4, 2)),
        (entry(3, 2),),
        (entry(2, 2), entry(3, 1)),
        (entry(2, 0),),
        (entry(2, 3),),
    ],
)
def test_an_append_with_non_consecutive_entries_is_ignored(entries):
    """No correct leader sends this. Fuzzing found that some entries were appended before the rest were
    validated.
    """
    bench = follower(1)
    bench.get(A, AppendEntries(Term(2), LogIndex(1), Term(1), entries, LogIndex(3)))
    assert bench.terms == [1] and bench.core.term == 1
    assert not bench.sent
    assert bench.get(A, append(2, (1, 1), 2, 2)).terms == [1, 2, 2]


def test_a_buffered_append_that_does_not_match_the_log_is_not_acknowledged():
    bench = follower(1).get(A, append(3, (2, 3), 3)).get(A, append(3, (1, 1), 2))
    assert bench.terms == [1, 2]
    assert bench.last(AppendResponse).index == 2
