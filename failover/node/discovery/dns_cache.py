"""Resolves and caches the DNS names of members without blocking the main loop.

A member's name is resolved only while that member is disconnected, because a connected member's address is already
known. If a name does not resolve, one warning is logged, and the other names are unaffected.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import NoReturn

import trio

from failover.errors import Unreachable
from failover.ids import MemberId, immutable
from failover.logs import player_logger, remembering
from failover.net.addresses import Address
from failover.net.host_names import NAMES_MAX, HostName, is_usable_ip
from failover.net.tickets import ADDRESSES_PER_CONTACT_MAX, Contact, Ticket
from failover.node.runtime.surroundings import Clock, Resolve
from failover.util.trio_tools import ki_protected

log = remembering(player_logger())

ADDRESSES_PER_NAME_MAX = 4
RESOLVE_WITHIN_S = 5.0
REFRESH_INTERVAL_S = 30.0
"""The interval at which a disconnected member's DNS names are resolved again, in seconds, in case its IP addresses
have changed.
"""
POLL_INTERVAL_S = 1.0
NAMES_KEPT_MAX = 64 * NAMES_MAX


@immutable
class _Entry:
    asked_at: float
    addresses: tuple[Address, ...]
    is_known: bool


@ki_protected
class DnsCache:
    """Caches the IP addresses of DNS names.

    Args:
        resolve: performs one DNS lookup.
        clock: this member's clock.
        allow_loopback: whether to accept loopback addresses in the results.
    """

    def __init__(self, resolve: Resolve, clock: Clock, *, allow_loopback: bool) -> None:
        self._resolve = resolve
        self._clock = clock
        self._allow_loopback = allow_loopback
        self._entries: dict[HostName, _Entry] = {}

    def addresses_of(self, names: Iterable[HostName]) -> tuple[Address, ...]:
        """Return the cached addresses of these names, without performing a lookup."""
        entries = (self._entries.get(name) for name in names)
        return tuple(dict.fromkeys(address for entry in entries if entry for address in entry.addresses))

    async def refresh(self, name: HostName) -> bool:
        """Resolve a name, and return whether its addresses changed. A failed lookup keeps the cached addresses."""
        known = self._entries.pop(name, None)
        ips: tuple[str, ...] = ()
        with trio.move_on_after(RESOLVE_WITHIN_S):
            try:
                ips = tuple(await self._resolve(name.host))
            except OSError, UnicodeError:  # Python raises UnicodeError for a name that it cannot encode
                ips = ()
        fit = [ip for ip in dict.fromkeys(ips) if is_usable_ip(ip, allow_loopback=self._allow_loopback)]
        found = tuple(Address(ip, name.port) for ip in fit[:ADDRESSES_PER_NAME_MAX])
        before = known.addresses if known is not None else ()
        if not found and (known is None or known.is_known):
            log.warning("cannot resolve %s to a usable address; will retry", name)
        self._entries[name] = _Entry(self._clock(), found or before, bool(found))
        if len(self._entries) > NAMES_KEPT_MAX:
            del self._entries[next(iter(self._entries))]
        return bool(found) and set(found) != set(before)

    def is_due(self, name: HostName) -> bool:
        """Return whether the name has no cache entry, or its entry is old enough to be refreshed."""
        entry = self._entries.get(name)
        return entry is None or self._clock() - entry.asked_at >= REFRESH_INTERVAL_S

    async def with_addresses(self, ticket: Ticket) -> Ticket:
        """Return the ticket with its DNS names resolved, omitting any listed member that has no address.

        Raises Unreachable if none of the members listed in the ticket has an address.
        """
        names = list(dict.fromkeys(name for contact in ticket.contacts for name in contact.names))
        async with trio.open_nursery() as nursery:
            for name in names:
                nursery.start_soon(self.refresh, name)
        contacts = tuple(self._with_addresses(contact) for contact in ticket.contacts)
        if not any(contact.addresses for contact in contacts):
            raise Unreachable(
                f"cannot resolve {' or '.join(name.host for name in names)}; check the network, or ask for "
                "a ticket with IP addresses"
            )
        return replace(ticket, contacts=tuple(contact for contact in contacts if contact.addresses))

    def _with_addresses(self, contact: Contact) -> Contact:
        both = dict.fromkeys((*self.addresses_of(contact.names), *contact.addresses))
        return Contact(contact.member, tuple(both)[:ADDRESSES_PER_CONTACT_MAX])

    async def keep_refreshing(
        self,
        missing: Callable[[], Mapping[MemberId, Collection[HostName]]],
        found: Callable[[MemberId], None],
    ) -> NoReturn:
        """Resolve the DNS names of disconnected members periodically, one name at a time.

        Args:
            missing: a callback that returns the DNS names of each disconnected member.
            found: a callback that receives a member's id whenever that member's IP addresses change.
        """
        while True:
            # Sleep first, because most members connect without needing a DNS lookup.
            await trio.sleep(POLL_INTERVAL_S)
            for member, names in missing().items():
                for name in list(names)[:NAMES_MAX]:
                    if self.is_due(name) and await self.refresh(name):
                        found(member)
