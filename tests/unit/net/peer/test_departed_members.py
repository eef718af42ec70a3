"""A departed member can still exchange small messages for a while, but has none of a member's other rights."""

import pytest

from failover.net import frames
from failover.net.addresses import Address
from failover.net.crypto import noise
from failover.net.frames import Direction
from failover.net.peer.context import PeerRole
from failover.net.secrets import Secrets
from tests.unit.net.support.memory_network import Network, append, meet, notice, pair

OLD = [Secrets(version, bytes([version]) * 32, bytes([100 + version]) * 32) for version in range(1, 9)]


def departed(network):
    """Return a connected pair in which Alice regards Bob as departed."""
    alice, bob = pair(network)
    alice.peers.set_members({alice.member: ()}, {bob.member: (bob.address,)})
    return alice, bob


def test_a_departed_member_can_send_messages_and_receive_replies():
    network = Network()
    alice, bob = departed(network)
    bob.peers.send(alice.member, notice(1), network.now)
    network.run(0.1)
    alice.peers.send(bob.member, notice(2), network.now)
    network.run(0.1)
    assert alice.received() == [notice(1)] and bob.received() == [notice(2)]


def test_other_frames_from_a_departed_member_are_dropped():
    network = Network()
    alice, bob = departed(network)
    peer = bob.peers._members[alice.member]
    bob.peers.send(alice.member, append(50, 1000), network.now)
    for content in (
        frames.open_batch(99, 100),
        frames.candidate_addresses((Address("192.0.2.1", 9),)),
        frames.join(b"x"),
        frames.unreliable(Direction.MEMBER, b"g" * 16, 1, b"x"),
    ):
        peer.emit(content, network.now)
    network.run(3)
    there = alice.peers._members[bob.member]
    assert alice.received() == [] and alice.peers.join_inbox == []
    assert there.addresses.claimed == () and there.receiver.active == 0
    assert alice.peers.counters["departed: frame not allowed"] >= 50


def test_transfers_to_a_departing_member_are_canceled_immediately():
    network = Network(delay_s=0.05)
    alice, bob = pair(network)
    alice.peers.send(bob.member, append(500, 1000), network.now)
    network.run(0.06)
    alice.peers.set_members({alice.member: ()}, {bob.member: (bob.address,)})
    there = alice.peers._members[bob.member]
    assert there.sender.active == 0
    network.run(0.2)
    network.log.clear()
    network.run(5)
    assert [data for data, source, _ in network.log if source == alice.address and len(data) > 200] == []


def test_a_departed_member_can_reconnect_with_old_secrets_but_is_never_dialed():
    network = Network()
    alice, bob = pair(network)
    alice.peers.set_secrets([OLD[1], *alice.peers._context.secrets])
    alice.peers.set_members({alice.member: ()}, {bob.member: (bob.address,)})
    bob.peers.set_members({})
    network.run(200)
    assert alice.peers._members[bob.member].channels.is_empty
    network.log.clear()
    network.run(60)
    assert [1 for data, source, _ in network.log if source == alice.address] == []
    bob.restart()
    bob.peers.set_members({alice.member: (alice.address,)})
    bob.peers.send(alice.member, notice(1), network.now)
    network.run(1)
    assert alice.received() == [notice(1)]
    alice.peers.set_members({alice.member: ()})
    network.log.clear()
    bob.peers.connect(alice.member, network.now)
    network.run(10)
    assert [1 for data, source, _ in network.log if source == alice.address] == []


@pytest.mark.parametrize("behind", range(4))
@pytest.mark.parametrize("who", ["initiator", "responder"])
def test_a_peer_with_older_secrets_connects_within_a_second(behind, who):
    network = Network()
    newest = [*reversed(OLD)][:4]
    older = [*reversed(OLD)][behind : behind + 1]
    alice, bob = network.player(1), network.player(2)
    alice.peers.set_secrets(older if who == "initiator" else newest)
    bob.peers.set_secrets(newest if who == "initiator" else older)
    meet(alice, bob)
    alice.peers.connect(bob.member, network.now)
    network.run(1)
    assert alice.peers.is_connected(bob.member) and bob.peers.is_connected(alice.member)


def test_a_peer_with_none_of_the_last_four_secrets_gets_no_reply():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    alice.peers.set_secrets([*reversed(OLD)][:4])
    bob.peers.set_secrets([*reversed(OLD)][4:])
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(60)
    assert [1 for data, source, _ in network.log if source == alice.address] == []
    assert not alice.peers.is_connected(bob.member)


def test_a_non_canonical_static_key_is_always_rejected(monkeypatch):
    """A removed member must not get back in by encoding the same key differently."""
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    spelled = bytes(bytearray(bob.member[:31]) + bytes([bob.member[31] | 0x80]))
    assert noise._exchange(b"x" * 32, spelled) == noise._exchange(b"x" * 32, bob.member)
    monkeypatch.setattr(
        noise, "public_key", lambda key, real=noise.public_key: spelled if key == bob.private_key else real(key)
    )
    # Even if the non-canonical key is in the member list.
    alice.peers.set_members({alice.member: (), spelled: (bob.address,)})
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    assert alice.peers.counters["initiation: static key in a second spelling"] > 0
    assert [1 for data, source, _ in network.log if source == alice.address and data[0] == 2] == []


def test_a_departed_member_can_become_a_full_member_again():
    network = Network()
    alice, bob = departed(network)
    assert alice.peers._members[bob.member].role is PeerRole.DEPARTED
    meet(alice, bob)
    bob.peers.send(alice.member, append(50, 1000), network.now)
    network.run(3)
    assert alice.received() == [append(50, 1000)]
