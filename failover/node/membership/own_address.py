"""Monitors this member's own addresses, and publishes any change in the replicated list of members.

Connected peers do not need the published addresses. They learn a new address from the datagrams that arrive from
it (`net.peer.paths`). The published addresses are needed by joiners, by members that were offline when the address
changed, and by all members after the whole cluster restarts.

With `Settings.port_mapping`, the addresses include the public address that the router forwards to this member.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_interface
from typing import TYPE_CHECKING, NoReturn

import trio

from failover.errors import FailoverError
from failover.logs import player_logger
from failover.net.addresses import ADDRESSES_MAX, Address, ip_of
from failover.net.interfaces import Networks, list_networks
from failover.net.named_transport import NamedTransport
from failover.net.rate_limit import TokenBucket
from failover.net.sockets import Transport, UdpTransport
from failover.node.bootstrap.startup import StartupState
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.state.log_records import MemberInfo, UpdateAddresses
from failover.util.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.net.port_mapping.mapper import PortMapper
    from failover.net.port_mapping.protocol import MappingFailed

log = player_logger()

POLL_INTERVAL_S = 5.0
RETRY_DELAY_S = 1.0
"""How long to wait after an attempt to publish this member's addresses before checking them again, in seconds."""
UPDATES_PER_S, UPDATES_BURST = 1 / 60, 6.0
"""The rate limit for address updates: a burst of six, then one per minute. Updates are limited because each one
adds an entry to the replicated log.
"""
ANNOUNCE_S = 5.0
"""How long this member waits for the host to accept an update of its addresses, in seconds.

After a timeout, the member reads its own addresses again. They might have changed in the meantime, and a new
address might restore contact with the host.
"""
PUBLIC_ADDRESS_STABLE_S = 10.0
"""This member's public address, as its peers observe it, is published only after it has been stable for this many
seconds, because some NATs change the address frequently.
"""
PORT_MAPPING_WAIT_S = 4.0
"""How long a new ticket waits for the first attempt to map the port, in seconds."""


