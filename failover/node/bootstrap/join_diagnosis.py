"""Explains why no member in a ticket responded, in terms that a player can act on."""

import ipaddress
from collections.abc import Sequence

from failover.errors import Unreachable
from failover.net.addresses import Address, ip_of
from failover.net.lan.lan_sockets import LAN_DENIED, is_lan_denied
from failover.net.named_transport import NamedTransport, name_of
from failover.net.peers import Peers
from failover.net.sockets import Transport, UdpTransport
from failover.net.tickets import Contact

_STALE_TICKET = "the ticket is current (a ticket stops working once a member is removed)"
_USE_A_RELAY = "the player who created the game must use a relay or turn on port mapping (see `failover doctor`)"
OTHER_HOMES = "the host needs port mapping (UPnP), or the game needs a relay or a VPN"
"""A screen that has a switch for port mapping replaces this clause."""
_LAN_ONLY = f"That ticket works only on the host's own network. To play between homes, {OTHER_HOMES}."


def diagnose_no_response(
    contacts: Sequence[Contact], peers: Peers, transport: Transport, waited_s: float, now: float
) -> Unreachable:
    """Return an error with the addresses that did not respond, the likely cause and the remedy."""
    addresses = [address for contact in contacts for address in contact.addresses]
    if isinstance(transport, NamedTransport):
        names = ", ".join(repr(name_of(address)) for address in addresses)
        return Unreachable(
            f"no response from {names} within {waited_s:g} s; check that the game is still running, that all "
            f"members use the same kind of transport, and that {_STALE_TICKET}",
            cause="no_response",
            player_text="The game did not answer. Check that it is still running, and ask for a new ticket.",
        )
    relay = peers.relay_server
    if relay is not None and relay.is_registered:
        if all(peers.is_absent_from_relay(contact.member, now) for contact in contacts):
            return Unreachable(
                f"no player in this ticket is connected to the relay {relay.name}; the game has probably ended, "
                "or those players have left; ask for a new code or ticket",
                cause="game_ended",
                player_text="That game has probably ended. Ask for a new code or ticket.",
            )
        return Unreachable(
            f"the game is running, but did not accept the ticket within {waited_s:g} s; the ticket has probably "
            "expired, been used up or been revoked; ask for a new code or ticket",
            cause="ticket_refused",
            player_text="The game is running, but that invitation is probably no longer valid. Ask for a new one.",
        )
    start = f"no response from {', '.join(map(str, addresses))} within {waited_s:g} s"
    is_nearby = any(_is_nearby(address, own) for address in addresses for own in transport.local_addresses)
    was_rejected = isinstance(transport, UdpTransport) and transport.counters["socket: send EHOSTUNREACH"]
    if is_nearby and was_rejected and is_lan_denied("0.0.0.0"):  # noqa: S104  # all interfaces
        return Unreachable(f"{start}, because {LAN_DENIED}", cause="lan_blocked", player_text=LAN_DENIED)
    if relay is not None:
        return Unreachable(f"{start}, and {relay.problem}", cause="relay_unavailable", player_text=relay.problem)
    return _diagnose_addresses(start, addresses, is_nearby=is_nearby)


def _diagnose_addresses(start: str, addresses: Sequence[Address], *, is_nearby: bool) -> Unreachable:
    checks = f"check that the game is still running, that no firewall blocks UDP, and that {_STALE_TICKET}"
    if any(ip_of(address).is_global for address in addresses):
        return Unreachable(
            f"{start}; a router (NAT) in front of the game probably drops incoming connections, in which case "
            f"{_USE_A_RELAY}; otherwise, {checks}",
            cause="behind_nat",
            player_text="The game did not answer. Check that it is still running, and ask for a new ticket. If "
            f"that fails too, a router or a firewall is blocking you: {OTHER_HOMES}.",
        )
    if all(ip_of(address).is_loopback for address in addresses):
        return Unreachable(
            f"{start}; this ticket works only on the computer that created it; {checks}",
            cause="private_address",
            player_text="That ticket works only on the computer that created it, while the game is running.",
        )
    private = "this ticket contains only private addresses (behind a NAT), so it works only on the same network"
    player_text = _LAN_ONLY
    if is_nearby:
        player_text = (
            "The game did not answer. The host's firewall may be blocking it, or it may be paused or closed. "
            f"Check that, and ask for a new ticket. {_LAN_ONLY}"
        )
        advice = f"{checks}; {private}; to play over the internet, {_USE_A_RELAY}"
    else:
        private += ", and this computer seems to be on another one"
        advice = f"{private}; to play over the internet, {_USE_A_RELAY}; on the same network, {checks}"
    return Unreachable(f"{start}; {advice}", cause="private_address", player_text=player_text)


def _is_nearby(address: Address, own: Address) -> bool:
    """Return whether two addresses could be in the same home network. Different homes often use the same range."""
    ip, own_ip = ip_of(address), ip_of(own)
    subnet = ipaddress.ip_network((own_ip, 16 if own_ip.version == 4 else 64), strict=False)
    return not ip.is_loopback and ip in subnet
