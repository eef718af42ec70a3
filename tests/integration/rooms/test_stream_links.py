"""How streamed ticks and live values travel between the computers of a room."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
import trio

from failover.rooms import EventsMissed, HostMigrated, Paused, PlayerChanged
from failover.rooms.stream import sender
from failover.rooms.stream.flow import Flow
from tests.integration.rooms.support.links import limit_download, limit_upload
from tests.integration.rooms.support.streams import RATE, noise, watch
from tests.support.relay import Relay

DISRUPTIONS = (HostMigrated, Paused, PlayerChanged)


async def start(laptops):
    await laptops[0].room.start()
    for each in laptops:
        await each.until(lambda room: room.phase == "playing")
        each.events.clear()
    return laptops


def counters(laptop):
    return laptop.room._link.member._parts.engine.counters


async def steer(laptops, frames):
    """Publish a new value in every frame. Return how many of the last laptop's values each laptop has had."""
    seen = [set() for _ in laptops]
    for _ in range(frames):
        for each in laptops:
            each.room.publish(trio.current_time())
        await trio.sleep(1 / RATE)
        for each, values in zip(laptops, seen, strict=True):
            values.add(each.room._link.live.latest(each.room._link.id)[laptops[-1].room._link.id])
    return [len(each) for each in seen]


async def test_a_map_is_never_streamed_and_the_players_share_each_delta(party, monkeypatch):
    laptops = await start(await party.lobby(noise(map_size=400_000)))
    await trio.sleep(0.3)
    monkeypatch.setattr(sender, "diff", Mock(wraps=sender.diff))
    before = party.air.carried
    for screen in await watch(laptops, 1):
        assert screen.states_per_s >= 59
    assert sender.diff.call_count <= RATE + 1
    assert party.air.carried - before < 10 * RATE


async def test_a_new_host_streams_without_a_round_trip_and_has_the_latest_inputs(party, monkeypatch):
    ada, *others = await start(await party.lobby(noise(size=10, map_size=100_000)))
    await steer(others, 30)
    monkeypatch.setattr(Flow, "on_report", lambda *_: None)
    party.air.lose(ada.transport.address)
    members = [each.room._link.member for each in others]
    while not any(each.is_host for each in members):
        await steer(others, 1)
    for screen in await watch(others, 0.25):
        assert screen.states_per_s >= 52
    assert others[0].room.view["live"][1] == others[0].room.view["live"][2]


async def test_a_new_host_is_sent_an_unchanged_input_at_once(party, monkeypatch):
    ada, *others = await start(await party.lobby(noise(size=10)))
    monkeypatch.setattr("failover.rooms.player.live.BACKGROUND_S", 60)
    monkeypatch.setattr("failover.rooms.player.live.REPEAT_S", 60)
    for each in others:
        each.room.publish("left")
    await ada.crash()
    await others[0].until(lambda _: others[0].seen(HostMigrated))
    await watch(others, 0.1)
    assert others[0].room.view["live"][1:] == ["left", "left"]


async def test_huge_deltas_are_left_to_the_log_until_they_shrink(party, caplog):
    game = noise(size=80_000)
    ada, ben = await start(await party.lobby(game, ("Ada", "Ben")))
    host, player = await watch([ada, ben], 1.5)
    assert host.ticks_per_s > 58
    assert 2 < player.states_per_s < 7
    await trio.sleep(3)
    (warning,) = caplog.messages
    assert "only a few ticks a second, because the ticks change 80," in warning
    await ben.room.send(game.resize, 10)
    await trio.sleep(0.2)
    (player,) = await watch([ben], 0.5)
    assert player.states_per_s >= 58


async def test_slow_uploads_with_deep_buffers_keep_the_view_fresh_and_the_host_in_place(party):
    game = noise()
    laptops = await party.lobby(game)
    for each in laptops:
        limit_upload(party, each, 1, queue_s=10, delay_s=0.01)
    await start(laptops)
    await trio.sleep(2)
    host, *players = await watch(laptops, 3)
    assert host.ticks_per_s > 59
    for each in players:
        assert each.states_per_s > 8
        assert max(each.ages_s) < 0.35
    with trio.fail_after(0.5):
        await laptops[1].room.send(game.resize, 2700)
    assert not any(each.seen(*DISRUPTIONS) for each in laptops)


