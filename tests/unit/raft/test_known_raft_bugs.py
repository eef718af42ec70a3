"""Deterministic multi-member scenarios for bugs in other Raft implementations."""

from itertools import combinations

import pytest

from failover.ids import MemberId
from failover.raft.membership import Membership
from tests.support.tiers import long
from tests.unit.raft.support.cluster import Cluster
from tests.unit.raft.support.harness import FAR, THREE, A, B, Bench, C, D, E, entry, log_of

FIVE = (A, B, C, D, E)
JOINT = Membership(frozenset((A, D, E)), outgoing=THREE.voters)
"""The joint membership of a change from A, B and C to A, D and E."""


def begin(host: Bench, voters, learners=()) -> None:
    assert host.core.change_membership(voters, learners, b"", host.now) is not None
    host.round()


def settled(names: tuple[MemberId, ...], learners: frozenset[MemberId] = frozenset()) -> Cluster:
    """Return a cluster that has a host, and in which every member has the full log."""
    membership = Membership(frozenset(names) - learners, learners=learners)
    table = Cluster(*(Bench(name, log=log_of(1, membership=membership)) for name in names))
    table.with_host()
    table.run(0.2)
    return table


def test_new_voters_elect_a_leader_without_knowing_that_the_change_is_committed():
    """Symptom: a live majority cannot elect a leader, because it still asks the old voters (etcd-io/etcd#12359).

    Five voters shrink to three. The leader crashes while it is the only member that knows the change is committed,
    and the two removed members shut down. The two survivors are a minority of the old five voters, but a majority
    of the new three.
    """
    table = settled(FIVE)
    host = table.with_host()
    one, two, *out = sorted(table.benches.keys() - {host.core.me})
    begin(host, (host.core.me, one, two))
    log = host.core.log
    table.until(lambda: len(log.membership.voters) == 3 and host.core.commit_index >= log.membership_index)
    assert not log.membership.is_joint
    assert all(table[name].core.commit_index < log.membership_index for name in (one, two)), (
        "the followers must not know that the change is committed"
    )
    for name in (host.core.me, *out):
        table.crash(name)
    new = table.with_host()
    table.until(lambda: new.core.commit_index == new.core.log.last_index)
    assert new.propose("on") is not None


def test_a_joint_membership_elects_a_leader_when_longer_logs_have_lower_terms():
    """Symptom: no leader is ever elected, because pre-vote rejections carry no term (databendlabs/openraft#1796).

    A has crashed. B and D have the change and are in term 1. C and E lack it and are in term 6.
    """
    long = [*log_of(1), entry(2, 1, membership=JOINT), entry(3, 1)]
    table = Cluster(
        *(Bench(name, log=long, term=1, now=FAR) for name in (B, D)),
        *(Bench(name, log=log_of(1), term=6, now=FAR) for name in (C, E)),
    )
    assert table.with_host().core.term > 6
    table.until(lambda: all(table[name].core.log.membership == JOINT.leave_joint() for name in (D, E)))
    table.until(lambda: table.host is not None and table.host.propose("on") is not None)


SIDES = [frozenset(side) for size in (1, 2) for side in combinations(FIVE, size)]
MOMENTS_S = (0.0, 0.0015, 0.0025, 0.0035)
"""When to partition: before anything arrives, then after the joint entry, its responses and the final entry
arrive.
"""


@pytest.mark.slow
@pytest.mark.parametrize("moment_s", [*MOMENTS_S[::2], *long(*MOMENTS_S[1::2])])
def test_a_partition_during_a_membership_change_loses_nothing_and_allows_no_second_host(moment_s):
    """Symptoms: lost updates and two leaders after a change, a partition and a crash (RedisLabs/redisraft#17, #28,
    #44).

    Tries every partition of five members at every step of a change. Then the original host crashes and the
    partition heals.
    """
    for side in SIDES:
        table = settled(FIVE, learners=frozenset((D, E)))
        table.until(lambda table=table: table.host.core.log.membership.voters == frozenset(FIVE))
        table.until(lambda table=table: table.host.core.commit_index == table.host.core.log.last_index)
        host = table.with_host()
        staying = sorted(table.benches.keys() - {host.core.me})[:2]
        begin(host, (host.core.me, *staying), table.benches.keys() - {host.core.me, *staying})
        table.run(moment_s)
        table.isolate(*side)
        for n in range(60):
            if table.host is not None:  # this property also asserts that there is at most one host
                table.host.propose(f"{n}")
            table.run(0.01)
        table.crash(host.core.me)
        table.run(0.3)
        accepted = max((bench.applied for bench in table.benches.values()), key=len)
        table.cut.clear()
        table.restart(host.core.me)
        last = table.with_host()
        table.until(lambda last=last: last.core.applied_index == last.core.log.last_index)
        assert last.applied[: len(accepted)] == accepted
