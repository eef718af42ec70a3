"""The rules on snapshots and clients in sections 7 and 8 of the Raft paper that no other test covers."""

from dataclasses import replace

import pytest

from failover.ids import LogIndex, Term
from failover.raft.membership import Membership
from failover.raft.messages import HeartbeatResponse, InstallSnapshot, PreVoteResponse
from tests.unit.raft.support.cluster import Cluster, cluster_of
from tests.unit.raft.support.harness import (
    FAR,
    THREE,
    TIMING,
    A,
    B,
    Bench,
    C,
    D,
    append,
    beat,
    entry,
    log_of,
    meta,
    pre_vote,
)

SMALL = replace(TIMING, snapshot_entries=10, kept_entries=0)

# --- 7: snapshots ---


def test_every_member_snapshots_its_committed_entries_independently():
    """Followers take snapshots too, and a snapshot never includes uncommitted entries.

    Raft, 7.
    """
    member = Bench(B, timing=SMALL).oversleep(FAR).get(A, append(2, (1, 1), *[2] * 20, commit=11))
    assert member.snapshots_taken == 1
    assert member.core.applied_index == 11 < member.core.log.last_index


@pytest.mark.parametrize("bound", ["entries", "bytes"])
def test_a_snapshot_is_due_when_the_log_reaches_the_size_limit(bound):
    """Raft, 7."""
    timing = SMALL if bound == "entries" else replace(SMALL, snapshot_entries=1000, snapshot_bytes=2000)
    big = "x" * (1 if bound == "entries" else 300)
    leader = Bench(A, timing=timing).lead((B,))
    taken = []
    for _ in range(9):
        leader.propose(big)
        leader.answer_appends(B)
        taken.append(leader.snapshots_taken)
    assert taken == sorted(taken) and taken[0] == 0 and taken[-1] == 1


def test_a_snapshot_takes_the_place_of_its_last_entry_in_the_consistency_check():
    """The next append is checked against the snapshot's last index and term.

    Raft, 7.
    """
    member = Bench(B, log=[], term=3, snapshot=meta(10, 3)).oversleep(FAR)
    assert member.core.log.is_up_to_date(LogIndex(10), Term(3)) and not member.core.log.is_up_to_date(
        LogIndex(9), Term(3)
    )
    assert member.get(A, append(4, (10, 3), 4)).core.log.last_index == 11
    assert Bench(B, log=[], term=3, snapshot=meta(10, 3)).oversleep(FAR).get(A, append(4, (10, 2), 4)).terms == []


def test_nothing_is_deleted_before_the_snapshot_that_covers_it_is_durable():
    """Raft, 7."""
    leader = Bench(A, timing=SMALL).lead((B,))
    for _ in range(12):
        leader.propose()
    leader.answer_appends(B)
    assert leader.snapshots_taken == 1
    assert leader.core.log.base_index == 0 and all(write.compact_to is None for write in leader.writes)
    index = leader.core.applied_index
    leader.core.on_snapshot_stored(meta(index, 2), leader.now)
    leader.round()
    assert leader.core.log.base_index == index and leader.writes[-1].compact_to == index


def test_a_snapshot_of_a_log_prefix_keeps_the_following_entries():
    """Such a snapshot arrives by retransmission or by mistake. The entries after it are still valid.

    Raft, figure 13.
    """
    member = Bench(B, log=log_of(*[1] * 9)).oversleep(FAR)
    member.get(A, InstallSnapshot(Term(2), LogIndex(5), Term(1), THREE, LogIndex(1), 0))
    member.core.on_snapshot_installed(member.now)
    member.round()
    assert (member.core.log.base_index, member.core.log.last_index) == (5, 9)


def test_installing_a_snapshot_replaces_the_state_and_the_membership():
    """Figure 13, receiver 8: the state machine is reset, and the cluster's membership with it."""
    four = Membership(frozenset((A, B, C, D)))
    member = Bench(B, log=log_of(1, 1, 2)).oversleep(FAR)
    member.get(A, InstallSnapshot(Term(4), LogIndex(50), Term(3), four, LogIndex(30), 0))
    assert member.installs == [meta(50, 3, four, 30)]
    member.core.on_snapshot_installed(member.now)
    member.round()
    core = member.core
    assert (core.log.membership, core.log.membership_index) == (four, 30)
    assert core.applied_index == core.commit_index == core.log.last_index == 50 and core.log.last_term == 3


def test_heartbeats_continue_during_a_snapshot_transfer():
    """In the paper, each chunk resets the election timer. Here, heartbeats run alongside the transfer instead.

    Compare Raft, 7.
    """
    member = Bench(B).oversleep(FAR).get(A, InstallSnapshot(Term(2), LogIndex(50), Term(2), THREE, LogIndex(1), 0))
    member.get(A, beat(2, 7))
    assert member.last(HeartbeatResponse).promise_s == 0.075
    assert not member.get(C, pre_vote(3)).last(PreVoteResponse).granted


def test_a_follower_far_behind_catches_up_by_snapshot_and_log():
    """Raft, 7."""
    table = Cluster(*(Bench(name, timing=SMALL) for name in (A, B, C)))
    table.with_host()
    table.run(0.1).crash(C)
    host = table.with_host()
    for n in range(40):
        host.propose(str(n))
        table.run(0.01)
    assert host.core.log.base_index > 30
    table.restart(C)
    table.until(lambda: table[C].core.applied_index == host.core.applied_index, 3.0)
    assert [said for said in table.said if isinstance(said.message, InstallSnapshot) and said.to == C]


# --- 8: clients ---


def test_followers_know_the_current_leader():
    """This lets a follower redirect clients to the leader.

    Raft, 8.
    """
    table = cluster_of(A, B, C)
    host = table.with_host()
    table.run(0.1)
    assert {bench.core.leader for bench in table.benches.values()} == {host.core.me}


def test_a_new_leader_learns_what_is_committed_by_its_no_op():
    """A new leader has all committed entries (leader completeness), but does not yet know which ones they are.

    Dissertation, 6.4.
    """
    leader = Bench(A, log=[*log_of(1), entry(2, 1, "accepted by the last leader")]).win()
    assert leader.core.read_index(leader.now) is None and not leader.applied
    leader.answer_heartbeats(B).answer_appends(B)
    assert leader.core.read_index(leader.now) == 3
    assert [e.index for e in leader.applied] == [1, 2, 3]


def test_a_deposed_leader_serves_no_reads():
    """The old leader does not know of the new one yet, but its lease expired before that election was possible.

    Compare dissertation, 6.4.
    """
    table = cluster_of(A, B, C)
    old = table.with_host()
    table.run(0.1)
    assert old.core.read_index(old.now) is not None
    table.isolate(old.core.me)
    while table.host is None or table.host is old:
        table.run(0.001)
        assert old.core.read_index(old.now) is None or table.host in (None, old)
    assert old.core.term < table.host.core.term
    assert old.core.read_index(old.now) is None and table.host.core.read_index(table.now) is not None
