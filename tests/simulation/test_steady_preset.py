"""Verifies what docs/low-level/settings.md claims about `Settings.steady()`."""

import pytest

from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.world import Program
from tests.simulation.support.scenarios import host_of, play

PROGRAM = Program(machine=ItemList, serve=None, play=None, settings=Settings.steady())


@pytest.mark.parametrize("players", [3, 5])
def test_stalls_shorter_than_a_second_do_not_cause_a_host_migration(players):
    with SimulatedCluster("stalls", PROGRAM) as world:
        computers = play(world, players)
        host = host_of(world)
        term = host.process.node.engine._core.term
        for turn in range(12):
            for computer in [host] if turn % 3 == 0 else computers[turn % 2 :]:
                computer.process.pause(0.990)
            world.run(1.5 + 0.017 * turn)
        assert (host_of(world), host.process.node.engine._core.term) == (host, term)


def test_a_crash_is_noticed_within_two_seconds():
    with SimulatedCluster("a crash", PROGRAM) as world:
        play(world, 3)
        host = host_of(world)
        host.crash()
        world.run_until(lambda: world.observer.host() not in (None, host.process), 2.0)
