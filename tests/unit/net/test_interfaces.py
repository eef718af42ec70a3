"""Lists the network interfaces, with psutil's results imitated."""

import errno
import socket
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

import psutil
import pytest

from failover import Unreachable
from failover.net import interfaces
from failover.net.lan.lan_sockets import DISCOVERY_GROUP, UdpLanSockets
from failover.net.sockets import UdpTransport


def adapter(ip, netmask="255.255.255.0", ptp=None):
    """Return an adapter's addresses. As on Windows, they lack the broadcast address."""
    return [SimpleNamespace(family=socket.AF_INET, address=ip, netmask=netmask, broadcast=None, ptp=ptp)]


def ipv6(*ips):
    return [SimpleNamespace(family=socket.AF_INET6, address=ip, netmask=None, ptp=None) for ip in ips]


@pytest.fixture(autouse=True)
def adapters(monkeypatch, tmp_path):
    monkeypatch.setattr(interfaces, "_ROOT", tmp_path)
    found = {"lo": adapter("127.0.0.1", "255.0.0.0"), "eth0": adapter("169.254.7.7", "255.255.0.0")}
    monkeypatch.setattr(psutil, "net_if_stats", lambda: dict.fromkeys(found, SimpleNamespace(isup=True)))
    monkeypatch.setattr(psutil, "net_if_addrs", Mock(return_value=found))
    monkeypatch.setattr(interfaces, "sys", SimpleNamespace(platform="linux"))
    yield found
    interfaces._cached_listing.cache_clear()


@pytest.fixture
def local_ips():
    with closing(UdpTransport("0.0.0.0")) as transport:
        yield lambda: [address.ip for address in transport.local_addresses]


@pytest.mark.parametrize("error", [OSError(6, "Device not configured"), RuntimeError("GetAdaptersAddresses()")])
def test_a_failure_to_list_interfaces_is_not_fatal(monkeypatch, error):
    """Listing can fail while a VPN connects or disconnects, or if the system forbids it."""

    def fail():
        raise error

    seen, unseen = UdpTransport(), UdpTransport()
    before = seen.local_addresses
    monkeypatch.setattr("psutil.net_if_addrs", fail)
    assert seen.local_addresses == before
    assert unseen.local_addresses, "at least loopback"
    seen.close()
    unseen.close()


def test_link_local_addresses_are_used_only_if_there_are_no_others(adapters, local_ips):
    assert local_ips() == ["169.254.7.7", "127.0.0.1"]
    adapters["wlan0"] = adapter("192.168.1.2")
    assert local_ips() == ["192.168.1.2", "127.0.0.1"]


def test_interfaces_are_listed_without_proc(monkeypatch, local_ips):
    monkeypatch.setattr(psutil, "net_if_stats", Mock(side_effect=FileNotFoundError("/proc/net/dev")))
    assert local_ips() == ["169.254.7.7", "127.0.0.1"]


@pytest.mark.parametrize("number", [errno.ENOTTY, errno.EBUSY, errno.EPERM])
def test_links_are_read_from_sysfs_if_one_adapter_breaks_psutil(monkeypatch, adapters, tmp_path, number):
    monkeypatch.setattr(psutil, "net_if_stats", Mock(side_effect=OSError(number, "the ioctl failed")))
    adapters["eth0:1"] = adapter("192.168.1.2")
    operstate = tmp_path / "sys/class/net/eth0/operstate"
    operstate.parent.mkdir(parents=True)
    for state, is_up in {"up": True, "unknown": True, "down": False, "dormant": False}.items():
        operstate.write_text(f"{state}\n")
        assert interfaces.list_networks().has_lan == is_up, state


def test_a_failed_listing_does_not_make_links_count_as_up_on_a_system_without_sysfs(monkeypatch):
    interfaces.sys.platform = "darwin"
    monkeypatch.setattr(psutil, "net_if_stats", Mock(side_effect=OSError(errno.ENXIO, "Device not configured")))
    assert interfaces.list_networks() is None


@pytest.mark.parametrize("error", [OSError(6, "Device not configured"), RuntimeError("GetAdaptersAddresses()")])
def test_short_codes_report_a_failed_listing_as_unreachable(error):
    psutil.net_if_addrs.side_effect = error
    with pytest.raises(Unreachable, match="cannot list this computer's networks"):
        UdpLanSockets("127.0.0.1", hears_calls=False)