@ki_protected
class OwnAddress:
    """Tracks this member's local and public addresses, and keeps the replicated member list up to date."""

    def __init__(
        self, context: NodeContext, startup: StartupState, transport: Transport, requests: RequestClient
    ) -> None:
        self._context = context
        self._startup = startup
        self._transport = transport
        self._requests = requests
        self._clock = clock = context.loop.clock
        self._local = tuple(transport.local_addresses)
        self._public_address: Address | None = None
        self._observed_public_address: tuple[Address | None, float] = (None, 0.0)
        self._announcements = TokenBucket(UPDATES_PER_S, UPDATES_BURST, clock())
        self._mapping_changed = trio.Event()
        self._mapper = _create_mapper(context, transport, self._on_mapping_change)

    @property
    def local(self) -> tuple[Address, ...]:
        """The addresses of this computer's network interfaces, as of the latest `refresh`."""
        return self._local

    def info(self) -> MemberInfo:
        """Return this member's info with its mapped, configured, local and public addresses."""
        mapped, local = list(map(str, self._mapped)), list(map(str, self._local))
        outside = [str(self._public_address)] if self._public_address is not None else []
        # A ticket has room for only the first few addresses. Put the public address before all but one of the LAN
        # addresses, so that both kinds fit. `PeerAddresses.open_to_all` relies on this order too.
        addresses = dict.fromkeys((*mapped, *self._startup.given, *local[:1], *outside, *local[1:]))
        return replace(self._startup.info, addresses=tuple(addresses)[:ADDRESSES_MAX])

    @property
    def _mapped(self) -> tuple[Address, ...]:
        """The public address that the router forwards to this member, if there is one."""
        return (self._mapper.address,) if self._mapper and self._mapper.address else ()

    @property
    def forwarded(self) -> list[Address]:
        """The public addresses that the router has mapped, or that the application has configured."""
        given = replace(self._startup.info, addresses=self._startup.given).parsed_addresses()
        return [each for each in (*self._mapped, *given) if ip_of(each).is_global]

    @property
    def maps_port(self) -> bool:
        """Whether this member asks the router to forward its port."""
        return self._mapper is not None

    @property
    def is_waiting_for_router(self) -> bool:
        """Whether the first attempt to map the port is still running."""
        return self._mapper is not None and not self._mapper.first_attempt_done.is_set()

    @property
    def mapping_failure(self) -> MappingFailed | None:
        return self._mapper.failure if self._mapper is not None else None

    async def wait_for_port_mapping(self) -> None:
        """Wait briefly for the first attempt to map the port, so that the first ticket has the mapped address."""
        if self._mapper is not None:
            with trio.move_on_after(PORT_MAPPING_WAIT_S):
                await self._mapper.first_attempt_done.wait()

    async def keep_published(self) -> None:
        """Keep this member's addresses published and its port mapped, until cancelled."""
        async with trio.open_nursery() as nursery:
            if self._mapper is not None:
                nursery.start_soon(self._run_mapper, self._mapper)
            await self._publish_changes()

    async def _run_mapper(self, mapper: PortMapper) -> NoReturn:
        """Run the mapper as a task that is protected from KeyboardInterrupt, like all methods of this class."""
        await mapper.run()

    async def _publish_changes(self) -> NoReturn:
        """Poll this member's addresses, and publish them whenever they differ from the replicated member list."""
        while True:
            cluster_info = self._context.replica.cluster_info
            if cluster_info is None or self._context.me not in cluster_info.members:
                await self._context.lifecycle.changed.wait()
                continue
            info, self._mapping_changed = self.info(), trio.Event()
            published = cluster_info.members[self._context.me]
            if all(ip_of(each).is_loopback for each in self._local):
                info = _with_last_addresses(info, published)
            if published != info and self._announcements.take(self._clock()):
                with suppress(FailoverError), trio.move_on_after(ANNOUNCE_S):
                    await self._requests.act(UpdateAddresses(info))
                await trio.sleep(RETRY_DELAY_S)
            else:
                with trio.move_on_after(POLL_INTERVAL_S):
                    await self._mapping_changed.wait()
            await self.refresh()

    async def refresh(self) -> None:
        """Read this member's local and public addresses again."""
        now, local = self._clock(), await _own_addresses(self._transport)
        if local != self._local:
            self._local = local
            self._advertise()
            if self._mapper is not None:
                self._mapper.on_network_change()
        outside = self._context.loop.with_peers(lambda peers, _: peers.public_address())
        if outside != self._observed_public_address[0]:
            self._observed_public_address = (outside, now)
        elif outside != self._public_address and now - self._observed_public_address[1] >= PUBLIC_ADDRESS_STABLE_S:
            self._public_address = outside
            self._context.lifecycle.notify_status()

    async def list_networks(self, is_uncached: bool) -> Networks | None:
        """Return the networks on which this member's connections depend, or None if they are unknown."""
        transport = self._transport
        if isinstance(transport, UdpTransport) and not ip_of(transport.address).is_loopback:
            return await trio.to_thread.run_sync(list_networks, is_uncached, abandon_on_cancel=True)
        ips = [ip_of(each) for each in transport.local_addresses]
        if not isinstance(transport, UdpTransport):
            ips = [each for each in ips if not each.is_loopback]
        addresses = frozenset(("", ip_interface(each.packed)) for each in ips)
        if isinstance(transport, NamedTransport):  # its addresses look private, but may lead anywhere
            return Networks(tunnels=addresses)
        return Networks(direct=addresses)

    def _on_mapping_change(self) -> None:
        self._advertise()
        self._mapping_changed.set()

    def _advertise(self) -> None:
        addresses = (*self._mapped, *self._local)
        self._context.loop.with_peers(lambda peers, now: peers.set_addresses(addresses, now))
        self._context.lifecycle.notify_status()


def _with_last_addresses(info: MemberInfo, published: MemberInfo) -> MemberInfo:
    """Keep the published addresses of a computer that is offline, because it will probably get them back."""
    last = [str(each) for each in published.parsed_addresses() if not ip_of(each).is_loopback]
    return replace(info, addresses=tuple(dict.fromkeys((*info.addresses, *last)))[:ADDRESSES_MAX])


def _create_mapper(context: NodeContext, transport: Transport, on_change: Callable[[], None]) -> PortMapper | None:
    """Return a port mapper if the settings ask for one and the transport has a port to map."""
    if not context.settings.port_mapping:
        return None
    if not isinstance(transport, UdpTransport):
        log.warning("the port_mapping setting has no effect, because this member uses a custom transport")
        return None
    from failover.net.port_mapping.mapper import PortMapper  # noqa: PLC0415  # deferred for a faster startup

    return PortMapper(transport.address, on_change, context.loop.clock, context.surroundings.entropy)


async def _own_addresses(transport: Transport) -> tuple[Address, ...]:
    """Return the addresses of the local network interfaces.

    The query runs in a worker thread, because it is slow on some systems.
    """
    if isinstance(transport, UdpTransport):
        return await trio.to_thread.run_sync(lambda: tuple(transport.local_addresses))
    return tuple(transport.local_addresses)
