"""Raft cores keep a stable host when every link or every disk is slow."""

import pytest

from failover.raft.timing import Timing
from tests.simulation.support.core.simulation import CoreSimulation, Faults


@pytest.mark.parametrize("voters", [2, 3, 5])
def test_distant_members_elect_a_stable_host_even_with_lan_timings(voters):
    """With LAN timings and round trips of up to 400 ms, a round can time out before its responses arrive."""
    far = CoreSimulation(1, voters, timing=Timing(), faults=Faults(delay_s=(0.15, 0.2)))
    far.run(30)
    host = far.host()
    assert host is not None
    far.run(10)
    assert far.host() is host


def test_uniformly_slow_disks_do_not_cause_repeated_host_migrations():
    """Each leader sees that its own disk is slow, but a successor's disk would be no faster."""
    committed = 0
    for seed in range(4):
        slow = CoreSimulation(seed, 3, timing=Timing(), faults=Faults(disk_s=(0.1, 0.3)))
        for tenth in range(400):
            slow.run(0.1)
            if (host := slow.host()) is not None:
                host.propose(b"%d" % tenth)
        assert slow.happened["stopped: handed over"] <= 6
        committed += len(slow.one_history.committed)
    assert committed > 4 * 250