def test_windows_adapters_are_listed_again_only_after_an_address_has_changed(monkeypatch, adapters, local_ips):
    interfaces.sys.platform = "win32"
    monkeypatch.setattr(
        socket, "getaddrinfo", lambda *_: [(0, 0, 0, "", (each.address, 0)) for (each,) in adapters.values()]
    )
    assert local_ips() == local_ips() and interfaces.lan_ips() and psutil.net_if_addrs.call_count == 1
    adapters["vpn"] = adapter("100.64.0.2")  # this leaves the default route unchanged
    assert "100.64.0.2" in local_ips()


def test_a_query_is_broadcast_on_each_network(adapters):
    adapters["wlan0"] = adapter("192.168.5.2", "255.255.252.0")
    adapters["vpn"] = adapter("10.8.0.2", ptp="10.8.0.1")
    with closing(UdpLanSockets("0.0.0.0", hears_calls=False)) as sockets:
        sockets._send = Mock()
        sockets.call(b"query")
    targets = [call.args[1] for call in sockets._send.mock_calls if call.args[1] != DISCOVERY_GROUP]
    assert targets == ["127.255.255.255", "169.254.255.255", "192.168.7.255", "255.255.255.255"]


WINDOWS = {
    "vEthernet (WSL (Hyper-V firewall))": adapter("172.22.16.1", "255.255.240.0"),
    "vEthernet (Default Switch)": adapter("172.30.48.1", "255.255.240.0"),
    "Ethernet 2": adapter("192.168.56.1"),
    "VMware Network Adapter VMnet8": adapter("192.168.220.1"),
    "Hamachi": adapter("25.14.3.9", "255.0.0.0"),
    "Radmin VPN": adapter("26.7.7.7", "255.0.0.0"),
    "ZeroTier One [8056c2e21c000001]": adapter("10.147.17.4"),
    "OpenVPN Wintun": adapter("10.8.0.6"),
    "office": adapter("10.66.0.2", "255.255.255.255"),  # WireGuard names the adapter after its file
    "Bluetooth Network Connection": adapter("169.254.20.1", "255.255.0.0"),
    "Loopback Pseudo-Interface 1": adapter("127.0.0.1", "255.0.0.0"),
}
MACOS = {
    "lo0": adapter("127.0.0.1", "255.0.0.0"),
    "utun4": adapter("100.101.5.6", "255.255.255.255", ptp="100.101.5.6"),
    "feth2045": adapter("10.147.17.5"),
    "bridge101": adapter("192.168.64.1"),
    "vmnet8": adapter("172.16.40.1"),
}
LINUX = {
    "lo": adapter("127.0.0.1", "255.0.0.0"),
    "docker0": adapter("172.17.0.1", "255.255.0.0"),
    "br-3f2a9c1d77e0": adapter("172.18.0.1", "255.255.0.0"),
    "virbr0": adapter("192.168.122.1"),
    "vboxnet0": adapter("192.168.57.1"),
    "wg0": adapter("10.9.0.2"),
    "work": adapter("10.8.0.2", ptp="10.8.0.1"),
    "tailscale0": adapter("100.64.0.2", "255.255.255.255"),
    "ztks5abcde": adapter("10.147.17.6"),
}


@pytest.mark.parametrize(
    ("others", "lans", "routed", "expected"),
    [
        (WINDOWS, {"Wi-Fi": "192.168.1.5"}, "192.168.1.5", ["192.168.1.5"]),
        (WINDOWS, {"WLAN": "192.168.1.5"}, "10.8.0.6", ["192.168.1.5"]),
        (WINDOWS, {"vEthernet (External)": "192.168.1.5"}, "192.168.1.5", ["192.168.1.5"]),
        (
            WINDOWS,
            {"Local Area Connection* 10": "192.168.137.1", "Wi-Fi": "10.0.0.5"},
            "10.0.0.5",
            ["10.0.0.5", "192.168.137.1"],
        ),
        (MACOS, {"en0": "172.20.10.2"}, "100.101.5.6", ["172.20.10.2"]),
        (MACOS, {"bridge100": "192.168.2.1", "en5": "10.0.0.5"}, "10.0.0.5", ["10.0.0.5", "192.168.2.1"]),
        (LINUX, {"wlp3s0": "192.168.1.5"}, "10.9.0.2", ["192.168.1.5"]),
        (LINUX, {"wlp3s0": "10.42.0.1"}, None, ["10.42.0.1"]),
        (
            LINUX,
            {"eno1": "10.0.0.5", "eno2": "10.0.1.5", "br0": "192.168.1.5"},
            "192.168.1.5",
            ["192.168.1.5", "10.0.0.5"],
        ),
        (LINUX, {}, "100.64.0.2", ["100.64.0.2"]),
        (LINUX, {"eth0": "169.254.7.7"}, None, ["169.254.7.7"]),
        ({"lo": LINUX["lo"], "docker0": LINUX["docker0"]}, {}, None, ["172.17.0.1"]),
        ({"lo": LINUX["lo"]}, {"eth0": "0.0.0.0"}, None, ["127.0.0.1"]),
        ({}, {}, None, ["127.0.0.1"]),
    ],
)
def test_phones_are_given_a_lan_address_if_there_is_one(monkeypatch, adapters, others, lans, routed, expected):
    adapters.clear()
    adapters.update(others | {name: adapter(ip) for name, ip in lans.items()})
    monkeypatch.setattr(interfaces, "routed_ips", lambda _: [routed] if routed else [])
    assert interfaces.lan_ips() == expected


