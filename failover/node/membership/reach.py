"""Works out who can reach this member with a ticket, without asking any server."""

from hashlib import blake2s
from ipaddress import ip_network
from typing import Literal

from failover.ids import MemberId
from failover.net.addresses import Address, ip_of
from failover.net.interfaces import Networks
from failover.net.named_transport import NamedTransport
from failover.net.peers import Peers
from failover.net.secrets import KNOWN_KEY
from failover.net.sockets import Transport
from failover.net.tickets import Ticket
from failover.node.bootstrap.startup import StartupState
from failover.node.membership.own_address import OwnAddress
from failover.node.membership.peer_directory import PeerDirectory, contact_of
from failover.node.runtime.context import NodeContext

TicketReach = Literal["forwarded", "peer", "public", "vpn", "lan", "unknown"]
"""The most promising address in a ticket.

- forwarded: a public address that the router has mapped to this member, or that the application has configured
- peer: a connected peer's public IPv4 address, which may be no more than that of its NAT
- public: a DNS name, or a public address of this computer, such as an IPv6 one, which a firewall may block
- vpn, lan: a private address
- unknown: the router has yet to answer, or the addresses are those of loopback or of a named transport
"""


class Reach:
    """Compares this member's addresses with those in its tickets, and with those of its peers."""

    def __init__(
        self,
        context: NodeContext,
        startup: StartupState,
        directory: PeerDirectory,
        own_address: OwnAddress,
        transport: Transport,
    ) -> None:
        self._context = context
        self._startup = startup
        self._directory = directory
        self._own_address = own_address
        self._has_ip_addresses = not isinstance(transport, NamedTransport)

    def of_ticket(self, text: str, networks: Networks | None) -> TicketReach:
        """Classify a ticket that this member has built."""
        contacts = Ticket.parse(text).contacts
        me = self._context.me
        own = [address for each in contacts if each.member == me for address in each.addresses]
        present = [each for each in contacts if each.member != me and self._is_connected(each.member)]
        if not self._has_ip_addresses:
            return "unknown"
        if any(each in self._own_address.forwarded for each in own):
            return "forwarded"
        if any(_is_public(address) and ":" not in address.ip for each in present for address in each.addresses):
            return "peer"
        if self._own_address.is_waiting_for_router or all(ip_of(each).is_loopback for each in own):
            return "unknown"
        local = [each for each in own if each in self._own_address.local]  # a NAT's address admits no stranger
        if any(map(_is_public, local)) or any(each.names for each in contacts):
            return "public"
        tunnels = {address.ip for _, address in networks.tunnels} if networks else set()
        return "vpn" if any(ip_of(each) in tunnels for each in local) else "lan"

    def _is_connected(self, member: MemberId) -> bool:
        return self._directory.is_present(member) or self._context.loop.engine.is_connected(member)

    @property
    def needs_new_ticket(self) -> bool:
        """Whether a missing peer may be in another home, so that no search would find its new address."""
        return self._context.loop.engine.with_peers(self._needs_new_ticket)

    def _needs_new_ticket(self, peers: Peers, now: float) -> bool:
        if peers.has_relay_server:
            return False
        own_homes = set(map(_home_of, self._own_address.info().parsed_addresses()))
        known = (*self._directory.members, *self._directory.former)
        missing = [each for each in known if not peers.is_connected(each)]
        addresses = [address for each in missing for address in peers.candidate_addresses(each)]
        is_elsewhere = any(_is_public(each) and _home_of(each) not in own_homes for each in addresses)
        return is_elsewhere or bool(missing and self._own_address.forwarded)

    def return_ticket(self) -> str:
        """Return a ticket that gives this member's address to its peers, or "" if no other home could reach it.

        A paused cluster cannot open an invite, so this ticket has none, and admits no new member. A peer needs no
        invite, because it connects with its own key.
        """
        if not self._own_address.forwarded and not any(map(_is_public, self._own_address.local)):
            return ""
        entry_key = self._context.loop.engine.with_peers(lambda peers, _: peers.entry_key)
        ticket = Ticket(
            cluster=self._startup.identity.cluster,
            contacts=(contact_of(self._own_address.info()),),
            entry_key=entry_key,
            invite_id=KNOWN_KEY.invite_id,
            invite_secret=blake2s(entry_key, person=b"return").digest(),  # the joiner derives a short code from it
            expires_at=0,
        )
        return ticket.text()


def _is_public(address: Address) -> bool:
    return ip_of(address).is_global


def _home_of(address: Address) -> object:
    """A home has one public IPv4 address, and one IPv6 subnet."""
    ip = ip_of(address)
    return ip if ip.version == 4 else ip_network((ip, 64), strict=False)
