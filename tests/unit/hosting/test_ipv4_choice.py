"""`host_address` is an IPv4 address that leads to the host, whichever path the library uses."""

from ipaddress import ip_interface

import pytest

from failover import Address
from failover.hosting.locator import choose_address
from failover.net.interfaces import Networks

NETWORKS = Networks(
    direct=frozenset({("wifi", ip_interface("192.168.1.2/24")), ("wifi", ip_interface("2a00:1::2/64"))}),
    tunnels=frozenset({("vpn", ip_interface("10.8.0.2/24")), ("vpn", ip_interface("fd00:8::2/64"))}),
)
OWN = [Address("172.17.0.1", 1)]
CASES = {
    "an IPv4 path": ("10.8.0.5", "192.168.1.5", "10.8.0.5"),
    "a mapped path": ("::ffff:192.168.1.5", "", "192.168.1.5"),
    "this computer": ("2a00:1::2", "192.168.1.2", "127.0.0.1"),
    "the same Wi-Fi": ("2a00:1::5", "93.1.1.1 10.8.0.5 172.17.0.1 192.168.1.5", "192.168.1.5"),
    "the same VPN": ("fd00:8::5", "192.168.1.5 10.8.0.5", "10.8.0.5"),
    "another home": ("2a00:2::5", "192.168.1.5 192.168.7.5 93.1.1.1", "93.1.1.1"),
    "another home with the same range": ("2a00:2::5", "192.168.1.5", None),
    "no IPv4": ("2a00:1::5", "2a00:1::5 172.17.0.1 127.0.0.1 224.0.0.1 255.255.255.255", None),
}


@pytest.mark.parametrize(("path", "published", "expected"), CASES.values(), ids=CASES)
def test_the_address_suits_the_path(path, published, expected):
    addresses = [Address(each, 1) for each in published.split()]
    assert choose_address(Address(path, 1), addresses, OWN, NETWORKS) == expected