async def test_the_first_ticks_do_not_flood_a_very_slow_upload(party):
    laptops = await party.lobby(noise())
    limit_upload(party, laptops[0], 0.5, queue_s=10, delay_s=0.02)
    await trio.sleep(1)
    await start(laptops)
    await trio.sleep(3)
    assert not any(each.seen(*DISRUPTIONS) for each in laptops)


async def test_a_slow_download_is_reported_and_slows_no_other_player(party):
    ada, ben, cyn = await party.lobby(noise(size=900))
    limit_download(party, cyn, 0.14, queue_s=10)
    await start([ada, ben, cyn])
    await trio.sleep(9)  # for up to 8 s, the log fills this link with retransmissions
    fast, slow = await watch([ben, cyn], 1.5)
    assert fast.states_per_s > 59
    assert slow.states_per_s > 5
    assert max(slow.ages_s) < 0.5
    assert cyn.seen(EventsMissed, *DISRUPTIONS) == [EventsMissed(is_link_slow=True)]
    assert ben.seen(EventsMissed, *DISRUPTIONS) == []


async def test_a_relayed_player_stays_within_the_quota_of_the_relay(party):
    ada, ben, cyn = await party.lobby(noise(size=12_000))
    party.air.blocked.add(frozenset((ada.transport.address, cyn.transport.address)))
    await trio.sleep(4)
    await start([ada, ben, cyn])
    direct, relayed = await watch([ben, cyn], 1.5)
    assert direct.states_per_s > 57
    assert 25 < relayed.states_per_s < 40
    assert not counters(ben)["relay: over the rate"]


async def test_a_player_behind_the_relay_server_gets_a_steady_share_of_the_ticks(party, nursery):
    relay = Relay(SimpleNamespace(air=party.air, _nursery=nursery))
    game = noise(size=12_000)
    ada = await party.open(game, "Ada", relay=relay.name)
    ben = await party.open(game, "Ben", ada.room.code, relay=relay.name)
    await trio.sleep(2)
    party.air.blocked.add(frozenset((ada.transport.address, ben.transport.address)))
    await trio.sleep(6)
    await start([ada, ben])
    screens = await watch([ada, ben], 3)
    assert 25 < min(each.states_per_s for each in screens) < 40
    assert not ada.seen(*DISRUPTIONS)


async def test_live_values_go_at_the_full_rate_only_to_the_host_and_to_readers(party):
    laptops = await start(await party.lobby(noise(size=10)))
    host, other, _ = await steer(laptops, 60)
    assert host >= 59
    assert 2 <= other <= 4
    assert laptops[1].room.live == pytest.approx(dict.fromkeys(range(3), trio.current_time()), abs=0.5)
    assert min(await steer(laptops, 30)) >= 29
    assert laptops[1].room.live[0] == laptops[1].room.live[1]


async def test_the_hosts_own_input_wakes_nothing_without_a_reader(party):
    ada, ben = await start(await party.lobby(noise(size=10), ("Ada", "Ben")))
    run_soon = ada.room._link.live._run_soon = Mock()
    assert 2 <= (await steer([ben, ada], 60))[0] <= 4
    run_soon.assert_not_called()


async def test_a_player_whose_rules_do_not_stream_gets_every_live_value_and_tick(party):
    ada, ben = await party.lobby(noise(), ("Ada", "Ben"))
    cyn = await party.open(noise(stream=False), "Cyn", ada.room.code)
    await start([ada, ben, cyn])
    assert (await steer([cyn, ada, ben], 60))[0] >= 59
    assert set(cyn.room.live.values()) == {ben.room.live[1]}
    (screen,) = await watch([cyn], 1)
    assert screen.states_per_s >= 59


@pytest.mark.long
async def test_eight_players_send_few_more_datagrams_than_with_a_plain_server(party):
    laptops = await start(await party.lobby(noise(), "ABCDEFGH"))
    await steer(laptops, 20)
    before = party.air.carried
    await steer(laptops, 60)
    assert (party.air.carried - before) / 60 < 1.4 * 35
