"""What `failover.hosting` needs of a member beyond the public API. Use it only in the member's trio loop."""

from __future__ import annotations

import math
from typing import Protocol

from failover.ids import MemberId
from failover.net.addresses import Address, AnyAddress
from failover.net.interfaces import Networks
from failover.node.components import Components
from failover.raft.core import Core


class _Member(Protocol):
    _parts: Components


class MemberInternals:
    """Reads a member's addresses and paths, and influences the choice of host."""

    def __init__(self, member: _Member) -> None:
        self._parts = member._parts

    @property
    def host(self) -> MemberId | None:
        """See `Status.host`."""
        return self._parts.engine.view.host

    def path_to(self, member: MemberId) -> AnyAddress | None:
        """Return the path that is in use, if there is one."""
        return self._parts.engine.with_peers(lambda peers, _: peers.path_to(member))

    def last_contact(self, member: MemberId) -> float:
        """Return when the latest datagram from a member arrived."""
        time = self._parts.engine.last_heard(member)
        return -math.inf if time is None else time

    def addresses_of(self, member: MemberId) -> tuple[Address, ...]:
        """Return the address that is in use, if any, followed by those that the member has published."""
        if member == self._parts.context.me:
            return self._parts.own_address.info().parsed_addresses()
        return self._parts.directory.info(member).parsed_addresses()

    async def list_networks(self) -> Networks | None:
        """Return this computer's networks, or None if the system does not list them right now."""
        return await self._parts.own_address.list_networks(is_uncached=False)

    def next_hosts(self) -> tuple[MemberId, ...]:
        """See `Status.next_hosts`."""
        return self._parts.engine.with_core(Core.status).next_hosts

    def avoid_hosting(self, seconds: float) -> None:
        """Make this member the last choice as the next host."""
        self._parts.loop.command(lambda core, now: core.deprioritize(now + seconds))

    def resign(self) -> None:
        """End this member's period as host, and cause an election."""
        self._parts.loop.command(Core.resign)
