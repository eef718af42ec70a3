"""Measures the speed of the simulators, with five members under a light load."""

import time

from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ExampleGame, ItemList, Workload
from failover.testing.simulation.faults import Faults
from failover.testing.simulation.schedule import FaultSchedule
from failover.testing.simulation.world import Program
from tests.simulation.support.core.simulation import CoreSimulation
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_least

MEMBERS = 5
SIMULATED_S = 60.0
STORMY = Faults(every_s=1.0)


def simulators(bench: Bench) -> list[Row]:
    """Measure the simulated seconds per minute of CPU time."""
    bench.say("simulators")
    found = {
        "complete members, no faults": _whole(Faults.none()),
        "complete members, frequent faults": _whole(STORMY),
        "Raft cores only": _cores(),
    }
    return [
        Row(name=f"simulator, {MEMBERS} members: {title}", value=per_s * 60, unit="s/min", goal=at_least(1_000))
        for title, per_s in found.items()
    ]


def _whole(faults: Faults) -> float:
    """Return the simulated seconds per CPU second for complete members.

    The members use encryption and the default timing, and each makes two requests a second.
    """
    game = ExampleGame(Workload(every_s=0.5))
    program = Program(machine=ItemList, serve=game.serve, play=game.play, settings=Settings())
    with SimulatedCluster(0, program, link=faults.link, clock_rates=faults.clock_rates) as world:
        game.world = world
        for _ in range(MEMBERS):
            world.add_computer()
        world.create_cluster()
        world.join_computers(world.computers[1:])
        began = time.process_time()
        FaultSchedule(world, 0, faults, world.time.now + SIMULATED_S)
        world.run(SIMULATED_S)
        return SIMULATED_S / (time.process_time() - began)


def _cores() -> float:
    simulation = CoreSimulation(0, MEMBERS)
    simulation.run_until(lambda: simulation.host() is not None, 5.0)
    began = time.process_time()
    simulation.run(SIMULATED_S)
    return SIMULATED_S / (time.process_time() - began)
