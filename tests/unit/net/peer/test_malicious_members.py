"""Malicious members with valid keys, which advertise a victim's address, spoof their source or send nonsense.

The tests bound the traffic that such a member can make its peers send to a third party.
"""

from itertools import count

import pytest

from failover.net import frames
from failover.net.addresses import Address, RelayedAddress, short_id
from failover.net.peer.relay import BURST_BYTES, BYTES_PER_S
from failover.net.peer.responder import HandshakeResponder
from failover.net.secrets import Credentials
from tests.unit.net.support.memory_network import Network, append, meet, notice, pair
from tests.unit.net.support.nat_network import (
    HomeNetwork,
    active_path,
    relayed_by,
    relayed_in_one_home,
    talk,
    two_homes,
)

VICTIM = Address("198.51.100.1", 5000)
OVERHEAD = 28
"""The size of the IPv4 and UDP headers of each datagram, in bytes."""


def sent_to(network, *targets):
    return [data for data, _, target in network.log if target in targets]


def is_initiation(data):
    return data[0] == 1


def answers(network, liar, honest, content):
    """Send one datagram with the frames in `content`, and return what `honest` sends in the next half second."""
    network.log.clear()
    peer = liar.peers._members[honest.member]
    network.send(peer.channels.sending.seal(content), liar.address, honest.address)
    network.run(0.5)
    return [data for data, source, _ in network.log if source == honest.address]


def test_many_pings_in_one_datagram_get_one_pong():
    network = Network()
    mallory, alice = pair(network)
    network.run(3)
    content = b"".join(bytes([frames.PING]) + number.to_bytes(8, "little") for number in range(120))
    got = answers(network, mallory, alice, content)
    assert sum(len(data) + OVERHEAD for data in got) < len(content)
    assert 1 <= len(got) <= 3, "expected one PONG, and at most a PING and a further PONG"


def test_many_relay_frames_in_one_datagram_cause_at_most_two_datagrams():
    network = Network()
    mallory, alice, bob = (network.player(n) for n in (1, 2, 3))
    meet(mallory, alice, bob)
    talk(network, mallory, alice, bob, seconds=1)
    network.run(5)
    refused = b"".join(frames.relay(frames.PASS_ON, bytes([n]) * 12, b"") for n in range(70))
    got = answers(network, mallory, alice, refused)
    assert len(got) <= 2
    empty = frames.relay(frames.PASS_ON, short_id(bob.member), b"") * 70
    assert len(answers(network, mallory, alice, empty)) <= 2


@pytest.mark.slow
def test_the_relay_rate_limit_includes_the_overhead_of_small_datagrams():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    network.log.clear()
    peer, began = alice.peers._members[carol.member], network.now
    for _ in range(300):
        for _ in range(30):
            peer.emit(frames.relay(frames.PASS_ON, short_id(bob.member), bytes(32)), network.now)
        network.run(0.01)
    passed = [data for data, source, target in network.log if source == carol.address and len(data) == 80]
    allowed = BURST_BYTES + BYTES_PER_S * (network.now - began)
    assert sum(len(data) + OVERHEAD for data in passed) <= allowed * 1.05


@pytest.mark.slow
def test_a_member_cannot_make_its_peers_flood_a_victim_with_initiations():
    """Mallory advertises the victim's address, then repeatedly disconnects so that her peers try to reconnect."""
    network = Network()
    mallory, *others = (network.player(n) for n in range(1, 5))
    meet(mallory, *others)
    talk(network, mallory, *others, seconds=1)
    victims = tuple(Address(VICTIM.ip, VICTIM.port + n) for n in range(8))
    network.log.clear()
    began = network.now
    for _ in range(20):
        network.cut.discard(mallory.address)
        mallory.peers.set_addresses(victims, network.now)
        for other in others:
            mallory.peers._members[other.member].initiator.start(network.now)
        talk(network, mallory, *others, seconds=0.3)
        network.cut.add(mallory.address)
        talk(network, *others, seconds=0.01)
        for _ in range(35):
            for other in others:
                other.peers.send(mallory.member, notice(1), network.now)
            network.run(0.1)
    rate = len(list(filter(is_initiation, sent_to(network, *victims)))) / (network.now - began) / len(others)
    assert rate < 2.0, "initiations per second from each peer"


def test_false_observed_addresses_do_not_trigger_constant_address_updates():
    network = Network()
    mallory, *others = (network.player(n) for n in range(1, 6))
    meet(mallory, *others)
    talk(network, mallory, *others, seconds=1)
    alice = others[0]
    network.log.clear()
    peer = mallory.peers._members[alice.member]
    lies = (Address(VICTIM.ip, 5000 + number % 7) for number in count())

    def answer(token, source, now):
        network.send(peer.channels.sending.seal(frames.pong(token, next(lies))), mallory.address, alice.address)

    peer.paths.on_ping = answer
    told_to = others[1].peers._members[alice.member].paths
    news, original = [], told_to.on_addresses
    told_to.on_addresses = lambda candidates, now: (news.append(candidates), original(candidates, now))
    for _ in range(55):
        peer.ping(network.now)  # makes Alice send a PING in return
        network.run(1.1)
    assert next(lies).port and alice.peers.counters["pong: sees us elsewhere too often"] > 30
    assert len(news) < 10
    assert len([1 for _, source, target in network.log if target.ip == VICTIM.ip]) < 60 * len(others)


