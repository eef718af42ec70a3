"""Sections 5.4 to 5.6 of the Raft paper: safety, crashes and timing."""

from dataclasses import replace

import pytest

from failover.errors import BadSettings
from failover.ids import LogIndex, Term
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, Heartbeat, HeartbeatResponse, VoteResponse
from failover.raft.status import Role
from failover.raft.timing import Timing
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, D, E, append, beat, entry, log_of, vote

FIVE = Membership(frozenset((A, B, C, D, E)))

# --- 5.4.1: election restriction ---


def test_a_member_that_lacks_a_committed_entry_loses_even_if_it_campaigns_first():
    """Every majority includes at least one member that has the entry, and that member denies its vote.

    Raft, 5.4.1.
    """
    table = cluster_of(A, B, C)
    host = table.with_host()
    table.run(0.1)
    others = sorted(table.benches.keys() - {host.core.me})
    behind, ahead = others
    table.isolate(behind)
    host.propose("kept")
    table.run(0.02)
    kept = host.core.commit_index
    assert host.core.log.term_at(kept) is not None and table[ahead].core.log.last_index == kept
    table.crash(host.core.me)
    table.cut.clear()
    new = table.with_host()
    assert new.core.me == ahead
    table.run(0.2)
    assert table[behind].applied == new.applied and b"kept" in [e.command for e in new.applied]


# --- 5.4.2: entries of earlier terms ---


def figure_8() -> dict:
    """Set up figure 8 after (b): S1 (A) and B have an entry of term 2 at index 2, where S5 (E) has one of term
    3.
    """
    first = entry(1, 1, membership=FIVE)
    old, rival = entry(2, 2, "2"), entry(2, 3, "3")
    return {A: [first, old], B: [first, old], C: [first], D: [first], E: [first, rival]}


def lead_term_4(logs) -> Bench:
    leader = Bench(A, log=logs[A], term=3).win((B, C))
    assert leader.core.term == 4
    return leader


def test_an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas():
    """Figure 8 (c): A leads term 4 and copies its entry of term 2 to C: three of five hold it."""
    leader = lead_term_4(figure_8())
    for follower in (B, C):
        leader.get(follower, AppendResponse(Term(4), True, LogIndex(2)))
    assert leader.core.commit_index == 0


def test_an_entry_of_an_earlier_term_on_a_majority_can_still_be_overwritten():
    """Figure 8 (d): E wins term 5 with the votes of C and D, and replaces the entry everywhere."""
    holder = Bench(C, log=[*figure_8()[C], entry(2, 2, "2")], term=4).oversleep(FAR)
    assert holder.get(E, vote(5, (2, 3))).last(VoteResponse).granted
    overwritten = AppendEntries(Term(5), LogIndex(1), Term(1), (entry(2, 3, "3"), entry(3, 5)), LogIndex(0))
    holder.get(E, overwritten)
    assert holder.terms == [1, 3, 5] and not holder.stops


def test_committing_an_entry_of_the_current_term_commits_earlier_entries():
    """Figure 8 (e): E can no longer win, and both entries are committed."""
    leader = lead_term_4(figure_8())
    for follower in (B, C):
        leader.get(follower, AppendResponse(Term(4), True, LogIndex(3)))
    assert leader.core.commit_index == 3
    assert [e.term for e in leader.applied] == [1, 2, 4]
    holder = Bench(C, log=[*figure_8()[C], entry(2, 2, "2"), entry(3, 4)], term=4).oversleep(FAR)
    assert not holder.get(E, vote(5, (2, 3))).last(VoteResponse).granted


def test_entries_keep_their_original_term():
    """A new leader replicates old entries with their original term numbers.

    Raft, 5.3; Raft, 5.4.2.
    """
    leader = Bench(A, log=log_of(1, 2, 2), term=3).win()
    leader.get(C, AppendResponse(Term(4), True, LogIndex(1)))
    assert [e.term for e in leader.last(AppendEntries, C).entries] == [2, 2, 4]


# --- 5.5: crashes ---


def test_a_follower_that_crashed_before_responding_accepts_the_same_append_again():
    """Raft requests are idempotent.

    Raft, 5.5.
    """
    message = append(2, (1, 1), 2, 2)
    member = Bench(B, disk_is_slow=True).oversleep(FAR).get(A, message)
    assert not member.take(AppendResponse)
    again = Bench(B, log=log_of(1, 2, 2), term=2).oversleep(FAR).get(A, message)
    assert again.last(AppendResponse) == AppendResponse(Term(2), True, LogIndex(3))
    assert again.terms == [1, 2, 2] and not again.writes


