"""With `survivor_continues`, a game survives crashes down to one player, but never continues after silence."""

import random
from dataclasses import replace

import pytest

from failover.settings import Settings
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import core_of
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.scenarios import ask, cut_off, host_of, log_of, play, quiet
from tests.support.tiers import grid, long_except

SURVIVING = replace(quiet(), settings=Settings(survivor_continues=True))
ALARMS = ("QuorumLost", "GenerationBegan", "GenerationMet", "Rejoined")


def move(world, computer, within_s=0.1):
    results = ask(computer, lambda member: member.request(b"move"))
    world.run_until(lambda: results, within_s)
    assert isinstance(results[0], bytes)


def wait_until_safe(world, computers, within_s=3.0):
    def is_safe(computer):
        member = computer.process.member
        return member is not None and member.status().survives_crash

    world.run_until(lambda: all(map(is_safe, computers)), within_s)


def host_and_guest(world, computers):
    host = host_of(world)
    return host, next(each for each in computers if each is not host)


def voters(computer):
    return log_of(computer).membership.all_voters


def alarms(world):
    return [name for name in ALARMS if world.happened[name]]


def test_two_players_crash_in_turn_and_return_without_a_pause():
    with SimulatedCluster(1, SURVIVING) as world:
        players = play(world, 2)
        for turn in range(12):
            wait_until_safe(world, players)
            host, guest = host_and_guest(world, players)
            assert host.process.member.failures_survived == 0
            victim, survivor = (guest, host) if turn % 3 == 0 else (host, guest)
            tenures = world.observer.one_host_session.tenures
            victim.crash()
            move(world, survivor)
            assert world.observer.one_host_session.tenures == tenures + (victim is host)
            assert [each.is_connected for each in survivor.process.member.members].count(False) == 1
            victim.restart()
        wait_until_safe(world, players)
        assert not alarms(world)


@pytest.mark.parametrize("seed", long_except([1, 2, 5], range(6)))
def test_players_crash_down_to_one_and_get_their_votes_back(seed):
    rng = random.Random(seed)
    with SimulatedCluster(seed, SURVIVING) as world:
        players = play(world, rng.choice((3, 4, 5, 7)))
        left = list(players)
        while len(left) > 1:
            victim = rng.choice((host_of(world), rng.choice(left)))
            left.remove(victim)
            victim.crash()
            move(world, left[0])
            world.run(0.5)
        for each in players:
            each.restart()
        world.run_until(lambda: len(voters(left[0])) == (3 if len(players) < 5 else 5), 5.0)
        for each in players:
            move(world, each, 2.0)
        assert not alarms(world)


@pytest.mark.parametrize(
    ("is_host", "fault"),
    grid([True, False], ["cut", "freeze", "power"], in_ci=[(True, "cut"), (False, "freeze"), (True, "power")]),
)
def test_silence_never_lets_one_of_two_continue(fault, is_host):
    with SimulatedCluster(2, SURVIVING) as world:
        players = play(world, 2)
        wait_until_safe(world, players)
        victim, other = host_and_guest(world, players)[:: 1 if is_host else -1]
        if fault == "cut":
            cut_off(world, victim, [other])
        elif fault == "freeze":
            victim.process.pause(100.0)
        else:
            victim.crash(silently=True)
        world.run(60.0)
        assert world.observer.host() is None
        assert len(voters(other)) == 2
        assert not other.process.member.survives_crash


def test_a_notice_that_arrives_after_the_restart_proves_nothing():
    with SimulatedCluster(3, SURVIVING) as world:
        players = play(world, 2)
        wait_until_safe(world, players)
        host, guest = host_and_guest(world, players)
        cut_off(world, guest, [host])
        guest.crash()
        world.run(0.3)
        world.network.cut.clear()
        guest.restart()
        wait_until_safe(world, players)
        cut_off(world, guest, [host])
        host.process.node.engine._peers.exit_notices.append(world.exit_notices[-1][-32:])
        world.run(10.0)
        assert world.observer.host() is None


def test_a_player_who_missed_the_decision_waits_for_the_one_who_made_it():
    with SimulatedCluster(4, SURVIVING) as world:
        players = play(world, 2)
        wait_until_safe(world, players)
        first, last = host_and_guest(world, players)
        first.crash()
        move(world, last)
        first.restart()
        world.run_until(lambda: first.process.member is not None, 1.0)
        last.crash()
        world.run(20.0)
        assert world.observer.host() is None
        last.restart()
        move(world, first, 10.0)