def test_observed_addresses_from_a_departed_member_are_ignored():
    network = Network()
    mallory, alice, bob = (network.player(n) for n in (1, 2, 3))
    meet(mallory, alice, bob)
    talk(network, mallory, alice, bob, seconds=1)
    alice.peers.set_members({alice.member: (), bob.member: (bob.address,)}, {mallory.member: (mallory.address,)})
    peer = mallory.peers._members[alice.member]
    peer.paths.on_ping = lambda token, source, now: peer.emit(frames.pong(token, VICTIM), now)
    alice.peers._members[mallory.member].ping(network.now)
    network.run(0.1)
    assert VICTIM not in alice.peers._context.candidates()
    assert mallory.member not in alice.peers._context.observed


class Forging(Network):
    """A network that gives one player's datagrams of the types in `kinds` the victim's source address."""

    def __init__(self):
        super().__init__()
        self.forger = None
        self.kinds = ()

    def send(self, data, source, target):
        is_forged = source == self.forger and data[0] in self.kinds
        super().send(data, VICTIM if is_forged else source, target)


def forging_pair(*kinds, initiator):
    network = Forging()
    mallory, alice = network.player(1), network.player(2)
    network.forger, network.kinds = mallory.address, kinds
    meet(mallory, alice)
    one, other = (mallory, alice) if initiator == "mallory" else (alice, mallory)
    one.peers.connect(other.member, network.now)
    network.run(0.05)
    return network, mallory, alice


def flood(network, mallory, alice):
    """Have Alice send heavy traffic while Mallory keeps the spoofed path alive without seeing any replies.

    Returns the number of bytes sent to the victim's address and received from it.
    """
    network.log.clear()
    for _ in range(100):
        alice.peers.send(mallory.member, append(1, 900), network.now)
        channel = mallory.peers._members[alice.member].channels.sending
        if channel is not None:
            network.send(channel.seal(bytes(8)), VICTIM, alice.address)
        network.run(0.01)
    received = sum(len(data) for data, source, target in network.log if source == VICTIM)
    return sum(map(len, sent_to(network, VICTIM))), received


def test_a_spoofed_handshake_confirmation_amplifies_traffic_at_most_threefold():
    network, mallory, alice = forging_pair(4, initiator="mallory")
    sent, received = flood(network, mallory, alice)
    assert sent <= 3 * (received + 200)


def test_a_spoofed_handshake_response_amplifies_traffic_at_most_threefold():
    network, mallory, alice = forging_pair(2, 4, initiator="alice")
    sent, received = flood(network, mallory, alice)
    assert sent <= 3 * (received + 1152)


def test_one_spoofed_response_barely_delays_the_real_peer():
    """An on-path attacker rewrites the source of the RESPONSE. All other datagrams have the peer's real
    address.
    """
    network = Forging()
    network.delay_s = 0.02
    bob, alice = network.player(1), network.player(2)
    network.forger, network.kinds = bob.address, (2,)
    meet(bob, alice)
    alice.peers.connect(bob.member, network.now)
    network.run(0.05)
    network.kinds = ()
    heard = talk(network, alice, bob, seconds=1)
    assert active_path(alice, bob) == bob.address
    assert heard[bob.member][0][0] < network.now - 1 + 0.3


def test_an_unvalidated_direct_handshake_does_not_replace_a_relayed_path():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    peer = alice.peers._members[bob.member]
    assert isinstance(peer.paths.active, RelayedAddress)
    peer.paths.on_handshake(VICTIM, network.now, size=1152, is_new_process=False, is_proved=False)
    assert isinstance(peer.paths.active, RelayedAddress)


def test_a_relay_cannot_misattribute_a_datagram():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    held, relayer = [], carol.peers._context.relayer
    original = carol.peers._members[bob.member].emit

    def keep(content, now, **options):
        held.append(content)
        return True

    carol.peers._members[bob.member].emit = keep
    alice.peers.send(bob.member, notice(7), network.now)
    network.run(0.1)
    as_another = bytearray(held[-1])
    as_another[2:14] = short_id(carol.member)
    original(bytes(as_another), network.now)
    network.run(0.1)
    assert RelayedAddress(carol.member, short_id(carol.member)) not in bob.peers._members[alice.member].paths.known
    assert relayer.passed_on and bob.peers.counters["relay: in another's name"] == 1


