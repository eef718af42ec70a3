"""The leader gives the network layer a limited time to repair a large append that later ones have overtaken."""

import pytest

from failover.raft.messages import AppendEntries, Entry
from failover.raft.progress import REPAIR_TIMEOUTS, Progress
from failover.raft.timing import Timing


@pytest.mark.parametrize(("size", "timeouts"), [(100, 1), (3000, REPAIR_TIMEOUTS)])
def test_reports_of_a_gap_postpone_the_timeout_only_for_a_large_append_and_not_forever(size, timeouts):
    progress = Progress(Timing(), 1)
    progress.record_match(1, 0.0)
    progress.record_sent(AppendEntries(1, 1, 1, (Entry(2, 1, bytes(size), None),), 1), 0.0)
    timeout_s = progress.retransmit_at
    for number in range(100):
        progress.record_gap(1, number * timeout_s / 10)
    assert progress.retransmit_at == pytest.approx(timeouts * timeout_s)
