"""Keeps this member connected to all others, and tracks which members can reach each other.

Raft traffic flows only between the leader and each follower, but after the leader fails, the followers need paths
to each other. NAT hole punching needs a third member to carry the addresses, and that member may be the leader.
Every member therefore connects to every other member in advance.

Each member sends the others a `LinkReport` that lists the connected members which it does not reach directly. A
link that neither end reports counts as direct. A fully connected cluster therefore sends no reports. If the two
ends disagree, the worse report counts.

Reports are not acknowledged. A new report is retransmitted with exponential backoff, and then repeated slowly for
as long as it lists any member. A report that is no longer repeated expires.
"""

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from failover.ids import MemberId, mutable
from failover.messages import LinkReport
from failover.net.addresses import RELAY_SERVER, RelayedAddress
from failover.net.peers import Peers
from failover.node.membership.presence import Presence
from failover.node.runtime.context import NodeContext
from failover.raft.connectivity import FULLY_CONNECTED, Connectivity, Link, failures_survived
from failover.raft.core import Core
from failover.raft.status import Role
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

CONNECTED_S = 2.0
"""A member counts as connected for this many seconds after its last valid datagram."""
RETRANSMIT_S = (0.5, 2.0, 8.0)
"""The delays between the first transmissions of a report."""
REPEAT_S = 30.0
EXPIRY_S = 3.5 * REPEAT_S

_ALL_DIRECT = LinkReport(0, frozenset(), frozenset(), frozenset(), has_relay_server=False)


@mutable
class _Delivery:
    """The progress of sending this member's current report to one other member."""

    transmissions: int = 0
    due_at: float = -math.inf


