"""Members behind NATs that track unsolicited datagrams find a direct path."""

from itertools import permutations

import pytest

from failover.net.addresses import Address
from failover.net.peer.hole_punching import FIRST_RETRY_S, RETRY_S
from tests.support.tiers import by_tier
from tests.unit.net.support.memory_network import meet
from tests.unit.net.support.nat_network import active_path, talk
from tests.unit.net.support.tracking_network import TrackingNetwork, TrackingRouter

ELSEWHERE = Address("192.168.1.99", 7000)
"""A LAN address that makes the public address after it look like a NAT's."""


def gather(network, *routers):
    """Return a public host, and guests that are connected only to it and know each other's public addresses."""
    host = network.add(1, None)
    guests = [network.add(number, router) for number, router in enumerate(routers, 2)]
    meet(host, *guests)
    for guest in guests:
        guest.peers.connect(host.member, network.now)
    network.run(2)
    for player in (host, *guests):
        player.peers.set_members(published(host, *guests))
    return host, *guests


def published(*players):
    """Return each player's local and observed address, in the order of the replicated member list."""
    return {each.member: (each.address, each.peers.public_address() or each.address) for each in players}


def are_direct(*players):
    return all(isinstance(active_path(one, other), Address) for one, other in permutations(players, 2))


def start_first(network, first, second):
    """Give one guest a head start, because handshakes that leave at the same instant open both NATs in time."""
    first.peers.connect(second.member, network.now)
    network.run(0.2)


def send_too_early(network, sender, receiver):
    network.send(b"early", sender.address, receiver.peers.public_address())
    network.run(0.1)


@pytest.mark.parametrize(
    ("hops", "depths"), [(1, (1, 1)), (2, (1, 2)), (4, (1, 3)), (12, (2, 2)), (30, (1, 1)), (8, (1, 1, 2))]
)
def test_guests_connect_at_any_distance_and_behind_several_nats(hops, depths):
    network = TrackingNetwork(hops=hops, delay_s=0.02)
    routers = [TrackingRouter(number, depth) for number, depth in enumerate(depths, 2)]
    host, *guests = gather(network, *routers)
    start_first(network, *guests[:2])
    talk(network, host, *guests, seconds=3, every=0.1)
    assert are_direct(*guests)


def test_the_probes_of_hole_punching_do_not_count_as_packet_loss():
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    start_first(network, ben, cyn)
    talk(network, host, ben, cyn, seconds=15, every=0.1)
    assert ben.peers.links(network.now)[cyn.member].loss < 0.02


@pytest.mark.parametrize("seed", by_tier(2, range(40)))
def test_guests_connect_over_a_slow_and_lossy_network(seed):
    network = TrackingNetwork(seed, delay_s=0.1, jitter_s=0.05, loss=0.03)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    start_first(network, ben, cyn)
    talk(network, host, ben, cyn, seconds=5, every=0.1)
    assert are_direct(ben, cyn)


@pytest.mark.slow
@pytest.mark.parametrize(("memory_s", "wait_s"), [(30, FIRST_RETRY_S), (60, FIRST_RETRY_S + RETRY_S)])
def test_a_retry_succeeds_once_the_nats_have_forgotten_an_early_datagram(memory_s, wait_s):
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2, memory_s=memory_s), TrackingRouter(3, memory_s=memory_s))
    send_too_early(network, cyn, ben)
    talk(network, host, ben, cyn, seconds=5, every=0.5)
    assert not are_direct(ben, cyn)
    network.loss = 0.02  # overdue replies start searches, which must not break the silence
    talk(network, host, ben, cyn, seconds=wait_s + 5, every=0.5)
    assert are_direct(ben, cyn)


def test_a_guest_that_returns_from_a_new_address_connects_at_the_first_attempt():
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    talk(network, host, ben, cyn, seconds=3, every=0.5)
    members = published(host, ben, cyn)
    cyn.restart()
    network.homes[cyn.address] = TrackingRouter(4)
    talk(network, host, ben, seconds=10, every=0.5)
    cyn.peers.set_members(members)
    talk(network, host, ben, cyn, seconds=4, every=0.5)
    assert are_direct(ben, cyn) and active_path(ben, cyn).ip == "11.22.4.1"


