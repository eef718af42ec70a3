"""NAT traversal: members use hole punching where possible, and otherwise relay through a member that both can
reach.
"""

import pytest

from failover.net import frames
from failover.net.addresses import Address, RelayedAddress, short_id
from failover.net.peer.relay import BURST_BYTES, BYTES_PER_S
from tests.unit.net.support.memory_network import append, meet, notice
from tests.unit.net.support.nat_network import (
    HomeNetwork,
    Router,
    active_path,
    longest_gap,
    relayed_by,
    talk,
    two_homes,
)

STRANGER = Address("198.51.100.99", 9999)


def test_members_behind_ordinary_nats_find_a_direct_path():
    network, alice, bob, carol = two_homes(fickle=False)
    heard = talk(network, alice, bob, carol, seconds=3)
    assert {sender for _, sender in heard[alice.member]} == {bob.member, carol.member}
    assert active_path(alice, bob).ip == "203.0.113.2" and active_path(bob, alice).ip == "203.0.113.1"
    assert alice.link().path == "lan" or alice.link().address


def test_the_first_message_crosses_two_nats_within_half_a_second():
    network, alice, bob, carol = two_homes(fickle=False)
    for one, other in ((alice, carol), (bob, carol)):
        one.peers.connect(other.member, network.now)
    network.run(1)
    alice.peers.send(bob.member, notice(1), network.now)
    network.run(0.5)
    assert (alice.member, notice(1)) in bob.peers.inbox


def test_members_behind_symmetric_nats_use_a_relay():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    assert active_path(alice, bob) == RelayedAddress(carol.member, short_id(bob.member))
    assert active_path(bob, alice) == RelayedAddress(carol.member, short_id(alice.member))
    heard = talk(network, alice, bob, carol, seconds=2)
    assert sum(sender == alice.member for _, sender in heard[bob.member]) > 60
    assert max(len(data) for data, _, _ in network.log) <= 1200


def test_the_relay_sees_neither_keys_nor_content():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=2)
    seen = []
    original = carol.peers._context.relayer._forward

    def spy(sender, frame, now):
        seen.append(frame.datagram)
        original(sender, frame, now)

    carol.peers._context.relayer._forward = spy
    alice.peers.send(bob.member, append(1, 900), network.now)
    network.run(1)
    assert bob.received()[-1] == append(1, 900)
    assert seen and not any(bytes([1]) * 16 in data for data in seen)
    indices = {data[4:8] for data in seen}
    assert not indices & {index.to_bytes(4, "little") for index in carol.peers._context.channels}


def test_a_relay_that_leaves_is_replaced_by_another():
    network, alice, bob, carol = two_homes(fickle=True)
    dave = network.player(4)
    meet(alice, bob, carol, dave)
    talk(network, alice, bob, carol, dave, seconds=3)
    relay = active_path(alice, bob).relay
    going, staying = (carol, dave) if relay == carol.member else (dave, carol)
    network.cut.add(going.address)
    began = network.now
    heard = talk(network, alice, bob, staying, seconds=5)
    from_alice = [(at, who) for at, who in heard[bob.member] if who == alice.member]
    assert longest_gap(from_alice, since=began) < 1.0
    assert active_path(alice, bob).relay == active_path(bob, alice).relay == staying.member


@pytest.mark.parametrize("fickle", [False, True])
def test_connectivity_recovers_when_a_nat_drops_its_mappings(fickle):
    network, alice, bob, carol = two_homes(fickle=fickle)
    talk(network, alice, bob, carol, seconds=3)
    network.homes[alice.address].forget()
    began = network.now
    heard = talk(network, alice, bob, carol, seconds=5)
    for listener, speaker in ((bob, alice), (alice, bob), (carol, alice), (alice, carol)):
        gap = longest_gap([(at, who) for at, who in heard[listener.member] if who == speaker.member], since=began)
        assert gap < 0.5, (listener.number, speaker.number, gap)


def test_a_transfer_survives_the_loss_of_a_nat_mapping():
    network, alice, bob, carol = two_homes(fickle=False, bytes_per_s=1_000_000)
    talk(network, alice, bob, carol, seconds=3)
    alice.peers.send(bob.member, append(900, 1000), network.now)
    network.run(0.3)
    network.homes[alice.address].forget()
    network.run(8)
    assert append(900, 1000) in [message for _, message in bob.peers.inbox]


def test_nothing_is_relayed_to_or_from_a_non_member():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    carol.peers.set_members({alice.member: (), carol.member: ()}, {bob.member: ()})
    talk(network, alice, bob, carol, seconds=0.2)  # let the datagrams in flight arrive
    network.log.clear()
    heard = talk(network, alice, bob, carol, seconds=1)
    assert relayed_by(network, carol) == []
    assert not any(who == alice.member for _, who in heard[bob.member])
    assert carol.peers.counters["relay: cannot pass on"] and carol.peers.counters["departed: frame not allowed"]


