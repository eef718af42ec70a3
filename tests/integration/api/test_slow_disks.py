"""Tests that a slow disk delays only the commits that need it, and never heartbeats or leases."""

from collections import deque
from itertools import pairwise

import pytest
import trio

import failover
from failover.node.runtime.disk_writer import Done, Job
from failover.raft.core import Core
from failover.raft.effects import Write
from failover.raft.messages import HeartbeatResponse
from failover.storage.memory import MemoryStorage
from tests.support.waiting import until
from tests.support.world import settled, voters


class SlowWriter:
    """A `Writer` in which each transaction takes `takes_s` seconds, read when the transaction begins."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self.takes_s = 0.0
        self.written = 0
        self._nursery = nursery
        self._queue: deque[Write | tuple[Job, Done]] = deque()
        self._is_busy = False

    def open(self, storage, stored, failed, troubled):
        """See `failover.node.runtime.disk_writer.OpenWriter`."""
        self._storage, self._stored = storage, stored
        return self

    def write(self, write: Write) -> None:
        self._give(write)

    def run(self, job: Job, done: Done) -> None:
        self._give((job, done))

    def _give(self, item: Write | tuple[Job, Done]) -> None:
        self._queue.append(item)
        if not self._is_busy:
            self._is_busy = True
            self._nursery.start_soon(self._work)

    async def _work(self) -> None:
        while self._queue:
            item = self._queue.popleft()
            await trio.sleep(self.takes_s)
            self.written += 1
            if isinstance(item, Write):
                self._storage.write((item,))
                self._stored(item.number)
            else:
                item[1](item[0]())
        self._is_busy = False

    async def close(self) -> None:
        await trio.lowlevel.checkpoint()


@pytest.fixture
async def slow_third(world, nursery):
    """Return three members and their writers, whose latency the test can set."""
    writers = [SlowWriter(nursery) for _ in range(3)]
    players = []
    for number, writer in enumerate(writers):
        ticket = await players[0].member.invite() if players else None
        players.append(
            await world.open(
                create=not players,
                ticket=ticket,
                name=str(number),
                storage=MemoryStorage(),
                open_writer=writer.open,
            )
        )
        await until(lambda: players[0].member.is_host)
    await until(lambda: voters(players[0]) == 3)
    await settled(players)
    for player in players:
        player.events()
        player.heard.clear()
    return players, writers


@pytest.fixture
def answers(monkeypatch):
    """Record the sender and time of each heartbeat response that reaches a Raft core."""
    heard = []
    receive = Core.receive

    def noting(core, sender, message, now):
        if isinstance(message, HeartbeatResponse):
            heard.append((sender, now))
        receive(core, sender, message, now)

    monkeypatch.setattr(Core, "receive", noting)
    return heard


async def test_a_five_second_write_on_a_follower_does_not_delay_the_others(slow_third, answers):
    players, writers = slow_third
    writers[2].takes_s = 5.0
    before, began, longest = writers[2].written, trio.current_time(), 0.0
    while trio.current_time() < began + 4.9:
        sent = trio.current_time()
        await players[1].member.request(b"play goes on")
        longest = max(longest, trio.current_time() - sent)
        await trio.sleep(0.05)
    assert writers[2].written <= before + 1, "the disk was not slow, so the test proves nothing"
    assert longest < 0.1
    assert players[0].member.is_host
    assert [player.events(failover.StopHost, failover.HostChanged, failover.QuorumLost) for player in players] == [
        [], [], [],
    ]  # fmt: skip
    moments = [now for sender, now in answers if sender == players[2].member.id and now > began]
    gaps = [after - before for before, after in pairwise(moments)]
    assert len(moments) >= 48 and max(gaps) < 0.15, "the slow member missed heartbeats"
    writers[2].takes_s = 0.0
    await settled(players)


async def test_a_slow_disk_needed_for_the_quorum_delays_commits_but_keeps_the_lease(slow_third):
    players, writers = slow_third
    await players[1].close()
    await until(lambda: voters(players[0]) == 2)
    await trio.sleep(1)
    players[0].events()
    players[0].heard.clear()
    writers[2].takes_s = 3.0
    sent = trio.current_time()
    await players[0].member.request(b"needs both disks")
    took = trio.current_time() - sent
    assert 2.9 < took < 7.0, "the commit must wait for the slow disk"
    assert players[0].member.is_host and not players[0].events(failover.StopHost, failover.QuorumLost)


async def test_a_host_with_a_briefly_slow_disk_stays_host_and_delays_no_request(slow_third):
    players, writers = slow_third
    writers[0].takes_s = 1.5
    for number in range(20):
        with trio.fail_after(0.05):
            await players[1].member.request(b"%d" % number)
        writers[0].takes_s = 0.0
        await trio.sleep(0.1)
    assert not players[0].events(failover.StopHost)


async def test_a_host_with_a_hung_disk_steps_down_for_a_healthy_member(slow_third):
    players, writers = slow_third
    writers[0].takes_s = 20.0
    await players[1].member.request(b"starts the write")
    await until(lambda: not players[0].member.is_host, 3)
    await until(lambda: players[1].member.is_host or players[2].member.is_host, 3)
    for number in range(5):
        await players[1].member.request(b"%d" % number)
    writers[0].takes_s = 0.0
    await trio.sleep(20)
    await settled(players)
