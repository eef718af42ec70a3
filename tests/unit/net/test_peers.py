"""Establishing, maintaining and replacing channels between members, on an in-memory network with virtual time."""

import itertools

import pytest

from failover.net.addresses import Address
from failover.net.secrets import Secrets
from tests.unit.net.support.memory_network import CODEC, SECRETS, Network, append, meet, notice, pair, peer_name


def talk(network, alice, bob, seconds, every=0.1):
    """Exchange small messages for `seconds` seconds, and return the ones that Bob received."""
    received = []
    end = network.now + seconds
    number = 0
    while network.now < end:
        number += 1
        alice.peers.send(bob.member, notice(number), network.now)
        bob.peers.send(alice.member, notice(number), network.now)
        network.run(every)
        received += bob.received()
        alice.received()
    return received


def handshakes(network):
    return [entry for entry in network.log if entry[0][0] in (1, 2)]


def test_a_message_arrives_as_it_was_sent_with_its_sender():
    network = Network()
    alice, bob = pair(network)
    alice.peers.send(bob.member, notice(7), network.now)
    network.run(0.1)
    assert bob.peers.inbox == [(alice.member, notice(7))]


def test_one_encoding_serves_several_members():
    network = Network()
    players = [network.player(n) for n in range(1, 5)]
    meet(*players)
    encoded = CODEC.encode(append(3, 100))
    for other in players[1:]:
        players[0].peers.send_encoded(other.member, encoded, network.now)
    network.run(1)
    assert all(other.received() == [append(3, 100)] for other in players[1:])


def test_the_newest_sixteen_messages_are_queued_until_a_channel_exists():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    for number in range(20):
        alice.peers.send(bob.member, notice(number), network.now)
    network.run(1)
    assert bob.received() == [notice(number) for number in range(4, 20)]
    assert alice.peers.counters["send: no channel"] == 4


def test_one_handshake_takes_two_datagrams_and_a_ping():
    network = Network()
    pair(network)
    kinds = [data[0] for data, _, _ in network.log]
    assert kinds[:3] == [1, 2, 4]
    assert kinds.count(1) == 1


def test_the_round_trip_is_measured():
    network = Network(delay_s=0.03)
    alice, bob = pair(network)
    assert alice.link().round_trip_ms == pytest.approx(60)
    assert bob.link().round_trip_ms == pytest.approx(60)


def test_each_side_learns_its_observed_address_and_the_peers_name():
    network = Network()
    alice, bob = pair(network)
    assert list(alice.peers._context.observed.values()) == [alice.address]
    assert peer_name(bob.peers, alice.member) == "player 1"


@pytest.mark.parametrize("delay_s", [0.0001, 0.02, 0.3])
def test_simultaneous_initiations_yield_a_working_channel(delay_s):
    network = Network(delay_s=delay_s)
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.connect(bob.member, network.now)
    bob.peers.connect(alice.member, network.now)
    network.run(3)
    assert len(talk(network, alice, bob, 5)) >= 48
    # Both sides must have sent DATA.
    last = {source: data for data, source, _ in network.log if data[0] == 4}
    assert len(last) == 2
    assert alice.peers.is_connected(bob.member) and bob.peers.is_connected(alice.member)


@pytest.mark.slow
def test_members_connect_over_a_lossy_network():
    for seed in range(20):
        network = Network(seed, loss=0.4, duplicates=0.2, jitter_s=0.05)
        alice, bob = network.player(1), network.player(2)
        meet(alice, bob)
        alice.peers.connect(bob.member, network.now)
        bob.peers.connect(alice.member, network.now)
        network.run(20)
        assert len(talk(network, alice, bob, 10)) > 30, seed


