"""Where this member itself is: looks now and then, and tells the cluster when that has changed.

A laptop that goes elsewhere is found by what it sends (`net.peer.paths`). The cluster info is for
those that are away meanwhile, for newcomers, and for the day on which all start again.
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
from failover.node.bootstrap.startup import Opened
from failover.node.requests.client import RequestClient
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import unbroken
from failover.state.log_records import MemberInfo, Moved

LOOK_S = 5.0
MOVED_AGAIN_S = 1.0
"""What could not be announced is announced again after this long, as far as there may be more of them:"""
MOVED_PER_S, MOVED_BURST = 1 / 60, 6.0
"""Each is an entry of everybody's log. Addresses that change all the time are told once a minute."""
ANNOUNCE_S = 5.0
"""An announcement waits this long for a host; then the addresses are looked at again: a new one may help."""
OUTSIDE_STEADY_S = 10.0
"""How the others see this member is told once it has been the same for this long: some routers change it."""


@unbroken
class OwnAddress:
    """See the module's docstring."""

    def __init__(
        self, context: NodeContext, opened: Opened, transport: Transport, requests: RequestClient
    ) -> None:
        self._context = context
        self._opened = opened
        self._transport = transport
        self._requests = requests
        self._clock = clock = context.loop.clock
        self._local = tuple(transport.local_addresses)
        self._outside: Address | None = None
        self._outside_seen: tuple[Address | None, float] = (None, 0.0)
        self._announcements = TokenBucket(MOVED_PER_S, MOVED_BURST, clock())

    def info(self) -> MemberInfo:
        """What to say of this member: the addresses that people gave, its own, and how others see it."""
        local = list(map(str, self._local))
        outside = [str(self._outside)] if self._outside is not None else []
        # A ticket has room for few: one for those at home, one for those elsewhere come first.
        addresses = dict.fromkeys((*self._opened.given, *local[:1], *outside, *local[1:]))
        return replace(self._opened.info, addresses=tuple(addresses)[:ADDRESSES_MAX])

    async def keep_known(self) -> NoReturn:
        """Look, and announce what is new."""
        while True:
            cluster_info = self._context.replica.cluster_info
            if cluster_info is None or self._context.me not in cluster_info.members:
                await self._context.lifecycle.changed.park()
                continue
            info = self.info()
            if cluster_info.members[self._context.me] != info and self._announcements.take(self._clock()):
                with suppress(FailoverError), trio.move_on_after(ANNOUNCE_S):
                    await self._requests.act(Moved(info))
                await trio.sleep(MOVED_AGAIN_S)
            else:
                await trio.sleep(LOOK_S)
            await self._look()

    async def _look(self) -> None:
        now, local = self._clock(), await _own_addresses(self._transport)
        if local != self._local:
            self._local = local
            self._context.loop.with_peers(lambda peers, now: peers.set_addresses(local, now))
        outside = self._context.loop.with_peers(lambda peers, _: peers.outside_address())
        if outside != self._outside_seen[0]:
            self._outside_seen = (outside, now)
        elif now - self._outside_seen[1] >= OUTSIDE_STEADY_S:
            self._outside = outside


async def _own_addresses(transport: Transport) -> tuple[Address, ...]:
    """Of the machine's interfaces; off the loop, since some systems take their time."""
    if isinstance(transport, UdpTransport):
        return await trio.to_thread.run_sync(lambda: tuple(transport.local_addresses))
    return tuple(transport.local_addresses)
