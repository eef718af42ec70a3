"""What the stories of whole members have in common: a quiet cluster, to which one thing happens."""

from __future__ import annotations

from typing import Any

from failover.raft.log import Log
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.world import Program

SETTLE_S = 2.0
"""Enough for the members of a new cluster to get their votes."""
CALM_S = 6.0
"""Enough for votes to be reassigned after a fault."""


def quiet(**timing: float) -> Program:
    """The guest list, and nobody who plays."""
    settings = Settings(timing=Timing(**timing))
    return Program(machine=ItemList, serve=None, play=None, settings=settings)


def play(world: SimulatedCluster, players: int) -> list[Computer]:
    """So many members, each with its vote; the first founded the cluster."""
    computers = [world.add_computer() for _ in range(players)]
    world.create_cluster()
    world.join_computers(computers[1:])
    world.run(SETTLE_S)
    return computers


def ask(computer: Computer, task: Any) -> list[Any]:
    """Start it; what comes of it will be in the list."""
    results: list[Any] = []
    computer.process.run_task(task, results.append)
    return results


def host_of(world: SimulatedCluster) -> Computer:
    """Who hosts, within seconds."""
    world.run_until(lambda: world.observer.host() is not None, 5.0)
    return world.observer.host().computer


def log_of(computer: Computer) -> Log:
    """Its process's log."""
    return computer.process.node.engine._core.log


def cut_off(world: SimulatedCluster, one: Computer, others: list[Computer]) -> None:
    """Cut one off from the others, in both directions."""
    world.network.cut |= {(one.number, other.number) for other in others}
    world.network.cut |= {(other.number, one.number) for other in others}
