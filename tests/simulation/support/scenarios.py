"""Helpers for scenario tests, which subject an idle simulated cluster to one specific event."""

from typing import Any

from failover.raft.log import Log
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.state.cluster_info import ClusterInfo
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.world import Program

SETTLE_S = 2.0
"""Time for the members of a new cluster to become voters."""
CALM_S = 6.0
"""Time for the set of voters to be adjusted after a fault."""


def quiet(**timing: float) -> Program:
    """Return a program with the `ItemList` state machine and no workload. `timing` overrides `Timing` fields."""
    settings = Settings(timing=Timing(**timing))
    return Program(machine=ItemList, serve=None, play=None, settings=settings)


def play(world: SimulatedCluster, players: int) -> list[Computer]:
    """Start a cluster of `players` members and wait for it to settle. The first computer creates the cluster."""
    computers = [world.add_computer() for _ in range(players)]
    world.create_cluster()
    world.join_computers(computers[1:])
    world.run(SETTLE_S)
    return computers


def ask(computer: Computer, task: Any) -> list[Any]:
    """Start `task(member)` on the computer, and return a list that will receive its result or exception."""
    results: list[Any] = []
    computer.process.run_task(task, results.append)
    return results


def host_of(world: SimulatedCluster) -> Computer:
    """Return the host's computer, waiting up to five simulated seconds for a host."""
    world.run_until(lambda: world.observer.host() is not None, 5.0)
    return world.observer.host().computer


def log_of(computer: Computer) -> Log:
    """Return the Raft log of the member that runs on the computer."""
    return computer.process.node.engine._core.log


def cut_off(world: SimulatedCluster, one: Computer, others: list[Computer]) -> None:
    """Partition `one` from `others`, in both directions."""
    world.network.cut |= {(one.number, other.number) for other in others}
    world.network.cut |= {(other.number, one.number) for other in others}


def directory_of(computer: Computer) -> ClusterInfo:
    """Return the cluster information in the member's replicated state."""
    return computer.process.node.replica.cluster_info


def epochs(computer: Computer) -> list[int]:
    """Return the versions of the secrets that the member uses, newest first."""
    return [each.version for each in computer.process.node.engine._peers._context.secrets]


def remove(world: SimulatedCluster, by: Computer, gone: Computer) -> None:
    """Remove a member and wait until the secrets have been rotated."""
    before = directory_of(by).secrets[0].version
    results = ask(by, lambda member: member.remove(gone.member))
    world.run_until(lambda: results, 10.0)
    assert results == [None]
    world.run_until(lambda: directory_of(by).secrets[0].version > before, 2.0)


def newcomers(world: SimulatedCluster, count: int) -> list[Computer]:
    """Add `count` members to the cluster."""
    found = [world.add_computer() for _ in range(count)]
    world.join_computers(found)
    return found
