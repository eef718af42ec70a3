"""Regression scenarios: minimal reproductions of problems that the full-stack simulator found."""

import pytest

from failover.settings import Settings
from failover.testing.linearizability.check import check_linearizable
from failover.testing.linearizability.models import AppendOnlyList
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ExampleGame, ItemList, Workload
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.world import Program
from tests.simulation.support.scenarios import quiet


def test_a_joiner_removed_before_it_receives_the_state_is_not_admitted():
    with SimulatedCluster("removed at once", quiet(snapshot_entries=20, kept_entries=0)) as world:
        ada, ben, eve = (world.add_computer() for _ in range(3))
        world.create_cluster()
        world.join_computers([ben])
        for _ in range(100):
            ada.process.run_task(lambda member: member.request(bytes(8_000)), lambda _: None)
            world.run(0.02)
        tickets: list[str] = []
        ada.process.run_task(lambda member: member.invite(), tickets.append)
        world.run_until(lambda: tickets, 5.0)
        eve.ticket = tickets[0]
        eve.start()
        world.run_until(lambda: eve.member is not None, 5.0)
        world.run(0.01)  # long enough to open a channel, but not to receive the state
        ada.process.run_task(lambda member: member.remove(eve.member), lambda _: None)
        world.run_until(lambda: eve.process is None, 40.0)
        assert not eve.has_opened
        assert "removed before it received the state" in str(eve.last_error)


@pytest.mark.long
def test_rekeying_channels_does_not_cause_a_host_migration():
    """Channel keys are renewed every two minutes, and no channel lasts longer than three."""
    game = ExampleGame(Workload(every_s=2.0))
    program = Program(machine=ItemList, serve=game.serve, play=game.play, settings=Settings.internet())
    link = Link(delay_s=(0.005, 0.02), loss=0.02, duplication=0.01)
    with SimulatedCluster("renewed", program, link=link, clock_rates=(0.9, 1.1)) as world:
        game.world = world
        computers = [world.add_computer() for _ in range(3)]
        world.create_cluster()
        world.join_computers(computers[1:])
        world.run(20.0)
        tenures = world.observer.one_host_session.tenures
        world.run(200.0)
        assert world.observer.one_host_session.tenures == tenures
        assert not world.happened["QuorumLost"]
    check_linearizable(game.history, AppendOnlyList()).require()
    assert all(each.is_certain for each in game.history if each.answered_s < 220.0)


def test_a_process_can_crash_in_a_callback_that_was_deferred_by_a_pause():
    """From seed 143434048: the process resumes, and crashes while sending its first deferred datagram."""
    with SimulatedCluster("dies on waking", quiet()) as world:
        ada, ben = (world.add_computer() for _ in range(2))
        world.create_cluster()
        world.join_computers([ben])
        paused = ben.process
        paused.pause(60.0)
        paused.call(lambda: paused.socket.send(b"first", ada.address))
        paused.call(lambda: world.trace("never"))
        paused.crash_countdown = 0
        traced: list[str] = []
        world.trace = traced.append
        paused.wake()
        assert not paused.is_alive
        assert world.happened["crashed in a step"] == 1
        assert "never" not in traced


def test_a_closing_process_can_crash_in_the_write_that_it_is_waiting_for():
    """From seed 61755027: the pending write is the last step in which the process can crash."""
    with SimulatedCluster("dies in its last write", quiet()) as world:
        ada = world.add_computer()
        world.create_cluster()
        process = ada.process
        ada.disk.stalled_until = world.true_time() + 5.0
        process.run_task(lambda member: member.request(b"x"), lambda _: None)
        world.run(0.01)
        process.close()
        world.run(3.0)
        assert process.is_alive, "the process must wait for its disk"
        process.crash_countdown = 0
        world.run(4.0)
        assert not process.is_alive
        assert world.happened["crashed in a step"] == 1


def test_a_process_that_has_crashed_in_a_step_starts_no_write_while_it_unwinds():
    """The host dies while sending one entry, before writing it. Writing the next one would leave a gap."""
    with SimulatedCluster("dies before a write", quiet()) as world:
        ada, ben = (world.add_computer() for _ in range(2))
        world.create_cluster()
        world.join_computers([ben])
        world.run(5.0)
        process, engine = ada.process, ada.process.node.engine
        stored = len(ada.disk.durable.entries)

        def commit():
            engine.with_core(lambda core, now: core.propose(b"x", now))
            engine.flush()

        def crash_and_unwind():
            process.crash_countdown = 0
            try:
                commit()
            finally:
                engine._send = lambda *_: None  # the next step has nothing to send
                commit()
                # Complete the whole batch in the crash, instead of a random part of it.
                world.rng.randint = max

        process.call(crash_and_unwind)
        assert not process.is_alive
        assert len(ada.disk.durable.entries) == stored


def test_failures_survived_is_zero_until_the_promotion_of_voters_is_committed():
    """All three members are voters, but both old voters are needed until the end of joint consensus is
    committed.
    """
    with SimulatedCluster("joint", quiet()) as world:
        ada, *others = (world.add_computer(disk_s=(0.02, 0.03)) for _ in range(3))
        world.create_cluster()
        seen: set[tuple[int, bool, int]] = set()

        def look() -> bool:
            membership = ada.process.node.engine._core.log.membership
            status = ada.process.member.status()
            voters = sum(each.kind == "voter" for each in status.members)
            seen.add((voters, membership.is_joint, status.failures_survived))
            return voters == 3 and status.failures_survived == 1

        world.join_computers(others)
        world.run_until(look, 30.0)
    assert {(3, True, 0), (3, False, 0), (3, False, 1)} <= seen
    assert (3, True, 1) not in seen
