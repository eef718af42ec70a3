"""Scenarios in which the game blocks a member's thread. A short block must not cause a host migration."""

import pytest

from failover.testing.simulation.cluster import SimulatedCluster
from tests.simulation.support.scenarios import ask, host_of, play, quiet


def request(computer, body):
    return ask(computer, lambda member: member.request(body))


@pytest.mark.parametrize("busy_s", [0.3, 1.0, 2.0])
@pytest.mark.parametrize("who", ["host", "followers", "all"])
def test_a_busy_game_thread_does_not_cause_a_host_migration(busy_s, who):
    with SimulatedCluster("busy", quiet()) as world:
        computers = play(world, 3)
        host = host_of(world)
        term = host.process.node.engine._core.term
        for computer in computers:
            if who == "all" or (computer is host) == (who == "host"):
                computer.process.occupy(busy_s)
        world.run(busy_s + 0.5)
        assert (host_of(world), host.process.node.engine._core.term) == (host, term)


def test_a_request_is_answered_as_soon_as_the_host_is_no_longer_busy():
    with SimulatedCluster("asks", quiet()) as world:
        computers = play(world, 3)
        host = host_of(world)
        host.process.occupy(1.0)
        answers = request(next(each for each in computers if each is not host), b"+x")
        world.run(0.99)
        assert answers == []
        world.run(0.05)
        assert answers == [b"1"]


def test_busy_followers_still_store_and_acknowledge_entries():
    """A commit needs one of the two busy followers. Both apply the entry after they become free."""
    with SimulatedCluster("stores", quiet()) as world:
        computers = play(world, 3)
        host = host_of(world)
        followers = [each for each in computers if each is not host]
        for follower in followers:
            follower.process.occupy(1.0)
        answers = request(host, b"+x")
        world.run(0.05)
        assert answers == [b"1"]
        world.run(1.0)
        assert [follower.process.machine._items for follower in followers] == [[b"+x"]] * 2


def test_a_host_whose_game_hangs_is_replaced():
    with SimulatedCluster("hangs", quiet()) as world:
        play(world, 3)
        host = host_of(world)
        host.process.occupy(20.0)
        world.run(4.5)
        assert host.process.node.engine._core._leader_role is not None
        world.run(1.5)
        assert host_of(world) is not host
        world.run(15.0)
        assert len({computer.process.node.engine._core.term for computer in world.computers}) == 1


@pytest.mark.parametrize("busy_number", [0, 1])
def test_a_follower_that_was_just_blocked_lets_the_other_one_take_over(busy_number):
    with SimulatedCluster("passed over", quiet()) as world:
        computers = play(world, 3)
        host = host_of(world)
        followers = [each for each in computers if each is not host]
        busy = followers.pop(busy_number)
        busy.process.occupy(0.3)
        world.run(0.35)
        host.crash()
        world.run(1.0)
        assert [host_of(world)] == followers
