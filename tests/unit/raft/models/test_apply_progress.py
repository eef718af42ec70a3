"""Model-based test of apply progress: committed entries are delivered once and in order, and the tail size is
exact.
"""

from dataclasses import replace

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test

from failover.ids import LogIndex, Term
from failover.raft.apply_progress import APPLY_BATCH_SIZE, ApplyProgress
from failover.raft.log import Log, total_size
from failover.raft.messages import Entry
from tests.support.tiers import examples
from tests.unit.raft.support.harness import TIMING, log_of, meta

SMALL = replace(TIMING, snapshot_entries=20, snapshot_bytes=4000, kept_entries=5)


class AgainstWholeLog(RuleBasedStateMachine):
    """A model that keeps every entry, and tracks which ones were delivered to the state machine and applied."""

    def __init__(self) -> None:
        super().__init__()
        self.log = Log(None, log_of(1))
        self.entries = [*log_of(1)]
        self.apply_progress = ApplyProgress(self.log, SMALL)
        self.commit = 0
        self.handed_out: list[LogIndex] = []
        self.applied = 0
        self.asked_at: int | None = None
        """The applied index of the snapshot that has been requested but not yet stored, if any."""
        self.bytes = 0
        """The number of bytes delivered since the last snapshot request."""

    @property
    def last_handed_out(self) -> int:
        return self.handed_out[-1] if self.handed_out else self.log.snapshot_index

    @rule(count=st.sampled_from((1, 2, 10, 300)), size=st.sampled_from((0, 10, 300)))
    def append(self, count, size):
        for _ in range(count):
            entry = Entry(LogIndex(len(self.entries) + 1), Term(1), b"x" * size)
            self.entries.append(entry)
            self.log.append(entry)

    @rule(back=st.integers(0, 4))
    def a_leader_drops_the_end(self, back):
        index = max(self.commit + 1, len(self.entries) - back)
        if index <= len(self.entries):
            self.log.truncate_from(LogIndex(index))
            del self.entries[index - 1 :]

    @rule(share=st.floats(0, 1))
    def commit_more(self, share):
        self.commit += round(share * (len(self.entries) - self.commit))

    @rule()
    def hand_out(self):
        before = self.last_handed_out
        given = self.apply_progress.next_entries(LogIndex(self.commit))
        upto = min(self.commit, before + APPLY_BATCH_SIZE)
        assert list(given) == self.entries[before:upto], "the next ones, once, and not too many"
        self.handed_out += [entry.index for entry in given]
        self.bytes += total_size(given)

    @rule(share=st.floats(0, 1))
    def the_machine_applied(self, share):
        self.applied += round(share * (self.last_handed_out - self.applied))
        self.apply_progress.on_applied(LogIndex(self.applied), 0.0, 0.0)

    @rule(count=st.integers(15, 40))
    def play_goes_on(self, count):
        """Append, commit and apply entries in one step, as in normal operation."""
        self.append(count, 10)
        self.commit = len(self.entries)
        while self.last_handed_out < self.commit:
            self.hand_out()
        self.the_machine_applied(1.0)
        self.ask_whether_a_snapshot_is_due(True)

    @rule(is_durable=st.booleans())
    def ask_whether_a_snapshot_is_due(self, is_durable):
        durable = self.applied if is_durable else max(0, self.applied - 1)
        grown = self.applied - self.log.snapshot_index
        is_large = grown >= SMALL.snapshot_entries or (grown > 0 and self.bytes >= SMALL.snapshot_bytes)
        expected = is_large and durable >= self.applied and self.asked_at is None
        assert self.apply_progress.begin_snapshot(LogIndex(durable), 0.0) == expected
        if expected:
            self.asked_at, self.bytes = self.applied, 0

    @precondition(lambda self: self.asked_at)
    @rule(failed=st.booleans())
    def the_snapshot_is_stored_or_failed(self, failed):
        asked_at, self.asked_at = self.asked_at, None
        assert asked_at is not None
        base, snapshot = self.log.base_index, self.log.snapshot_index
        upto = self.apply_progress.on_snapshot_stored(None if failed else meta(asked_at, 1), 0.0)
        if failed or asked_at <= snapshot:  # the second case means that a leader's snapshot superseded it
            assert upto is None and (self.log.base_index, self.log.snapshot_index) == (base, snapshot)
        else:
            assert self.log.snapshot_index == asked_at
            kept = max(base, asked_at - SMALL.kept_entries)
            assert self.log.base_index == kept and upto == (kept if kept > base else None)

    @rule(ahead=st.integers(1, 50))
    def a_leaders_snapshot_is_restored(self, ahead):
        index = LogIndex(max(self.commit, self.applied) + ahead)
        self.log.restore(meta(index, 1))
        while len(self.entries) < index:
            self.entries.append(Entry(LogIndex(len(self.entries) + 1), Term(1)))
        self.apply_progress.on_restored(index)
        self.commit = max(self.commit, index)
        self.applied, self.bytes, self.handed_out = index, 0, [index]

    @invariant()
    def nothing_is_handed_out_twice_or_left_out(self):
        assert (
            self.handed_out == list(range(self.handed_out[0], self.last_handed_out + 1))
            if self.handed_out
            else True
        )
        assert self.apply_progress.handed_out == self.last_handed_out
        assert self.apply_progress.applied_index == self.applied <= self.last_handed_out

    @invariant()
    def the_uncommitted_tail_is_counted_exactly(self):
        """An overcount would block proposals forever, and an undercount would leave memory unbounded."""
        assert self.apply_progress.backlog_bytes == total_size(self.entries[self.last_handed_out :])


@pytest.mark.slow
def test_committed_entries_are_delivered_once_and_the_tail_size_is_exact():
    """The steps include both local snapshots and snapshots from a leader.

    Related bugs: NuRaft#479; etcd-io/raft a370b6f.
    """
    run_state_machine_as_test(
        AgainstWholeLog, settings=settings(max_examples=examples(60), stateful_step_count=40)
    )
