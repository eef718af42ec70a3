"""Tests `Queue` on full members in virtual time, through packet loss, host migration and consumer restarts."""

from contextlib import AsyncExitStack
from typing import Any

import pytest
import trio

import failover
from failover.machines import Full, NotHeld, Queue, QueueMachine, use_queue
from tests.support.waiting import until
from tests.support.world import Air, Player, World, host_of, settled, voters

HOLD_S = 6.0


class Desk:
    """Keeps a `Queue` open in its own task, so that a test can close it at any time."""

    def __init__(self, nursery: trio.Nursery, player: Player) -> None:
        self._nursery = nursery
        self.player = player
        self.queue: Queue
        self._leave, self._left = trio.Event(), trio.Event()

    async def open(self) -> Queue:
        await self._nursery.start(self._live)
        return self.queue

    async def _live(self, task_status: trio.TaskStatus) -> None:
        async with use_queue(self.player.member, hold_s=HOLD_S) as self.queue:
            task_status.started()
            await self._leave.wait()
        self._left.set()

    async def leave(self) -> None:
        self._leave.set()
        await self._left.wait()


async def desks(
    world: World, nursery: trio.Nursery, size: int, **options: Any
) -> tuple[list[Player], list[Queue]]:
    """Open a cluster, and return its players and a `Queue` for each."""
    players = [await world.open(create=True, machine=QueueMachine(), **options)]
    await until(lambda: players[0].member.is_host)
    for _ in range(size - 1):
        ticket = await players[0].member.invite()
        players.append(await world.open(ticket=ticket, machine=QueueMachine(), **options))
    await until(lambda: voters(players[0]) == size)
    await settled(players)
    return players, [await Desk(nursery, player).open() for player in players]


async def test_items_are_numbered_in_order_and_each_is_delivered_to_one_consumer(world, nursery):
    players, queues = await desks(world, nursery, 3)
    got: list[int] = []

    async def work(queue):
        while True:
            async with await queue.get("jobs") as item:
                got.append(item.value)

    for queue in queues:
        nursery.start_soon(work, queue)
    numbers = [await queues[turn % 3].put("jobs", turn) for turn in range(60)]
    await until(lambda: len(got) == 60)
    assert numbers == sorted(numbers)
    assert sorted(got) == list(range(60))
    await until(lambda: queues[0].view.held_count == 0)
    await settled(players)
    nursery.cancel_scope.cancel()


async def test_a_single_consumer_receives_a_topic_in_fifo_order(world, nursery):
    _, (one, two) = await desks(world, nursery, 2)
    for turn in range(10):
        await one.put("a", turn)
        await one.put("b", -turn)
    assert [(await two.get("a")).value for _ in range(10)] == list(range(10))
    assert (two.view.waiting("a"), two.view.waiting("b"), two.view.held_count) == (0, 10, 10)
    nursery.cancel_scope.cancel()


async def test_get_keeps_waiting_across_a_host_migration(nursery):
    world = World(nursery, Air(doubled=0.1))
    players, queues = await desks(world, nursery, 3)
    got = []

    async def work():
        got.append((await queues[1].get("jobs")).value)

    nursery.start_soon(work)
    await trio.sleep(1)
    host = host_of(players)
    assert host is players[0]
    world.air.cut.add(host.address)
    world.air.loss = 0.05
    await until(lambda: host_of(players[1:]))
    assert got == []
    await queues[2].put("jobs", "late", timeout=60)
    await until(lambda: got == ["late"])
    nursery.cancel_scope.cancel()


async def test_no_item_is_duplicated_or_lost_while_hosts_are_disconnected(nursery):
    world = World(nursery, Air(loss=0.05, doubled=0.1))
    players, queues = await desks(world, nursery, 3)
    got: list[int] = []
    count = 80

    async def work(queue):
        while True:
            item = await queue.get("jobs")
            got.append(item.value)
            await item.done()

    async def put():
        for number in range(count):
            await queues[number % 3].put("jobs", number, timeout=120)
            await trio.sleep(0.05)

    for queue in queues:
        nursery.start_soon(work, queue)
    async with trio.open_nursery() as putting:
        putting.start_soon(put)
        for _ in range(3):
            await trio.sleep(1)
            await until(lambda: host_of(players))
            host = host_of(players)
            world.air.cut.add(host.address)
            others = [player for player in players if player is not host]
            await until(lambda others=others: host_of(others))
            await trio.sleep(0.3)
            world.air.cut.clear()
    await until(lambda: len(got) >= count)
    await settled(players)
    assert sorted(got) == list(range(count))
    nursery.cancel_scope.cancel()


async def test_cancelling_get_at_any_moment_loses_no_item(world, nursery):
    _, (one, two) = await desks(world, nursery, 2)
    got = []
    for number in range(60):
        await one.put("jobs", number)
        with trio.move_on_after(0.0002 * (number % 30)):
            got.append((await two.get("jobs")).value)
    assert 10 < len(got) < 60, "the test must cancel some calls and complete others"
    while len(got) < 60:
        got.append((await one.get("jobs")).value)
    assert sorted(got) == list(range(60))
    with trio.move_on_after(5) as waiting:
        await one.get("jobs")
    assert waiting.cancelled_caught
    nursery.cancel_scope.cancel()


async def test_a_running_consumer_keeps_its_item_beyond_hold_s(world, nursery):
    _, (one, two) = await desks(world, nursery, 2)
    await one.put("jobs", "slow")
    item = await two.get("jobs")
    with trio.move_on_after(10 * HOLD_S) as waiting:
        await one.get("jobs")
    assert waiting.cancelled_caught
    assert item.is_held
    await item.done()
    assert not item.is_held
    with pytest.raises(NotHeld):
        await item.done()
    nursery.cancel_scope.cancel()


