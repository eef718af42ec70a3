"""A member cannot be used for reflection attacks: it sends little to an address that has not been validated.

These cases were found by fuzzing or while writing the fuzzer. The inputs are in `tests/simulation/fuzz/data`.
"""

import pytest

from failover.net import frames
from failover.net.addresses import Address, is_safe_target
from failover.net.crypto.handshake import TYPE_RESPONSE
from failover.net.datagram import TYPE_DATA
from failover.net.lan.announcements import is_lan_address
from tests.unit.net.support.memory_network import Network, meet, pair

VICTIM = Address("203.0.113.9", 9999)
FACTOR = 3


def bytes_to(network: Network, target: Address) -> int:
    return sum(len(data) for data, _, to in network.log if to == target)


def sealed_by(player, member, content: bytes) -> bytes:
    return player.peers._members[member].channels.sending.seal(content)


def test_a_datagram_full_of_pings_is_answered_once():
    network = Network()
    alice, bob = pair(network)
    datagram = sealed_by(alice, bob.member, b"".join(frames.ping(n)[:9] for n in range(120)))
    bob.peers.datagram_received(datagram, VICTIM, network.now)
    assert bob.peers.counters["data: second question"] == 119
    assert 0 < bytes_to(network, VICTIM) <= FACTOR * len(datagram)


def test_pings_and_pongs_count_toward_the_amplification_limit():
    network = Network()
    alice, bob = pair(network)
    came = 0
    for number in range(20):
        datagram = sealed_by(alice, bob.member, frames.ping(number)[:9])
        came += len(datagram)
        bob.peers.datagram_received(datagram, VICTIM, network.now)
        alice.peers.set_addresses((Address("10.0.0.1", 7001 + number),), network.now)
        bob.peers.set_addresses((Address("10.0.0.2", 7001 + number),), network.now)
        network.run(0.3)
        assert bytes_to(network, VICTIM) <= FACTOR * came


def test_an_unsolicited_pong_does_not_change_the_observed_address():
    network = Network()
    alice, bob = pair(network)
    carol = network.player(3)
    meet(alice, bob, carol)
    bob.peers.connect(carol.member, network.now)
    network.run(1)
    before = len(network.log)
    pongs = b"".join(frames.pong(n, Address(f"198.51.100.{n}", 9)) for n in range(60))
    bob.peers.datagram_received(sealed_by(alice, bob.member, pongs), alice.address, network.now)
    assert len(network.log) == before
    assert bob.peers.counters["pong: unknown"] == 60
    assert not any(str(each).startswith("198.51.100.") for each in bob.peers._context.observed.values())


def test_a_response_with_a_spoofed_source_causes_little_traffic_to_that_address():
    """An on-path attacker, or the peer itself, gives the genuine RESPONSE a victim's source address."""
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    receive = alice.peers.datagram_received

    def rewritten(data, source, now):
        receive(data, VICTIM if data[0] == TYPE_RESPONSE else source, now)

    alice.peers.datagram_received = rewritten
    for _ in range(16):
        alice.peers.send_encoded(bob.member, b"\x83" + b"x" * 1_000, network.now)
    network.run(0.5)
    assert bytes_to(network, VICTIM) <= FACTOR * 1152
    assert alice.peers.counters["send: to an address that has not answered"]
    network.run(10)
    assert alice.peers.is_connected(bob.member), "the real peer must still be reachable"
    assert bytes_to(network, VICTIM) <= FACTOR * 1152 * 4


def test_a_confirmation_with_a_spoofed_source_causes_little_traffic_to_that_address():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    receive, moved = bob.peers.datagram_received, []

    def rewritten(data, source, now):
        if data[0] == TYPE_DATA and not moved:
            moved.append(data)
            source = VICTIM
        receive(data, source, now)

    bob.peers.datagram_received = rewritten
    alice.peers.connect(bob.member, network.now)
    network.run(0.02)
    for number in range(50):
        bob.peers.send_encoded(alice.member, b"x" * 1_000, network.now)
        network.run(0.001 * number)
    assert bytes_to(network, VICTIM) <= FACTOR * len(moved[0])
    network.run(5)
    bob.peers.send_encoded(alice.member, b"\xf6", network.now)
    network.run(1)
    assert bob.peers.is_connected(alice.member)


MAPPED = ("::ffff:127.0.0.1", "::ffff:224.0.0.251", "::ffff:255.255.255.255", "::ffff:0.0.0.0")


@pytest.mark.parametrize("ip", MAPPED)
def test_an_ipv4_mapped_address_is_checked_as_ipv4(ip):
    own = (Address("10.0.0.1", 7000), Address("2001:db8::1", 7000))
    assert not is_safe_target(Address(ip, 9999), own)
    assert not is_lan_address(Address(ip, 9999), allow_loopback=False)
    assert is_safe_target(Address("::ffff:10.0.0.2", 9999), own)
