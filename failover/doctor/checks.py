"""Takes the network measurements, which `report` and `verdict` interpret."""

import os
import socket
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import trio

from failover.errors import BadAddress, PortInUse, Unreachable
from failover.net.addresses import Address, ip_of
from failover.net.interfaces import lan_ips, lan_problem
from failover.net.lan.lan_sockets import LanSockets, UdpLanSockets, is_lan_denied
from failover.net.port_mapping.gateway import find_gateway
from failover.net.port_mapping.mapper import RouterSession
from failover.net.port_mapping.protocol import Mapping, MappingFailed
from failover.net.relay.names import RelayName
from failover.net.sockets import UdpTransport
from failover.node.discovery.relay_lookup import RelayProbe, probe, resolve
from failover.node.runtime.surroundings import Surroundings
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

ALL_IPV4 = "0.0.0.0"  # noqa: S104  # the checks must use the same interfaces as a game
ECHO_TIMEOUT_S = 1.0
LEASE_S = 120
"""The lease of the test mapping, in case it cannot be removed. Many routers grant no shorter one."""
NAT_SOCKETS = 3
GUEST_PORTS = range(8350, 8370)
"""A copy of the gateway's range, so that the packed sidecar need not include the rooms package."""


class Sighting(NamedTuple):
    """The public IPv4 address at which one relay saw one local socket."""

    local_port: int
    relay: Address
    public: Address


@dataclass
class Findings:
    """The results of all checks. A problem is one line that gives the cause, or "" if there is none."""

    port: int = 0
    local_ips: tuple[str, ...] = ()
    """This computer's addresses other than loopback, best first."""
    socket_problem: str = ""
    """If there is one, the other checks were skipped."""
    is_port_taken: bool = False
    lan_problem: str = ""
    is_lan_denied: bool = False
    """Whether macOS denies this program the Local Network permission."""
    relays: dict[RelayName, RelayProbe] = field(default_factory=dict)
    sightings: list[Sighting] = field(default_factory=list)
    mapping: Mapping | MappingFailed | None = None
    """None if the router was not asked."""
    is_mapping_removed: bool = True
    guest_addresses: tuple[Address, ...] = ()
    """Where a game that started now would serve phones, best first."""
    guest_problem: str = ""
    guest_address_problem: str = ""
    """Why phones cannot reach the first of `guest_addresses`, and the fix."""


@ki_protected
async def examine(relays: Sequence[RelayName], port: int, *, may_map: bool = True) -> Findings:
    """Check the socket on `port`, which may be 0 for any port, and then run the other checks concurrently."""
    findings = Findings(port)
    try:
        transport = UdpTransport(port=port)
    except (PortInUse, BadAddress, OSError) as error:
        findings.socket_problem, findings.is_port_taken = str(error), isinstance(error, PortInUse)
        return findings
    with closing(transport):
        await _check_socket(transport, findings)
        if not findings.socket_problem:
            _check_guest_port(findings)
            async with open_unwrapping_nursery() as nursery:
                nursery.start_soon(_check_lan, findings)
                nursery.start_soon(_check_relays, relays, findings)
                if may_map:
                    nursery.start_soon(_check_mapping, findings)
    if is_lan_denied(ALL_IPV4):
        findings.is_lan_denied, findings.lan_problem = True, "macOS denies the Local Network permission"
    return findings


async def _check_socket(transport: UdpTransport, findings: Findings) -> None:
    findings.port = transport.address.port
    findings.local_ips = tuple(each.ip for each in transport.local_addresses if not ip_of(each).is_loopback)
    if not findings.local_ips:
        findings.socket_problem = "this computer is not connected to a network"
        return
    token = os.urandom(16)
    transport.send(token, Address(findings.local_ips[0], findings.port))
    if not await _arrives(token, transport):
        findings.socket_problem = f"a datagram to this computer's own address {findings.local_ips[0]} was blocked"


def _check_guest_port(findings: Findings) -> None:
    """Find the TCP port that a game with guests would listen on."""
    for port in GUEST_PORTS:
        try:
            socket.create_server((ALL_IPV4, port)).close()
        except OSError as error:
            cause = os.strerror(error.errno or 0)
        else:
            findings.guest_addresses = tuple(Address(ip, port) for ip in lan_ips())
            findings.guest_address_problem = lan_problem(findings.guest_addresses[0].ip)
            return
    findings.guest_problem = f"cannot open any TCP port from {GUEST_PORTS[0]} to {GUEST_PORTS[-1]}: {cause}"


@ki_protected
async def _check_lan(findings: Findings) -> None:
    """Send a datagram in the same way as a short code query, and receive it as the inviting member would."""
    try:
        with closing(UdpLanSockets(ALL_IPV4, hears_calls=True)) as sockets:
            token = os.urandom(16)
            sockets.call(token)
            if not await _arrives(token, sockets):
                findings.lan_problem = "multicast and broadcast are blocked or unavailable on this computer"
    except (PortInUse, Unreachable) as error:
        findings.lan_problem = str(error)


async def _arrives(token: bytes, sockets: UdpTransport | LanSockets) -> bool:
    """Return whether the datagram `token` arrives in time, on an interface other than loopback."""
    with trio.move_on_after(ECHO_TIMEOUT_S):
        while True:
            await sockets.wait_readable()
            datagram = sockets.receive_nowait()
            if datagram is not None and datagram[0] == token and not ip_of(datagram[1]).is_loopback:
                return True
    return False


@ki_protected
async def _check_relays(relays: Sequence[RelayName], findings: Findings) -> None:
    """Probe all relays concurrently, and then observe the NAT through those that work."""
    surroundings = Surroundings()
    probes: dict[RelayName, RelayProbe] = {}
    observers: dict[Address, RelayName] = {}

    @ki_protected
    async def check(name: RelayName) -> None:
        with closing(UdpTransport()) as transport:
            probes[name] = await probe(transport, name, surroundings)
        # Identify a relay by its IPv4 address, because two names for one relay would make any NAT look like a
        # cone. A relay on a private network is on the wrong side of the NAT.
        for address in await resolve(name, surroundings) if not probes[name].problem else ():
            if ip_of(address).version == 4 and ip_of(address).is_global:
                observers[address] = replace(name, host=address)
                break

    async with open_unwrapping_nursery() as nursery:
        for name in relays:
            nursery.start_soon(check, name)
    findings.relays = {name: probes[name] for name in relays}
    ordered = sorted(observers)
    chosen = {address: observers[address] for address in ordered[:1] + ordered[-1:]}  # different IPs, if possible
    async with open_unwrapping_nursery() as nursery:
        for _ in range(NAT_SOCKETS if chosen else 0):
            nursery.start_soon(_observe_nat, chosen, surroundings, findings)


@ki_protected
async def _observe_nat(relays: dict[Address, RelayName], surroundings: Surroundings, findings: Findings) -> None:
    """Record how each relay sees one new socket. The mapped port is not used, because a mapping bypasses NAT."""
    with closing(UdpTransport(ALL_IPV4)) as transport:
        for address, name in relays.items():
            if (public := (await probe(transport, name, surroundings)).public_address) is not None:
                findings.sightings.append(Sighting(transport.address.port, address, public))


@ki_protected
async def _check_mapping(findings: Findings) -> None:
    try:
        session = RouterSession(await find_gateway(), findings.port, os.urandom)
        try:
            findings.mapping = await session.map(LEASE_S)
        finally:
            findings.is_mapping_removed = await session.unmap()
    except MappingFailed as error:
        findings.mapping = error
