"""The leader's replication progress for one follower: the in-flight window, indexes and retransmission backoff."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.ids import LogIndex, Term
from failover.raft.messages import AppendEntries
from failover.raft.progress import CAUGHT_UP_ENTRIES, Progress, Sending
from failover.raft.timing import Timing
from tests.unit.raft.support.harness import A, B, Bench, C, entry

TIMING = replace(Timing(), window_messages=4, window_bytes=1000)


def message(after: int, number: int = 1) -> AppendEntries:
    entries = tuple(entry(after + n, 1, b"x" * 50) for n in range(1, number + 1))
    return AppendEntries(Term(1), LogIndex(after), Term(1), entries, LogIndex(0))


def replicating(at: int = 0) -> Progress:
    progress = Progress(TIMING, LogIndex(at))
    progress.record_match(LogIndex(at), 0.0)
    assert progress.sending is Sending.REPLICATE
    return progress


def test_a_probe_sends_one_message_and_waits():
    progress = Progress(TIMING, LogIndex(5))
    assert progress.may_send()
    progress.record_sent(message(5, 0), 0.0)
    assert not progress.may_send()


def test_the_window_counts_messages():
    """Dissertation, 10.2.2."""
    progress = replicating()
    for n in range(4):
        assert progress.may_send()
        progress.record_sent(message(n), 0.0)
    assert not progress.may_send()
    progress.record_match(LogIndex(1), 0.1)
    assert progress.may_send()


def test_the_window_counts_bytes():
    """Dissertation, 10.2.2."""
    progress = replicating()
    progress.record_sent(message(0, 20), 0.0)
    assert not progress.may_send()


@given(st.lists(st.tuples(st.sampled_from(("send", "match", "refuse", "late", "snapshot")), st.integers(0, 30))))
def test_the_window_never_leaks_and_indexes_never_decrease(steps):
    """Symptom: replication stalls, in-flight bytes not reset (etcd-io/raft e419ba5, a370b6f).

    Raft, figure 2.
    """
    progress, now, match = Progress(TIMING, LogIndex(10)), 0.0, 0
    for what, number in steps:
        now += 0.01
        match what:
            case "send" if progress.may_send():
                progress.record_sent(message(progress.next_index - 1), now)
            case "match" if number < progress.next_index:
                progress.record_match(LogIndex(number), now)
            case "refuse":
                progress.record_rejection(LogIndex(number), LogIndex(number // 2 + 1))
            case "late":
                progress.on_timeout(LogIndex(0))
            case "snapshot":
                progress.begin_snapshot(LogIndex(3), Term(1), now)
                progress.end_snapshot(LogIndex(10))
        assert match <= progress.match_index < progress.next_index
        match = progress.match_index
    progress.on_timeout(LogIndex(0))
    progress.record_match(LogIndex(progress.next_index - 1), now)
    assert progress.may_send(), "all was answered: the window is empty"
    assert progress.retransmit_at == float("inf")


@pytest.mark.parametrize("sign_of_life", ["an append is answered", "a heartbeat is answered"])
def test_the_first_response_from_an_unresponsive_follower_resets_the_backoff(sign_of_life):
    """Symptom: the backoff state is cleared in only one of two places (databendlabs/openraft#1723)."""
    progress = replicating()
    for n in range(10):
        progress.record_sent(message(0), float(n))
        progress.on_timeout(LogIndex(0))
    progress.record_sent(message(0, 0), 10.0)
    assert progress.retransmit_at - 10.0 > 0.5
    if sign_of_life == "an append is answered":
        for n in range(1, 60):  # the first response is measured as slow, and the estimate takes a while to recover
            progress.record_match(LogIndex(n), 10.1 + 0.01 * n)
            progress.record_sent(message(n), 10.1 + 0.01 * n)
        assert progress.retransmit_at - (10.1 + 0.01 * 59) < 0.1
    else:
        progress.record_contact(10.1)
        assert progress.retransmit_at - 10.1 < 0.1


def test_a_burst_of_errors_does_not_slow_down_later_appends():
    """Symptom: every later message is delayed by 200 ms (databendlabs/openraft#1723)."""
    progress = replicating()
    for n in range(8):
        progress.record_sent(message(0), float(n))
        progress.on_timeout(LogIndex(0))
    progress.record_contact(9.0)
    progress.record_match(LogIndex(1), 9.0)
    progress.record_sent(message(1), 10.0)
    slow = progress.retransmit_at - 10.0
    for n in range(2, 60):
        progress.record_match(LogIndex(n), 10.0 + n * 0.01 + 0.002)
        progress.record_sent(message(n), 10.0 + n * 0.01 + 0.01)
    assert progress.retransmit_at - 10.6 < min(slow, 0.5)


def test_a_follower_is_caught_up_only_if_it_is_close_and_replicating():
    """Compare dissertation, 4.2.1."""
    progress = replicating(100)
    assert progress.is_caught_up(LogIndex(100 + CAUGHT_UP_ENTRIES - 1))
    assert not progress.is_caught_up(LogIndex(100 + CAUGHT_UP_ENTRIES))
    progress.on_timeout(LogIndex(0))
    assert not progress.is_caught_up(LogIndex(100))


def test_the_backlog_of_an_unresponsive_follower_is_not_retransmitted_repeatedly():
    """Otherwise the follower would be sent 64 KiB per second for as long as its channel stays open."""
    leader = Bench(A).lead()
    leader.sent.clear()
    for _ in range(100):
        leader.propose("x" * 500)
    leader.answer_appends(B).keep_lease(5.0, B)
    sent = [message for to, message in leader.sent if to == C and isinstance(message, AppendEntries)]
    assert sum(len(message.entries) for message in sent) < 500
    assert sent[-1].entries == (), "the follower must still be probed with empty appends"


def test_a_follower_that_responds_again_gets_its_backlog():
    leader = Bench(A).lead()
    for _ in range(100):
        leader.propose()
    leader.answer_appends(B).keep_lease(5.0, B)
    leader.sent.clear()
    leader.keep_lease(0.1, B, C)
    assert len(leader.last(AppendEntries, C).entries) == 100


def test_a_lost_first_append_is_retransmitted_as_soon_as_heartbeats_measure_the_latency():
    """The first append holds the new leader's no-op, and there is no host until that entry is committed."""
    leader = Bench(A).win()
    leader.oversleep(leader.now + 0.001).answer_heartbeats(B, C)
    leader.sent.clear()
    assert leader.at(leader.now + 0.020).take(AppendEntries, C)
