"""Scenarios for the timing rules behind "at most one host" and linearizable reads."""

import math
from dataclasses import replace

import pytest
import trio

from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.process import PlannedPause
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.scenarios import ask, cut_off, host_of, log_of, play, quiet


@pytest.mark.parametrize("point", range(12))
def test_hosts_never_overlap_wherever_a_follower_is_paused(point):
    """The follower answers the heartbeats that arrived during its pause, and then the host loses its network."""
    with SimulatedCluster("paused follower", quiet()) as world:
        host, follower, other = play(world, 3)
        cut_off(world, host, [other])
        follower.process.planned_pause = PlannedPause(calls_left=point, seconds=0.45, ends_by=math.inf)
        world.run_until(lambda: follower.process.resumed_in_step_at is not None, 5.0)
        world.run(0.002)
        cut_off(world, host, [follower])
        world.run(3.0)  # the checkers raise if two hosts overlap
        assert host_of(world) is not host


def test_the_server_function_does_not_start_if_a_pause_has_outlasted_the_new_lease():
    started = []

    async def serve(host):
        started.append(host.is_running())
        await trio.sleep_forever()

    with SimulatedCluster("paused successor", replace(quiet(), serve=serve)) as world:
        host, target, _ = play(world, 3)
        server = target.process.node.server
        begin = server.begin

        def begin_after_a_pause(term):
            target.process.planned_pause = PlannedPause(calls_left=0, seconds=3.0, ends_by=math.inf)
            begin(term)

        server.begin = begin_after_a_pause
        ask(host, lambda member: member.hand_over(target.member))
        world.run(5.0)
    assert started == [True, True]


def test_the_answer_to_a_read_before_a_restart_does_not_complete_a_later_read():
    with SimulatedCluster("late answer", quiet()) as world:
        host, reader, other = play(world, 3)
        host.process.occupy(4.0)
        world.run(0.05)
        ask(reader, lambda member: member.read_barrier())
        world.run(0.05)
        reader.crash()
        world.network.slow = {(each.number, reader.number): Link(delay_s=(0.3, 0.3)) for each in (host, other)}
        reader.start()
        world.run(4.0)  # the host has just answered the read of the old process
        written = ask(host, lambda member: member.request(b"new"))
        world.run_until(lambda: bool(written), 0.1)
        finished = ask(reader, lambda member: member.read_barrier())
        world.run_until(lambda: bool(finished), 5.0)
        assert reader.process.member.state.all() == (b"new",)


def test_a_host_serves_no_lease_read_after_its_virtual_machine_was_paused():
    with SimulatedCluster("paused machine", quiet()) as world:
        host, *others = play(world, 3)
        cut_off(world, host, others)
        host.wall_clock_error_s += 60.0  # the monotonic clock does not show the pause
        finished = ask(host, lambda member: member.read_barrier())
        world.run(2.0)
        assert finished == []


def test_a_host_appends_no_system_command_after_its_virtual_machine_was_paused():
    with SimulatedCluster("paused machine", quiet()) as world:
        host, *_ = play(world, 3)
        host.wall_clock_error_s += 60.0
        last_index = log_of(host).last_index
        ask(host, lambda member: member.invite())
        assert log_of(host).last_index == last_index


class OutsideWork:
    """A server function that keeps giving `Host.lease_s` to outside work as its timeout."""

    def __init__(self, read=lambda host: host.lease_s):
        self.read, self.world = read, None
        self.began, self.deadlines = [], []

    async def serve(self, host):
        self.began.append(self.world.true_time())
        self.deadlines.append(-math.inf)
        while True:
            self.deadlines[-1] = max(self.deadlines[-1], self.world.true_time() + self.read(host))
            await trio.sleep(0.02)

    def simulation(self):
        self.world = SimulatedCluster("outside work", replace(quiet(), serve=self.serve))
        return self.world


def restart_beside_a_voter_without_a_promise(world, host, others):
    cut_off(world, host, others[:1])
    world.run(2.0)
    host.crash()
    world.network.cut.clear()
    host.start()


ENDINGS = {
    "hand over": lambda world, host, others: ask(others[0], lambda member: member.hand_over()),
    "close": lambda world, host, others: host.process.close(),
    "leave": lambda world, host, others: ask(host, lambda member: member.leave()),
    "sleep": lambda world, host, others: host.process.announce_sleep(),
    "crash": lambda world, host, others: host.crash(),
    "restart": restart_beside_a_voter_without_a_promise,
    "cut off": cut_off,
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_no_host_starts_before_the_time_that_lease_s_returned(ending):
    work = OutsideWork()
    with work.simulation() as world:
        host, *others = play(world, 3)
        ENDINGS[ending](world, host, others)
        world.run_until(lambda: len(work.began) == 2, 10.0)
    assert work.deadlines[0] <= work.began[1] < work.deadlines[0] + 2.0


def test_the_only_voter_keeps_the_promise_of_lease_s_across_a_restart():
    work = OutsideWork()
    with work.simulation() as world:
        host = world.add_computer()
        world.create_cluster()
        world.run(1.0)
        assert work.deadlines[0] > world.true_time() + 0.5
        host.crash()
        host.start()
        world.run_until(lambda: len(work.began) == 2, 10.0)
    assert work.deadlines[0] <= work.began[1]


def test_an_unreserved_lease_does_not_delay_a_handover():
    work = OutsideWork(lambda host: min(host.unreserved_lease_s, 1.0))
    with work.simulation() as world:
        host, *_ = play(world, 3)
        asked_at = world.true_time()
        ask(host, lambda member: member.hand_over())
        world.run_until(lambda: len(work.began) == 2, 10.0)
    assert work.began[1] < asked_at + 0.05 < work.deadlines[0]
