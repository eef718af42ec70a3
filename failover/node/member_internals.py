"""What rooms and `failover.hosting` need beyond the public API.

Use it only in the member's trio loop, unless a method allows any thread. Those read under the engine's lock.
"""

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Protocol

from failover.ids import Epoch, Generation, LogIndex, MemberId
from failover.messages import SlowCall
from failover.net.addresses import Address, AnyAddress, RelayedAddress
from failover.net.datagram import FRAMES_SIZE_MAX
from failover.net.frames import STREAM_SIZE_MAX, Direction
from failover.net.interfaces import Networks
from failover.net.peer import relay
from failover.net.peer.unreliable_rate import OVERHEAD_SIZE
from failover.net.peers import Peers
from failover.net.relay.quotas import Limits
from failover.net.transfers.congestion import Drains
from failover.node.components import Components
from failover.node.discovery.relay_link import RelayStatus
from failover.node.hosting.host import Host
from failover.node.membership import presence
from failover.node.membership.own_address import OwnAddress
from failover.node.membership.reach import Reach
from failover.node.recovery.pauses.continuation import Continuation
from failover.node.recovery.pauses.stall_watch import Delivery, awaited_deliveries
from failover.node.requests.unreliable import Handler
from failover.node.runtime.surroundings import system_clock
from failover.raft.core import Core
from failover.raft.effects import StopReason
from failover.raft.membership import Membership
from failover.raft.status import CoreStatus, FollowerStatus
from failover.util.signals import Signal

POLL_S = presence.POLL_INTERVAL_S
"""The interval of `MemberInternals.polled`."""
STREAM_BODY_MAX = STREAM_SIZE_MAX
STREAM_OVERHEAD = OVERHEAD_SIZE + FRAMES_SIZE_MAX - STREAM_SIZE_MAX
"""The bytes that an IP packet adds to the body of a stream message."""
RELAY_BYTES_PER_S = min(relay.BYTES_PER_S, Limits().client_bytes_per_s)
"""How much a member, or a relay server with the default quotas, forwards for one sender."""


class _Member(Protocol):
    _parts: Components


