"""Chooses the IPv4 address for a game's own sockets, although the members may be connected over IPv6."""

from collections.abc import Iterable, Sequence
from ipaddress import IPv4Address, IPv6Address

from failover.hosting.loopback import LOOPBACK
from failover.net.addresses import Address, ip_of
from failover.net.interfaces import Networks


def ipv4_addresses(addresses: Iterable[Address]) -> list[IPv4Address]:
    """Return a computer's IPv4 addresses in the same order. Loopback counts only if there is no other."""
    ips = [ip for ip in dict.fromkeys(map(ip_of, addresses)) if isinstance(ip, IPv4Address)]
    ips = [ip for ip in ips if not (ip.is_unspecified or ip.is_multicast or ip.is_reserved)]
    return [ip for ip in ips if not ip.is_loopback] or ips


def is_on_link(ip: IPv4Address | IPv6Address, networks: Networks) -> bool:
    """Return whether an address belongs to one of this computer's networks."""
    return any(ip in own.network for _, own in networks.addresses)


def choose_address(
    path: Address, published: Sequence[Address], own: Sequence[Address], networks: Networks
) -> str | None:
    """Return the IPv4 address that most likely leads to the computer at the end of `path`, or None.

    Args:
        published: That computer's addresses.
        own: This computer's addresses. Two computers can have the same one, for example on Docker's bridge.
    """
    used = ip_of(path)
    if used.version == 4:
        return str(used)
    own_ips = {*map(ip_of, own), *(each.ip for _, each in networks.addresses)}
    if used.is_loopback or used in own_ips:
        return LOOPBACK
    candidates = [ip for ip in ipv4_addresses(published) if not ip.is_loopback and ip not in own_ips]
    on_link = [ip for ip in candidates if is_on_link(ip, networks)]
    if used.is_global and not is_on_link(used, networks):
        # Two homes often use the same private range, so an address that looks local would be another device.
        candidates = [ip for ip in candidates if ip not in on_link]
        candidates.sort(key=lambda ip: not ip.is_global)
    else:
        interfaces = {name for name, each in networks.addresses if used in each.network}
        same_link = [each.network for name, each in networks.addresses if name in interfaces]
        candidates.sort(key=lambda ip: (not any(ip in each for each in same_link), ip not in on_link))
    return str(candidates[0]) if candidates else None