@pytest.mark.parametrize(
    ("routed", "expected"),
    [
        (["192.168.1.5", "2001:db8::5"], "192.168.1.5"),
        (["192.0.0.2", "2001:db8::5"], "2001:db8::5"),
        (["198.18.0.1"], "127.0.0.1"),
    ],
)
def test_phones_are_given_the_routed_address_if_listing_fails(monkeypatch, routed, expected):
    monkeypatch.setattr(psutil, "net_if_addrs", Mock(side_effect=OSError(6, "Device not configured")))
    monkeypatch.setattr(interfaces, "routed_ips", lambda _: routed)
    assert interfaces.lan_ips() == [expected]
    assert bool(interfaces.lan_problem(expected)) == (expected == "127.0.0.1")


WIFI = {"Wi-Fi": adapter("192.168.1.5")}
TRANSLATOR = adapter("192.0.0.2", "255.255.255.255")
PROXY_VPN = {"Meta": adapter("198.18.0.1", "255.255.0.0") + ipv6("fdfe:dcba:9876::1")}
TINY_VPN = {"office": adapter("172.19.0.1", "255.255.255.252") + ipv6("fd00:19::1")}
IPV6_WIFI = {"en0": TRANSLATOR + ipv6("fe80::5%en0", "2001:db8::4", "2001:db8::5")}


@pytest.mark.parametrize(
    ("found", "routed", "expected", "problem"),
    [
        (IPV6_WIFI, ["192.0.0.2", "2001:db8::5"], "2001:db8::5", ""),
        (MACOS | IPV6_WIFI, ["100.101.5.6"], "2001:db8::4", ""),
        (PROXY_VPN | TINY_VPN | IPV6_WIFI, ["fdfe:dcba:9876::1"], "2001:db8::4", ""),
        ({"en0": adapter("169.254.7.7", "255.255.0.0") + ipv6("fd12::5")}, [], "fd12::5", ""),
        ({"en0": ipv6("2001:db8::5") + adapter("192.168.1.5")}, ["2001:db8::5"], "192.168.1.5", ""),
        (PROXY_VPN | WIFI, ["198.18.0.1"], "192.168.1.5", ""),
        (TINY_VPN | WIFI, ["172.19.0.1"], "192.168.1.5", ""),
        ({"en0": adapter("172.20.10.2", "255.255.255.240")}, ["172.20.10.2"], "172.20.10.2", ""),
        (TINY_VPN, ["172.19.0.1"], "172.19.0.1", "only a VPN"),
        (LINUX, ["100.64.0.2"], "100.64.0.2", "only a VPN"),
        ({"docker0": LINUX["docker0"] + ipv6("fd00:17::1")}, [], "172.17.0.1", "virtual adapter"),
        ({"en0": adapter("169.254.7.7", "255.255.0.0")}, [], "169.254.7.7", "not received an address"),
        (PROXY_VPN, ["198.18.0.1"], "127.0.0.1", "not connected"),
        ({"en0": TRANSLATOR + ipv6("fe80::5%en0")}, ["192.0.0.2"], "127.0.0.1", "not connected"),
        (
            {"utun3": ipv6("fd7a::1"), "Teredo": ipv6("2001:0:5::1"), "lo": ipv6("::1")},
            [],
            "127.0.0.1",
            "not conn",
        ),
    ],
)
def test_phones_are_given_an_address_that_works_or_a_reason(
    monkeypatch, adapters, found, routed, expected, problem
):
    adapters.clear()
    adapters.update(found)
    monkeypatch.setattr(interfaces, "routed_ips", lambda _: routed)
    assert interfaces.lan_ips() == [expected]
    assert problem in interfaces.lan_problem(expected)
    assert bool(interfaces.lan_problem(expected)) == bool(problem)