class MemberInternals:
    """Reads a member's addresses and paths, influences the choice of host, and receives messages by callback."""

    def __init__(self, member: _Member) -> None:
        self._parts = member._parts

    @property
    def private_key(self) -> bytes:
        """The secret half of the member's id."""
        return self._parts.startup.identity.private_key

    @property
    def status_changed(self) -> Signal:
        return self._parts.lifecycle.status_changed

    @property
    def changed(self) -> Signal:
        return self._parts.lifecycle.changed

    @property
    def polled(self) -> Signal:
        return self._parts.presence.polled

    @property
    def continuation(self) -> Continuation:
        """Ends a pause together with the connected peers."""
        return self._parts.continuation

    @property
    def promise_s(self) -> float:
        return self._parts.context.settings.timing.promise_s

    @property
    def storage_error(self) -> str:
        return self._parts.lifecycle.storage_error

    def record_kick(self, index: int, name: str) -> None:
        """Add a person who is not a member to `GenerationMet.kicked`, for forks before the entry at `index`."""
        self._parts.meetings.kicks.record(LogIndex(index), name)

    @property
    def generation(self) -> Generation:
        return self._parts.engine.generation

    def watch_refusals(self, on_refused: Callable[[str, str], None]) -> None:
        self._parts.approval.on_unsuitable = on_refused

    def guard_snapshots(self, may_store: Callable[[Any], bool]) -> None:
        self._parts.snapshots.may_store = may_store

    def mark_ended(self, has_ended: bool) -> None:
        self._parts.meetings.has_ended = has_ended

    def has_ended(self, generation: bytes | None) -> bool:
        """Return whether a peer has reported that the game has ended in another generation."""
        return generation in self._parts.meetings.ended_generations.values()

    def relay_status(self) -> RelayStatus | None:
        return self._parts.relay.status()

    @property
    def own_address(self) -> OwnAddress:
        """Knows how port mapping has fared."""
        return self._parts.own_address

    @property
    def remote_code_server(self) -> MemberId | None:
        """The member on whose LAN the short code works, if that may be another one than this member's."""
        return self._parts.short_codes.remote_server

    @property
    def reach(self) -> Reach:
        """Knows who can reach this member with a ticket."""
        parts = self._parts
        return Reach(parts.context, parts.startup, parts.directory, parts.own_address, parts.transport.real)

    @property
    def tolerance_changed(self) -> Signal:
        return self._parts.links.tolerance_changed

    @property
    def membership(self) -> Membership | None:
        return self._parts.engine.view.membership

    @property
    def are_links_independent(self) -> bool:
        return self._parts.links.are_links_independent

    @property
    def sole_link(self) -> MemberId | None:
        return self._parts.links.sole_link

    @property
    def host(self) -> MemberId | None:
        return self._parts.engine.view.host

    def path_to(self, member: MemberId) -> AnyAddress | None:
        """Return the path that is in use, if there is one."""
        return self._parts.engine.with_peers(lambda peers, _: peers.path_to(member))

    def is_relayed(self, member: MemberId) -> bool:
        return isinstance(self.path_to(member), RelayedAddress)

    @property
    def drains(self) -> Drains:
        """What this member's congestion controllers share."""
        return self._parts.engine.with_peers(lambda peers, _: peers.drains)

    def is_connected(self, member: MemberId) -> bool:
        return self._parts.engine.is_connected(member)

    def has_exited(self, member: MemberId) -> bool:
        """Return whether an exit notice has proved that a member's latest known process has ended."""
        return member in self._parts.engine.view.exited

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
        """See `Status.next_hosts`. Any thread may call this."""
        return self._parts.engine.with_core(Core.status).next_hosts

    @property
    def is_disk_stalled(self) -> bool:
        return self._parts.stalls.is_disk_stalled

    @property
    def has_slow_call(self) -> bool:
        """Whether a call of the rules is blocking the host; see `SlowCall`."""
        return self._parts.stalls.slow_call is not None

    def log_status(self) -> CoreStatus:
        """Return this member's log indexes, and the fitness scores. Any thread may call this."""
        return self._parts.engine.with_core(Core.status)

    def pings_ms(self) -> dict[MemberId, float | None]:
        """Return `MemberStatus.round_trip_ms` for each member, and 0 for this one. Any thread may call this."""
        links = self._parts.engine.with_peers(Peers.links)
        return {member: link.round_trip_ms for member, link in links.items()} | {self._parts.context.me: 0.0}

    def host_silent_s(self) -> float:
        """Return the time since the latest message from a leader."""
        return self._parts.engine.with_core(lambda core, now: now - core.leader_contact(now)[0])

    @property
    def snapshots_received(self) -> int:
        """How many snapshots this member has received since it was opened."""
        return self._parts.snapshots.received_count

    def followers(self) -> dict[MemberId, FollowerStatus]:
        return self._parts.engine.with_core(Core.followers)

    def is_delivering_to(self, member: MemberId) -> bool:
        """Return whether the transport holds entries for a member."""
        return bool(self._parts.engine.with_peers(lambda peers, _: peers.held_labels()).get(member))

    def measure_snapshot(self) -> int:
        """Encode a snapshot, and return its size in bytes."""
        return sum(map(len, self._parts.replica.snapshot()))

    def skip_ahead(self, member: MemberId) -> None:
        self._parts.loop.command(lambda core, now: core.skip_ahead(member, now))

    def avoid_hosting(self, seconds: float) -> None:
        """Make this member the last choice as the next host."""
        self._parts.loop.command(lambda core, now: core.deprioritize(now + seconds))

    @contextmanager
    def nominating(self, member: MemberId) -> Iterator[None]:
        self._parts.engine.with_core(lambda core, _: core.nominate(member))
        try:
            yield
        finally:
            self._parts.engine.with_core(lambda core, _: core.nominate(None))

    def resign(self) -> None:
        """End this member's period as host, and cause an election."""
        self._parts.loop.command(lambda core, now: core.resign(now, reason=StopReason.HANDED_OVER))

    @property
    def latest_leader(self) -> MemberId | None:
        """The member that has won the latest known election. It may not be the host yet, or may have failed."""
        return self._parts.unreliable.leader

    @contextmanager
    def watching_leader(self, on_change: Callable[[], None]) -> Iterator[None]:
        """Call a function after each election that sets `latest_leader`."""
        self._parts.unreliable.on_new_leader = on_change
        try:
            yield
        finally:
            self._parts.unreliable.on_new_leader = None

    def receiving_unreliable(self, handler: Handler) -> AbstractContextManager[None]:
        """Pass the other members' messages to a handler, instead of to `Member.unreliable`."""
        return self._parts.unreliable.handling(Direction.MEMBER, handler)

    def receiving_stream(self, handler: Handler) -> AbstractContextManager[None]:
        """Pass the messages of the current host's `HostInternals.send_stream` to a handler."""
        return self._parts.unreliable.handling(Direction.STREAM_FROM_HOST, handler)

    def answer_stream(self, host: MemberId, epoch: Epoch, body: bytes) -> None:
        """Send an unreliable message to the handler of `HostInternals.receiving_stream`."""
        self._parts.unreliable.send_stream(epoch, Direction.STREAM_TO_HOST, [(host, body)])

    def send_to_host(self, host: MemberId, bodies: Iterable[bytes]) -> None:
        """Like `answer_stream`, for several messages, in the latest epoch that this member knows."""
        if epoch := self._parts.unreliable.epoch:
            self._parts.unreliable.send_stream(epoch, Direction.STREAM_TO_HOST, ((host, each) for each in bodies))


