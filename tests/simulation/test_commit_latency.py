"""Commit latency on lossy links, where some datagrams must be retransmitted."""

from dataclasses import replace

import pytest
import trio

from failover.node.hosting.host import Host
from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.world import Program
from tests.simulation.support.scenarios import CALM_S
from tests.support.tiers import long

ROUND_TRIP_S = 0.040
PACE_PER_S = 60


class Metronome:
    """A server function that commits 60 times a second and records the latency of each commit."""

    def __init__(self) -> None:
        self.took: list[float] = []

    async def serve(self, host: Host) -> None:
        async with trio.open_nursery() as nursery:
            while True:
                nursery.start_soon(self._commit, host)
                await trio.sleep(1 / PACE_PER_S)

    async def _commit(self, host: Host) -> None:
        began = trio.current_time()
        await host.commit(b"tick")
        self.took.append(trio.current_time() - began)


@pytest.mark.parametrize("name", ["lossy 1", *long("lossy 2")])
@pytest.mark.long
def test_a_commit_takes_little_more_than_a_round_trip_with_two_percent_loss(name):
    metronome = Metronome()
    program = Program(machine=ItemList, serve=metronome.serve, play=None, settings=Settings.internet())
    link = Link(delay_s=(ROUND_TRIP_S / 2, ROUND_TRIP_S / 2))
    with SimulatedCluster(name, program, link=link, clock_rates=(1.0, 1.0)) as world:
        computers = [world.add_computer() for _ in range(3)]
        world.create_cluster()
        world.join_computers(computers[1:])
        world.run(CALM_S)
        tenures = world.observer.one_host_session.tenures
        world.network.link = replace(link, loss=0.02)
        metronome.took.clear()
        world.run(20.0)
        assert world.observer.one_host_session.tenures == tenures
    took = sorted(metronome.took)
    assert len(took) > 19 * PACE_PER_S
    assert took[len(took) // 2] < 1.3 * ROUND_TRIP_S
    assert took[int(len(took) * 0.99)] < 3 * ROUND_TRIP_S
