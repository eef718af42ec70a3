"""Lists the addresses of this computer's network interfaces."""

import ipaddress
import re
import socket
import sys
from contextlib import suppress
from dataclasses import dataclass
from enum import IntEnum, auto
from functools import lru_cache
from pathlib import Path
from typing import Any

import psutil

# Interface names on Linux and macOS start with the driver's prefix. On Windows, they contain the product's name.
_TUNNEL_NAME = re.compile(
    r"^(u?tun|tap|wg|zt|feth|ham\d|ppp|ipsec|gpd|cscotun|nebula|wwan|cellular)"
    r"|vpn|tailscale|zerotier|hamachi|wireguard|wintun|nordlynx|mullvad|proton|warp",
    re.IGNORECASE,
)
_VIRTUAL_NAME = re.compile(
    r"^(docker|podman|br-|bridge\d{3}|virbr|lx[cd]br|incusbr|mpqemubr|cni|flannel|veth|vboxnet|vnic|waydroid)"
    r"|vmnet|virtualbox",
    re.IGNORECASE,
)
_VIRTUALBOX_IP = "192.168.56.1"  # Windows may call this adapter just "Ethernet 2"
_MACOS_HOTSPOT_IP = "192.168.2.1"  # Internet Sharing uses the same interface names as virtual machines

# On an IPv6-only network, this range holds an address that never leaves the computer (RFC 7335).
_TRANSLATOR_NETWORK = ipaddress.ip_network("192.0.0.0/29")
# Proxy-style VPNs take their addresses from the range for benchmarks (RFC 2544).
_BENCHMARK_NETWORK = ipaddress.ip_network("198.18.0.0/15")
_TEREDO_NETWORK = ipaddress.ip_network("2001::/32")
_IPV6_LAN_NETWORKS = (ipaddress.ip_network("2000::/3"), ipaddress.ip_network("fc00::/7"))
_TUNNEL_PREFIX_MIN = 30  # such a network has no room for a router, this computer and a phone

_ROOT = Path("/")
_CONTAINER_MARKERS = (".dockerenv", "run/.containerenv")
_BRIDGE_NETWORKS = (ipaddress.ip_network("172.16.0.0/12"), ipaddress.ip_network("10.88.0.0/15"))
"""The default address pools of Docker and Podman."""
_BRIDGE_PREFIX_MAX = 24
_CONTAINER_NAT_NETWORKS = (ipaddress.ip_network("10.0.2.0/24"), ipaddress.ip_network("192.168.65.0/24"))
"""The networks of slirp4netns, for containers without root, and of Docker Desktop's virtual machine."""
_WSL_NAT_PREFIX = 20

_SET_ADDRESS = "set the advertised address (the guest_url option, or --url)"

IpInterface = ipaddress.IPv4Interface | ipaddress.IPv6Interface


class _Link(IntEnum):
    """What an interface connects to, starting with what a phone is most likely to reach."""

    LAN = auto()
    LINK_LOCAL = auto()
    TUNNEL = auto()
    VIRTUAL = auto()
    LOOPBACK = auto()


def routed_ips(families: list[socket.AddressFamily]) -> list[str]:
    """Return the local IP address that the default route uses for each address family. No packets are sent."""
    found: list[str] = []
    for family in families:
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect(("192.0.2.1" if family == socket.AF_INET else "2001:db8::1", 9))
            found.append(probe.getsockname()[0])
    return found