def test_a_repeated_vote_request_gets_the_same_vote_even_after_a_crash():
    """Raft, 5.5."""
    member = Bench(B).oversleep(FAR).get(A, vote(5))
    again = Bench(B, term=5, voted_for=A).oversleep(FAR)
    assert (
        member.last(VoteResponse)
        == again.get(A, vote(5)).last(VoteResponse)
        == VoteResponse(Term(5), Term(5), True)
    )


@pytest.mark.parametrize("who", [0, 1, 2])
def test_a_member_that_restarts_after_a_crash_catches_up(who):
    """Requests to a crashed member are retried until they succeed. The crashed member may be the host.

    Raft, 5.5.
    """
    table = cluster_of(A, B, C)
    table.with_host()
    name = (A, B, C)[who]
    table.crash(name)
    host = table.with_host()
    for n in range(30):
        host.propose(str(n))
    table.run(5.0)
    table.restart(name)
    table.run(1.5)
    assert table.entries(name) == table.entries(table.with_host().core.me)
    assert len([e for e in table[name].applied if e.command]) == 30


def test_committed_entries_survive_a_crash_of_all_members():
    """Raft, 5.5. Related bugs: bakwc/PySyncObj#201, #202."""
    table = cluster_of(A, B, C)
    host = table.with_host()
    host.propose("kept")
    table.run(0.05)
    for name in (A, B, C):
        table.crash(name)
    for name in (A, B, C):
        table.restart(name)
    assert b"kept" in [e.command for e in table.with_host().applied]


# --- 5.6: timing ---


def test_extremely_late_responses_do_not_break_safety():
    """Safety does not depend on timing: after ten minutes, a response is either still valid or ignored.

    Raft, 5.6.
    """
    leader = Bench(A).lead()
    leader.propose()
    leader.oversleep(leader.now + 600.0)
    leader.get(B, AppendResponse(Term(2), True, LogIndex(3))).get(
        B, HeartbeatResponse(Term(2), 1, 1.0, LogIndex(3))
    )
    assert leader.core.role is Role.FOLLOWER and leader.core.host_term is None
    assert leader.core.commit_index <= 3 and leader.hosted == [2]
    voter = Bench(B, term=8, voted_for=C).oversleep(600.0)
    assert not voter.get(A, vote(8)).last(VoteResponse).granted


def test_a_heartbeat_interval_that_does_not_fit_into_the_lease_is_rejected():
    """broadcastTime << electionTimeout: heartbeats must renew the lease before it ends.

    Raft, 5.6.
    """
    with pytest.raises(BadSettings, match=r"heartbeat_s must be less than the lease .*, got 0\.06$"):
        Timing(heartbeat_s=0.060, promise_s=0.075)


def test_promises_grow_with_the_measured_round_trip():
    """Maintains broadcastTime << electionTimeout as latency grows, by measuring instead of relying on settings.

    Compare Raft, 5.6.
    """
    leader = Bench(A).lead()
    short = leader.core._leader_role.promise_s(leader.now)
    for until_next_s in (0.031, 0.017, 0.017, 0.017, 0.017):
        leader.sent.clear()
        newest = leader.at(leader.now + until_next_s).last(Heartbeat)
        leader.oversleep(leader.now + 0.014).get(
            B, HeartbeatResponse(Term(2), newest.round, newest.promise_s, LogIndex(2))
        )
    longer = leader.core._leader_role.promise_s(leader.now)
    assert longer > short and longer > TIMING.promise_s + 0.005


def test_the_requested_promise_grows_but_never_exceeds_the_cluster_maximum():
    """Compare Raft, 5.6."""
    timing = replace(TIMING, promise_max_s=0.2)
    leader = Bench(A, timing=timing).lead()
    leader.core._leader_role.replication.progress[B].heartbeat_round_trip.add(5.0)
    assert leader.core._leader_role.promise_s(leader.now) == 0.2
    assert (
        Bench(B, timing=timing, ceiling=0.2)
        .oversleep(FAR)
        .get(A, beat(2, promise=9.0))
        .core._state.promise.until()
        == FAR + 0.2
    )
