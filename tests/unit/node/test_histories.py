"""Tests `shared_index`, which finds the log prefix that is certain to be shared with another generation."""

from __future__ import annotations

import failover
from failover.node.recovery.histories import shared_index
from failover.state.log_records import Ancestor, TermEnd


def test_entries_are_shared_only_up_to_the_reported_end_of_their_term() -> None:
    shared = Ancestor(
        failover.Generation(b"g" * 16),
        failover.LogIndex(40),
        (TermEnd(failover.Term(5), failover.LogIndex(40)), TermEnd(failover.Term(3), failover.LogIndex(30))),
    )

    def upto(*places: tuple[int, int]) -> int:
        return shared_index([TermEnd(failover.Term(t), failover.LogIndex(i)) for i, t in places], shared)

    assert upto((10, 3), (20, 3)) == 20
    assert upto((30, 3), (35, 5)) == 35
    assert upto((30, 3), (45, 5)) == 40
    assert upto((10, 2), (35, 4)) == 0, "the other log's terms before index 30 are unknown"
    assert upto((30, 3), (31, 4), (32, 4)) == 30
