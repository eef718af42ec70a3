"""Requests and idempotency keys are deduplicated across snapshots, and the checkers notice if they are not."""

from dataclasses import replace

import pytest

from failover.raft.timing import Timing
from failover.settings import Settings
from failover.state.deduplication import ClientSessions, IdempotencyTable
from failover.testing.checkers import Violation
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.world import Program


def retry_a_request_across_snapshots() -> list[object]:
    """Send a request whose response is lost, and retry it after the other members restart from snapshots."""
    timing = replace(Timing(), snapshot_entries=10, kept_entries=0)
    program = Program(machine=ItemList, serve=None, play=None, settings=Settings(timing=timing))
    answers: list[object] = []
    with SimulatedCluster("snapshot", program) as world:
        ada, ben, eve = (world.add_computer() for _ in range(3))
        world.create_cluster()
        world.join_computers([ben, eve])
        world.run(2.0)
        world.network.cut = {(ada.number, eve.number), (ben.number, eve.number)}
        eve.process.run_task(lambda member: member.request(b"once", timeout=60), answers.append)
        world.run(0.1)
        for number in range(30):
            ada.process.run_task(lambda member, number=number: member.request(b"%d" % number), lambda _: None)
            world.run(0.1)
        for computer in (ada, ben):
            computer.crash()
            computer.start()
        world.run(1.0)
        world.network.cut.clear()
        world.run(20.0)
    return answers


def test_request_deduplication_survives_a_snapshot() -> None:
    assert retry_a_request_across_snapshots() == [b"1"]


def test_a_snapshot_that_omits_client_sessions_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ClientSessions, "dump", lambda self: [])
    with pytest.raises(Violation, match="was applied twice, at indexes"):
        retry_a_request_across_snapshots()


def repeat_a_key_across_snapshots() -> list[object]:
    """Send a request with an idempotency key, restart all members from snapshots, and repeat the request."""
    timing = replace(Timing(), snapshot_entries=10, kept_entries=0)
    program = Program(machine=ItemList, serve=None, play=None, settings=Settings(timing=timing))
    answers: list[object] = []
    with SimulatedCluster("keys", program) as world:
        computers = [world.add_computer() for _ in range(3)]
        world.create_cluster()
        world.join_computers(computers[1:])
        world.run(2.0)
        computers[2].process.run_task(lambda member: member.request(b"once", key=b"order 1"), answers.append)
        for number in range(30):
            computers[0].process.run_task(lambda member, n=number: member.request(b"%d" % n), lambda _: None)
            world.run(0.1)
        for computer in computers:
            computer.crash()
            computer.start()
        world.run(5.0)
        computers[2].process.run_task(lambda member: member.request(b"once", key=b"order 1"), answers.append)
        world.run(20.0)
    return answers


def test_idempotency_keys_survive_a_snapshot() -> None:
    first, again = repeat_a_key_across_snapshots()
    assert isinstance(first, bytes)
    assert again == first


def test_a_snapshot_that_omits_idempotency_keys_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(IdempotencyTable, "dump", lambda self: [])
    with pytest.raises(Violation, match="order 1' was applied twice, at indexes"):
        repeat_a_key_across_snapshots()
