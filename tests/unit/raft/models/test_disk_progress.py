"""Model-based test of the durable index when writes complete late.

The risk is an ABA problem: an index is written, truncated and written again while the first write is still in
flight. The late completion of the first write must not make the second one appear durable.
"""

from dataclasses import replace

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test

from failover.ids import LogIndex, Term
from failover.raft.disk_progress import DiskProgress
from failover.raft.effects import HardState, Write
from failover.raft.log import Log
from failover.raft.messages import Entry
from tests.support.tiers import examples


class AgainstDisk(RuleBasedStateMachine):
    """A model in which `log` holds the entries in memory and `disk` the result of completed writes. Entries are
    unique.
    """

    def __init__(self) -> None:
        super().__init__()
        self.real_log = Log(None, ())
        self.disk_progress = DiskProgress(self.real_log)
        self.log: list[Entry] = []
        self.disk: list[Entry] = []
        self.under_way: list[tuple[Write, float]] = []
        self.hard_state = self.hard_state_on_disk = HardState(promise_ceiling_s=0.001)
        self.collected = 0
        self.made = 0
        self.now = 0.0

    @rule(count=st.integers(1, 4))
    def append(self, count):
        for _ in range(count):
            self.made += 1
            entry = Entry(LogIndex(len(self.log) + 1), Term(self.made), b"%d" % self.made)
            self.log.append(entry)
            self.real_log.append(entry)

    @precondition(lambda self: self.log)
    @rule(back=st.integers(0, 4))
    def truncate(self, back):
        index = max(1, len(self.log) - back)
        del self.log[index - 1 :]
        self.real_log.truncate_from(LogIndex(index))
        self.disk_progress.truncate_from(LogIndex(index))

    @rule()
    def vote(self):
        self.hard_state = replace(self.hard_state, term=Term(self.hard_state.term + 1))
        self.disk_progress.on_vote_changed()

    @rule()
    def raise_ceiling(self):
        self.hard_state = replace(self.hard_state, promise_ceiling_s=2 * self.hard_state.promise_ceiling_s)
        self.disk_progress.on_ceiling_changed()

    @rule(passes=st.sampled_from((0.0, 0.1)))
    def hand_out(self, passes):
        self.now += passes
        write = self.disk_progress.next_write(lambda: self.hard_state, self.now)
        if write is not None:
            self.collected += 1
            assert write.number == self.collected, "numbers rise by one"
            self.under_way.append((write, self.now))

    @precondition(lambda self: self.under_way)
    @rule(count=st.integers(1, 3))
    def complete(self, count):
        """Complete writes in order. Reporting only the last of several writes covers them all."""
        done, self.under_way = self.under_way[:count], self.under_way[count:]
        for write, _ in done:
            if write.truncate_from is not None:
                del self.disk[write.truncate_from - 1 :]
            for entry in write.entries:
                assert entry.index == len(self.disk) + 1, "entries follow on what is stored"
                self.disk.append(entry)
            self.hard_state_on_disk = write.hard_state or self.hard_state_on_disk
        self.disk_progress.on_stored(done[-1][0].number)

    @invariant()
    def durable_is_exactly_what_disk_and_memory_agree_on(self):
        """Compare entries, not indexes: an entry awaiting truncation is not durable, even though it is still on
        disk.
        """
        agreed = 0
        for held, stored in zip(self.log, self.disk, strict=False):
            if held is not stored:
                break
            agreed += 1
        assert self.disk_progress.durable_index == agreed

    @invariant()
    def the_hard_state_is_durable_when_the_disk_has_it(self):
        assert self.disk_progress.hard_state_is_durable == (self.hard_state == self.hard_state_on_disk)
        assert self.disk_progress.vote_is_durable == (self.hard_state.term == self.hard_state_on_disk.term)

    @invariant()
    def the_disk_hangs_when_its_oldest_write_is_old(self):
        oldest = self.under_way[0][1] if self.under_way else self.now
        assert self.disk_progress.is_stalled(self.now, 0.25) == (self.now - oldest > 0.25)

    def teardown(self):
        """Once all writes have completed, the whole log is durable."""
        self.hand_out(0.0)
        while self.under_way:
            self.complete(1)
        assert self.disk_progress.durable_index == len(self.log) and self.disk == self.log
        assert self.disk_progress.next_write(lambda: self.hard_state, self.now) is None, "nothing is written twice"


@pytest.mark.slow
def test_the_durable_index_matches_the_contents_of_the_disk():
    """This holds even if entries are truncated and rewritten while writes are in flight.

    Related bugs: ClickHouse/ClickHouse#102629; openraft cecb5de8; openraft's io_ordering.md.
    """
    run_state_machine_as_test(AgainstDisk, settings=settings(max_examples=examples(100), stateful_step_count=40))
