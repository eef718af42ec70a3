"""The unreliable channel at the network layer: delivery, rate limits, and isolation from other traffic."""

import struct

import pytest

from failover.net import frames
from failover.net.frames import Direction, Unreliable
from failover.net.peer.unreliable_rate import OVERHEAD_SIZE, bucket_of
from tests.unit.net.support.memory_network import Network, meet, notice, pair

GENERATION = b"G" * 16


def frame(body: bytes) -> bytes:
    return frames.unreliable(Direction.MEMBER, GENERATION, 3, body)


def listening(player):
    """Return a list that collects the unreliable messages that `player` receives."""
    heard = []
    player.peers.unreliable.received = lambda member, item: heard.append((member, item))
    return heard


def connected(network, **limits):
    alice, bob = pair(network)
    alice.peers.unreliable.limit(limits.get("peer", 64_000), limits.get("all", 256_000))
    return alice, bob


def test_a_message_arrives_with_its_sender_generation_and_term():
    network = Network(1)
    alice, bob = connected(network)
    heard = listening(bob)
    alice.peers.send_unreliable([bob.member], frame(b"here"), network.now)
    network.run(0.1)
    assert heard == [(alice.member, Unreliable(Direction.MEMBER, GENERATION, 3, b"here"))]
    assert bob.received() == []


def test_the_wire_encoding_matches_the_documentation():
    assert frames.unreliable(Direction.FROM_HOST, GENERATION, 3, b"here") == (
        bytes([14, 2]) + GENERATION + struct.pack("<QH", 3, 4) + b"here"
    )


def test_a_lost_message_is_never_retransmitted():
    network = Network(2)
    alice, bob = connected(network)
    heard = listening(bob)
    network.loss = 1.0
    alice.peers.send_unreliable([bob.member], frame(b"lost"), network.now)
    network.run(0.01)
    network.loss = 0.0
    network.run(30)
    assert heard == []


def test_a_duplicated_datagram_is_delivered_once():
    network = Network(3)
    alice, bob = connected(network)
    heard = listening(bob)
    network.duplicates = 1.0
    alice.peers.send_unreliable([bob.member], frame(b"twice"), network.now)
    network.run(0.1)
    assert len(heard) == 1


@pytest.mark.parametrize("rate", [4_000, 64_000])
def test_traffic_over_the_rate_limit_is_dropped_without_affecting_other_messages(rate):
    network = Network(4)
    alice, bob = connected(network, peer=rate, all=10 * rate)
    heard, sent, seconds = listening(bob), 0, 10
    for tick in range(seconds * 60):
        for _ in range(20):  # far above the limit
            alice.peers.send_unreliable([bob.member], frame(bytes(200)), network.now)
            sent += 1
        alice.peers.send(bob.member, notice(tick), network.now)
        network.run(1 / 60)
    size = len(frame(bytes(200))) + OVERHEAD_SIZE
    assert 0.95 * rate <= len(heard) * size / seconds <= 1.05 * rate + 4_096 / seconds + rate / 8 / seconds
    assert alice.peers.counters["lane: over the rate"] == sent - len(heard)
    assert len(bob.received()) == seconds * 60


def test_the_total_rate_is_shared_fairly_among_peers():
    network = Network(5)
    players = [network.player(number) for number in range(1, 6)]
    meet(*players)
    alice, *others = players
    for other in others:
        alice.peers.connect(other.member, network.now)
    network.run(1)
    alice.peers.unreliable.limit(64_000, 20_000)
    heard = [listening(other) for other in others]
    for _ in range(600):
        alice.peers.send_unreliable([other.member for other in others], frame(bytes(200)), network.now)
        network.run(1 / 60)
    counts = [len(each) for each in heard]
    assert max(counts) < 1.2 * min(counts)
    assert sum(counts) < 2 * 10 * 20_000 / (200 + 88)


def test_sending_without_a_channel_drops_the_message_but_starts_a_handshake():
    network = Network(6)
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.unreliable.limit(64_000, 64_000)
    heard = listening(bob)
    alice.peers.send_unreliable([bob.member], frame(b"first"), network.now)
    network.run(1)
    assert heard == []
    assert alice.peers.counters["lane: not connected"] == 1
    alice.peers.send_unreliable([bob.member], frame(b"second"), network.now)
    network.run(1)
    assert [item.body for _, item in heard] == [b"second"]


def test_an_unresponsive_peer_is_sent_only_initiations():
    network = Network(7)
    alice, bob = connected(network)
    network.cut.add(bob.address)
    for _ in range(60 * 10):
        alice.peers.send_unreliable([bob.member], frame(bytes(500)), network.now)
        network.run(1 / 60)
    before = len(network.log)
    for _ in range(60):
        alice.peers.send_unreliable([bob.member], frame(bytes(500)), network.now)
        network.run(1 / 60)
    assert len(network.log) - before < 5
    heard = listening(bob)
    network.cut.clear()
    for _ in range(60 * 8):
        alice.peers.send_unreliable([bob.member], frame(bytes(500)), network.now)
        network.run(1 / 60)
    assert heard


def test_only_members_send_or_receive_unreliable_messages():
    network = Network(8)
    alice, bob = connected(network)
    heard = listening(bob)
    bob.peers.set_members({})
    alice.peers.send_unreliable([bob.member], frame(b"x"), network.now)
    alice.peers.send_unreliable([b"n" * 32], frame(b"x"), network.now)
    network.run(0.1)
    assert heard == []
    assert bob.peers.counters["data: unknown channel"] == 1


def test_unreliable_messages_from_a_guest_are_dropped():
    network = Network(9)
    alice, bob = connected(network)
    heard = listening(bob)
    from failover.net.peer.context import PeerRole

    bob.peers._members[alice.member].role = PeerRole.JOINER
    alice.peers.send_unreliable([bob.member], frame(b"x"), network.now)
    network.run(0.1)
    assert heard == []
    assert bob.peers.counters["guest: frame not allowed"] == 1


def test_the_token_bucket_allows_its_rate_plus_a_short_burst():
    bucket = bucket_of(80_000)
    taken = 0
    while bucket.has(100.0, 1_000):
        bucket.take(100.0, 1_000)
        taken += 1
    assert taken == 10
    assert not bucket.has(100.01, 1_000)
    assert not bucket.has(50.0, 1_000), "a clock that jumps backward must not add tokens"
    assert bucket.has(100.013, 1_000)
    assert not bucket_of(0).has(1e9, 1)
    assert bucket_of(1).has(0.0, 1_152 + 28), "even the lowest rate must allow a full datagram"


def test_unreliable_traffic_barely_delays_heartbeats_on_a_slow_link():
    """The uplink has 1 Mbit/s, the unreliable channel may use half of it, and the game sends several times
    more.
    """
    network = Network(10, delay_s=0.02, bytes_per_s=125_000, buffer_s=1.0)
    alice, bob = connected(network, peer=62_500, all=62_500)
    late = []
    for tick in range(600):
        for _ in range(10):
            alice.peers.send_unreliable([bob.member], frame(bytes(1_000)), network.now)
        sent_at = network.now
        alice.peers.send(bob.member, notice(tick), network.now)
        while not bob.received():
            network.run(0.001)
        late.append(network.now - sent_at - 0.02)
        network.run(sent_at + 1 / 30 - network.now)
    assert max(late) < 0.075, "at worst one burst may be queued ahead"
    assert sorted(late)[len(late) // 2] < 0.02, "typically at most two datagrams may be queued ahead"
