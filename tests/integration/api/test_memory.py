"""A game's memory and files level off, once the bounded buffers of events and replies are full."""

import gc
import itertools
import statistics
import sys

import pytest
import trio

from failover.rooms import Game, move, tick, timer
from tests.integration.hosting.support.programs import Arena
from tests.integration.rooms.support.players import Party

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

RATE = 10
BLOCKS_PER_S_MAX = 0.5
"""A leak of one small object in every other second fails the test."""


class Ball:
    def __init__(self):
        self.x = 0


class World:
    def __init__(self):
        self.ticks = 0
        self.balls = [Ball() for _ in range(5)]

    def step(self, speed):
        self.ticks += 1
        self.balls = [*self.balls[1:], Ball()]
        for ball in self.balls:
            ball.x += speed


class Streamed(Game[World]):
    id = "org.example.memory"
    state_types = (World, Ball)

    def setup(self, ctx):
        ctx.start_timer(self.ring, 1)
        return World()

    @tick(RATE, stream=True)
    def update(self, world, ctx, dt):
        world.step(sum(ctx.live.values()))

    @timer
    def ring(self, world, ctx):
        ctx.emit(world.ticks)
        ctx.start_timer(self.ring, 1)

    @move
    def kick(self, world, ctx):
        ctx.emit(world.ticks)


class Unstreamed(Streamed):
    @tick(RATE)
    def update(self, world, ctx, dt):
        world.step(sum(ctx.live.values()))


async def play(room):
    for frame in itertools.count():
        room.poll()
        room.publish(frame // 5 % 3)
        if frame % RATE == 0:
            room.send(Streamed.kick)
        await trio.sleep(1 / RATE)


async def serve(program):
    world = World()
    while True:
        world.step(1)
        program.save(world)
        await trio.sleep(1 / RATE)


async def measure(from_minute, folder):
    """Return the mean of Python's memory blocks and the largest size of the files, over ten minutes."""
    blocks = []
    sizes = []
    for second in range(60 * from_minute, 60 * (from_minute + 10), 7):  # the log's length rises and falls
        await trio.sleep_until(second)
        gc.collect()
        blocks.append(sys.getallocatedblocks())
        sizes.append(sum(each.stat().st_size for each in folder.rglob("*.db*")))
    return statistics.mean(blocks), max(sizes)


async def assert_level(folder):
    early_blocks, early_size = await measure(15, folder)
    late_blocks, late_size = await measure(50, folder)
    print(f"blocks: {early_blocks:.0f} to {late_blocks:.0f}; files: {early_size} to {late_size} bytes")
    assert late_blocks - early_blocks < BLOCKS_PER_S_MAX * 35 * 60
    assert 0 < late_size < 1.1 * early_size


@pytest.mark.parametrize("game", [Streamed, Unstreamed])
async def test_a_room_does_not_grow_in_an_hour(nursery, rooms_folder, game):
    laptops = await Party(nursery).match(game)
    for laptop in laptops:
        nursery.start_soon(play, laptop.room)
    await assert_level(rooms_folder)
    assert all(each.room.view.ticks > 0.9 * RATE * trio.current_time() for each in laptops)


async def test_shared_hosting_does_not_grow_in_an_hour(nursery, rooms_folder):
    ada, _, _ = await Arena(nursery).gather(3, state_types=Streamed.state_types)
    nursery.start_soon(serve, ada)
    await assert_level(rooms_folder)
    assert ada.hosting.load().ticks > 0.9 * RATE * trio.current_time()
