"""The leader resends nothing that the transport still holds, and can let a follower skip its backlog."""

import pytest

from failover.raft.messages import AppendEntries, AppendResponse, Heartbeat
from tests.unit.raft.support.harness import A, B, Bench, C, meta

LARGE = "x" * 3000


def propose(leader, command):
    leader.propose(command)
    return leader.core.log.last_index


def resent(leader, seconds, held):
    """Return the entries that are sent to C while the transport holds the appends that end at `held`."""
    leader.answer_appends(B).take(AppendEntries)
    for _ in range(round(100 * seconds)):
        leader.now += 0.01
        leader.core.tick(leader.now, {C: {(leader.core.term, index) for index in held}})
        if any(isinstance(message, Heartbeat) for _, message in leader.round().sent):
            leader.answer_heartbeats(B, C)
    return [entry.index for message in leader.take(AppendEntries, C) for entry in message.entries]


def test_an_append_is_resent_only_after_the_transport_has_let_it_go():
    leader = Bench(A).lead()
    index = propose(leader, LARGE)
    assert resent(leader, 3, held=[index]) == []
    assert index in resent(leader, 0.1, held=[])


def test_a_lost_append_is_resent_without_the_held_ones_after_it():
    leader = Bench(A).lead()
    lost = propose(leader, LARGE)
    assert resent(leader, 1, held=[propose(leader, LARGE)]) == [lost]


def test_a_late_response_does_not_duplicate_a_large_probe():
    leader = Bench(A).lead()
    first = propose(leader, "small")
    last = propose(leader, LARGE)
    assert last in resent(leader, 0.1, held=[])
    assert resent(leader, 1, held=[last]) == []
    leader.get(C, AppendResponse(leader.core.term, True, first))
    assert leader.take(AppendEntries, C) == []


@pytest.fixture
def skipping():
    """Return a leader that is sending C a snapshot in place of three entries."""
    leader = Bench(A).lead()
    for _ in range(3):
        propose(leader, LARGE)
    leader.answer_appends(B)
    leader.core.skip_ahead(C, leader.now)
    assert leader.round().snapshots_taken
    leader.core.on_snapshot_stored(meta(leader.core.applied_index, leader.core.term), leader.now)
    assert leader.round().snapshots_sent == [C]
    return leader


def test_a_follower_that_skips_gets_only_the_entries_after_the_snapshot(skipping):
    index = propose(skipping, "next")
    skipping.get(C, AppendResponse(skipping.core.term, True, index - 2))
    assert resent(skipping, 2, held=[]) == []
    skipping.get(C, AppendResponse(skipping.core.term, True, index - 1))
    assert [each.index for each in skipping.last(AppendEntries, C).entries] == [index]


def test_a_skip_uses_the_stored_snapshot_if_nothing_was_applied_since(skipping):
    skipping.core.on_snapshot_sent(C, skipping.now, arrived=False)
    skipping.round()
    skipping.core.skip_ahead(C, skipping.now)
    assert skipping.round().snapshots_sent == [C, C]


def test_a_failed_skip_falls_back_to_the_log(skipping):
    core = skipping.core
    core.on_snapshot_sent(C, skipping.now, arrived=False)
    at = skipping.round().last(AppendEntries, C).prev_log_index
    skipping.get(C, AppendResponse(core.term, False, at, at - 3, core.term))
    assert len(skipping.last(AppendEntries, C).entries) == 3
