"""Tests members leaving one by one in clusters of every size. Being unresponsive never gets a member removed."""

import pytest
import trio

import failover
from tests.support.tiers import long_after, long_except
from tests.support.waiting import until
from tests.support.world import Player, host_of, settled, voters

ONE_AFTER_ANOTHER_S = 2.0


def votes_among(members: int) -> int:
    """Return the expected number of voters in a healthy cluster of this size."""
    return members if members < 3 else min(5, members - 1 | 1)


async def goes(world, player: Player, others: list[Player]) -> None:
    """Make `player` leave, then check that the others list the right members and can still commit."""
    began = trio.current_time()
    await player.member.leave()
    assert trio.current_time() - began < ONE_AFTER_ANOTHER_S
    await player.close()
    await settled(others)
    assert [info.member for info in others[0].member.status().members] == sorted(p.member.id for p in others)
    await until(lambda: voters(others[0]) == votes_among(len(others)))
    count = len(others[-1].machine.commands)
    assert await others[-1].member.request(b"go on") == b"%d" % count


@pytest.mark.parametrize("who", ["the host", "another"])
@pytest.mark.parametrize("size", long_except([2, 5], range(2, 11)))
async def test_the_cluster_keeps_committing_while_all_but_one_member_leave(world, size, who):
    players = await world.cluster(size)
    while len(players) > 1:
        host = host_of(players)
        leaving = host if who == "the host" else next(player for player in players if player is not host)
        players.remove(leaving)
        await goes(world, leaving, players)
    with pytest.raises(failover.Refused, match="the only voter"):
        await players[0].member.leave()
    assert await players[0].member.request(b"alone") == b"%d" % (size - 1)
    await players[0].close()


async def test_a_ticket_outlives_the_secrets_under_which_it_was_issued(world):
    players = await world.cluster(6)
    ticket = await players[-1].member.invite(uses=8)
    for _ in range(4):
        await goes(world, players.pop(0), players)
    players.append(await world.open(ticket=ticket))
    assert len(players[-1].member.members) == 3
    for player in players:
        await player.close()


async def test_the_join_error_explains_that_a_removal_invalidates_tickets(world):
    players = await world.cluster(3)
    ticket = await players[0].member.invite()
    host = host_of(players)
    other = next(player for player in players if player is not host)
    await host.member.remove(other.member.id)
    await until(lambda: other.events(failover.Stopped))
    with pytest.raises(failover.Unreachable, match=r"no response from .*a member is removed"):
        await world.open(ticket=ticket)
    for player in players:
        await player.close()


@pytest.mark.parametrize("size", long_except([2, 5], range(2, 11)))
async def test_the_host_removes_all_others_one_after_another(world, size):
    players = await world.cluster(size)
    host = host_of(players)
    for other in [player for player in players if player is not host]:
        await host.member.remove(other.member.id)
        await until(lambda other=other: other.events(failover.Stopped))
        await other.close()
        await until(lambda: host.member.is_host)
        await host.member.request(b"go on")
    assert [info.member for info in host.member.status().members] == [host.member.id]
    assert host.machine.commands == [b"go on"] * (size - 1)
    await host.close()


@pytest.mark.parametrize("size", long_after(2, (3, 2, *range(4, 11))))
async def test_an_unresponsive_member_is_never_removed(world, size):
    players = await world.cluster(size)
    silent = next(player for player in players if player is not host_of(players))
    world.air.cut.add(silent.address)
    await trio.sleep(20)  # long enough for another member to replace it as a voter
    world.air.cut.discard(silent.address)
    await settled(players)
    assert len(players[0].member.status().members) == size
    assert not any(player.events(failover.MemberLeft) for player in players)
    assert await silent.member.request(b"back") == b"0"
    for player in players:
        await player.close()
