"""Checks through the public API for bugs seen in other projects."""

from contextlib import suppress

import pytest

import failover
from tests.support.waiting import until
from tests.support.world import host_of, settled


@pytest.mark.parametrize("where", ["tick", "receive", "take_effects", "on_stored", "on_applied"])
async def test_an_exception_in_the_core_stops_its_member_and_another_becomes_host(world, where, monkeypatch):
    """In bakwc/PySyncObj#189 and #190, a failed assertion kills one thread and leaves a zombie member."""
    players = await world.cluster(3)
    broken, *others = players

    def mistake(*arguments: object) -> None:
        raise AssertionError("planted")

    monkeypatch.setattr(broken.member._parts.engine._core, where, mistake)
    with suppress(failover.OutcomeUnknown, failover.Closed):  # the request may succeed just before the failure
        await broken.member.request(b"x", timeout=2)
    await until(lambda: host_of(others))
    stopped = broken.events()[-1]
    assert isinstance(stopped, failover.Stopped) and "planted" in str(stopped.error)
    assert not broken.member.is_host
    with pytest.raises(failover.Closed):
        await broken.member.request(b"after")
    assert await others[0].member.request(b"others go on") is not None


async def test_a_slow_event_reader_sees_the_current_role(world):
    """In hashicorp/raft#384 and vault#8547, a slow reader misses a leadership notification."""
    players = await world.cluster(2)
    for player in players:
        player.events()
    for turn in range(7):
        await players[turn % 2].member.hand_over()
        await until(lambda turn=turn: players[(turn + 1) % 2].member.is_host)
    await settled(players)
    for player in players:
        roles = player.events(failover.BecomeHost, failover.StopHost)
        assert isinstance(roles[-1], failover.BecomeHost) == player.member.is_host
        assert roles[-1].epoch == player.member.epoch or not player.member.is_host


async def test_a_learner_stays_a_learner_after_changing_its_name_and_address(world):
    """In etcd-io/etcd#21694, an address update clears the learner flag."""
    storage = failover.MemoryStorage()
    players = await world.cluster(5)
    learner = await world.open(ticket=await players[0].member.invite(), storage=storage, name="before")
    everybody = [*players, learner]
    await settled(everybody)

    def kinds() -> dict[str, str]:
        return {info.name: info.kind for info in players[0].member.status().members}

    assert kinds()["before"] == "learner"
    await learner.close()
    await settled(players)
    back = await world.open(storage=storage, name="after")
    await settled([*players, back])
    await until(lambda: "after" in kinds())
    assert kinds()["after"] == "learner" and list(kinds().values()).count("voter") == 5