@pytest.mark.parametrize("alive_s", [0.1, 0.2, 0.3, 0.4, 0.5, 0.7, 0.9, 1.1])
def test_a_player_who_crashes_again_right_after_returning_does_not_pause_the_host(alive_s):
    with SimulatedCluster(5, SURVIVING) as world:
        players = play(world, 2)
        wait_until_safe(world, players)
        host, guest = host_and_guest(world, players)
        guest.crash()
        world.run(2.0)
        guest.restart()
        world.run(alive_s)
        guest.crash()
        world.run(3.0)
        move(world, host)
        assert not alarms(world)


@pytest.mark.parametrize("is_host", [True, False])
@pytest.mark.parametrize("program", [SURVIVING, quiet()], ids=["survivor", "plain"])
def test_closing_the_lid_of_one_of_two_leaves_the_other_playing(program, is_host):
    with SimulatedCluster(6, program) as world:
        players = play(world, 2)
        world.network.link = Link(delay_s=(0.005, 0.02))
        sleeper, other = host_and_guest(world, players)[:: 1 if is_host else -1]
        sleeper.process.announce_sleep()
        world.run(0.5)
        sleeper.process.suspend(30.0)
        world.run(5.0)
        move(world, other)
        world.run(25.0)
        sleeper.process.announce_wake()
        world.run_until(lambda: len(voters(other)) == 2, 10.0)
        move(world, sleeper, 1.0)


def test_a_silent_third_voter_keeps_its_vote_through_a_brief_outage_only():
    with SimulatedCluster(7, SURVIVING) as world:
        host, guest, absent = play(world, 3)
        cut_off(world, absent, [host, guest])
        world.run(4.0)
        assert len(voters(host)) == 3
        wait_until_safe(world, [host, guest])
        host.crash()
        move(world, guest)
        world.network.cut.clear()
        move(world, absent, 10.0)


def test_a_player_without_the_setting_is_never_left_behind_and_never_continues():
    with SimulatedCluster(8, SURVIVING) as world:
        host, third = play(world, 2)
        plain = world.add_computer()
        plain.program = quiet()
        world.join_computers([plain])
        world.run(2.0)
        third.crash()
        world.run(10.0)
        assert len(voters(host)) == 3, "two voters would survive no crash, so the third keeps its vote"
        plain.crash()
        world.run(10.0)
        assert world.observer.host() is None


def test_a_witness_keeps_its_vote_when_one_of_two_players_crashes():
    with SimulatedCluster(9, SURVIVING) as world:
        host, guest = play(world, 2)
        witness = world.add_computer(is_witness=True)
        world.join_computers([witness])
        world.run(2.0)
        host.crash()
        move(world, guest)
        world.run(10.0)
        assert witness.member in voters(guest)


@pytest.mark.parametrize("count", [4, 5])
def test_a_witness_does_not_keep_five_voters_from_shrinking(count):
    with SimulatedCluster(10, SURVIVING) as world:
        last, *others = play(world, count)
        world.join_computers([world.add_computer(is_witness=True)])
        world.run(2.0)
        for each in others:
            each.crash()
            world.run(1.0)
            move(world, last)


def test_a_player_who_was_left_behind_and_returns_without_the_setting_no_longer_counts_as_exited():
    with SimulatedCluster(1, SURVIVING) as world:
        host, crashed, silent = play(world, 3)
        crashed.crash()
        world.run(1.0)
        silent.crash(silently=True)
        world.run(5.0)
        ask(host, lambda member: member.continue_alone())
        world.run(2.0)
        crashed.program = quiet()
        for _ in range(20):  # the member stops once in order to rejoin
            crashed.restart()
            world.run(0.5)
        assert voters(host) == {host.member, crashed.member}
        cut_off(world, host, [crashed])
        world.run(5.0)
        assert world.observer.host() is None


@pytest.mark.parametrize("after_s", [0.0, 0.002, 0.004, 0.008])
def test_the_host_resumes_at_once_if_its_successor_crashes_during_the_handover(after_s):
    with SimulatedCluster(11, SURVIVING) as world:
        players = play(world, 2)
        world.network.link = Link(delay_s=(0.005, 0.005))
        host, guest = host_and_guest(world, players)
        ask(host, lambda member: member.hand_over(guest.member))
        world.run(after_s)
        guest.crash()
        move(world, host)


def test_both_players_learn_when_a_watchdog_has_ended():
    with SimulatedCluster(12, SURVIVING) as world:
        players = play(world, 2)
        wait_until_safe(world, players)
        core_of(players[0].process.node).set_exit_commitment(None)
        world.run(0.5)
        assert not any(each.process.member.survives_crash for each in players)


def test_the_survivor_logs_its_decision_once(caplog):
    caplog.set_level("INFO", "failover.raft")
    with SimulatedCluster(13, SURVIVING) as world:
        host, guest = play(world, 2)
        host.crash()
        move(world, guest)
        host.restart()
        wait_until_safe(world, [host, guest])
    assert caplog.text.count("this member is now the only voter") == 1
