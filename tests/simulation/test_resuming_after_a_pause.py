"""Scenarios in which a paused member resumes, and must not mistake its own pause for a host failure."""

import pytest

from failover.raft.election import Election
from failover.testing.simulation.cluster import SimulatedCluster
from tests.simulation.support.scenarios import ask, host_of, play, quiet


@pytest.mark.parametrize("paused_s", [0.85, 1.2, 3.0])
def test_a_resumed_follower_reads_queued_datagrams_before_it_starts_an_election(paused_s, monkeypatch):
    """On resuming, a member must check its lease, then drain its socket, and only then consider an election."""
    with SimulatedCluster("late riser", quiet()) as world:
        computers = play(world, 3)
        monkeypatch.setattr(Election, "send_requests", lambda *_: pytest.fail("a member started an election"))
        host = host_of(world)
        term = host.process.node.engine._core.term
        for follower in [computer for computer in computers if computer is not host]:
            for turn in range(3):
                follower.process.pause(paused_s + 0.03 * turn)
                world.run(paused_s + 0.5)
        assert (host_of(world), host.process.node.engine._core.term) == (host, term)


@pytest.mark.parametrize("paused_s", [0.55, 0.65])
def test_a_member_paused_during_a_hand_over_does_not_report_a_crash(paused_s):
    with SimulatedCluster("late for a hand-over", quiet()) as world:
        computers = play(world, 3)
        host = host_of(world)
        target, other = [computer for computer in computers if computer is not host]
        ask(host, lambda member: member.hand_over(target.member))
        other.process.pause(paused_s)
        world.run_until(lambda: world.observer.host() is target.process, 1.0)
        world.run(1.0)
        change = other.process.node.host_changes.timeline[-1].event
        assert (change.host, change.reason) == (target.member, "handed over")
        assert change.silence_ms > 400.0, "the gap must be long enough to look like a failure"
