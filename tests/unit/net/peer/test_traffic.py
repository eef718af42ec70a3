"""Link statistics for each peer (round-trip time, loss, bytes, handshakes), and warnings about unreadable data."""

import logging
import random

import pytest

from failover.ids import MemberId
from failover.net import frames
from failover.net.crypto.replay_window import ReplayWindow
from failover.net.peer import rate_limited_log as complaints
from failover.net.peer.rate_limited_log import RateLimitedLog
from tests.unit.net.support.memory_network import Network, append, notice, pair


def test_datagram_and_byte_counts_match_the_wire():
    network = Network(1)
    alice, bob = pair(network)
    for number in range(50):
        alice.peers.send(bob.member, notice(number), network.now)
        network.run(0.01)
    alice.peers.send(bob.member, append(3, 1000), network.now)
    network.run(1)
    for player, other in ((alice, bob), (bob, alice)):
        sent = [data for data, source, _ in network.log if source == player.address and data[0] == 4]
        there, here = player.link(), other.link()
        assert (there.datagrams_out, there.bytes_out) == (len(sent), sum(map(len, sent)))
        assert (here.datagrams_in, here.bytes_in) == (len(sent), sum(map(len, sent)))
    assert alice.link().handshakes == 1


def test_a_rekey_preserves_the_counts_and_adds_one_handshake():
    network = Network(2)
    alice, bob = pair(network)
    for number in range(400):
        alice.peers.send(bob.member, notice(number), network.now)
        network.run(0.5)
    sent = [data for data, source, _ in network.log if source == alice.address and data[0] == 4]
    traffic = alice.link()
    assert (traffic.datagrams_out, traffic.bytes_out) == (len(sent), sum(map(len, sent)))
    assert traffic.handshakes == 2
    assert len(alice.peers._context.channels) == 1  # the first channel is gone, but its counts remain


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0.0, 0.02, 0.2])
def test_measured_loss_matches_the_networks_loss(loss):
    network = Network(3, loss=loss, duplicates=0.1, jitter_s=0.02)
    alice, bob = pair(network)
    for number in range(1500):
        bob.peers.send(alice.member, notice(number), network.now)
        network.run(0.02)
    measured = alice.link().loss
    assert measured is not None and abs(measured - loss) < 0.045  # 3.5 standard deviations for 1,000 samples
    if not loss:
        assert measured == 0.0


def test_loss_is_not_estimated_from_too_few_datagrams():
    network = Network(4)
    alice, _bob = pair(network)
    assert alice.link().datagrams_in < 32 and alice.link().loss is None


@pytest.mark.slow
def test_delivery_counts_agree_with_a_simple_model():
    dice, window, seen, highest = random.Random(5), ReplayWindow(), set(), 0
    assert window.delivery_counts() == (0, 0)
    for _ in range(6000):
        counter = max(0, highest + dice.randint(-30, 40))
        if window.is_fresh(counter):
            window.mark(counter)
            seen.add(counter)
            highest = max(highest, counter)
        marked, there_are = window.delivery_counts()
        oldest = highest + 1 - there_are
        assert oldest % 64 == 0 and (oldest == 0 or 960 < there_are <= 1024)
        assert marked == sum(1 for each in range(oldest, highest + 1) if each in seen)


def test_round_trip_times_have_a_mean_a_minimum_and_a_deviation():
    network = Network(6, delay_s=0.020, jitter_s=0.010)
    alice, _ = pair(network)
    network.run(300)  # each keepalive, every 15 s, yields a sample
    status = alice.link()
    assert 40 <= status.round_trip_min_ms <= status.round_trip_ms <= 60
    assert 0 < status.round_trip_deviation_ms < 10


def test_round_trip_times_are_none_before_the_first_sample():
    network = Network(7)
    alice, bob = network.player(1), network.player(2)
    alice.peers.set_members({bob.member: (bob.address,)})
    status = alice.link()
    assert (status.round_trip_ms, status.round_trip_min_ms) == (None, None)


# Logging.


def warnings(caplog):
    return [record.getMessage() for record in caplog.records if record.name == "failover"]


def test_a_member_that_sends_garbage_is_logged_once_a_minute(caplog):
    network = Network(8)
    alice, bob = pair(network)
    channel = bob.peers._members[alice.member].channels
    for second in range(150):
        for content in (frames.message(b"\xff"), frames.message(b"\x81\x19\x27\x10"), bytes([7]), bytes([200])):
            network.send(channel.sending.seal(content), bob.address, alice.address)
        network.run(1)
        if second == 0:
            assert len(warnings(caplog)) == 1
    counted = alice.peers.counters
    reasons = ("message: malformed", "message: unknown kind", "data: malformed frame", "data: unknown frame")
    assert [counted[reason] for reason in reasons] == [150] * 4
    lines = warnings(caplog)
    assert len(lines) == 3
    assert all(f"member {bob.member.hex()[:8]}: " in line for line in lines)
    assert all("(239 similar warnings suppressed)" in line for line in lines[1:])


def test_a_strangers_datagrams_are_never_logged(caplog):
    network = Network(9)
    alice, bob = pair(network)
    real = network.log[-1][0]
    for number in range(200):
        alice.peers.datagram_received(bytes([number % 6]) + real[1:-1] + b"x", bob.address, network.now)
    assert sum(alice.peers.counters.values()) == 200
    assert warnings(caplog) == []


def test_text_from_a_peer_cannot_forge_or_flood_the_log(caplog):
    noted = RateLimitedLog()
    noted.warn(MemberId(b"a" * 32), 0.0, "bad\nERROR forged \x1b[2Jé" + "x" * 10_000)
    (line,) = warnings(caplog)
    assert "\n" not in line and "\x1b" not in line and line.isascii() and len(line) < 250


def test_guests_that_keep_changing_keys_fill_neither_the_log_nor_memory(caplog):
    noted = RateLimitedLog()
    for number in range(5_000):
        noted.warn(MemberId(number.to_bytes(32, "big")), number / 100, "x")
    assert len(warnings(caplog)) == complaints.PEERS_MAX
    for number in range(5_000):
        noted.warn(MemberId(number.to_bytes(32, "big")), 1000 + number / 100, "x")
    assert len(warnings(caplog)) == 2 * complaints.PEERS_MAX
    assert len(noted._peers) <= complaints.PEERS_MAX


def test_unreadable_data_is_logged_as_a_warning(caplog):
    RateLimitedLog().warn(MemberId(b"a" * 32), 0.0, "x")
    assert [record.levelno for record in caplog.records] == [logging.WARNING]
