"""Tests how quickly members report that the quorum was lost or regained."""

import pytest
import trio

import failover
from failover.events import QuorumLost, QuorumRegained
from tests.support.waiting import until
from tests.support.world import Air, Player, World, settled

TIMING = failover.Timing()
PROMISE_S = TIMING.promise_s


async def heard_after(player: Player, kind: type, began: float) -> float:
    """Wait for an event of this kind, and return the seconds elapsed since `began`."""
    await until(lambda: player.events(kind))
    return trio.current_time() - began


@pytest.mark.parametrize("size", [2, 3, 5])
async def test_every_member_reports_a_lost_quorum_within_two_promises(size: int) -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        players = await world.cluster(size)
        began = trio.current_time()
        for player in players:
            world.air.cut.add(player.address)
        took: dict[str, float] = {}

        async def measure(player: Player) -> None:
            took[player.member.status().name] = await heard_after(player, QuorumLost, began)

        async with trio.open_nursery() as measuring:
            for player in players:
                measuring.start_soon(measure, player)
        # The bound is one promise, plus the stagger of higher-ranked candidates, plus a campaign that lasts
        # another promise.
        assert max(took.values()) <= 2 * (PROMISE_S + size * TIMING.stagger_s)
        for player in players:
            [lost] = player.events(QuorumLost)
            assert (lost.reachable, lost.voters) == (1, size)
            with pytest.raises(failover.NotHost):
                await player.member.request(b"in vain", timeout=0.5)
        world.air.cut.clear()
        for player in players:
            await until(lambda player=player: player.events(QuorumRegained))
        await settled(players)
        for player in players:
            await player.close()


async def test_an_isolated_member_reports_quorum_loss_and_returns_to_the_same_host() -> None:
    async with trio.open_nursery() as nursery:
        world = World(nursery, Air())
        players = await world.cluster(3)
        epoch = players[0].member.epoch
        world.air.cut.add(players[2].address)
        await until(lambda: players[2].events(QuorumLost))
        await trio.sleep(5)
        world.air.cut.clear()
        await until(lambda: players[2].events(QuorumRegained))
        assert players[0].member.epoch == epoch
        assert not any(player.events(QuorumLost) for player in players[:2])
        for player in players:
            await player.close()
