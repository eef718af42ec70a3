"""Scenarios for unreliable messages: a member must never receive an old host's messages after a new host's."""

from collections import defaultdict

import pytest
import trio

import failover
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.example_game import ItemList
from failover.testing.simulation.simulated_network import Link
from failover.testing.simulation.world import Program
from tests.simulation.support.scenarios import CALM_S, cut_off, host_of, play
from tests.support.tiers import long

TICK_S = 1 / 60


def program(heard):
    """Return a program in which the host and all members broadcast every tick. `heard` collects what arrives."""

    async def serve(host):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(tell, host)
            async for request in host.requests():
                await request.propose()

    async def tell(host):
        while True:
            host.send_unreliable(host.id)
            await trio.sleep(TICK_S)

    async def play(member, dice):
        while True:
            member.send_unreliable(b"here", to="all")
            heard[member.id] += member.poll_unreliable()
            await trio.sleep(TICK_S)

    return Program(machine=ItemList, serve=serve, play=play, settings=failover.Settings())


def check(heard):
    """Check that received epochs never decrease, and that each epoch has only one sender acting as host."""
    hosts = defaultdict(set)
    for items in heard.values():
        terms = [item.epoch.term for item in items]
        assert terms == sorted(terms)
        for item in items:
            if item.is_from_host:
                assert item.body == item.sender
                hosts[item.epoch].add(item.sender)
    assert all(len(senders) == 1 for senders in hosts.values())
    return hosts


@pytest.mark.parametrize("migrations", [3, *long(12)])
def test_messages_of_a_deposed_host_never_arrive_after_those_of_the_new_host(migrations):
    """The old host's messages are delayed by up to two seconds, and it keeps sending after it reconnects."""
    heard = defaultdict(list)
    link = Link(delay_s=(0.0005, 0.01), reordering=0.05, reordering_s=2.0, loss=0.02, duplication=0.05)
    with SimulatedCluster("positions", program(heard), link=link, clock_rates=(0.9, 1.1)) as world:
        computers = play(world, 3)
        for _ in range(migrations):
            old = host_of(world)
            others = [computer for computer in computers if computer is not old]
            cut_off(world, old, others)
            world.run_until(lambda old=old: world.observer.host() not in (None, old.process), 10.0)
            world.run(0.3)
            world.network.cut.clear()
            world.run(2.5)
        world.run(CALM_S)
        dropped = sum(
            (computer.process.member.status().dropped.get("lane: older epoch", 0) for computer in computers), 0
        )
    assert len(check(heard)) > migrations
    assert dropped > 8 * migrations


def test_unreliable_messages_keep_flowing_after_the_host_crashes():
    heard = defaultdict(list)
    with SimulatedCluster("positions after a crash", program(heard)) as world:
        computers = play(world, 3)
        old = host_of(world)
        others = [computer for computer in computers if computer is not old]
        world.run(1.0)
        old.crash()
        before = {computer.member: len(heard[computer.member]) for computer in others}
        world.run(0.5)
        for computer in others:
            new = heard[computer.member][before[computer.member] :]
            told_by = {item.sender for item in new if item.is_from_host and item.sender != old.member}
            assert told_by == {host_of(world).member}
            between = [item for item in new if not item.is_from_host and item.sender in {c.member for c in others}]
            assert len(between) > 20, "too few of the 30 messages arrived"
        check(heard)