def interface_ips(families: list[socket.AddressFamily]) -> list[str]:
    """Return the IP addresses of all active network interfaces.

    The addresses that the default route uses come first, and loopback addresses come last.

    Link-local IPv4 addresses are included only if all other addresses are loopback addresses. That happens, for
    example, when a cable connects two laptops directly.
    """
    routed = routed_ips(families)
    found: dict[str, tuple[bool, bool, int]] = {}
    unrouted: dict[str, tuple[bool, bool, int]] = {}
    for _, entry in _active_addresses():
        if entry.family not in families:
            continue
        ip = ipaddress.ip_address(entry.address.partition("%")[0])
        rank = (ip.is_loopback, str(ip) not in routed, families.index(socket.AddressFamily(entry.family)))
        if ip.is_link_local and ip.version == 4:
            unrouted[str(ip)] = rank
        elif not (ip.is_link_local or ip.is_multicast or ip.is_unspecified):
            found[str(ip)] = rank
    if all(is_loopback for is_loopback, _, _ in found.values()):
        found |= unrouted
    return sorted(found, key=lambda text: found[text])


def lan_ips() -> list[str]:
    """Return one or two IP addresses that a phone on the same Wi-Fi can probably reach, best first.

    The default route's address precedes that of this computer's own hotspot, because the hotspot's clients can
    usually reach both. Without an IPv4 LAN, the result is one IPv6 address on a LAN, or else the best other IPv4
    address, or 127.0.0.1 as a last resort. `lan_problem` explains what is wrong with those.
    """
    routed = routed_ips([socket.AF_INET, socket.AF_INET6])
    try:
        links = _links_for_phones(_active_addresses(), routed)
    except OSError, RuntimeError:  # listing can fail while a VPN connects or disconnects
        return [ip for ip in routed if _may_offer(ip)][:1] or ["127.0.0.1"]
    ranked = sorted(links, key=lambda ip: (links[ip], ":" in ip, ip not in routed))
    ipv4_lans = [ip for ip in ranked if links[ip] is _Link.LAN and ":" not in ip]
    return ipv4_lans[:2] or ranked[:1] or ["127.0.0.1"]


def lan_problem(ip: str) -> str:
    """Return why phones on the Wi-Fi cannot reach this result of `lan_ips`, or "" if they probably can.

    The text is meant for a player's screen, and includes the fix.
    """
    if ipaddress.ip_address(ip).is_loopback:
        return "This computer is not connected to a network. Connect it to the phones' Wi-Fi."
    try:
        addresses = _active_addresses()
    except OSError, RuntimeError:
        return ""
    # The check for NAT comes first, because a container's adapter can have the name of a tunnel.
    if problem := _nat_problem(ip, addresses):
        return problem
    link = _links_for_phones(addresses, routed_ips([socket.AF_INET, socket.AF_INET6])).get(ip)
    if link in (_Link.TUNNEL, _Link.VIRTUAL):
        return "This computer has only a VPN or a virtual adapter. Connect it to the phones' Wi-Fi."
    if link is _Link.LINK_LOCAL:
        return "This computer has not received an address from a router. Connect it to the phones' Wi-Fi."
    return ""


def _may_offer(text: str) -> bool:
    ip = ipaddress.ip_address(text)
    if ip.version == 6:
        return ip not in _TEREDO_NETWORK and any(ip in network for network in _IPV6_LAN_NETWORKS)
    return not (ip.is_unspecified or ip in _TRANSLATOR_NETWORK or ip in _BENCHMARK_NETWORK)


def _links_for_phones(addresses: list[tuple[str, Any]], routed: list[str]) -> dict[str, _Link]:
    """Classify the addresses that phones may be given. IPv6 addresses are included only if they are on a LAN."""
    links: dict[str, _Link] = {}
    # An IPv6 address does not reveal a VPN with a plain name, but an IPv4 address on the same interface can.
    not_lans: set[str] = set()
    for name, entry in addresses:
        own = _usable_address(entry)
        if own is None or own.version != 4 or own.ip in _TRANSLATOR_NETWORK:
            continue
        link = _classify(name, entry, is_routed=entry.address in routed)
        is_tiny = own.network.prefixlen >= _TUNNEL_PREFIX_MIN
        if link is _Link.LAN and (is_tiny or own.ip in _BENCHMARK_NETWORK):
            link = _Link.TUNNEL
        if link not in (_Link.LAN, _Link.LINK_LOCAL):
            not_lans.add(name)
        if _may_offer(entry.address):
            links[entry.address] = link
    for name, entry in addresses:
        if entry.family != socket.AF_INET6 or name in not_lans or not _may_offer(entry.address):
            continue
        if _classify(name, entry, is_routed=entry.address in routed) is _Link.LAN:
            links[entry.address] = _Link.LAN
    return links


