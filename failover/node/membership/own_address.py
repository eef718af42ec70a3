"""Monitors this member's own addresses, and publishes any change in the replicated list of members.

Connected peers do not need the published addresses. They learn a new address from the datagrams that arrive from
it (`net.peer.paths`). The published addresses are needed by joiners, by members that were offline when the address
changed, and by all members after the whole cluster restarts.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import NoReturn

import trio

from failover.errors import FailoverError
from failover.net.addresses import ADDRESSES_MAX, Address
from failover.net.rate_limit import TokenBucket
from failover.net.sockets import Transport, UdpTransport
from failover.node.bootstrap.startup import StartupState
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import ki_protected
from failover.state.log_records import MemberInfo, UpdateAddresses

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

    @property
    def local(self) -> tuple[Address, ...]:
        """The addresses of this computer's network interfaces, as of the latest `refresh`."""
        return self._local

    def info(self) -> MemberInfo:
        """Return this member's info with its configured, local and public addresses."""
        local = list(map(str, self._local))
        outside = [str(self._public_address)] if self._public_address is not None else []
        # A ticket has room for only the first few addresses. Put the public address before all but one of the LAN
        # addresses, so that both kinds fit.
        addresses = dict.fromkeys((*self._startup.given, *local[:1], *outside, *local[1:]))
        return replace(self._startup.info, addresses=tuple(addresses)[:ADDRESSES_MAX])

    async def keep_published(self) -> NoReturn:
        """Poll this member's addresses, and publish them whenever they differ from the replicated member list."""
        while True:
            cluster_info = self._context.replica.cluster_info
            if cluster_info is None or self._context.me not in cluster_info.members:
                await self._context.lifecycle.changed.park()
                continue
            info = self.info()
            if cluster_info.members[self._context.me] != info and self._announcements.take(self._clock()):
                with suppress(FailoverError), trio.move_on_after(ANNOUNCE_S):
                    await self._requests.act(UpdateAddresses(info))
                await trio.sleep(RETRY_DELAY_S)
            else:
                await trio.sleep(POLL_INTERVAL_S)
            await self.refresh()

    async def refresh(self) -> None:
        """Read this member's local and public addresses again."""
        now, local = self._clock(), await _own_addresses(self._transport)
        if local != self._local:
            self._local = local
            self._context.loop.with_peers(lambda peers, now: peers.set_addresses(local, now))
        outside = self._context.loop.with_peers(lambda peers, _: peers.public_address())
        if outside != self._observed_public_address[0]:
            self._observed_public_address = (outside, now)
        elif now - self._observed_public_address[1] >= PUBLIC_ADDRESS_STABLE_S:
            self._public_address = outside


async def _own_addresses(transport: Transport) -> tuple[Address, ...]:
    """Return the addresses of the local network interfaces.

    The query runs in a worker thread, because it is slow on some systems.
    """
    if isinstance(transport, UdpTransport):
        return await trio.to_thread.run_sync(lambda: tuple(transport.local_addresses))
    return tuple(transport.local_addresses)
