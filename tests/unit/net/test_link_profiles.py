"""Link profiles behave as documented, in the model itself, in `FaultSettings` and in the simulator."""

from collections import Counter
from itertools import pairwise
from random import Random

import pytest

import failover
import failover.testing
from failover.net.diagnostics.faulty_link import AccessLink
from failover.net.link_profiles import PROFILES, Episodes, LinkProfile
from failover.testing.simulation.simulated_network import Network
from failover.testing.simulation.virtual_time import VirtualTime


def stalls_seen(link, direction, seconds, step_s=0.01):
    """Probe a link without delay or loss, and return the time at which each stall ended."""
    probes = [number * step_s for number in range(round(seconds / step_s))]
    return sorted({exits_at for now in probes if (exits_at := link.cross(direction, now)) > now})


def stalling(*series, seed="1"):
    return AccessLink(LinkProfile(stalls=series), seed, 0.0)


def test_stalls_depend_on_the_seed_but_not_on_the_direction_or_the_traffic():
    series = Episodes(every_s=2, length_s=(0.1, 0.3))
    ends = stalls_seen(stalling(series), "sent", 200)
    assert 70 < len(ends) < 110
    assert stalls_seen(stalling(series), "received", 200, step_s=0.05) == ends
    assert not set(stalls_seen(stalling(series, seed="2"), "sent", 200)) & set(ends)


def test_a_scan_stalls_ten_times_a_minute_in_one_burst():
    ends = stalls_seen(stalling(*PROFILES["scanning"].stalls), "sent", 190)
    gaps = [later - earlier for earlier, later in pairwise(ends[:21])]
    assert gaps == pytest.approx(([0.3] * 9 + [57.3]) * 2, rel=0.04)


def test_overlapping_stalls_release_nothing_until_the_last_one_ends():
    series = [Episodes(every_s=0.5, length_s=(0.3, 0.3))] * 2
    ends = stalls_seen(stalling(*series), "sent", 60)
    link = stalling(*series)
    assert len(ends) > 30
    assert [link.cross("sent", end) for end in ends] == ends


def simulated_network(profile, computers):
    time = VirtualTime()
    link = failover.testing.Link(profile=profile, delay_s=(0.0, 0.0))
    network = Network(time, Random(1), link, Counter(), "1")
    return time, [network.open(number, network.new_address()) for number in range(computers)]


def round_trips_ms(profile, seconds, step_s):
    """Ping one simulated computer from another, and return the round-trip times in order of arrival."""
    time, (here, there) = simulated_network(profile, 2)
    echoes = []
    there.arrived = lambda: there.send(*there.receive_nowait())
    here.arrived = lambda: echoes.append((float(here.receive_nowait()[0]), time.now))
    for _ in range(round(seconds / step_s)):
        here.send(repr(time.now).encode(), there.address)
        time.run(step_s)
    assert echoes == sorted(echoes), "a profile never reorders datagrams"
    return [1000 * (back - sent) for sent, back in echoes]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profile", "expected_ms"),
    [
        ("wired", {0.5: 0.3}),
        ("office", {0.5: 6, 1: 260}),
        ("mac", {0.5: 6.4, 0.9: 70}),
        ("scanning", {0.5: 6, 0.99: 95}),
        ("crowded", {0.5: 20, 0.9: 100, 0.99: 250}),
        ("hotspot", {0.5: 46, 1: 320}),
        ("congested", {0.5: 30, 0.9: 330}),
        ("intercontinental", {0.01: 260, 0.99: 290}),
    ],
)
def test_round_trips_have_the_documented_quantiles(profile, expected_ms):
    times = sorted(round_trips_ms(profile, 600, 0.07))
    assert {q: times[int(q * (len(times) - 1))] for q in expected_ms} == pytest.approx(expected_ms, rel=0.15)


def test_a_round_trip_can_be_lost_on_each_of_four_crossings():
    lost = 1 - len(round_trips_ms("crowded", 100, 0.01)) / 10_000
    assert lost == pytest.approx(4 * PROFILES["crowded"].loss, rel=0.25)


def test_each_simulated_computer_stalls_on_its_own():
    time, (sender, *receivers) = simulated_network("scanning", 3)
    late = [set(), set()]
    for number in range(6000):
        for receiver in receivers:
            sender.send(b"%d" % number, receiver.address)
        time.run(0.02)
        for receiver, missed in zip(receivers, late, strict=True):
            if b"%d" % number not in [data for data, _ in iter(receiver.receive_nowait, None)]:
                missed.add(number)
    of_the_sender, of_one_receiver = late[0] & late[1], late[0] - late[1]
    assert len(of_the_sender) > 50 and len(of_one_receiver) > 50


def test_a_profile_survives_toml():
    settings = failover.Settings(net=failover.NetSettings.emulating("Hotspot", seed=3))
    assert failover.Settings.from_toml(settings.to_toml()) == settings
    assert failover.Settings.from_toml('[net.faults]\nprofile = "Hotspot"\nseed = 3') == settings
    assert settings.net.faults.is_on


@pytest.mark.parametrize("make", [failover.FaultSettings, failover.testing.Link])
@pytest.mark.parametrize("name", ["wifi", "a\nb", 7, None])
def test_an_unknown_profile_is_refused_in_one_line_that_lists_the_names(make, name):
    with pytest.raises(failover.BadSettings) as raised:
        make(profile=name)
    assert str(raised.value) == f"unknown link profile {name!r}; choose one of {', '.join(PROFILES)}"


@pytest.mark.parametrize("option", [{"stall_s": -1}, {"stall_s": float("nan")}, {"stall_every_s": 0}])
def test_impossible_stalls_are_refused(option):
    with pytest.raises(failover.BadSettings, match=f"{next(iter(option))} must be"):
        failover.FaultSettings(**option)
