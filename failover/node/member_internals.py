"""What rooms and `failover.hosting` need beyond the public API. Use it only in the member's trio loop."""

from __future__ import annotations

import math
from typing import Any, Protocol

from failover.ids import MemberId
from failover.net.addresses import Address, AnyAddress
from failover.net.interfaces import Networks
from failover.node.components import Components
from failover.node.hosting.host import Host
from failover.raft.core import Core
from failover.raft.status import CoreStatus, FollowerStatus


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

    @property
    def is_disk_stalled(self) -> bool:
        """See `StallWatch.is_disk_stalled`."""
        return self._parts.stalls.is_disk_stalled

    def log_status(self) -> CoreStatus:
        """Return this member's log indexes."""
        return self._parts.engine.with_core(Core.status)

    def host_silent_s(self) -> float:
        """Return the time since the latest message from a leader."""
        return self._parts.engine.with_core(lambda core, now: now - core.leader_contact(now)[0])

    @property
    def snapshots_received(self) -> int:
        """How many snapshots this member has received since it was opened."""
        return self._parts.snapshots.received_count

    def avoid_hosting(self, seconds: float) -> None:
        """Make this member the last choice as the next host."""
        self._parts.loop.command(lambda core, now: core.deprioritize(now + seconds))

    def resign(self) -> None:
        """End this member's period as host, and cause an election."""
        self._parts.loop.command(Core.resign)


class HostInternals:
    """Reads how far the host's entries have come, and lets a follower skip some."""

    def __init__(self, host: Host[Any]) -> None:
        self._session = host._session
        self._context = host._session.context
        self._engine = self._context.loop.engine

    @property
    def voters(self) -> frozenset[MemberId]:
        """The members that a commit can wait for."""
        membership = self._engine.view.membership
        assert membership is not None
        return membership.all_voters

    def advance_time(self, time: float) -> None:
        """Set `Host.time` forward to a reading of an earlier host that the log lacks."""
        self._session.advance_time(math.ceil(time * 1_000_000), self._context.loop.clock())

    def durable_index(self) -> int:
        """Return the index of the last entry on this member's disk."""
        return self._engine.with_core(Core.status).durable_index

    def followers(self) -> dict[MemberId, FollowerStatus]:
        """See `Core.followers`."""
        return self._engine.with_core(Core.followers)

    def is_delivering_to(self, member: MemberId) -> bool:
        """Return whether the transport holds entries for a member."""
        return bool(self._engine.with_peers(lambda peers, _: peers.held_labels()).get(member))

    def base_round_trip_s(self, member: MemberId) -> float:
        """Return the round-trip time to a member without queuing, or 0 if it is unknown."""
        link = self._engine.with_peers(lambda peers, now: peers.links(now)).get(member)
        if link is None or link.round_trip_min_ms is None:
            return 0.0
        return link.round_trip_min_ms / 1000

    def measure_snapshot(self) -> int:
        """Encode a snapshot, and return its size in bytes."""
        return sum(map(len, self._context.replica.snapshot()))

    def skip_ahead(self, member: MemberId) -> None:
        """See `Core.skip_ahead`."""
        self._context.loop.command(lambda core, _: core.skip_ahead(member))
