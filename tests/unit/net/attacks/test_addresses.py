"""Known attacks that use forged or advertised addresses."""

import pytest

from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.crypto.noise import public_key
from failover.net.peer.initiator import ALL_CLAIMED_BURST, ALL_CLAIMED_PER_S
from tests.unit.net.support.attackers import STRANGER
from tests.unit.net.support.memory_network import Network, meet, notice, pair


def test_a_rewritten_source_address_does_not_hijack_a_peer():
    network = Network()
    alice, bob = pair(network)
    for number in range(50):
        alice.peers.send(bob.member, notice(number), network.now)
        data = network.log[-1][0]
        network._queue.pop()
        # An on-path attacker resends the datagram from another address.
        bob.peers.datagram_received(data, STRANGER, network.now)
        network.run(0.1)
    assert bob.link().address == str(alice.address)
    to_stranger = sum(len(data) for data, _, target in network.log if target == STRANGER)
    assert to_stranger <= 3 * sum(len(data) for data, source, _ in network.log if source == alice.address)


def test_replayed_data_does_not_hijack_a_peer():
    network = Network()
    alice, bob = pair(network)
    alice.peers.send(bob.member, notice(5), network.now)
    replay = network.log[-1][0]
    network.run(0.1)
    for _ in range(5):
        bob.peers.datagram_received(replay, STRANGER, network.now)
    assert bob.received() == [notice(5)]
    assert bob.peers.counters["data: replayed or too old"] == 5
    assert bob.link().address == str(alice.address)


def test_two_members_do_not_reply_to_each_others_garbage_in_a_loop():
    """Related bug: CVE-2024-2169."""
    network = Network()
    alice, bob = pair(network)
    network.run(20)
    network.log.clear()
    for n in range(100):
        alice.peers.datagram_received(bytes([n % 6]) + bytes(200), bob.address, network.now)
        bob.peers.datagram_received(bytes([n % 6]) + bytes(200), alice.address, network.now)
    assert network.log == []


def test_datagrams_are_not_attributed_to_peers_by_source_address():
    network = Network()
    alice, bob, carol = (network.player(n) for n in (1, 2, 3))
    meet(alice, bob, carol)
    carol.peers.connect(alice.member, network.now)
    carol.peers.connect(bob.member, network.now)
    network.run(1)
    network.log.clear()
    alice.peers.send(carol.member, notice(1), network.now)
    bob.peers.send(carol.member, notice(2), network.now)
    (first, _, _), (second, _, _) = network.log
    carol.peers.datagram_received(first, bob.address, network.now)
    carol.peers.datagram_received(second, alice.address, network.now)
    assert carol.peers.inbox == [(alice.member, notice(1)), (bob.member, notice(2))]


@pytest.mark.slow
def test_many_fake_members_at_one_ip_address_share_one_rate_limit():
    """With a limit per member, each would trigger a burst of 24 initiations of 1,152 bytes."""
    network = Network()
    alice = network.player(1)
    places = tuple(Address(STRANGER.ip, port) for port in range(5_001, 5_007))
    made_up = {MemberId(public_key(bytes([number]) * 32)): places for number in range(100, 170)}
    alice.peers.set_members(made_up)
    for member in made_up:
        alice.peers.connect(member, network.now)
    network.run(30)
    sent = [data for data, _, target in network.log if target.ip == STRANGER.ip]
    assert ALL_CLAIMED_BURST <= len(sent) <= ALL_CLAIMED_BURST + 30 * ALL_CLAIMED_PER_S
