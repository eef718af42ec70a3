"""The time that applying the log takes decides when a snapshot is due, and when a joiner may vote."""

import math
from collections.abc import Sequence
from dataclasses import replace

import pytest

from failover.ids import LogIndex
from failover.raft.apply_progress import ENTRY_COST, SNAPSHOT_SPACING, ApplyProgress
from failover.raft.log import Log, total_size
from failover.raft.membership import Membership
from failover.raft.messages import Entry, HeartbeatResponse, InstallSnapshot
from failover.raft.timing import Timing
from tests.unit.raft.support.cluster import Cluster
from tests.unit.raft.support.harness import A, B, Bench, C, append, beat, entry, log_of, meta

DEFAULT = Timing()


class SlowBench(Bench):
    """A member whose state machine applies nothing while `is_stuck` is set, and takes `entry_s` for each entry."""

    is_stuck, entry_s = False, 0.0

    def apply(self, entries: Sequence[Entry]) -> bool:
        took_s = self.entry_s * len(entries)
        return not self.is_stuck and self.core.on_applied(entries[-1].index, self.now, took_s)

    def catch_up(self) -> None:
        self.is_stuck = False
        self.apply(self.applied)
        self.round()


def playing(*voters: bytes, entry_s: float = 0.0) -> tuple[Cluster, Bench]:
    """Return a cluster and its host, with a hundred committed commands."""
    log = log_of(1, membership=Membership(frozenset(voters)))
    cluster = Cluster(*(SlowBench(name, log=log, timing=DEFAULT) for name in voters))
    host = cluster.with_host()
    host.entry_s = entry_s
    for _ in range(100):
        host.propose()
    return cluster.run(0.1), host


def admit(cluster: Cluster, host: Bench, *, is_stuck: bool = False) -> SlowBench:
    joiner = cluster.benches[B] = SlowBench(B, log=(), timing=DEFAULT, now=cluster.now)
    joiner.handles_snapshots, joiner.is_stuck = True, is_stuck
    assert host.core.change_membership({A}, {B}, b"", cluster.now)
    host.round()
    return joiner


def test_a_joiner_gets_a_vote_only_once_it_has_applied_the_log():
    cluster, host = playing(A)
    joiner = admit(cluster, host, is_stuck=True)
    cluster.run(5.0)
    assert joiner.core.log.last_index == host.core.log.last_index
    assert host.core.log.membership.voters == {A}
    joiner.catch_up()
    cluster.until(lambda: host.core.log.membership.voters == {A, B}, 1.0)


def test_a_joiner_that_keeps_up_with_slow_commands_gets_a_vote():
    """Each command takes half a second to apply, and the next is committed meanwhile."""
    cluster, host = playing(A)
    joiner = admit(cluster, host, is_stuck=True)
    for _ in range(12):
        cluster.run(0.25)
        applied = joiner.applied[-1:]
        host.propose()
        cluster.run(0.25)
        joiner.core.on_applied(applied[0].index, cluster.now)
    assert host.core.log.membership.voters == {A, B}


def test_a_closing_host_promotes_a_joiner_that_is_still_replaying():
    cluster, host = playing(A)
    admit(cluster, host, is_stuck=True)
    cluster.run(2.0)
    host.core.set_leaving(True)
    cluster.until(lambda: host.core.log.membership.voters == {A, B}, 0.5)


@pytest.mark.parametrize("stuck", [0, 1])
def test_a_voter_that_is_replaying_is_not_the_next_host(stuck):
    cluster, host = playing(A, B, C)
    others = [bench for bench in cluster.benches.values() if bench is not host]
    others[stuck].is_stuck = True
    host.propose()
    cluster.run(1.0)
    assert host.core.status(cluster.now).next_hosts[0] == others[1 - stuck].core.me
    assert host.core.hand_over(None, cluster.now)
    host.round()
    cluster.until(lambda: cluster.host is others[1 - stuck], 1.0)