async def test_an_item_of_an_unresponsive_consumer_is_redelivered_and_its_ack_fails(world, nursery):
    players, (one, two, three) = await desks(world, nursery, 3)
    await one.put("jobs", 1)
    item = await three.get("jobs")
    world.air.cut.add(players[2].address)
    begun = trio.current_time()
    again = await two.get("jobs")
    assert again.number == item.number
    assert HOLD_S - 1 < trio.current_time() - begun < HOLD_S + 3
    world.air.cut.clear()
    with pytest.raises(NotHeld):
        await item.done()
    await until(lambda: not item.is_held)
    await again.done()
    await three.put("jobs", 2)
    assert (await three.get("jobs")).value == 2, "the consumer must register again automatically"
    nursery.cancel_scope.cancel()


async def test_an_item_of_a_removed_member_is_redelivered_immediately(world, nursery):
    players, (one, two, three) = await desks(world, nursery, 3)
    await one.put("jobs", 1)
    await three.get("jobs")
    begun = trio.current_time()
    await players[0].member.remove(players[2].member.id)
    assert (await two.get("jobs")).value == 1
    assert trio.current_time() - begun < 2 < HOLD_S
    nursery.cancel_scope.cancel()


async def test_closing_a_queue_requeues_its_items_and_ends_pending_gets(world, nursery):
    players, _ = await desks(world, nursery, 1)
    one = players[0].member
    with pytest.raises(failover.UsageError, match="already has an open Queue"):
        async with use_queue(one):
            pass
    other = await world.open(ticket=await one.invite(), machine=QueueMachine())
    desk = Desk(nursery, other)
    queue = await desk.open()
    waiting = []

    async def wait_outside():
        with pytest.raises(failover.Closed):
            await queue.get("other")
        waiting.append("ended")

    nursery.start_soon(wait_outside)
    await queue.put("jobs", 1)
    await queue.get("jobs")
    await desk.leave()
    with pytest.raises(failover.Closed):
        await queue.get("jobs")
    await until(lambda: waiting == ["ended"])
    async with use_queue(other.member) as again:
        assert (await again.get("jobs")).value == 1
    nursery.cancel_scope.cancel()


async def test_a_get_in_flight_raises_closed_when_its_member_closes(world, nursery):
    players, (one, two) = await desks(world, nursery, 2)
    await one.put("jobs", 1)
    await until(lambda: two.view.waiting("jobs"))
    told = []

    async def get():
        with pytest.raises(failover.Closed):
            await two.get("jobs")
        told.append(1)

    world.air.cut.add(players[0].address)
    nursery.start_soon(get)
    await trio.sleep(0.5)
    await players[1].close()
    await until(lambda: told)
    nursery.cancel_scope.cancel()


async def test_an_item_of_a_restarted_consumer_is_redelivered_immediately(world, nursery):
    players, (one, _) = await desks(world, nursery, 2)
    stored = failover.MemoryStorage()
    third = await world.open(ticket=await players[0].member.invite(), machine=QueueMachine(), storage=stored)
    await one.put("jobs", 1)
    async with AsyncExitStack() as stack:
        queue = await stack.enter_async_context(use_queue(third.member, hold_s=3_600))
        item = await queue.get("jobs")
        world.air.cut.add(third.address)  # so that the consumer cannot unregister
        await third.close()
    await until(lambda: one.view.holds(item._consumer, item.number))
    again = await world.open(machine=QueueMachine(), storage=stored)
    async with use_queue(again.member):
        begun = trio.current_time()
        assert (await one.get("jobs")).number == item.number
        assert trio.current_time() - begun < 3
    nursery.cancel_scope.cancel()


async def test_an_exception_in_the_with_block_requeues_the_item(world, nursery):
    _, (one,) = await desks(world, nursery, 1)
    await one.put("jobs", 1)
    with pytest.raises(ValueError, match="broken"):
        async with await one.get("jobs") as item:
            raise ValueError("broken")
    with pytest.raises(NotHeld):
        await item.done()
    again = await one.get("jobs")
    assert (again.number, again.value) == (item.number, 1)
    with pytest.raises(NotHeld):
        await item.nack()
    assert again.is_held
    nursery.cancel_scope.cancel()


async def test_a_cancelled_nack_still_requeues_the_item(world, nursery):
    _, (one, two) = await desks(world, nursery, 2)
    for number in range(10):
        await one.put("jobs", number)
        item = await two.get("jobs")
        with trio.move_on_after(0.0002 * number):
            await item.nack()
        assert (await one.get("jobs")).number == item.number
    nursery.cancel_scope.cancel()


async def test_invalid_or_oversized_items_raise_and_a_full_queue_raises_full(world, nursery):
    player = await world.open(create=True, machine=QueueMachine(size_max=130_000))
    async with use_queue(player.member) as queue:
        for topic, value in (("t" * 256, 1), (1, 1), ("t", bytes(60_001)), ("t", {1, 2}), ("\ud800", 1)):
            with pytest.raises(failover.UsageError):
                await queue.put(topic, value)
        for _ in range(2):
            await queue.put("t", bytes(59_000))
        with pytest.raises(Full):
            await queue.put("t", bytes(59_000))
        await (await queue.get("t")).done()
        await queue.put("t", bytes(59_000))
        assert queue.view.topics == ("t",)
    for hold_s in (0.5, 3_601):
        with pytest.raises(failover.UsageError):
            async with use_queue(player.member, hold_s=hold_s):
                pass
    nursery.cancel_scope.cancel()