PHYSICAL = {"sys/class/net/eth0/ifindex": "2", "sys/class/net/eth0/iflink": "2"}
VETH = PHYSICAL | {"sys/class/net/eth0/iflink": "14"}
DOCKER = {".dockerenv": ""}
PODMAN = {"run/.containerenv": ""}
WSL_2 = {"proc/sys/kernel/osrelease": "5.15.167.4-microsoft-standard-WSL2"}
WSL_1 = {"proc/sys/kernel/osrelease": "4.4.0-19041-Microsoft"}
BRIDGED = {"eth0": adapter("172.17.0.2", "255.255.0.0")}
HYPER_V = {"eth0": adapter("172.22.20.7", "255.255.240.0")}


@pytest.mark.parametrize(
    ("files", "found", "problem"),
    [
        pytest.param(DOCKER | VETH, BRIDGED, "container", id="docker"),
        pytest.param(DOCKER | VETH | WSL_2, BRIDGED, "container", id="docker-desktop"),
        pytest.param(DOCKER | PHYSICAL, {"eth0": adapter("192.168.65.3")}, "container", id="docker-desktop-host"),
        pytest.param(PODMAN | VETH, {"eth0": adapter("10.88.0.4", "255.255.0.0")}, "container", id="podman"),
        pytest.param(PODMAN, {"tap0": adapter("10.0.2.100")}, "container", id="podman-without-root"),
        pytest.param(WSL_2 | PHYSICAL, HYPER_V, "mirrored", id="wsl-nat"),
        pytest.param(WSL_2 | PHYSICAL, HYPER_V | {"loopback0": ipv6("fe80::1")}, "", id="wsl-mirrored"),
        pytest.param(WSL_2 | PHYSICAL, {"eth0": adapter("192.168.1.5")}, "", id="wsl-bridged"),
        pytest.param(WSL_1, HYPER_V, "", id="wsl-1"),
        pytest.param(DOCKER | PHYSICAL, BRIDGED, "", id="host-network"),
        pytest.param(DOCKER | VETH, {"eth0": adapter("192.168.1.5")}, "", id="macvlan"),
        pytest.param(DOCKER | VETH, {"eth0": adapter("172.20.10.2", "255.255.255.240")}, "", id="iphone-hotspot"),
        pytest.param(VETH, BRIDGED, "", id="no-container"),
    ],
)
def test_the_nat_of_a_container_or_of_wsl_is_reported(tmp_path, adapters, files, found, problem):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    adapters.clear()
    adapters.update(found)
    reported = interfaces.lan_problem(interfaces.lan_ips()[0])
    assert problem in reported
    assert ("guest_url" in reported) == bool(problem)
    assert bool(reported) == bool(problem)


@pytest.mark.parametrize("platform", ["win32", "darwin"])
def test_a_computer_without_wifi_has_no_lan_despite_its_other_interfaces(adapters, monkeypatch, platform):
    del adapters["eth0"]
    adapters |= {"en0": adapter("192.168.1.5"), "docker0": adapter("172.17.0.1"), "utun3": adapter("100.64.0.1")}
    monkeypatch.setattr(interfaces, "sys", SimpleNamespace(platform=platform))
    monkeypatch.setattr(interfaces, "routed_ips", lambda families: [])
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: [])
    assert interfaces.list_networks().has_lan
    if platform == "win32":
        stats = {name: SimpleNamespace(isup=name != "en0") for name in adapters}
        monkeypatch.setattr(psutil, "net_if_stats", lambda: stats)
    else:
        adapters["en0"] = [SimpleNamespace(family=socket.AF_INET6, address="fe80::1%en0", netmask=None, ptp=None)]
    assert not interfaces.list_networks(is_uncached=True).has_lan


def test_a_peer_is_local_unless_it_is_behind_the_internet_or_a_vpn(adapters):
    ipv6 = SimpleNamespace(family=socket.AF_INET6, address="2a00:1:2:3::5", netmask=None, ptp=None)
    adapters["eth0"] = [*adapter("192.168.1.5"), ipv6]
    peers = ["192.168.1.6", "2a00:1:2:3::6", "10.8.0.2", "2a00:1:2:4::6", "11.0.0.1"]
    assert list(filter(interfaces.list_networks().is_local, peers)) == peers[:3]
    adapters["wg0"] = adapter("10.8.0.1")
    assert list(filter(interfaces.list_networks().is_local, peers)) == peers[:2]
