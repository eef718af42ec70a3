"""Tests that a member measures how long its state machine takes, so that a long game is not replayed."""

import trio

from failover.storage.memory import MemoryStorage
from tests.support.waiting import until
from tests.support.world import Air, Ledger, World


async def test_joining_and_restarting_replay_only_the_last_few_slow_commands() -> None:
    slow, spent_s = Ledger(), [0.0]
    slow.apply_hook = lambda command: spent_s.append(spent_s.pop() + 0.004)

    def clock() -> float:
        return trio.current_time() + spent_s[0]

    async with trio.open_nursery() as nursery:
        world, storage = World(nursery, Air()), MemoryStorage()
        host = await world.open(create=True, machine=slow, storage=storage, clock=clock)
        for number in range(60):
            await host.member.request(b"%d" % number)
            await trio.sleep(0.01)
        joiner = await world.open(ticket=await host.member.invite())
        await joiner.close()
        await host.close()
        resumed = await world.open(storage=storage)
        await until(lambda: resumed.member.is_host)
        for player in (joiner, resumed):
            assert len(player.machine.commands) == 60 and len(player.machine.contexts) <= 6
        await resumed.close()


async def test_a_short_game_still_runs_without_a_working_snapshot_method() -> None:
    class Unfinished(Ledger):
        def snapshot(self):
            raise NotImplementedError

    slow, spent_s = Unfinished(), [0.0]
    slow.apply_hook = lambda command: spent_s.append(spent_s.pop() + 0.004)
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        host = await world.open(create=True, machine=slow, clock=lambda: trio.current_time() + spent_s[0])
        for number in range(20):
            await host.member.request(b"%d" % number)
        assert len(slow.commands) == 20
        await host.close()
