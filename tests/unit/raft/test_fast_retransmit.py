"""Fast retransmit: a lost append is resent on the first rejection that reveals it, at most once per round trip."""

from dataclasses import replace
from typing import Any

import pytest

from failover.ids import LogIndex
from failover.raft.effects import SnapshotMeta
from failover.raft.messages import AppendEntries, AppendResponse
from failover.raft.progress import Sending
from tests.unit.raft.support.harness import TIMING, A, B, Bench, C, log_of

ROUND_TRIP_S = 0.04


def leader_of_far_members(**options: Any) -> Bench:
    """Return a leader that has measured a stable round-trip time of 40 ms for its appends."""
    leader = Bench(A, **options).lead()
    for _ in range(40):
        leader.propose()
        leader.keep_lease(ROUND_TRIP_S, B, C).answer_appends(B, C)
    leader.sent.clear()
    return leader


def refuses(leader: Bench, at: int, log_ends: int) -> Bench:
    """Have B reject an append that follows index `at`, because its log ends at `log_ends`."""
    term = leader.core.term
    return leader.get(B, AppendResponse(term, False, LogIndex(at), LogIndex(log_ends), term))


@pytest.fixture
def leader() -> Bench:
    """Return a leader that has sent three single-entry appends, 10 ms apart, which only C has acknowledged."""
    leader = leader_of_far_members()
    for command in "xyz":
        leader.propose(command)
        leader.keep_lease(0.01, B, C)
    leader.answer_appends(C).sent.clear()
    return leader


def test_only_the_missing_entries_are_retransmitted_and_at_once(leader):
    end = leader.core.log.last_index
    refuses(leader, at=end - 2, log_ends=end - 3)
    (message,) = leader.take(AppendEntries, B)
    assert (message.prev_log_index, [entry.command for entry in message.entries]) == (end - 3, [b"x"])


def test_pipelining_continues_during_a_fast_retransmit(leader):
    end = leader.core.log.last_index
    refuses(leader, at=end - 2, log_ends=end - 3).sent.clear()
    leader.propose("w")
    (message,) = leader.take(AppendEntries, B)
    assert [entry.command for entry in message.entries] == [b"w"]


def test_many_rejections_for_one_gap_cause_one_retransmission(leader):
    end = leader.core.log.last_index
    refuses(leader, at=end - 2, log_ends=end - 3).sent.clear()
    refuses(leader, at=end - 1, log_ends=end - 3)
    assert leader.take(AppendEntries, B) == []
    leader.keep_lease(1.1 * ROUND_TRIP_S, B, C)
    leader.sent.clear()
    refuses(leader, at=end - 1, log_ends=end - 3)
    (message,) = leader.take(AppendEntries, B)
    assert [entry.command for entry in message.entries] == [b"x"], "the repair was lost, too"


def test_a_second_gap_causes_a_second_retransmission(leader):
    end = leader.core.log.last_index
    refuses(leader, at=end - 2, log_ends=end - 3)
    refuses(leader, at=end - 1, log_ends=end - 2)
    assert [message.entries[0].command for message in leader.take(AppendEntries, B)] == [b"x", b"y"]


def round_trip_of(leader: Bench) -> float:
    assert leader.core._leader_role is not None
    return leader.core._leader_role.replication.progress[B]._append_round_trip.smoothed_s


def test_a_retransmission_does_not_inflate_the_round_trip_estimate(leader):
    """Otherwise each loss would lengthen the timeout for the next one."""
    end, before = leader.core.log.last_index, round_trip_of(leader)
    refuses(leader, at=end - 2, log_ends=end - 3)
    leader.keep_lease(ROUND_TRIP_S, B, C).answer_appends(B)
    assert round_trip_of(leader) == before == pytest.approx(ROUND_TRIP_S, rel=0.01)


def test_pipelining_does_not_shrink_the_round_trip_estimate():
    """The gap between responses reflects the sending rate, not the round-trip time."""
    leader, sent = leader_of_far_members(), list[tuple[float, int]]()
    for _ in range(200):
        leader.propose()
        sent.append((leader.now, leader.core.log.last_index))
        leader.keep_lease(0.005, B, C)
        while sent and sent[0][0] + ROUND_TRIP_S <= leader.now + 1e-9:
            index = LogIndex(sent.pop(0)[1])
            leader.get(B, AppendResponse(leader.core.term, True, index))
            leader.get(C, AppendResponse(leader.core.term, True, index))
    assert round_trip_of(leader) == pytest.approx(ROUND_TRIP_S, rel=0.05)