def test_handshake_retries_back_off_to_five_seconds_and_later_to_thirty():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    network.cut.add(bob.address)
    alice.peers.connect(bob.member, network.now)
    times, count = [], 0
    for _ in range(20_000):
        network.run(0.01)
        if len(network.log) > count:
            count = len(network.log)
            times.append(network.now)
    gaps = [later - earlier for earlier, later in itertools.pairwise(times)]
    assert 0.09 <= gaps[0] <= 0.14 and gaps[1] >= 0.19
    assert max(gaps[:14]) <= 6.3
    assert 20 <= gaps[-1] <= 38


def test_a_peer_reconnects_after_an_outage():
    network = Network()
    alice, bob = pair(network)
    network.cut.add(bob.address)
    talk(network, alice, bob, 10)
    assert not alice.peers.is_connected(bob.member)
    network.cut.clear()
    talk(network, alice, bob, 6)
    assert alice.peers.is_connected(bob.member)


def test_a_restarted_peer_replaces_its_old_channel_at_once():
    network = Network()
    alice, bob = pair(network)
    bob.restart()
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(0.1)
    alice.peers.send(bob.member, notice(9), network.now)
    network.run(0.1)
    assert bob.received() == [notice(9)]


def test_a_silently_restarted_peer_is_noticed_after_two_seconds():
    network = Network()
    alice, bob = pair(network)
    bob.restart()
    meet(alice, bob)
    alice.peers.send(bob.member, notice(1), network.now)
    network.run(1.9)
    assert bob.received() == []
    network.run(0.3)
    alice.peers.send(bob.member, notice(2), network.now)
    network.run(0.1)
    assert bob.received() == [notice(2)]


def test_one_way_traffic_makes_no_new_handshakes():
    network = Network()
    alice, bob = pair(network)
    before = len(handshakes(network))
    for number in range(600):
        alice.peers.send(bob.member, notice(number), network.now)
        network.run(0.1)
    assert len(bob.received()) == 600
    assert len(handshakes(network)) == before


def test_an_idle_pair_sends_little_and_stays_connected():
    network = Network()
    alice, bob = pair(network)
    network.log.clear()
    network.run(110)
    assert alice.peers.is_connected(bob.member) and bob.peers.is_connected(alice.member)
    assert sum(len(data) for data, _, _ in network.log) / 110 < 50
    assert {data[0] for data, _, _ in network.log} == {4}


@pytest.mark.slow
def test_rekeying_loses_no_messages():
    network = Network(delay_s=0.05)
    alice, bob = pair(network)
    received = talk(network, alice, bob, 400)
    assert len(received) >= 3998
    assert 6 <= len(handshakes(network)) <= 10
    indices = {data[4:8] for data, source, _ in network.log if data[0] == 4 and source == alice.address}
    assert len(indices) >= 3


def test_no_traffic_passes_to_or_from_a_removed_member():
    network = Network()
    alice, bob = pair(network)
    alice.peers.set_members({alice.member: ()})
    network.log.clear()
    bob.peers.send(alice.member, notice(1), network.now)
    alice.peers.send(bob.member, notice(2), network.now)
    network.run(20)
    assert alice.received() == []
    assert [data for data, source, _ in network.log if source == alice.address] == []
    assert alice.peers.counters["initiation: not a member"] > 2
    assert alice.peers.counters["send: not a member"] == 1


def test_a_member_that_missed_a_secret_rotation_can_reconnect():
    new = Secrets(2, b"P" * 32, b"G" * 32)
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.set_secrets([new, SECRETS])
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    assert alice.peers.is_connected(bob.member)


def test_after_a_secret_rotation_the_updated_member_can_also_initiate():
    new = Secrets(2, b"P" * 32, b"G" * 32)
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.set_secrets([new, SECRETS])
    alice.peers.connect(bob.member, network.now)
    network.run(3)
    assert alice.peers.is_connected(bob.member)


def test_a_discarded_secrets_version_is_rejected():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    alice.peers.set_secrets([Secrets(2, b"P" * 32, SECRETS.entry_key)])
    bob.peers.connect(alice.member, network.now)
    network.run(2)
    assert not alice.peers.is_connected(bob.member)
    assert alice.peers.counters["initiation: unknown secret epoch"] > 0


