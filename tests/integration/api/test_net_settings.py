"""Tests the transport wrappers that `settings.net` enables: fault injection, packet capture and the key log."""

import os
import stat

import pytest
import trio

import failover
from failover import Faults, FaultSettings, NetSettings
from failover.net.diagnostics import pcap
from failover.net.diagnostics.keylog import KeyRing
from failover.net.diagnostics.tapped_transport import TYPE_OPENED
from tests.support.waiting import until
from tests.support.world import settled

BAD = Faults(loss=0.05, duplication=0.02, delay_s=0.02, jitter_s=0.02, reordering=0.02)


def settings(**options) -> failover.Settings:
    return failover.Settings(net=NetSettings(**options))


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.name == "failover"]


async def test_members_commit_requests_with_injected_network_faults(world, caplog):
    slow = failover.Settings(
        timing=failover.Settings.internet().timing, net=NetSettings(faults=FaultSettings(sent=BAD, received=BAD))
    )
    players = await world.cluster(3, settings=slow)
    lines = warnings(caplog)
    assert len(lines) == 3 and all("5.0% lost" in line and "20 ms of delay" in line for line in lines)
    for number in range(20):
        await players[number % 3].member.request(b"%d" % number)
    await settled(players)
    assert len(players[2].machine.commands) == 20
    await trio.sleep(20)

    def shortest_ms():
        links = [info.link for player in players for info in player.member.status().members if info.link]
        return [link.round_trip_min_ms for link in links]

    # Followers exchange only a few pings a minute, and about one in five is lost, so this can take a while.
    await until(lambda: None not in shortest_ms(), seconds=600)
    assert min(shortest_ms()) > 80  # 20 ms at each end, in each direction
    assert all(player.member.status().dropped["faults: lost on demand"] > 10 for player in players)


async def test_the_transport_is_not_wrapped_by_default(world, caplog):
    (player,) = await world.cluster(1)
    assert player.member._parts.loop._transport is world.air._ends[player.address]
    assert warnings(caplog) == []


def datagrams(path):
    with open(path, "rb") as file:
        return list(pcap.read_untrusted(file))


async def test_a_capture_contains_the_decrypted_traffic(world, tmp_path, caplog):
    path = tmp_path / "game.pcap"
    founder = await world.open(create=True, settings=settings(capture=str(path)))
    await until(lambda: founder.member.is_host)
    guest = await world.open(ticket=await founder.member.invite())
    await guest.member.request(b"a very secret move")
    await trio.sleep(1)
    await founder.close()
    assert any("TRAFFIC, DECRYPTED, TO" in line and str(path) in line for line in warnings(caplog))
    found = datagrams(path)
    kinds = {each.payload[0] for each in found}
    assert kinds == {1, 2, TYPE_OPENED}
    ends = {founder.address, guest.address}
    assert all({each.source, each.target} == ends and each.is_whole for each in found)
    assert {each.source for each in found if b"a very secret move" in each.payload} == ends
    times = [each.time for each in found]
    assert times == sorted(times)
    if os.name == "posix":
        assert stat.S_IMODE(path.stat().st_mode) == 0o600


async def test_a_key_log_decrypts_recorded_traffic(world, tmp_path, caplog):
    path = tmp_path / "keys.txt"
    path.write_text("# mine\n")
    path.chmod(0o644)
    founder = await world.open(create=True, settings=settings(key_log=str(path)))
    await until(lambda: founder.member.is_host)
    heard, carry = [], world.air.carry

    def overhear(data, source, target):
        heard.append(data)
        carry(data, source, target)

    world.air.carry = overhear
    guest = await world.open(ticket=await founder.member.invite())
    await guest.member.request(b"a very secret move")
    await founder.close()
    assert any("ALL CHANNEL KEYS" in line for line in warnings(caplog))
    assert path.read_text().startswith("# mine\n")
    if os.name == "posix":
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    keys = KeyRing()
    keys.read_untrusted(path.read_text().splitlines())
    sealed = [data for data in heard if data[0] == 4]
    opened = [keys.open_untrusted(data) for data in sealed]
    assert None not in opened and not any(b"secret" in data for data in heard)
    assert any(b"a very secret move" in frames for frames in opened)


async def test_a_capture_never_overwrites_an_existing_file(world, tmp_path):
    path = tmp_path / "game.pcap"
    path.write_text("mine")
    (player,) = await world.cluster(1, settings=settings(capture=str(path)))
    await player.close()
    assert path.read_text() == "mine"
    assert (tmp_path / "game-2.pcap").exists()


async def test_a_capture_stops_at_its_size_limit(world, tmp_path, caplog):
    path = tmp_path / "game.pcap"
    players = await world.cluster(2, settings=settings(capture=str(path), capture_size_max=50_000))
    await trio.sleep(30)
    for player in players:
        await player.close()
    assert 45_000 < path.stat().st_size <= 50_000
    assert len(datagrams(path)) > 100
    assert sum("packet capture stopped" in line for line in warnings(caplog)) == 2


@pytest.mark.parametrize("option", ["capture", "key_log"])
async def test_an_unwritable_capture_or_key_log_raises_on_open(world, tmp_path, option):
    with pytest.raises(failover.BadSettings, match=r"cannot write the (capture file|key log)"):
        await world.open(create=True, settings=settings(**{option: str(tmp_path / "nowhere" / "x")}))


@pytest.mark.skipif(os.name != "posix", reason="Windows lets only administrators make links")
async def test_the_key_log_and_the_capture_do_not_follow_symlinks(world, tmp_path):
    (tmp_path / "link").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(failover.BadSettings):
        await world.open(create=True, settings=settings(key_log=str(tmp_path / "link")))
    (player,) = await world.cluster(1, settings=settings(capture=str(tmp_path / "link")))
    await player.close()
    assert not (tmp_path / "elsewhere").exists()
