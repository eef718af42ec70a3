"""Model-based test of `Progress`: when the leader may send, from which index, and when it retransmits."""

import math
from dataclasses import replace

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test

from failover.ids import LogIndex, Term
from failover.raft.log import total_size
from failover.raft.messages import AppendEntries
from failover.raft.progress import FAST_RETRANSMIT_BYTES_MAX, RETRANSMIT_MAX_S, Progress, Sending
from tests.support.tiers import examples
from tests.unit.raft.support.harness import TIMING, entry

SMALL = replace(TIMING, window_messages=4, window_bytes=1000)
LAST = 400


class EveryMessage(RuleBasedStateMachine):
    """A model in which `under_way` holds each unacknowledged append, and its size, since the window was last
    reset.
    """

    def __init__(self) -> None:
        super().__init__()
        self.progress = Progress(SMALL, LogIndex(LAST))
        self.sending = Sending.PROBE
        self.under_way: list[tuple[int, int]] = []
        self.match = 0
        self.follower = 0
        """The follower's true match index, which the leader may not know yet."""
        self.now = 0.0

    def doubt(self, sending: Sending) -> None:
        self.sending, self.under_way = sending, []

    @rule(seconds=st.sampled_from((0.001, 0.02, 0.5)))
    def time_passes(self, seconds):
        self.now += seconds

    @precondition(lambda self: self.progress.may_send() and self.progress.next_index <= LAST)
    @rule(count=st.integers(0, 12))
    def send(self, count):
        after = self.progress.next_index - 1
        count = min(count, LAST - after)
        if self.sending is Sending.REPLICATE and not count:
            return  # an empty append is a probe
        entries = tuple(entry(after + n, 1, b"x" * 50) for n in range(1, count + 1))
        self.progress.record_sent(AppendEntries(Term(1), LogIndex(after), Term(1), entries, LogIndex(0)), self.now)
        self.under_way.append((after + count, total_size(entries)))
        expected = after + 1 + (count if self.sending is Sending.REPLICATE else 0)
        assert self.progress.next_index == expected, "only a pipeline moves on before the answer"

    @rule(more=st.integers(0, 15))
    def the_follower_matches(self, more):
        """Acknowledge an index up to the end of the log. Responses may be late, duplicated or reordered."""
        index = min(self.match + more, self.progress.next_index - 1)
        is_probe_next = index == self.progress.next_index - 1
        is_news = self.progress.record_match(LogIndex(index), self.now)
        assert is_news == (index > self.match)
        if self.sending is not Sending.REPLICATE:
            large_probes = [each for each in self.under_way if each[1] > FAST_RETRANSMIT_BYTES_MAX]
            self.doubt(Sending.REPLICATE)
            if is_probe_next:  # such a probe is still delivering the next entries, and is not sent again
                self.under_way = large_probes
        self.match = index
        self.under_way = [each for each in self.under_way if each[0] > index]

    @rule(back=st.integers(1, 20))
    def an_old_answer_comes(self, back):
        assert not self.progress.record_match(LogIndex(self.match - back), self.now)

    @rule(at=st.integers(0, 60), hint=st.integers(0, LAST))
    def the_follower_refuses(self, at, hint):
        is_current = (
            at > self.match
            if self.sending is Sending.REPLICATE
            else self.sending is Sending.PROBE and at == self.progress.next_index - 1
        )
        assert self.progress.record_rejection(LogIndex(at), LogIndex(hint + 1)) == is_current
        if is_current:
            self.doubt(Sending.PROBE)
            assert self.progress.next_index == max(self.match, hint) + 1

    @precondition(lambda self: self.sending is not Sending.SNAPSHOT)
    @rule(base=st.integers(0, 20))
    def it_took_too_long(self, base):
        self.progress.on_timeout(LogIndex(base))
        self.doubt(Sending.PROBE)
        assert self.progress.next_index > base

    @rule()
    def a_snapshot_is_sent(self):
        self.progress.begin_snapshot(LogIndex(LAST), Term(1), self.now)
        self.doubt(Sending.SNAPSHOT)

    @precondition(lambda self: self.sending is Sending.SNAPSHOT)
    @rule()
    def the_snapshot_failed(self):
        self.progress.end_snapshot(LogIndex(LAST))
        self.doubt(Sending.PROBE)

    @invariant()
    def the_window_is_what_is_under_way(self):
        assert self.progress.sending is self.sending
        match self.sending:
            case Sending.PROBE:
                assert self.progress.may_send() == (not self.under_way)
            case Sending.SNAPSHOT:
                assert not self.progress.may_send()
            case Sending.REPLICATE:
                has_room = len(self.under_way) < 4 and sum(size for _, size in self.under_way) < 1000
                assert self.progress.may_send() == has_room

    @invariant()
    def indexes_are_in_their_order(self):
        assert self.progress.match_index == self.match < self.progress.next_index <= LAST + 1

    @invariant()
    def what_waits_for_an_answer_is_repeated_some_time(self):
        """Every follower that the leader is waiting for has a finite retransmission deadline."""
        if self.under_way or self.sending is Sending.SNAPSHOT:
            assert self.progress.retransmit_at <= self.now + RETRANSMIT_MAX_S
        elif self.sending is Sending.REPLICATE:
            assert self.progress.retransmit_at == math.inf


@pytest.mark.slow
def test_the_window_counts_exactly_the_appends_in_flight():
    """Sends, responses, losses and snapshots occur in random order.

    Related bugs: PySyncObj#166, #167, zhebrak/raftos#25, ongardie/raft.tla#18; etcd-io/raft a370b6f.
    """
    run_state_machine_as_test(EveryMessage, settings=settings(max_examples=examples(100), stateful_step_count=40))