def test_slight_reordering_does_not_trigger_a_retransmission():
    leader = leader_of_far_members()
    for command in "xy":
        leader.propose(command)
        leader.oversleep(leader.now + 1e-6)
    end = leader.core.log.last_index
    assert leader.core._leader_role is not None
    leader.core._leader_role.replication.progress[B]._append_round_trip.deviation_s = 0.002
    leader.sent.clear()
    refuses(leader, at=end - 1, log_ends=end - 2)
    assert leader.take(AppendEntries, B) == []


def test_a_large_append_overtaken_by_small_ones_is_not_retransmitted():
    leader = leader_of_far_members()
    for command in ("x" * 1_500, "y", "z"):
        leader.propose(command)
        leader.oversleep(leader.now + 0.01)
    leader.sent.clear()
    end = leader.core.log.last_index
    refuses(leader, at=end - 2, log_ends=end - 3)
    refuses(leader, at=end - 1, log_ends=end - 3)
    assert leader.take(AppendEntries, B) == []


def test_a_conflicting_tail_causes_backtracking_and_not_a_fast_retransmit():
    leader = leader_of_far_members()
    for command in "xy":
        leader.propose(command)
        leader.oversleep(leader.now + 0.01)
    leader.sent.clear()
    end = leader.core.log.last_index
    term = leader.core.term
    leader.get(B, AppendResponse(term, False, LogIndex(end - 1), LogIndex(end - 2), type(term)(term - 1)))
    assert leader.core._leader_role is not None
    assert leader.core._leader_role.replication.progress[B].sending is Sending.PROBE


def test_a_stale_rejection_does_not_stop_pipelining(leader):
    end, term = leader.core.log.last_index, leader.core.term
    leader.get(B, AppendResponse(term, True, LogIndex(end - 1)))
    refuses(leader, at=end, log_ends=end - 3)
    assert leader.core._leader_role is not None
    assert leader.core._leader_role.replication.progress[B].sending is Sending.REPLICATE


def test_an_append_sent_as_a_reliable_transfer_is_not_fast_retransmitted():
    leader = leader_of_far_members()
    leader.propose("x" * 2_000)
    leader.propose("y")
    leader.answer_appends(C).sent.clear()
    end = leader.core.log.last_index
    refuses(leader, at=end - 1, log_ends=end - 2)
    assert leader.take(AppendEntries, B) == []


def test_compacted_entries_are_not_retransmitted():
    leader = leader_of_far_members(timing=replace(TIMING, snapshot_entries=45, kept_entries=0))
    end = leader.core.log.last_index
    for _ in range(10):
        leader.propose()
        leader.oversleep(leader.now + 0.001)
    leader.answer_appends(C).sent.clear()
    assert leader.snapshots_taken == 1
    leader.core.on_snapshot_stored(snapshot_of(leader), leader.now)
    leader.round()
    assert leader.core.log.base_index > end
    refuses(leader, at=end + 2, log_ends=end)
    assert leader.take(AppendEntries, B) == []


def snapshot_of(leader: Bench) -> SnapshotMeta:
    """Return the metadata of the snapshot that the leader would take at its applied index."""
    log = leader.core.log
    index = leader.core.applied_index
    at, term = log.membership_at(index), log.term_at(index)
    assert at is not None and term is not None
    return SnapshotMeta(index, term, at.membership, at.index)


def test_a_follower_with_a_conflicting_committed_history_is_retried_with_backoff():
    """The follower's snapshot came from a faulty leader, so no append can match. Retrying immediately after each
    rejection would keep both computers fully busy.
    """
    leader = Bench(A, log=log_of(1, 1, 1)).win()
    leader.answer_appends(C)
    sent, at = 0, LogIndex(0)
    for _ in range(200):
        asked = leader.take(AppendEntries, B)
        leader.sent.clear()
        sent += len(asked)
        at = asked[-1].prev_log_index if asked else at
        leader.get(B, AppendResponse(leader.core.term, False, at, at, leader.core.term))
        leader.keep_lease(0.001, B, C)
    assert 1 <= sent <= 20
