"""Scenarios in which a member quits, sleeps, crashes or loses power, with the default settings."""

from dataclasses import replace

import pytest

from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.scenarios import ask, host_of, play, quiet
from tests.support.tiers import long


def link(round_trip_s):
    return Link(delay_s=(round_trip_s / 2, round_trip_s / 2 + 0.001))


def voters(computer):
    return sum(each.votes for each in computer.process.member.status().members)


def last_change(computer):
    return computer.process.member.status().timeline[-1].event


def wait_for_another_host(world, old):
    return world.run_until(lambda: (host := world.observer.host()) is not None and host.computer is not old, 10.0)


def sleep(computer):
    computer.process.announce_sleep()
    computer.world.run(0.001)
    computer.process.suspend(60.0)


DEPARTURES = {
    "quit": (lambda host: host.process.close(), "handed over", "handed over", 0.03),
    "sleep": (sleep, "handed over", "handed over", 0.03),
    "crash": (lambda host: host.crash(), "crashed", "silent", 0.03),
    "power failure": (lambda host: host.crash(silently=True), "silent", "silent", 0.85),
}


@pytest.mark.parametrize("name", DEPARTURES)
def test_every_member_learns_how_the_host_left(name):
    depart, cause, reason, within_s = DEPARTURES[name]
    with SimulatedCluster(name, quiet()) as world:
        host, *others = play(world, 4)
        world.run(0.07)  # most of a heartbeat interval, which must not look like an outage
        depart(host)
        took_s = wait_for_another_host(world, host)
        assert took_s < within_s
        world.run(0.5)
        for change in map(last_change, others):
            assert (change.cause, change.reason) == (cause, reason)
            assert change.silence_ms + change.election_ms < 1_000 * within_s


def test_without_an_exit_notice_a_crash_is_detected_by_timeout():
    program = quiet()
    program = replace(program, settings=replace(program.settings, exit_notice=False))
    with SimulatedCluster("no notice", program) as world:
        host, other, _ = play(world, 3)
        host.crash()
        assert wait_for_another_host(world, host) > 0.7
        world.run(0.5)
        assert last_change(other).cause == "silent"


def test_the_exit_notice_of_a_newly_elected_host_also_speeds_up_failover():
    with SimulatedCluster("twice", quiet()) as world:
        play(world, 5)
        for _ in range(2):
            host = host_of(world)
            host.crash()
            assert wait_for_another_host(world, host) < 0.05
            world.run(0.15)  # the first `ExitCommitment` can be reordered, and is repeated with the next heartbeat


@pytest.mark.parametrize("who", [0, 1], ids=["host", "guest"])
def test_one_of_two_members_keeps_committing_while_the_other_sleeps(who):
    with SimulatedCluster("lid", quiet()) as world:
        computers = play(world, 2)
        sleeper, awake = computers[who], computers[1 - who]
        sleeper.process.announce_sleep()
        world.run(0.2)
        sleeper.process.suspend(20.0)
        answers = ask(awake, lambda member: member.request(b"+x"))
        world.run(20.0)
        assert answers == [b"1"] and voters(awake) == 1
        sleeper.process.announce_wake()
        world.run_until(lambda: voters(awake) == 2, 10.0)


def test_a_lone_host_keeps_hosting_through_an_announced_sleep():
    with SimulatedCluster("alone", quiet()) as world:
        host = world.add_computer()
        world.create_cluster()
        epoch = host.process.member.epoch
        sleep(host)
        world.run(61.0)
        assert host.process.member.epoch == epoch


def test_a_member_votes_again_if_the_announced_sleep_never_comes():
    with SimulatedCluster("cancelled", quiet()) as world:
        host, guest = play(world, 2)
        guest.process.announce_sleep()
        world.run_until(lambda: voters(host) == 1, 1.0)
        world.run_until(lambda: voters(host) == 2, 35.0)


@pytest.mark.parametrize("round_trip_s", [0.06, 0.4])
def test_distant_members_become_voters_and_keep_a_quorum_as_they_close_one_by_one(round_trip_s):
    with SimulatedCluster("far", quiet(), link=link(round_trip_s)) as world:
        computers = play(world, 3)
        world.run_until(lambda: all(voters(computer) == 3 for computer in computers), 10.0)
        world.run(2.0)
        for _ in range(2):
            host = host_of(world)
            host.process.close()
            world.run(8.0)
            assert host.process is None
        assert voters(host_of(world)) == 1
        assert not world.happened["QuorumLost"] and not world.happened["stopped: lease lost"]


@pytest.mark.parametrize("round_trip_s", [*long(0.03), 0.4])
def test_the_host_keeps_its_quorum_whenever_a_new_member_closes(round_trip_s):
    for stay in range(12):
        with SimulatedCluster("wrong table", quiet(), link=link(round_trip_s)) as world:
            host, guest = world.add_computer(), world.add_computer()
            world.create_cluster()
            world.join_computers([guest])
            world.run(0.1 + stay * (0.05 + round_trip_s / 4))
            guest.process.close()
            world.run(8.0)
            assert host_of(world) is host and voters(host) == 1, stay


def test_a_host_with_a_terrible_link_hands_over_once():
    with SimulatedCluster("terrible link", quiet()) as world:
        bad = Link(delay_s=(0.3, 0.4), loss=0.02)
        world.network.slow = {way: bad for other in (1, 2) for way in ((0, other), (other, 0))}
        founder, *_ = play(world, 3)
        world.run(40.0)
        assert host_of(world) is not founder
        world.run(120.0)
        assert world.happened["BecomeHost"] == 2 and world.happened["stopped: handed over"] == 1


def test_members_with_equally_bad_links_keep_their_host():
    with SimulatedCluster("all far", quiet(), link=Link(delay_s=(0.1, 0.2))) as world:
        play(world, 3)
        world.run(120.0)
        assert world.happened["BecomeHost"] == 1
