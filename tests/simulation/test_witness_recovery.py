"""Crash and recovery scenarios for a cluster of two players and a witness, in virtual time."""

from dataclasses import replace

import pytest

from failover.errors import NotAdmitted
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.support.scenarios import CALM_S, ask, cut_off, host_of, log_of, quiet


def play(world: SimulatedCluster) -> tuple[Computer, Computer, Computer]:
    """Start a cluster of three voters, and return Ada (its creator), Ben and the witness."""
    ada, ben = world.add_computer(), world.add_computer()
    witness = world.add_computer(is_witness=True)
    world.create_cluster()
    world.join_computers([ben, witness])
    world.run(CALM_S)
    assert log_of(ada).membership.voters == {ada.member, ben.member, witness.member}
    return ada, ben, witness


def put(world: SimulatedCluster, through: Computer, count: int) -> None:
    """Send `count` requests through the computer, and check that all of them succeed."""
    results = [ask(through, lambda member: member.request(b"x" * 100)) for _ in range(count)]
    world.run_until(lambda: all(results), 10.0)
    assert all(isinstance(result[0], bytes) for result in results)


def items(computer: Computer) -> int:
    return len(computer.process.machine._items)


def crash(*computers: Computer) -> None:
    for computer in computers:
        computer.crash()


def test_the_other_player_takes_over_when_the_host_crashes():
    with SimulatedCluster("witness 1", quiet()) as world:
        ada, ben, _ = play(world)
        put(world, ben, 10)
        ada.crash()
        world.run_until(lambda: world.observer.host() is ben.process, 2.0)
        put(world, ben, 10)
        assert items(ben) == 20 and not world.happened["QuorumLost"]


@pytest.mark.parametrize("gone", ["ben", "witness"])
def test_the_host_continues_when_the_other_player_or_the_witness_crashes(gone):
    with SimulatedCluster(f"witness 2 {gone}", quiet()) as world:
        ada, ben, witness = play(world)
        tenures = world.observer.one_host_session.tenures
        crash(ben if gone == "ben" else witness)
        put(world, ada, 10)
        world.run(10.0)
        put(world, ada, 10)
        assert world.observer.one_host_session.tenures == tenures and not world.happened["QuorumLost"]


@pytest.mark.parametrize("how", ["sleeps", "closes"])
def test_a_witness_can_sleep_or_close_without_disruption_and_votes_again_afterward(how):
    with SimulatedCluster(f"witness {how}", quiet()) as world:
        ada, ben, witness = play(world)
        tenures = world.observer.one_host_session.tenures
        if how == "sleeps":
            witness.process.pause(1.0)
        else:
            witness.process.close()
        put(world, ben, 10)
        world.run(2.0)
        if how == "closes":
            assert log_of(ada).membership.voters == {ada.member, ben.member}
            witness.start()
        world.run(CALM_S)
        assert log_of(ada).membership.voters == {ada.member, ben.member, witness.member}
        assert world.observer.one_host_session.tenures == tenures and not world.happened["QuorumLost"]


@pytest.mark.parametrize("back", ["ada", "witness"])
def test_a_lone_survivor_waits_until_the_host_or_the_witness_returns(back):
    with SimulatedCluster(f"witness 3 {back}", quiet()) as world:
        ada, ben, witness = play(world)
        put(world, ben, 10)
        crash(ada, witness)
        asked = ask(ben, lambda member: member.request(b"meanwhile"))
        world.run(10.0)
        assert world.observer.host() is None and not asked and world.happened["QuorumLost"]
        (ada if back == "ada" else witness).start()
        world.run_until(lambda: asked, 20.0)
        assert isinstance(asked[0], bytes)


@pytest.mark.parametrize("compacted", [False, True])
def test_the_witness_passes_committed_entries_to_the_first_player_that_returns(compacted):
    """Ben is offline while Ada and the witness commit many entries; then Ada crashes permanently."""
    timing = {"snapshot_entries": 20, "kept_entries": 5} if compacted else {}
    with SimulatedCluster(f"witness 4 {compacted}", quiet(**timing)) as world:
        ada, ben, witness = play(world)
        put(world, ada, 10)
        ben.crash()
        for _ in range(10):
            put(world, ada, 20)
        world.run(2.0)
        assert (log_of(witness).base_index > 100) is compacted
        crash(ada, witness)
        world.run(1.0)
        ben.start()
        witness.start()
        world.run_until(lambda: world.observer.host() is not None, 20.0)
        assert host_of(world) is ben and items(ben) == 210
        assert world.happened["witness led"]