@pytest.mark.slow
def test_a_guest_that_returns_to_its_old_port_connects_at_the_first_retry():
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    talk(network, host, ben, cyn, seconds=3, every=0.5)
    members = published(host, ben, cyn)
    cyn.restart()
    network.homes[cyn.address] = TrackingRouter(3)  # it has forgotten its mappings, so Ben's datagrams are early
    talk(network, host, ben, seconds=70, every=0.5)
    cyn.peers.set_members(members)
    talk(network, host, ben, cyn, seconds=FIRST_RETRY_S + 10, every=0.5)
    assert are_direct(ben, cyn)


def test_guests_connect_if_the_host_crashes_during_hole_punching():
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    talk(network, host, ben, cyn, seconds=0.3)
    assert not are_direct(ben, cyn)
    network.cut.add(host.address)
    talk(network, ben, cyn, seconds=2)
    assert are_direct(ben, cyn)


def test_guests_do_not_wait_for_a_retry_if_their_relay_crashes():
    network = TrackingNetwork(delay_s=0.02)
    routers = TrackingRouter(2, memory_s=5), TrackingRouter(3, memory_s=5)
    host, ben, cyn = gather(network, *routers)
    send_too_early(network, cyn, ben)
    talk(network, host, ben, cyn, seconds=12, every=0.5)
    assert not are_direct(ben, cyn)
    for router in routers:  # from now on, they act as ordinary NATs
        router.into = lambda source, port, now, router=router: router._mappings.get((port, source))
    network.cut.add(host.address)
    talk(network, ben, cyn, seconds=1)
    assert are_direct(ben, cyn)


def test_a_guest_connects_to_a_peer_that_sends_with_the_normal_ttl():
    network = TrackingNetwork(delay_s=0.02)
    _host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    cyn.peers._context.transmit = lambda data, address: network.send(data, cyn.address, Address(*address))
    ben.peers.connect(cyn.member, network.now)
    network.run(3)
    assert are_direct(ben, cyn)


def test_a_guest_connects_without_delay_if_no_relay_is_available():
    network = TrackingNetwork(delay_s=0.02)
    ben, cyn = network.add(2, TrackingRouter(2)), network.add(3, None)
    ben.peers.set_members({cyn.member: (ELSEWHERE, cyn.address)})
    cyn.peers.set_members({ben.member: ()})
    ben.peers.connect(cyn.member, network.now)
    network.run(0.07)
    assert are_direct(ben, cyn)


def test_a_guest_that_no_relay_reaches_is_tried_directly_in_the_end():
    network = TrackingNetwork(delay_s=0.02)
    host, ben = gather(network, TrackingRouter(2))
    cyn = network.add(3, None)
    ben.peers.set_members({host.member: (), cyn.member: (ELSEWHERE, cyn.address)})
    cyn.peers.set_members({ben.member: ()})
    ben.peers.connect(cyn.member, network.now)
    network.run(5)
    assert are_direct(ben, cyn)


def test_a_mapped_port_is_tried_at_once():
    network = TrackingNetwork(delay_s=0.02)
    host, ben = gather(network, TrackingRouter(2))
    cyn = network.add(3, None)
    ben.peers.set_members({host.member: (), cyn.member: (cyn.address, ELSEWHERE)})
    cyn.peers.set_members({ben.member: ()})
    ben.peers.connect(cyn.member, network.now)
    network.run(0.07)
    assert are_direct(ben, cyn)


def test_housemates_connect_in_one_handshake():
    network = TrackingNetwork(delay_s=0.02)
    router = TrackingRouter(2)
    _host, ben, cyn = gather(network, router, router)
    ben.peers.connect(cyn.member, network.now)
    network.run(0.07)
    assert active_path(ben, cyn) == cyn.address and active_path(cyn, ben) == ben.address
    assert not network.limited


def test_the_low_ttl_is_used_only_between_guests_without_a_direct_path():
    network = TrackingNetwork(delay_s=0.02)
    host, ben, cyn = gather(network, TrackingRouter(2), TrackingRouter(3))
    talk(network, host, ben, cyn, seconds=3, every=0.5)
    assert set(network.limited) == {
        (ben.address, cyn.peers.public_address()),
        (cyn.address, ben.peers.public_address()),
    }
    network.limited.clear()
    network.run(200)
    assert are_direct(host, ben, cyn) and not network.limited
