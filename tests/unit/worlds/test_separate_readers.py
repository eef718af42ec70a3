"""What one reader's `view` or `actions` leaves on static objects never reaches another reader."""

import json
from dataclasses import replace
from functools import cached_property
from unittest import mock

import pytest

from failover.rooms import Game, action, adapter, move, static, tick, transient
from failover.rooms.guests.report import Reporter
from failover.rooms.host.bots import _MatchHost
from failover.rooms.player.frame import Reader
from failover.rooms.protocol.event_log import Inbox
from failover.rooms.protocol.state import Guest
from failover.rooms.rules.calls import log_bug
from failover.worlds import ReaderCaches
from tests.unit.rooms.support.driver import Driver


class Tile:
    def __init__(self):
        self.seen_by = []


class CachingTile:
    @cached_property
    def seen_by(self):
        return []


HIDING_PLACES = {
    "attribute": (Tile, []),
    "transient": (Tile, [transient(Tile, "seen_by", rebuild=lambda tile: [])]),
    "cached": (CachingTile, []),
    "adapted": (Tile, [adapter(Tile, dump=lambda tile: 0, load=lambda _: Tile())]),
}


def fog_game(tile_class, entries):
    class Fog(Game[dict]):
        id = "org.example.fog"
        state_types = (tile_class, *entries, static(dict, "map"))

        def setup(self, ctx):
            return {"map": [tile_class()]}

        def view(self, world, player):
            (tile,) = world["map"]
            tile.seen_by.append(player.name)
            return " ".join(sorted(set(tile.seen_by)))

        def actions(self, world, player):
            return [action(Fog.report, names=self.view(world, player))]

        @move
        def report(self, world, ctx, names: str):
            pass

        @tick(1)
        def update(self, world, ctx, dt):
            pass

    return Fog


@pytest.fixture(params=HIDING_PLACES)
def driver(request):
    return Driver(fog_game(*HIDING_PLACES[request.param]))


def test_each_phone_sees_only_its_own_marks(driver):
    guests = {each.id: Guest(b"", "", 0, 0) for each in driver.room.players}
    room = replace(driver.room, guests=guests)
    reporter = Reporter(driver.schema, log_bug)
    assert [json.loads(reporter.state(room, each))["view"] for each in room.players] == ["Ada", "Ben"]


async def test_each_bot_sees_only_its_own_marks(driver):
    streamed = mock.Mock(shown_room=lambda room: driver.room)
    host = _MatchHost(driver.schema, mock.Mock(epoch=1), None, 1, None, streamed)
    host.send = mock.AsyncMock()
    for seat in range(2):
        await host.send_random(seat)
    assert [call.kwargs["names"] for call in host.send.mock_calls] == ["Ada", "Ben"]
    assert host.state["map"][0].seen_by == []


def test_a_player_keeps_no_marks_from_another_seat(driver):
    reader = Reader(driver.schema, Inbox())
    assert [reader.frame_of(driver.room, each).view for each in driver.room.players] == ["Ada", "Ben"]


@pytest.mark.parametrize(("place", "copies"), [("attribute", 1), ("transient", 2)])
def test_the_map_is_loaded_at_most_once_for_each_reader(place, copies):
    driver = Driver(fog_game(*HIDING_PLACES[place]))
    caches = ReaderCaches(2)
    worlds = [driver.schema.load_world(driver.room, cache=caches.of(reader)) for reader in "abab"]
    assert len({id(each.state["map"]) for each in worlds}) == copies