def test_the_witness_waits_indefinitely_when_both_players_crash():
    with SimulatedCluster("witness 5", quiet()) as world:
        ada, ben, witness = play(world)
        put(world, ben, 10)
        crash(ada, ben)
        term = witness.process.node.engine._core.term
        world.run(300.0)
        assert witness.process.node.engine._core.term == term, "failed pre-votes must not raise the term"
        ben.start()
        world.run_until(lambda: world.observer.host() is not None, 40.0)
        assert host_of(world) is ben and items(ben) == 10


@pytest.mark.parametrize("back", [(0, 1), (0, 2), (1, 2)])
def test_after_all_three_crash_any_two_recover_every_committed_entry(back):
    with SimulatedCluster(f"witness 6 {back}", quiet()) as world:
        players = play(world)
        put(world, players[1], 10)
        crash(*players)
        for number in back:
            players[number].start()
        world.run_until(lambda: world.observer.host() is not None, 20.0)
        assert items(host_of(world)) == 10


def test_a_witness_that_fell_far_behind_catches_up_from_a_snapshot():
    with SimulatedCluster("witness 7", quiet(snapshot_entries=20, kept_entries=5)) as world:
        ada, ben, witness = play(world)
        witness.crash()
        for _ in range(5):
            put(world, ada, 20)
        witness.start()
        world.run(5.0)
        assert world.happened["witness restored"]
        ben.crash()
        put(world, ada, 10)
        assert items(ada) == 110


def test_a_witness_removed_while_unreachable_learns_of_it_when_it_reconnects():
    with SimulatedCluster("witness 8", quiet()) as world:
        ada, ben, witness = play(world)
        cut_off(world, witness, [ada, ben])
        removed = ask(ada, lambda member: member.remove(witness.member))
        world.run(10.0)
        assert removed == [None]
        put(world, ada, 5)
        world.network.cut.clear()
        world.run_until(lambda: witness.process is None, 60.0)
        assert witness.is_gone


def test_a_full_disk_on_the_witness_does_not_block_commits():
    with SimulatedCluster("witness 9", quiet()) as world:
        ada, ben, witness = play(world)
        witness.disk.is_full = True
        put(world, ada, 50)
        world.run(5.0)
        assert not world.happened["QuorumLost"]
        witness.disk.is_full = False
        world.run(5.0)
        ada.crash()
        world.run_until(lambda: world.observer.host() is ben.process, 3.0)
        assert items(ben) == 50


def test_of_two_witnesses_that_join_at_once_one_is_admitted():
    with SimulatedCluster("witness 10", quiet()) as world:
        ada, ben = world.add_computer(), world.add_computer()
        world.create_cluster()
        world.join_computers([ben])
        tickets: list[str] = []
        ask(ada, lambda member: member.invite(uses=2))
        ada.process.run_task(lambda member: member.invite(uses=2), tickets.append)
        world.run_until(lambda: tickets, 5.0)
        both = [world.add_computer(is_witness=True) for _ in range(2)]
        for each in both:
            each.ticket = tickets[0]
            each.start()
        world.run(20.0)
        (refused,) = (each for each in both if each.process is None)
        assert isinstance(refused.last_error, NotAdmitted)
        assert "the cluster already has a witness" in str(refused.last_error)
        assert len(log_of(ada).membership.witnesses) == 1


def test_a_witness_works_with_different_timings_than_the_players():
    """A witness does not know the game's settings, so it learns the timings from the players' messages."""
    with SimulatedCluster(
        "witness 11", quiet(heartbeat_s=0.1, promise_s=0.5, margin_s=0.03, stagger_s=0.06)
    ) as world:
        ada, ben = world.add_computer(), world.add_computer()
        witness = world.add_computer(is_witness=True)
        witness.program = replace(witness.program, settings=quiet().settings)
        world.create_cluster()
        world.join_computers([ben, witness])
        world.run(CALM_S)
        tenures = world.observer.one_host_session.tenures
        world.run(60.0)
        assert world.observer.one_host_session.tenures == tenures
        put(world, ben, 10)
        ada.crash()
        world.run_until(lambda: world.observer.host() is ben.process, 5.0)
        assert items(ben) == 10
