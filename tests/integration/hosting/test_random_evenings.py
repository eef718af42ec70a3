"""Servers keep saving through random faults, and lose a confirmed move only if their player has chosen to.

To replay a failure, run its test by name, which includes the seed.
"""

import itertools
import random
from collections import defaultdict
from functools import partial

import pytest
import trio

from failover import NotHost
from failover.hosting.save_queue import SaveQueue
from failover.rooms import Reply
from tests.integration.hosting.support.programs import host_among
from tests.support.tiers import long_after
from tests.support.waiting import until


class Evening:
    """A world is a list of moves, each of which is a new number."""

    def __init__(self, arena, seed):
        self.arena = arena
        self.rng = random.Random(seed)
        self.options = {"continue_after_s": self.rng.choice([None, 3])}
        self.may_fork = self.rng.random() < 0.5
        self.programs = []
        self.moves = itertools.count()
        self.replies = []
        self.loads = []
        self.confirmed = []
        self.refused = set()
        self.owed = defaultdict(set)
        """The moves that each player's server has confirmed, and that the player has not agreed to give up."""

    async def run(self):
        self.programs = await self.arena.gather(self.rng.choice([2, 3]), **self.options)
        await self.programs[0].save([])
        for program in self.programs:
            program.start_server = partial(self.load, program)
        self.arena.air.loss = self.rng.choice([0, 0, 0.05])
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.play)
            async with trio.open_nursery() as faults:
                for number in range(len(self.programs)):
                    faults.start_soon(self.disturb, number)
            nursery.cancel_scope.cancel()
        self.arena.air.loss = 0
        self.check(await self.reunite())

    def load(self, program):
        program.load()
        self.loads.append((program.epoch, set(program.world)))

    async def play(self):
        while True:
            await trio.sleep(self.rng.choice([0.001, 0.02, 0.3]))
            for program in self.programs:
                if program.epoch:  # also while it does not poll, as a server's own thread would
                    move = next(self.moves)
                    reply = program.save([*program.world, move])
                    self.replies.append(reply)
                    reply.add_done_callback(partial(self.on_reply, program.hosting.name, program.epoch, move))
                if self.may_fork and self.rng.random() < 0.03:
                    self.choose(program, self.rng.choice(["alone", "rejoin"]))

    def on_reply(self, name, epoch, move, reply):
        if reply.exception() is None:
            self.confirmed.append((epoch, move))
            self.owed[name].add(move)
        elif isinstance(reply.exception(), NotHost):
            self.refused.add(move)

    def choose(self, program, name):
        def on_chosen(reply):
            if name == "rejoin" and reply.exception() is None:
                self.owed[program.hosting.name].clear()

        if choice := program.choice(name):
            choice.choose().add_done_callback(on_chosen)

    async def disturb(self, number):
        for _ in range(4):
            await trio.sleep(self.rng.uniform(0, 8))
            fault = self.rng.choice(
                [self.restart, self.lose_wifi, self.cut_path, self.stall, self.freeze, self.resign]
            )
            await fault(self.programs[number], self.rng.choice([0.2, 1, 7]))

    async def restart(self, program, seconds):
        await self.rng.choice([program.laptop.crash, program.laptop.close])()
        await trio.sleep(seconds)
        hosting = program.hosting
        again = await self.arena.open(hosting.name, hosting.code, at=program.address, **self.options)
        again.start_server = partial(self.load, again)
        assert again.hosting.player_id == hosting.player_id
        self.programs[self.programs.index(program)] = again

    async def lose_wifi(self, program, seconds):
        program.laptop.turn_wifi_off()
        await trio.sleep(seconds)
        program.laptop.turn_wifi_on()

    async def cut_path(self, program, seconds):
        self.arena.cut_path(program, self.rng.choice([each for each in self.programs if each is not program]))
        await trio.sleep(seconds)
        self.arena.air.blocked.clear()

    async def stall(self, program, seconds):
        program.is_polling = False
        await trio.sleep(seconds)
        program.is_polling = True

    async def freeze(self, program, seconds):
        program.is_polling = False
        await self.lose_wifi(program, seconds)
        await self.stall(program, 1)

    async def resign(self, program, seconds):
        program.hosting.resign()

    async def reunite(self):
        """End any split, and return the world of a newly elected host."""

        def is_united():
            hosts = [each for each in self.programs if each.epoch]
            if len(hosts) != 1 or any(each.hosting.prompt for each in self.programs):
                return False
            return all(
                each.hosting.host_address == hosts[0].address.ip for each in self.programs if not each.epoch
            )

        with trio.fail_after(600):
            await trio.sleep(10)
            while not is_united():
                has_host = any(each.epoch for each in self.programs)
                self.choose(self.rng.choice(self.programs), "rejoin" if has_host else "alone")
                await trio.sleep(10)
        host = await host_among(*self.programs)
        host.hosting.resign()
        await until(lambda: host.epoch is None)
        return (await host_among(*self.programs)).world

    def check(self, world):
        assert self.confirmed
        assert all(each.done() for each in self.replies)
        assert world == sorted(set(world))
        assert set().union(*self.owed.values()) <= set(world), "a confirmed move was lost"
        for epoch, loaded in self.loads:
            earlier = {
                move for at, move in self.confirmed if at.generation == epoch.generation and at.term < epoch.term
            }
            assert earlier <= loaded, "a confirmed move was lost"
            assert not self.refused & loaded


@pytest.mark.parametrize("seed", long_after(1, range(300)))
async def test_no_confirmed_move_is_lost(arena, seed):
    await Evening(arena, seed).run()


async def run_evenings(arena, seeds):
    for seed in seeds:
        evening = Evening(arena, seed)
        await evening.run()
        for program in evening.programs:
            await program.laptop.close()


async def test_the_check_finds_a_save_that_is_confirmed_too_early(arena, monkeypatch):
    original = SaveQueue.add

    def save(saves, world):
        original(saves, world)
        reply = Reply()
        reply.set_result(None)
        return reply

    monkeypatch.setattr(SaveQueue, "add", save)
    with pytest.raises(AssertionError, match="a confirmed move was lost"):
        await run_evenings(arena, range(10))  # not every schedule stops a host while it has an unsent save