@ki_protected
class LinkMonitor:
    """Exchanges `LinkReport` messages, and passes the result to the Raft core for voter selection."""

    def __init__(self, context: NodeContext, presence: Presence) -> None:
        self._context, self._presence = context, presence
        self._me, self._loop, self._engine = context.me, context.loop, context.loop.engine
        self._own = _ALL_DIRECT
        self._deliveries: dict[MemberId, _Delivery] = {}
        self._received: dict[MemberId, tuple[LinkReport, float]] = {}
        """The latest report of each other active member, and when it expires."""
        self._present: frozenset[MemberId] | None = None
        """The other members that were connected to the cluster at the last poll, or None before the first."""
        self._reports: dict[MemberId, LinkReport] = {}
        """The reports from which `_connectivity` was built."""
        self._connectivity = FULLY_CONNECTED
        self._connections: object = None
        self.failures_survived = -1
        """The latest result of `count_failures_survived`. Any thread may read this."""
        self.survives_crash = False
        """The value of `Status.survives_crash` as of the same call."""
        self.tolerance_changed = Signal()
        """Notified by `poll` when `failures_survived` or the set of connected members has changed."""
        self._tolerance: object = None

    def poll(self) -> None:
        """Check the connections on behalf of all tasks. The network layer runs in any thread, and wakes none."""
        lifecycle = self._context.lifecycle
        connections = self._engine.with_peers(lambda peers, _: peers.connections())
        if connections != self._connections:
            self._connections = connections
            lifecycle.notify_status()
        self._exchange_reports()
        tolerance = self.count_failures_survived(), self._present
        if tolerance != self._tolerance:
            self._tolerance = tolerance
            self.tolerance_changed.notify()

    @property
    def are_links_independent(self) -> bool:
        """Whether all connected members reach each other without the help of a third member."""
        return not self._connectivity.via_member and not self._connectivity.broken

    @property
    def sole_link(self) -> MemberId | None:
        """The only connected member that needs no third member to reach any other, if there is exactly one."""
        dependent = frozenset().union(*self._connectivity.via_member, *self._connectivity.broken)
        independent = {self._me, *(self._present or ())} - dependent
        return independent.pop() if dependent and len(independent) == 1 else None

    def _exchange_reports(self) -> None:
        """Connect to missing members, send the reports that are due, and evaluate the received reports."""
        now, active = self._loop.clock(), self._context.active_members()
        if active.pop(self._me, None) is not None:  # otherwise the applied log predates this member's admission
            present = self._connected_to_cluster().intersection(active)
            self._loop.with_peers(lambda peers, _: self._connect(peers, active, present, now))
            self._present = present
            report = self._engine.with_peers(lambda peers, _: _describe_links(peers, present, self._own.number))
            if report != self._own:
                self._own, self._deliveries = replace(report, number=report.number + 1), {}
            self._send_report(present - report.unreachable, now)
        self._received = {m: entry for m, entry in self._received.items() if m in active and now < entry[1]}
        reports = {member: report for member, (report, _) in self._received.items()} | {self._me: self._own}
        if reports != self._reports:
            self._reports, self._connectivity = reports, merge_reports(reports)
            self._engine.with_core(lambda core, _: core.set_connectivity(self._connectivity))

    def on_report(self, sender: MemberId, report: LinkReport) -> None:
        """Store a member's report for the next poll, unless a newer one has already arrived."""
        if sender not in self._received or report.number >= self._received[sender][0].number:
            self._received[sender] = report, self._loop.clock() + EXPIRY_S

    def on_member_restarted(self, member: MemberId) -> None:
        """Discard the report of the member's previous process, and send this member's report to the new one."""
        self._received.pop(member, None)
        self._deliveries.pop(member, None)

    def count_failures_survived(self) -> int:
        """Compute, store and return the value of `Status.failures_survived`."""
        view = self._engine.view
        # Only the leader receives frequent datagrams from every member. The others rely on its presence reports.
        present = self._heard_from(view.members) if view.role is Role.LEADER else self._connected_to_cluster()
        present = (present & view.members) - (view.exited if view.role is Role.LEADER else frozenset())
        # The previous membership counts too. If the leader failed now, other members might still be using it.
        self.failures_survived = min(
            (failures_survived(each, present, self._connectivity) for each in view.memberships), default=-1
        )
        self.survives_crash = self.failures_survived > 0 or self._would_continue_alone(present)
        return self.failures_survived

    def _would_continue_alone(self, present: Collection[MemberId]) -> bool:
        """Return whether this member is one of two voters, and each would continue after the other's crash."""
        if not self._context.settings.survivor_continues:
            return False
        partner = self._engine.with_core(Core.status).partner
        if partner is None or partner not in present:
            return False
        return self._engine.with_peers(lambda peers, _: peers.receives_exit_notice(partner))

    def reachable(self, members: Collection[MemberId]) -> frozenset[MemberId]:
        """Return this member, and those of `members` for which `MemberStatus.is_connected` is True."""
        heard, leader = self._heard_from(members), self._engine.view.leader
        if leader in (None, self._me):
            return heard
        # Followers exchange only infrequent keepalives, so the leader's presence report decides between them.
        followers = self._connected_to_cluster().intersection(members) - {leader}
        return heard | self._engine.with_peers(lambda peers, _: frozenset(filter(peers.is_connected, followers)))

    def _heard_from(self, members: Iterable[MemberId]) -> frozenset[MemberId]:
        """Return this member, and those of `members` from which a datagram arrived within `CONNECTED_S`."""

        def find(peers: Peers, now: float) -> frozenset[MemberId]:
            return frozenset(
                m for m in members if (at := peers.last_received_at(m)) is not None and now - at < CONNECTED_S
            )

        return self._engine.with_peers(find) | {self._me}

    def _connected_to_cluster(self) -> frozenset[MemberId]:
        return frozenset(each.id for each in self._presence.members if each.is_connected) | {self._me}

    def _connect(
        self, peers: Peers, active: Iterable[MemberId], present: Collection[MemberId], now: float
    ) -> None:
        for member in active:
            if peers.is_connected(member):
                continue
            has_returned = member in present and self._present is not None and member not in self._present
            if has_returned and peers.last_received_at(member) is not None:
                peers.hurry(member, now)  # the handshake may have backed off to half a minute during the absence
            peers.connect(member, now, is_wanted=member in present)

    def _send_report(self, recipients: Collection[MemberId], now: float) -> None:
        if self._own.number == 0:
            return  # all links have always been direct, which is what the other members assume
        self._deliveries = {member: self._deliveries.get(member) or _Delivery() for member in sorted(recipients)}
        repeat_s = REPEAT_S if _listed(self._own) else math.inf
        for member, delivery in self._deliveries.items():
            if now >= delivery.due_at:
                self._loop.send(member, self._own)
                sent = delivery.transmissions
                delivery.due_at = now + (RETRANSMIT_S[sent] if sent < len(RETRANSMIT_S) else repeat_s)
                delivery.transmissions += 1


def _describe_links(peers: Peers, members: Collection[MemberId], number: int) -> LinkReport:
    """Return a report on this member's current paths to `members`."""
    unreachable = frozenset(member for member in members if not peers.is_connected(member))
    relays = {
        member: path.relay
        for member in members
        if member not in unreachable and isinstance(path := peers.path_to(member), RelayedAddress)
    }
    via_server = frozenset(member for member, relay in relays.items() if relay == RELAY_SERVER)
    # The registration matters only for relayed links. Omitting it otherwise keeps a fully connected cluster quiet.
    has_relay_server = bool(relays) and peers.has_relay_server
    return LinkReport(number, via_server, frozenset(relays) - via_server, unreachable, has_relay_server)


def _listed(report: LinkReport) -> frozenset[MemberId]:
    return report.via_server | report.via_member | report.unreachable


def merge_reports(reports: Mapping[MemberId, LinkReport]) -> Connectivity:
    """Combine the members' reports. Each link gets the worse of the states that its two ends report."""
    registered = {member for member, report in reports.items() if report.has_relay_server}
    via_server: set[Link] = set()
    via_member: set[Link] = set()
    broken: set[Link] = set()
    for member, report in reports.items():
        for other in _listed(report) - {member}:
            link = frozenset((member, other))
            if other in report.unreachable:
                broken.add(link)
            elif other in report.via_server or link <= registered:
                via_server.add(link)
            else:
                via_member.add(link)
    return Connectivity(
        frozenset(via_server - via_member - broken), frozenset(via_member - broken), frozenset(broken)
    )