def test_an_address_change_needs_no_new_handshake():
    network = Network()
    alice, bob = pair(network)
    moved = Address("172.16.0.9", 9009)
    del network.players[bob.address]
    bob.address = moved
    network.players[moved] = bob
    received = talk(network, alice, bob, 5)
    assert alice.link().address == str(moved)
    assert len(received) > 30
    assert len(handshakes(network)) == 2


def test_addresses_advertised_later_become_candidates():
    network = Network()
    alice, bob = pair(network)
    spare = Address("172.16.0.9", 9009)
    bob.peers.set_addresses((spare,), network.now)
    network.run(0.1)
    network.cut.add(bob.address)
    network.log.clear()
    talk(network, alice, bob, 4)
    assert spare in {target for data, source, target in network.log if data[0] == 1 and source == alice.address}


def test_a_laptop_that_slept_for_an_hour_reconnects():
    network = Network()
    alice, bob = pair(network)
    network.now += 3600
    assert len(talk(network, alice, bob, 5)) > 40


def test_a_rolled_back_storage_file_is_rejected_and_reported():
    """Related bugs: Vanlightly/raft-tlaplus, openraft's FAQ."""
    network = Network()
    alice, bob = pair(network)
    bob.restart()
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    # Restore the earliest backup: its previous incarnation is 0, although the clock supplies a new number.
    bob.peers = bob.build(previous_incarnation=0, incarnation=1000)
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(1)
    assert not bob.peers.is_connected(alice.member)
    assert alice.peers._context.rolled_back == {bob.member}


def test_a_clock_that_was_years_ahead_does_not_lock_a_member_out():
    network = Network()
    alice, bob = pair(network)
    for previous, incarnation in ((10, 10**15), (10**15, 10**15 + 1), (10**15 + 1, 10**15 + 2)):
        bob.peers = bob.build(previous_incarnation=previous, incarnation=incarnation)
        meet(alice, bob)
        bob.peers.connect(alice.member, network.now)
        network.run(1)
        assert bob.peers.is_connected(alice.member)


def test_members_of_another_cluster_get_no_reply():
    """Related bugs: NuRaft#640, #504, #224."""
    network = Network()
    alice, bob = network.player(1), network.player(2, cluster=b"d" * 16)
    meet(alice, bob)
    bob.peers.connect(alice.member, network.now)
    network.run(3)
    assert [data for data, source, _ in network.log if source == alice.address] == []


def test_two_runs_with_the_same_seed_are_identical():
    def run():
        network = Network(5, loss=0.2, jitter_s=0.03)
        alice, bob = pair(network)
        talk(network, alice, bob, 3)
        alice.peers.send(bob.member, append(100, 500), network.now)
        network.run(3)
        return network.log

    assert run() == run()


def test_a_long_name_is_truncated_at_a_character_boundary():
    network = Network()
    alice, bob = pair(network, name="é" * 10_000)
    assert peer_name(bob.peers, alice.member) == "é" * 32


def test_an_oversized_message_raises_value_error():
    network = Network()
    alice, bob = pair(network)
    with pytest.raises(ValueError, match="at most"):
        alice.peers.send_encoded(bob.member, bytes(2**20 + 1), network.now)


def test_there_is_no_deadline_without_peers():
    player = Network().player(1)
    assert player.peers.deadline == float("inf")
    player.peers.tick(1e9)


def test_the_cached_deadline_follows_peers_that_connect_and_are_removed():
    network = Network()
    alice, bob = network.player(1), network.player(2)
    meet(alice, bob)
    assert alice.peers.deadline == float("inf")
    alice.peers.connect(bob.member, network.now)
    assert alice.peers.deadline < network.now + 1  # The handshake's retry.
    network.run(5)
    assert network.now < alice.peers.deadline < float("inf")  # The keepalive.
    alice.peers.set_members({})
    assert alice.peers.deadline == float("inf")