class HostInternals:
    """Reads how far the host's entries have come, and carries streamed ticks."""

    def __init__(self, host: Host[Any]) -> None:
        self._session = host._session
        self._context = host._session.context
        self._engine = self._context.loop.engine

    @property
    def changed(self) -> Signal:
        return self._context.lifecycle.changed

    @property
    def voters(self) -> frozenset[MemberId]:
        """The members that a commit can wait for."""
        membership = self._engine.view.membership
        assert membership is not None
        return membership.all_voters

    @property
    def has_real_clock(self) -> bool:
        """Whether time passes while the member's thread is blocked, which it does not in a simulation."""
        return self._context.loop.clock is system_clock

    @property
    def blocked_max_s(self) -> float:
        """The value of `Settings.serve_hang_s`."""
        return self._context.settings.serve_hang_s

    def report_slow_call(self, *, is_running: bool) -> None:
        """Send `SlowCall` to all members, including this one. The caller enforces `blocked_max_s` itself."""
        self._engine.alive_at = self._context.loop.clock()
        message = SlowCall(math.ceil(self.blocked_max_s) if is_running else 0)
        for member in sorted(self._engine.view.members):
            if member == self._context.me or self._engine.is_connected(member):
                self._context.loop.send(member, message)

    @contextmanager
    def reporting_blocks(self, on_blocked: Callable[[], None]) -> Iterator[None]:
        """Explain any other long block of the event loop; see `Engine.on_blocked`."""
        self._engine.on_blocked = on_blocked
        try:
            yield
        finally:
            self._engine.on_blocked = None

    def advance_time(self, time: float) -> None:
        """Set `Host.time` forward to a reading of an earlier host that the log lacks."""
        self._session.advance_time(math.ceil(time * 1_000_000), self._context.loop.clock())

    def durable_index(self) -> int:
        """Return the index of the last entry on this member's disk."""
        return self._engine.with_core(Core.status).durable_index

    def followers(self) -> dict[MemberId, FollowerStatus]:
        return self._engine.with_core(Core.followers)

    def awaited_deliveries(self) -> dict[MemberId, Delivery]:
        return awaited_deliveries(self._engine)

    def skip_notice(self, index: int) -> None:
        self._engine.with_core(lambda core, _: core.skip_notice(LogIndex(index)))

    def restart_commit_timeout(self) -> None:
        self._engine.with_core(Core.restart_commit_timeout)

    def base_round_trip_s(self, member: MemberId) -> float:
        """Return the round-trip time to a member without queuing, or 0 if it is unknown."""
        link = self._engine.with_peers(lambda peers, now: peers.links(now)).get(member)
        if link is None or link.round_trip_min_ms is None:
            return 0.0
        return link.round_trip_min_ms / 1000

    def is_relayed(self, member: MemberId) -> bool:
        """Return whether the path to a member leads through the relay server or another member."""
        return isinstance(self._engine.with_peers(lambda peers, _: peers.path_to(member)), RelayedAddress)

    def send_stream(self, bodies: Iterable[tuple[MemberId, bytes]]) -> None:
        """Send unreliable messages of up to `STREAM_BODY_MAX` bytes. The caller must limit their rate."""
        self._session.unreliable.send_stream(self._session.epoch, Direction.STREAM_FROM_HOST, bodies)

    def receiving_stream(self, handler: Handler) -> AbstractContextManager[None]:
        """Pass the messages of `MemberInternals.answer_stream` to a handler."""
        return self._session.unreliable.handling(Direction.STREAM_TO_HOST, handler)
