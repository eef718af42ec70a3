"""Tracks the address of the host, and decides when the game's client must connect again.

The game's own sockets get an IPv4 address, although the members may be connected over IPv6.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Any, NoReturn

import trio

import failover
from failover import Address, HostChanged, Member
from failover.hosting.loopback import LOOPBACK
from failover.logs import player_logger
from failover.net.addresses import ip_of
from failover.net.interfaces import Networks
from failover.node.member_internals import MemberInternals

log = player_logger()

OUTAGE_S = 2.0
"""After this long without a datagram from the host, the game's own connection may have timed out."""
DIRECT_PATH_WAIT_S = 3.0
"""A connection often starts out relayed, so that is reported only if it lasts."""
NETWORKS_POLL_S = 2.0


@dataclass(frozen=True)
class HostUnavailable:
    """There is a host, but this player cannot use its server. `Hosting.prompt` shows this while it lasts."""

    name: str
    """The name of the player whose computer is the host."""
    reason: str
    """A few sentences for the player, which are also `str(event)`."""

    def __str__(self) -> str:
        return self.reason


@dataclass(frozen=True, eq=False)
class Destination:
    """Where the client must connect. Each new instance causes a `HostChanged` event, even with equal fields."""

    event: HostChanged
    address: str


class Locator:
    """Belongs to one member, and runs in its trio loop. Any thread may read the public attributes."""

    def __init__(self, member: Member[Any], clock: Callable[[], float], bind: str) -> None:
        self._member = member
        self._internals = MemberInternals(member)
        self._clock = clock
        self._own_address = LOOPBACK if ":" in bind or bind in ("", "0.0.0.0") else bind  # noqa: S104
        self.host: HostChanged | None = None
        """The latest host, which may have failed since."""
        self.destination: Destination | None = None
        """None during an outage, and while the host has no usable address."""
        self.problem: HostUnavailable | None = None
        self.addresses: dict[bytes, tuple[str, ...]] = {}
        """Each member's IPv4 addresses."""
        self._networks = Networks()
        self._is_quorum_lost = False
        self._last_contact = -math.inf
        self._address_lost_at = -math.inf
        self._unusable_since = math.inf
        self._explained: set[str] = set()

    def on_event(self, event: failover.Event) -> None:
        if isinstance(event, HostChanged):
            self.host = event
            self._reset()
        elif isinstance(event, failover.Stopped):
            self.host = None
        elif isinstance(event, failover.QuorumLost | failover.QuorumRegained):
            self._is_quorum_lost = isinstance(event, failover.QuorumLost)
        if isinstance(event, HostChanged | failover.MemberJoined | failover.MemberConnected):
            self._list_addresses()

    def update(self) -> None:
        """Recompute `destination` and `problem`."""
        host = self.host
        if host is None or self._is_quorum_lost:
            self._reset()
        elif host.host == self._member.id:
            self._set_destination(host, self._own_address)
        else:
            self._locate(host)

    async def watch_networks(self) -> NoReturn:
        """Follow this computer's networks, and the other computers' published addresses."""
        while True:
            networks = await self._internals.list_networks() or self._networks
            lost = self._networks.direct - networks.direct
            if any(each.version == 4 for _, each in lost) and not self._member.is_host:
                self._reset()  # the client's socket may be bound to the lost address
                self._address_lost_at = self._clock()
            self._networks = networks
            self._list_addresses()
            await trio.sleep(NETWORKS_POLL_S)

    def _locate(self, host: HostChanged) -> None:
        now = self._clock()
        previous_contact = self._last_contact
        self._last_contact = self._internals.last_contact(host.host)
        if now - previous_contact >= OUTAGE_S:  # this also holds after this computer was asleep or frozen
            self._reset()
        path = self._internals.path_to(host.host)
        if path is None or now - self._last_contact >= OUTAGE_S or self._internals.host != host.host:
            return
        if self._last_contact <= self._address_lost_at:  # the host may have been reachable only from that address
            return
        if not isinstance(path, Address):
            self._on_unusable(host, "can be reached only through a relay, which the game's own sockets cannot use")
            return
        published = self._internals.addresses_of(host.host)
        address = choose_address(path, published, self._internals.addresses_of(self._member.id), self._networks)
        if address is None:
            self._on_unusable(host, "has no IPv4 address that this computer can reach")
            return
        self._set_destination(host, address)
        if ip_of(path).is_global and self._networks.addresses and not is_on_link(ip_of(path), self._networks):
            self._explain_forwarding(host, address)

    def _set_destination(self, host: HostChanged, address: str) -> None:
        self.problem = None
        self._unusable_since = math.inf
        if self.destination is None or self.destination.address != address:
            self.destination = Destination(host, address)

    def _on_unusable(self, host: HostChanged, problem: str) -> None:
        now = self._clock()
        self._unusable_since = min(self._unusable_since, now)
        if now - self._unusable_since >= DIRECT_PATH_WAIT_S:
            reason = f"The host, {host.name}, {problem}. Connect both computers to the same network or VPN."
            self.destination = None
            self.problem = HostUnavailable(host.name, reason)

    def _explain_forwarding(self, host: HostChanged, address: str) -> None:
        """Hole punching opens only the library's port, and the library cannot test the game's."""
        if address not in self._explained:
            self._explained.add(address)
            log.warning(
                "the host, %s, is on another network; if the game cannot connect to %s, forward its port on that "
                "player's router, or use a VPN",
                host.name,
                address,
            )

    def _reset(self) -> None:
        self.destination = None
        self.problem = None
        self._unusable_since = math.inf

    def _list_addresses(self) -> None:
        self.addresses = {
            each.id: tuple(map(str, ipv4_addresses(self._internals.addresses_of(each.id))))
            for each in self._member.members
        }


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