def test_initiations_through_one_relay_share_one_rate_limit(monkeypatch):
    network = Network()
    mallory, alice = pair(network)
    reads = []
    monkeypatch.setattr(HandshakeResponder, "_read", lambda *_, **__: reads.append(1) or "not authentic")
    responder = alice.peers._responder
    monkeypatch.setattr(responder, "_secrets_of", lambda keys, digest, mac1: alice.peers.secrets[0])
    monkeypatch.setattr(responder, "_has_valid_mac2", lambda *_: True)
    for number in range(2_000):
        datagram = bytes([1, 1, 0, 0]) + number.to_bytes(4, "little") * 287
        source = RelayedAddress(mallory.member, number.to_bytes(12, "little"))
        responder.initiation_received(datagram, source, network.now)
    assert len(reads) <= 60


def test_a_guest_is_not_relayed():
    network = HomeNetwork()
    alice, carol = network.player(1), network.player(3)
    meet(alice, carol)
    talk(network, alice, carol, seconds=1)
    newcomer = network.player(9)
    alice.peers.set_invites({b"i" * 16: b"s" * 32})
    ticket = Credentials(b"i" * 16, b"s" * 32, newcomer.peers.secrets[0].entry_key)
    newcomer.peers.connect_as_joiner(alice.member, (VICTIM,), ticket, network.now)
    initiation = sent_to(network, VICTIM)[-1]
    as_whom = short_id(newcomer.member)
    carol.peers._members[alice.member].emit(frames.relay(frames.PASSED_ON, as_whom, initiation), network.now)
    network.run(0.1)
    assert not alice.peers._responder.joiners
    assert relayed_by(network, alice) == []


def test_a_very_late_pong_does_not_affect_the_round_trip_estimate():
    network = Network()
    alice, bob = pair(network)
    talk(network, alice, bob, seconds=1)
    before = alice.link().round_trip_ms
    alice.peers._members[bob.member].ping(network.now)
    held = network._queue.copy()
    network._queue.clear()
    for _, _, data, source, target in held:
        network.players[target].peers.datagram_received(data, source, network.now)
    late = network._queue.copy()
    network._queue.clear()
    for _, _, data, source, _ in late:
        alice.peers.datagram_received(data, source, network.now + 100)
    assert abs(alice.link().round_trip_ms - before) < 100


def test_a_long_outage_does_not_inflate_the_reply_timeout():
    network = Network(delay_s=0.01)
    alice, bob = pair(network)
    talk(network, alice, bob, seconds=1)
    network.cut.add(bob.address)
    talk(network, alice, seconds=0.1)
    alice.peers.send(bob.member, notice(1), network.now)
    network.run(170 - 3)  # the channel has not expired yet
    network.cut.clear()
    bob.peers.send(alice.member, notice(1), network.now)
    network.run(0.05)
    assert alice.peers._members[bob.member].paths._reply_timeout_s() < 5


def test_pings_over_a_high_latency_path_do_not_loop_forever():
    network = Network(delay_s=0.7)
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.connect(bob.member, network.now)
    network.run(20)
    network.log.clear()
    network.run(60)
    assert len(network.log) < 60


class TwoNets(Network):
    """A network in which each player has a second address, used for traffic to another player's second address."""

    def send(self, data, source, target):
        super().send(data, second(source) if target.ip.startswith("10.1.") else source, target)

    def receiver(self, source, target):
        return Address(target.ip.replace("10.1.", "10.0."), target.port)


def second(address):
    return Address(address.ip.replace("10.0.", "10.1."), address.port)


def test_peers_that_prefer_different_paths_settle_on_one():
    network = TwoNets(delay_s=0.01)
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    talk(network, alice, bob, seconds=1)
    paths = alice.peers._members[bob.member].paths
    alice.peers._members[bob.member].ping(network.now)
    paths.ping(network.now, second(bob.address))
    network.run(0.5)
    path = paths.known[second(bob.address)]
    paths._activate(path, network.now)  # as if both had chosen at the same moment
    talk(network, alice, bob, seconds=5)
    network.log.clear()
    switches = paths.switches + bob.peers._members[alice.member].paths.switches
    talk(network, alice, bob, seconds=20)
    assert paths.switches + bob.peers._members[alice.member].paths.switches - switches <= 1
    assert len(network.log) < 2 * 20 / 0.03 * 1.2, "too much traffic besides the messages"
    assert (active_path(alice, bob) == bob.address) == (active_path(bob, alice) == alice.address)


@pytest.mark.slow
def test_a_working_path_is_not_evicted_by_addresses_that_never_reply():
    network, alice, bob, carol = relayed_in_one_home()
    talk(network, alice, bob, carol, seconds=40)
    paths = alice.peers._members[bob.member].paths
    spare = next(place for place in paths.known if isinstance(place, RelayedAddress))
    for number in range(20):
        paths.on_datagram(Address(f"198.51.{number}.1", 4000), 100, network.now)
    assert spare in paths.known and len(paths.known) == 4