def _nat_problem(ip: str, addresses: list[tuple[str, Any]]) -> str:
    """Explain the fix if `ip` is behind the NAT of a container or of WSL 2, and otherwise return ""."""
    if sys.platform != "linux":
        return ""
    for name, entry in addresses:
        if entry.address != ip or (own := _usable_address(entry)) is None:
            continue
        if _is_behind_container_nat(name, own):
            return f"Phones cannot reach this container's address. Publish the port, and {_SET_ADDRESS}."
        # Only mirrored mode has the interface loopback0.
        is_mirrored = any(other == "loopback0" for other, _ in addresses)
        is_wsl_2 = "microsoft-standard" in _read_system_file("proc/sys/kernel/osrelease")
        if is_wsl_2 and not is_mirrored and own.network.prefixlen == _WSL_NAT_PREFIX:
            return (
                "Phones cannot reach WSL behind its NAT. Turn on WSL's mirrored networking mode, or forward the "
                f"port and {_SET_ADDRESS}."
            )
    return ""


def _is_behind_container_nat(name: str, own: IpInterface) -> bool:
    if not any((_ROOT / marker).exists() for marker in _CONTAINER_MARKERS):
        return False
    if any(own.ip in network for network in _CONTAINER_NAT_NETWORKS):
        return True
    if own.network.prefixlen > _BRIDGE_PREFIX_MAX or not any(own.ip in each for each in _BRIDGE_NETWORKS):
        return False
    # Real LANs use the same ranges, and a container on the host's network sees the physical adapter. Unlike that,
    # one end of a virtual cable is linked to another interface.
    folder = f"sys/class/net/{name}"
    return _read_system_file(f"{folder}/iflink") != _read_system_file(f"{folder}/ifindex")


def _read_system_file(path: str) -> str:
    try:
        return (_ROOT / path).read_text(errors="replace")
    except OSError:
        return ""


def _classify(name: str, entry: Any, *, is_routed: bool) -> _Link:
    ip = ipaddress.ip_address(entry.address)
    if ip.is_loopback:
        return _Link.LOOPBACK
    if entry.ptp or entry.netmask == "255.255.255.255" or _TUNNEL_NAME.search(name):
        return _Link.TUNNEL
    # A bridge that holds the default route includes the physical adapter, as Hyper-V's external switch does.
    is_virtual = _VIRTUAL_NAME.search(name) or entry.address == _VIRTUALBOX_IP
    if is_virtual and not is_routed and entry.address != _MACOS_HOTSPOT_IP:
        return _Link.VIRTUAL
    return _Link.LINK_LOCAL if ip.is_link_local else _Link.LAN


@dataclass(frozen=True)
class Networks:
    """The addresses through which this computer can reach other computers, each with its interface's name."""

    direct: frozenset[tuple[str, IpInterface]] = frozenset()
    tunnels: frozenset[tuple[str, IpInterface]] = frozenset()

    @property
    def addresses(self) -> frozenset[tuple[str, IpInterface]]:
        """The addresses of both kinds."""
        return self.direct | self.tunnels

    @property
    def has_lan(self) -> bool:
        """Whether any interface other than a tunnel is connected."""
        return bool(self.direct)

    def is_local(self, ip: str) -> bool:
        """Return whether an address is known to be reachable without the internet."""
        target = ipaddress.ip_address(ip)
        is_on_link = any(target in own.network for _, own in self.direct)
        is_own = target.is_loopback or any(target == own.ip for _, own in self.tunnels)
        return is_on_link or is_own or (target.is_private and not self.tunnels)


