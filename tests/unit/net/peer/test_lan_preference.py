"""Two members that share both a LAN and a mesh VPN use the LAN whenever it works."""

import pytest

from failover.net.addresses import Address
from tests.support.tiers import slow
from tests.unit.net.support.memory_network import Network
from tests.unit.net.support.nat_network import active_path, talk

LAN = "10.0.0."
VPN = "100.64.0."


def in_vpn(address):
    return Address(address.ip.replace(LAN, VPN), address.port)


class MeshNetwork(Network):
    """Two players, each of whom also has an address in the VPN."""

    def __init__(self, *, is_lan_up=True):
        super().__init__()
        self.is_lan_up = is_lan_up
        self.lan_delay_s = 0.001
        self.sent_on_lan = 0
        self.pair = self.player(1), self.player(2)
        members = {each.member: (each.address, in_vpn(each.address)) for each in self.pair}
        for player in self.pair:
            player.peers.set_addresses(members[player.member], self.now)
            player.peers.set_members(members)

    def send(self, data, source, target):
        if target.ip.startswith(VPN):
            self.delay_s = 0.001
            super().send(data, in_vpn(source), target)
            return
        self.sent_on_lan += 1
        if self.is_lan_up:
            self.delay_s = self.lan_delay_s
            super().send(data, source, target)

    def receiver(self, source, target):
        return Address(target.ip.replace(VPN, LAN), target.port)

    def used_after(self, seconds):
        """Let the players exchange messages, and return the networks of their active paths."""
        alice, bob = self.pair
        talk(self, alice, bob, seconds=seconds, every=0.1)
        return {active_path(alice, bob).ip[:-1], active_path(bob, alice).ip[:-1]}


@pytest.mark.parametrize("stall_s", [2, *slow(20, 100)])
def test_a_connection_returns_to_the_lan_after_a_stall(stall_s):
    network = MeshNetwork()
    assert network.used_after(3) == {LAN}
    network.is_lan_up = False
    assert network.used_after(stall_s) == {VPN}
    network.is_lan_up = True
    assert network.used_after(3 if stall_s < 30 else 31) == {LAN}


def test_a_connection_that_began_in_the_vpn_moves_to_the_lan():
    network = MeshNetwork(is_lan_up=False)
    assert network.used_after(2) == {VPN}
    network.is_lan_up = True
    assert network.used_after(3) == {LAN}


def test_a_slow_lan_is_used_only_once_it_has_recovered():
    network = MeshNetwork(is_lan_up=False)
    network.used_after(2)
    network.is_lan_up = True
    network.lan_delay_s = 0.2
    for _ in range(20):
        assert network.used_after(0.5) == {VPN}
    network.lan_delay_s = 0.001
    assert network.used_after(5) == {LAN}


@pytest.mark.slow
def test_probing_ends_if_the_address_belongs_to_another_home():
    network = MeshNetwork(is_lan_up=False)
    network.used_after(15)
    network.sent_on_lan = 0
    network.used_after(40)
    assert network.sent_on_lan == 0