def test_a_follower_that_keeps_up_with_a_busy_log_reports_no_backlog():
    """At each heartbeat, it has just received a thousand entries that it has yet to apply."""
    follower = SlowBench(B, timing=DEFAULT).get(A, beat(1))
    for number in range(2, 20):
        last = follower.core.log.last_index
        follower.oversleep(number * DEFAULT.heartbeat_s).is_stuck = True
        follower.get(A, append(1, (last, 1), *[1] * 1000, commit=last + 1000), beat(1, number))
        assert follower.last(HeartbeatResponse).last_log_index == last + 1000
        follower.catch_up()


def test_a_joiner_gets_the_snapshot_even_if_the_log_is_complete():
    cluster, host = playing(A, entry_s=0.003)
    assert host.core.log.snapshot_index > 90 and host.core.log.base_index == 0
    joiner = admit(cluster, host)
    cluster.until(lambda: host.core.log.membership.voters == {A, B})
    assert len(joiner.installs) == 1 and len(joiner.applied) < 12


def test_a_slow_snapshot_transfer_is_not_overtaken_by_the_log():
    cluster, host = playing(A, entry_s=0.003)
    host.handles_snapshots = False
    joiner = admit(cluster, host)
    cluster.run(5.0)
    assert host.snapshots_sent == [B] and joiner.core.log.last_index == 0
    assert not any(isinstance(each.message, InstallSnapshot) for each in cluster.said)


def snapshot_times(
    entry_s: float, gap_s: float, durations_s: list[float], timing: Timing = DEFAULT, size: int = 0
) -> list[float]:
    """Apply 5,000 entries, `gap_s` apart, and return when the snapshots began. The last duration repeats."""
    log = Log(None, log_of(1))
    progress, times, pending = ApplyProgress(log, timing), [], None
    for index in map(LogIndex, range(2, 5002)):
        now = index * gap_s
        if pending is not None and now >= pending[1]:
            progress.on_snapshot_stored(*pending, size=size)
            pending = None
        log.append(entry(index, 1))
        progress.next_entries(index)
        progress.on_applied(index, entry_s, now)
        if progress.begin_snapshot(index, now):
            pending = meta(index, 1), now + durations_s[min(len(times), len(durations_s) - 1)]
            times.append(now)
    return times


@pytest.mark.parametrize(
    ("entry_s", "gap_s", "snapshot_s", "interval_s"),
    [
        pytest.param(0.001, 1.0, 0.005, DEFAULT.snapshot_replay_s / 0.001, id="small state"),
        pytest.param(0.001, 1.0, 0.5, 500.0, id="large state"),
        pytest.param(0.001, 0.001, 0.01, SNAPSHOT_SPACING * 0.01, id="saturated"),
    ],
)
def test_snapshots_follow_the_replay_time_and_their_own_cost(entry_s, gap_s, snapshot_s, interval_s):
    *_, before, last = snapshot_times(entry_s, gap_s, [snapshot_s])
    assert last - before == pytest.approx(interval_s, rel=0.06)


@pytest.mark.parametrize(
    ("entry_s", "size", "stretch", "entries"),
    [
        pytest.param(0.0, 10 * ENTRY_COST, 10, 100, id="small state"),
        pytest.param(0.0, 500 * (ENTRY_COST + total_size([entry(100, 1)])), 10, 500, id="large state"),
        pytest.param(0.0, 10**9, 10, 1000, id="limit on entries"),
        pytest.param(0.001, 10**9, 10, 200, id="limit on replay time"),
        pytest.param(0.0, 10**9, 1, 100, id="not stretched"),
    ],
)
def test_a_large_state_postpones_its_snapshots_within_the_stretch(entry_s, size, stretch, entries):
    timing = Timing(snapshot_entries=100, kept_entries=0, snapshot_stretch=stretch)
    *_, before, last = snapshot_times(entry_s, 1.0, [0.005], timing, size)
    assert last - before == pytest.approx(entries, rel=0.03)


def test_a_pause_during_one_snapshot_does_not_delay_the_next():
    assert len(snapshot_times(0.001, 1.0, [0.005, 60.0, 0.005])) > 200


def test_snapshots_by_replay_time_can_be_turned_off():
    assert not snapshot_times(1.0, 1.0, [0.005], replace(DEFAULT, snapshot_replay_s=math.inf))
