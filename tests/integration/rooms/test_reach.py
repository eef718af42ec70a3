"""A room reports where its code works."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
import trio

from failover.rooms import ReachChanged
from tests.support.relay import Relay
from tests.unit.rooms.support.games import Diary


@pytest.fixture
async def relay(party, nursery):
    return Relay(SimpleNamespace(air=party.air, _nursery=nursery))


async def test_a_room_without_a_relay_works_on_the_lan_and_emits_nothing(party):
    ada = await party.open(Diary, "Ada")
    assert ada.room.reach == "lan"
    await trio.sleep(10)
    await ada.close()
    assert (ada.room.reach, ada.seen(ReachChanged)) == ("nowhere", [])


async def test_the_creator_learns_at_once_that_the_relay_is_down_and_later_that_it_is_back(party, relay):
    relay.kill()
    ada = await party.open(Diary, "Ada", relay=relay.name)
    assert ada.room.reach == "lan"
    await ada.until(lambda room: ada.seen(ReachChanged))
    assert "only on the local network: the relay 11.0.0.1" in str(ada.seen(ReachChanged)[0])
    await party.open(Diary, "Ben", ada.room.code)
    relay.start()
    await ada.until(lambda room: room.reach == "internet")
    assert [each.reach for each in ada.seen(ReachChanged)] == ["lan", "internet"]


async def test_every_player_learns_that_the_relay_has_failed(party, relay):
    ada = await party.open(Diary, "Ada", relay=relay.name)
    assert ada.room.reach == "internet"
    ben = await party.open(Diary, "Ben", ada.room.code, relay=relay.name)
    await trio.sleep(10)
    assert ada.seen(ReachChanged) == ben.seen(ReachChanged) == []
    relay.kill()
    await trio.sleep(60)
    for laptop in (ada, ben):
        assert [laptop.room.reach] == [each.reach for each in laptop.seen(ReachChanged)] == ["lan"]
