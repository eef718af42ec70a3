"""Uses mDNS to find members on the LAN whose addresses changed while they were disconnected.

The typical case is two laptops that both restart with new addresses. A member publishes and browses mDNS records
only after a peer has been disconnected for `MISSING_S` seconds. The peer has lost the connection too, so it starts
searching as well. While all members are connected, the search costs nothing.

Each mDNS record announces one member's addresses, in the format that `net/lan/announcements.py` defines. An
announced address is not trusted, and is used only to attempt a handshake.
"""

import math
from collections import Counter
from collections.abc import Callable, Sequence
from typing import NoReturn

import trio

from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.lan.announcements import RANDOM_SIZE, AnnouncementListener, announcement, is_lan_address
from failover.net.lan.mdns import Mdns
from failover.net.sockets import Transport, UdpTransport
from failover.node.runtime.context import NodeContext
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import OpenMdns
from failover.util.trio_tools import ki_protected

TXT_KEY = "f"
"""The key under which a member's address announcement is stored in its mDNS TXT record."""
POLL_INTERVAL_S = 1.0
READ_INTERVAL_S = 0.25
"""The interval at which received mDNS records are processed during a search."""
MISSING_S = 4.0
"""The mDNS search starts after a member has been disconnected for this many seconds.

The delay leaves time to try the member's known addresses, and to finish a failover if the member was the host.
Starting mDNS during a failover would be risky. It stalls the main loop for about 10 ms on a busy computer, and the
host's lease can be as short as 50 ms.
"""
LINGER_S = 30.0
"""The mDNS search continues for this many seconds after this member has connected to all its peers, because the
peers may still be searching for each other.
"""
RETRY_INTERVAL_S = 2.0
"""The minimum interval between attempts to reach a member at the addresses that it announced over mDNS, in
seconds. The limit applies no matter how many announcements arrive.
"""
REFRESH_INTERVAL_S = 10.0
"""The interval at which this member checks whether its mDNS record must be published again, in seconds. The record
changes when the member's addresses or the cluster's secrets change.
"""


@ki_protected
class LanSearch:
    """Searches the LAN for disconnected members, and announces this member's addresses during the search.

    Args:
        context: the objects that this member's components share.
        transport: this member's transport, which provides the addresses to announce.
        open_mdns: a function that starts mDNS.
        members: a callback that returns the members to search for.
        on_found: a callback that receives a member's id when new addresses are found for that member.
    """

    def __init__(
        self,
        context: NodeContext,
        transport: OpenedTransport,
        open_mdns: OpenMdns,
        members: Callable[[], Sequence[MemberId]],
        on_found: Callable[[MemberId], None],
    ) -> None:
        self._me = me = context.me
        self._entropy = context.surroundings.entropy
        self._clock = context.loop.clock
        self._engine = context.loop.engine
        self._members, self._on_found = members, on_found
        self._transport = transport.real
        self._open_mdns = open_mdns
        self._is_loopback = is_loopback = transport.is_on_loopback
        self._announcements = AnnouncementListener(me, self._entry_keys, members, allow_loopback=is_loopback)
        self._tried: dict[MemberId, float] = {}
        self._due: set[MemberId] = set()

    def _entry_keys(self) -> tuple[bytes, ...]:
        return tuple(each.entry_key for each in self._engine.with_peers(lambda peers, _: peers.secrets))

    def addresses_of(self, member: MemberId) -> tuple[Address, ...]:
        return self._announcements.addresses_of(member)

    async def run(self) -> NoReturn:
        """Run until cancelled, starting an mDNS search whenever a member stays disconnected."""
        while True:
            await self._until_missing()
            mdns = self._open_mdns(lan_bind_address(self._transport), self._entropy)
            try:
                await self._search(mdns)
            finally:
                await mdns.aclose()
                self._announcements.counters.update(mdns.counters)

    async def _until_missing(self) -> None:
        since = self._clock()
        while self._clock() - since < MISSING_S:
            await trio.sleep(POLL_INTERVAL_S)
            if not self._is_any_member_missing():
                since = self._clock()

    def _is_any_member_missing(self) -> bool:
        return not all(self._engine.is_connected(member) for member in self._members())

    async def _search(self, mdns: Mdns) -> None:
        published: tuple[object, ...] = ()
        refreshed_at = -math.inf
        all_connected_since = self._clock()
        while self._clock() - all_connected_since < LINGER_S:
            now = self._clock()
            if now - refreshed_at >= REFRESH_INTERVAL_S:
                refreshed_at = now
                published = self._publish(mdns, published)
            for txt_record in mdns.take():
                self._on_announcement(txt_record.get(TXT_KEY, b""), now)
            self._try_new_addresses(now)
            if self._is_any_member_missing():
                all_connected_since = now
            await trio.sleep(READ_INTERVAL_S)

    def _publish(self, mdns: Mdns, published: tuple[object, ...]) -> tuple[object, ...]:
        lan_addresses = [
            each
            for each in self._transport.local_addresses
            if is_lan_address(each, allow_loopback=self._is_loopback)
        ]
        entry_key = self._entry_keys()[0]
        if lan_addresses and published != (entry_key, lan_addresses):
            random = self._entropy(RANDOM_SIZE)
            mdns.post({TXT_KEY: announcement(entry_key, self._me, lan_addresses, random)})
        return entry_key, lan_addresses

    def _on_announcement(self, data: bytes, now: float) -> None:
        self._announcements.forget_former_members()
        member = self._announcements.on_announcement(data, now)
        if member is not None and not self._engine.is_connected(member):
            self._due.add(member)

    def _try_new_addresses(self, now: float) -> None:
        """Call `on_found` for each member with new addresses, at most once per `RETRY_INTERVAL_S` per member."""
        ready = {member for member in self._due if now - self._tried.get(member, -math.inf) >= RETRY_INTERVAL_S}
        self._due -= ready
        for member in sorted(ready):
            self._tried[member] = now
            self._on_found(member)

    @property
    def dropped(self) -> Counter[str]:
        """The counts of rejected mDNS announcements, by reason."""
        return self._announcements.counters


def lan_bind_address(transport: Transport) -> str:
    """Return the IPv4 address to bind for LAN discovery.

    The result is the address that the transport is bound to, or "0.0.0.0" if that address has no IPv4 equivalent.
    """
    bound = transport.address.ip if isinstance(transport, UdpTransport) else ""
    if bound in ("::1", "127.0.0.1"):
        return "127.0.0.1"
    return "0.0.0.0" if not bound or ":" in bound else bound  # noqa: S104  # all interfaces
