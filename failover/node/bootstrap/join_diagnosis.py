"""Explains why no member in a ticket responded, in terms that a player can act on."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from failover.net.addresses import Address, ip_of
from failover.net.lan.lan_sockets import LAN_DENIED, is_lan_denied
from failover.net.named_transport import NamedTransport, name_of
from failover.net.peers import Peers
from failover.net.sockets import Transport, UdpTransport
from failover.net.tickets import Contact

_STALE_TICKET = "the ticket is current (a ticket stops working once a member is removed)"
_USE_A_RELAY = "the player who created the game must use a relay or turn on port mapping (see `failover doctor`)"


def describe_no_response(
    contacts: Sequence[Contact], peers: Peers, transport: Transport, waited_s: float, now: float
) -> str:
    """Return one line with the addresses that did not respond, the likely cause and the remedy."""
    addresses = [address for contact in contacts for address in contact.addresses]
    if isinstance(transport, NamedTransport):
        names = ", ".join(repr(name_of(address)) for address in addresses)
        return (
            f"no response from {names} within {waited_s:g} s; check that the game is still running, that all "
            f"members use the same kind of transport, and that {_STALE_TICKET}"
        )
    relay = peers.relay_server
    if relay is not None and relay.is_registered:
        if all(peers.is_absent_from_relay(contact.member, now) for contact in contacts):
            return (
                f"no player in this ticket is connected to the relay {relay.name}; the game has probably ended, "
                "or those players have left; ask for a new code or ticket"
            )
        return (
            f"the game is running, but did not accept the ticket within {waited_s:g} s; the ticket has probably "
            "expired, been used up or been revoked; ask for a new code or ticket"
        )
    start = f"no response from {', '.join(map(str, addresses))} within {waited_s:g} s"
    is_nearby = any(_is_nearby(address, own) for address in addresses for own in transport.local_addresses)
    was_rejected = isinstance(transport, UdpTransport) and transport.counters["socket: send EHOSTUNREACH"]
    if is_nearby and was_rejected and is_lan_denied("0.0.0.0"):  # noqa: S104  # all interfaces
        return f"{start}, because {LAN_DENIED}"
    if relay is not None:
        return f"{start}, and {relay.problem}"
    checks = f"check that the game is still running, that no firewall blocks UDP, and that {_STALE_TICKET}"
    if any(ip_of(address).is_global for address in addresses):
        return (
            f"{start}; a router (NAT) in front of the game probably drops incoming connections, in which case "
            f"{_USE_A_RELAY}; otherwise, {checks}"
        )
    if all(ip_of(address).is_loopback for address in addresses):
        return f"{start}; this ticket works only on the computer that created it; {checks}"
    private = "this ticket contains only private addresses (behind a NAT), so it works only on the same network"
    if not is_nearby:
        private += ", and this computer seems to be on another one"
    return f"{start}; {private}; to play over the internet, {_USE_A_RELAY}; on the same network, {checks}"


def _is_nearby(address: Address, own: Address) -> bool:
    """Return whether two addresses could be in the same home network. Different homes often use the same range."""
    ip, own_ip = ip_of(address), ip_of(own)
    subnet = ipaddress.ip_network((own_ip, 16 if own_ip.version == 4 else 64), strict=False)
    return not ip.is_loopback and ip in subnet
