"""What is certain when a log is compared with that of another generation."""

import pytest

import failover
from failover.node.recovery.forks.histories import _is_up_to_date, common_ancestor, last_confirmable, shared_index
from failover.state.log_records import Ancestor, TermEnd
from tests.unit.raft.support.harness import A, B, Bench, C, entry, meta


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


def test_nothing_is_shared_if_the_fork_is_older_than_both_lineages() -> None:
    terms = (TermEnd(5, 40),)
    shared = common_ancestor([Ancestor(b"a" * 16, 40, terms)], [Ancestor(b"b" * 16, 40, terms)])
    assert shared_index(terms, shared) == 0
    assert not _is_up_to_date(shared, Bench(A).core.log)


def test_departures_before_the_snapshot_do_not_prove_that_later_entries_are_unconfirmed() -> None:
    log = Bench(A, snapshot=meta(10, 1, at=8), log=[entry(11, 1)]).core.log

    def after_departures_at(index):
        return last_confirmable(log, 0, A, [failover.LogEnd(member, b"g" * 16, 1, index) for member in (B, C)])

    assert after_departures_at(10) == 10
    assert after_departures_at(5) == 11


@pytest.mark.parametrize(
    ("term", "index", "confirmable"),
    [
        pytest.param(1, 11, 12, id="a prefix"),
        pytest.param(1, 20, 12, id="entries that the next leader replaced"),
        pytest.param(3, 13, 13, id="one of the entries in doubt"),
        pytest.param(3, 20, 14, id="all of them"),
        pytest.param(4, 14, 14, id="a later term, which may follow some of them"),
    ],
)
def test_a_departed_member_can_have_confirmed_only_the_entries_that_its_log_shares(term, index, confirmable):
    entries = [entry(11, 1), entry(12, 3), entry(13, 3), entry(14, 3)]
    log = Bench(A, snapshot=meta(10, 1, at=8), log=entries).core.log
    departures = [failover.LogEnd(B, b"g" * 16, 3, 12), failover.LogEnd(C, b"g" * 16, term, index)]
    assert last_confirmable(log, 12, A, departures) == confirmable