def test_relaying_is_limited_to_one_hop():
    network, alice, bob, carol = two_homes(fickle=True)
    dave = network.player(4)
    meet(alice, bob, carol, dave)
    talk(network, alice, bob, carol, dave, seconds=3)
    peer = alice.peers._members[bob.member]
    assert isinstance(peer.paths.active, RelayedAddress)
    network.log.clear()
    peer.emit(frames.relay(frames.PASS_ON, short_id(dave.member), bytes(40)), network.now)
    peer.emit(frames.relay(frames.PASSED_ON, short_id(dave.member), bytes(40)), network.now)
    network.run(1)
    assert bob.peers.counters["relay: second hop"] == 2
    assert dave.peers.counters["data: unknown channel"] == dave.peers.counters["datagram: size or version"] == 0


def test_replays_through_a_relay_are_dropped():
    """Related bug: Nebula, issue 1751."""
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    held = []
    peer = carol.peers._members[bob.member]
    original = peer.emit

    def keep(content, now, **options):
        held.append(content)
        return original(content, now, **options)

    peer.emit = keep
    alice.peers.send(bob.member, notice(77), network.now)
    network.run(0.2)
    before = bob.peers.counters["data: replayed or too old"]
    for content in held * 10:  # Carol replays the frames, each in a fresh datagram
        original(content, network.now)
    network.run(1)
    assert [message for _, message in bob.peers.inbox].count(notice(77)) == 1
    assert bob.peers.counters["data: replayed or too old"] - before >= 10


def test_garbage_from_a_relay_does_not_break_the_connection():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    peer = carol.peers._members[bob.member]
    for size in (0, 1, 31, 32, 64, 1152):
        for kind in range(6):
            datagram = bytes([kind, 1, 0, 0]).ljust(size, b"\x07")[:size]
            peer.emit(frames.relay(frames.PASSED_ON, short_id(alice.member), datagram), network.now)
            peer.emit(frames.relay(frames.PASSED_ON, b"?" * 12, datagram), network.now)
    peer.emit(frames.relay_refused(short_id(alice.member)), network.now)
    network.run(1)
    heard = talk(network, alice, bob, carol, seconds=3)
    assert any(who == alice.member for _, who in heard[bob.member])


@pytest.mark.slow
def test_relayed_traffic_is_rate_limited_per_member():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    network.log.clear()
    peer = alice.peers._members[carol.member]
    began = network.now
    for _ in range(3_000):
        peer.emit(frames.relay(frames.PASS_ON, short_id(bob.member), bytes(1152)), network.now)
        network.run(0.001)
    passed = sum(len(data) for data in relayed_by(network, carol))
    assert passed <= (BURST_BYTES + BYTES_PER_S * (network.now - began)) * 1.05
    assert carol.peers.counters["relay: over the rate"] > 500


def test_a_punch_request_is_not_reflected_against_a_third_party():
    """In RustDesk (CVE-2026-30784), the requester could name any target. Here a relay forwards only to members,
    and an address that a member advertises gets only a few small PINGs.
    """
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    network.log.clear()
    peer = alice.peers._members[carol.member]
    for name in (b"\0" * 12, STRANGER.ip.encode()[:12].ljust(12), short_id(carol.member), short_id(alice.member)):
        peer.emit(frames.relay(frames.PASS_ON, name, bytes(1152)), network.now)
    network.run(1)
    assert not [1 for _, source, target in network.log if source == carol.address and target == STRANGER]
    assert relayed_by(network, carol) == []
    alice.peers.set_addresses((STRANGER,), network.now)
    network.run(5)
    to_stranger = [data for data, _, target in network.log if target == STRANGER]
    assert len(to_stranger) <= 2 * 15 and max(map(len, to_stranger)) < 100


def test_a_joiner_behind_a_nat_needs_only_one_reachable_member():
    network, alice, bob, carol = two_homes(fickle=True)
    talk(network, alice, bob, carol, seconds=3)
    dave = network.at_home(4, Router(4, fickle=True))
    meet(alice, bob, carol, dave)
    heard = talk(network, alice, bob, carol, dave, seconds=3)
    assert {who for _, who in heard[dave.member]} == {alice.member, bob.member, carol.member}


def test_housemates_replace_the_stale_public_address_that_they_have_predicted_from_each_other():
    network = HomeNetwork(delay_s=0.01)
    router = Router(1)
    router.ip = "11.22.1.17"
    alice, bob = (network.at_home(each, router) for each in (1, 2))
    carol = network.player(3)
    for each in (alice, bob):
        each.peers._context.addresses = (each.address,)
        each.peers._context.predicted = Address("11.22.1.7", each.address.port)
    network.blocked |= {(bob.address, carol.address)}
    meet(alice, bob, carol)
    talk(network, alice, bob, carol, seconds=5)
    assert bob.peers._context.candidates()[0].ip == router.ip