def list_networks(is_uncached: bool = False) -> Networks | None:
    """Return this computer's networks, or None if the system does not list them right now.

    Without Wi-Fi, Linux and Windows report the interface as down, and macOS removes its addresses. The sources are
    in docs/reference/platforms.md.
    """
    if is_uncached:
        _cached_listing.cache_clear()
    try:
        addresses = _active_addresses()
    except OSError, RuntimeError, psutil.Error:
        return None
    routed = routed_ips([socket.AF_INET, socket.AF_INET6])
    direct = set()
    tunnels = set()
    for name, entry in addresses:
        if (own := _usable_address(entry)) is None:
            continue
        link = _classify(name, entry, is_routed=entry.address in routed)
        if link is _Link.TUNNEL:
            tunnels.add((name, own))
        elif link in (_Link.LAN, _Link.LINK_LOCAL):
            direct.add((name, own))
    return Networks(frozenset(direct), frozenset(tunnels))


def _usable_address(entry: Any) -> IpInterface | None:
    with suppress(ValueError):  # the netmask is not a prefix
        if entry.family == socket.AF_INET and not ipaddress.IPv4Address(entry.address).is_unspecified:
            return ipaddress.IPv4Interface((entry.address, entry.netmask or 32))
    if entry.family == socket.AF_INET6:
        own = ipaddress.IPv6Interface((entry.address.partition("%")[0], 64))  # Windows reports no netmask
        return None if own.ip.is_link_local else own
    return None


def ipv4_networks(bind: str) -> list[tuple[str, str | None]]:
    """Return the local IPv4 addresses that match `bind`, each with its network's broadcast address, if any."""
    found: list[tuple[str, str | None]] = []
    for _, entry in _active_addresses():
        if entry.family == socket.AF_INET and bind in ("0.0.0.0", entry.address):  # noqa: S104  # not a bind
            # psutil reports no broadcast address on Windows, so derive it from the netmask.
            host_bits = int(ipaddress.IPv4Address(entry.netmask)) ^ 0xFFFF_FFFF if entry.netmask else 0
            broadcast = ipaddress.IPv4Address(int(ipaddress.IPv4Address(entry.address)) | host_bits)
            found.append((entry.address, str(broadcast) if host_bits > 1 and not entry.ptp else None))
    return found


def _active_addresses() -> list[tuple[str, Any]]:
    """Return the interface's name and psutil's record for each address on an active interface.

    On Windows, psutil holds the GIL for many milliseconds while it lists the adapters (psutil issue 2695), so
    polling would make the game stutter. `getaddrinfo` releases the GIL, and returns all local addresses for an
    empty name. The listing is repeated only when those addresses or the default routes change.
    """
    if sys.platform == "win32":
        with suppress(OSError):
            local = frozenset(each[4] for each in socket.getaddrinfo("", 0))
            return _cached_listing((local, *routed_ips([socket.AF_INET, socket.AF_INET6])))
    return _list_addresses()


@lru_cache(maxsize=1)
def _cached_listing(key: object) -> list[tuple[str, Any]]:
    return _list_addresses()


def _list_addresses() -> list[tuple[str, Any]]:
    interfaces = psutil.net_if_addrs()
    try:
        up = {name for name, stats in psutil.net_if_stats().items() if stats.isup}
    except OSError as error:
        # On Linux, the failure can be permanent: a sandbox may hide /proc, and one adapter whose driver rejects an
        # ioctl fails the whole call (psutil issue 2693).
        if sys.platform != "linux" and not isinstance(error, FileNotFoundError | PermissionError):
            raise
        up = set(filter(_may_be_up, interfaces))
    return [(name, entry) for name, entries in interfaces.items() if name in up for entry in entries]


def _may_be_up(name: str) -> bool:
    """Return False if sysfs reports that an interface has no link. Loopback and tunnels report "unknown"."""
    device = name.partition(":")[0]  # "eth0:1" labels a second address of eth0
    state = _read_system_file(f"sys/class/net/{device}/operstate").strip()
    return state in ("up", "unknown", "")
