"""Tracks which members are connected, and emits `MemberConnected` and `MemberDisconnected`.

Only the leader is in regular contact with every member, so the leader decides and the followers adopt its
`PresenceReport`. Presence is not stored in the log: it must keep working without a quorum, and it means nothing
after a restart.

A follower subscribes with a `PresenceAck` whenever it gets a leader. The leader then retransmits each new report
until the follower acknowledges it. An idle cluster therefore sends nothing.

Where there is no report, a member judges by the datagrams that it receives itself:

- The leader judges all members, and a follower judges the leader. Heartbeats provide the traffic.
- A member without a leader judges all members. It asks them for their member lists twice a second.

Two rules keep a host migration from changing anything. Silence counts only from the moment at which a member began
to expect traffic, and a new leader leaves a member out of its reports until it has evidence of its own.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import NoReturn

import trio

from failover.events import MemberConnected, MemberDisconnected
from failover.ids import MemberId, Term
from failover.messages import PresenceAck, PresenceReport
from failover.net.peer.timings import NetTimings
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.raft.status import CoreView
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

POLL_INTERVAL_S = 0.25
PAUSED_S = 0.5
"""If a poll is this late, this process was paused, and the silence of the other members means nothing."""
CLOSED_AFTER_HEARTBEATS = 3
"""A member that announced its shutdown is disconnected after this many heartbeat intervals of silence."""
STRAGGLER_S = 0.1
"""A datagram that arrives this soon after a disconnect was probably sent before it, and proves nothing."""
KEEPALIVE_GAP_S = NetTimings().keepalive_s + NetTimings().silence_s
"""The longest silence to expect between two followers, which exchange only keepalives."""


@dataclass(frozen=True, slots=True)
class MemberPresence:
    """A member of the cluster and whether it is connected, as listed in `Host.members` and `Member.members`."""

    id: MemberId
    """The member's id, which is also the `sender` of its requests."""
    name: str
    """The display name that the member chose."""
    is_witness: bool
    """Whether the member is a witness, which votes but does not run the game."""
    is_connected: bool
    """Whether the latest presence event about the member was `MemberConnected`. True for the local member."""


@ki_protected
class Presence:
    """This member's knowledge of which members are connected. See the module docstring for the rules."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._me, self._loop, self._engine = context.me, context.loop, context.loop.engine
        self._connected: dict[MemberId, str] = {}
        """The other members that are connected, with their names. Replaced on each change, never modified."""
        self._disconnected_at: dict[MemberId, float] = {}
        self._witnesses: frozenset[MemberId] = frozenset()
        self._exited: frozenset[MemberId] = frozenset()
        self._cache: tuple[object, tuple[MemberPresence, ...]] = (None, ())
        """The values from which `members` was last built, and the result."""

        self._leader: MemberId | None = None
        self._term = Term(0)
        self._last_leader: tuple[MemberId, Term] | None = None
        """The latest leader and its term. Unlike `_leader`, this is remembered during an election."""
        self._polled_at = self._view_changed_at = now = self._loop.clock()
        self._expected_since: dict[MemberId, float] = {}
        """Since when this member has expected frequent datagrams from each member that it judges itself."""

        self._report: PresenceReport | None = None
        """The current leader's latest report, which may be this member's own."""
        self._acknowledged: dict[MemberId, int] = {}
        """On the leader, the number of the report that each subscribed follower has."""
        self._subscribe_at = now
        self.polled = Signal()
        """Notified every `POLL_INTERVAL_S`. Other tasks that must poll use it, so that the thread wakes once."""

    @property
    def members(self) -> tuple[MemberPresence, ...]:
        """Every member as of the applied log, in the order in which they joined. Any thread may read this."""
        sources = cluster_info, connected, witnesses = (
            self._context.replica.cluster_info,
            self._connected,
            self._witnesses,
        )
        built_from, members = self._cache
        if cluster_info is not None and sources != built_from:
            members = tuple(
                MemberPresence(each, info.name, each in witnesses, each == self._me or each in connected)
                for each, info in {**cluster_info.members, **cluster_info.former}.items()
            )
            self._cache = sources, members
        return members

    async def run(self, after_poll: Callable[[], None]) -> NoReturn:
        """Check for timeouts, retransmit unacknowledged messages, and call `after_poll`, four times a second."""
        while True:
            await trio.sleep(POLL_INTERVAL_S)
            self._update()
            self._polled_at = now = self._loop.clock()
            if self._leader == self._me:
                self._send_reports()
            elif self._report is None and now >= self._subscribe_at:
                self._subscribe(now)
            after_poll()
            self.polled.notify()

    # --- inputs ---

    def on_view(self, view: CoreView) -> None:
        """Handle a change of leader, term or membership, and the report of a crash."""
        now = self._loop.clock()
        if view.membership is not None and not view.membership.witnesses <= self._witnesses:
            # A departing witness leaves the Raft membership before its removal is applied, so never forget one.
            self._witnesses |= view.membership.witnesses
        exited, self._exited = view.exited - self._exited, view.exited
        for member in sorted(exited):
            self.disconnect(member)
        if self._last_leader is not None and self._last_leader[1] == view.crashed_term:
            self.disconnect(self._last_leader[0])
            self._last_leader = None
        if (view.leader, view.term) == (self._leader, self._term):
            return
        self._leader, self._term, self._view_changed_at = view.leader, view.term, now
        self._report, self._acknowledged = None, {}
        if view.leader is not None:
            self._last_leader = view.leader, view.term
            self._subscribe(now)
        self._update()

    def on_request(self, sender: MemberId) -> None:
        """Record that `sender` is connected before the server function receives its request."""
        if sender != self._me and sender not in self._connected:
            self._disconnected_at.pop(sender, None)
            self._update()

    def on_message(self, sender: MemberId, message: PresenceReport | PresenceAck) -> None:
        """Handle a message, unless it belongs to another term."""
        if message.term != self._term:
            return
        if isinstance(message, PresenceReport) and sender == self._leader:
            self._on_report(sender, message)
        elif isinstance(message, PresenceAck) and self._me == self._leader:
            self._on_ack(sender, message)

    def _on_report(self, sender: MemberId, report: PresenceReport) -> None:
        """Adopt and acknowledge the leader's report, unless a newer one has already arrived."""
        if self._report is None or report.number > self._report.number:
            self._report = report
            self._update()
        self._loop.send(sender, PresenceAck(report.term, self._report.number))

    def _on_ack(self, sender: MemberId, ack: PresenceAck) -> None:
        """Record which report a follower has, and answer a new subscription with the latest report."""
        self._update()
        self._acknowledged[sender] = ack.number
        if self._report is not None and ack.number == 0:
            self._loop.send(sender, self._report)

    def disconnect(self, member: MemberId) -> None:
        """Emit `MemberDisconnected` if the member is connected."""
        if member in self._connected:
            event = MemberDisconnected(member, self._connected[member])
            self._connected = {each: name for each, name in self._connected.items() if each != member}
            self._disconnected_at[member] = self._loop.clock()
            self._context.events.put(event)
            self._context.lifecycle.notify_status()

    # --- decisions ---

    def _update(self) -> None:
        """Decide for each member whether it is connected, and emit events for the changes."""
        now, others = self._loop.clock(), self._context.active_members()
        if others.pop(self._me, None) is None:
            return  # this member is still replaying the part of the log from before it joined
        if now - self._polled_at > POLL_INTERVAL_S + PAUSED_S:
            self._expected_since, self._polled_at = {}, now
        watched = others if self._leader in (self._me, None) else (self._leader,)
        self._expected_since = {each: self._expected_since.get(each, now) for each in watched if each is not None}
        closing = self._engine.with_core(Core.status).closing if self._leader == self._me else frozenset()
        for member in [each for each in self._connected if each not in others]:
            self.disconnect(member)
        self._disconnected_at = {each: at for each, at in self._disconnected_at.items() if each in others}
        for member, info in others.items():
            if not self._is_connected(member, now, is_closing=member in closing):
                self.disconnect(member)
            elif member not in self._connected:
                self._connected = {**self._connected, member: info.name}
                self._context.events.put(MemberConnected(member, info.name))
                self._context.lifecycle.notify_status()
        if self._leader == self._me:
            self._publish(now)

    def _is_connected(self, member: MemberId, now: float, *, is_closing: bool) -> bool:
        report, settings = self._report, self._context.settings
        if member in self._exited and member in self._expected_since:
            return False
        is_watched = member in self._expected_since
        if not is_watched and report is not None and (member in report.connected or member in report.disconnected):
            return member in report.connected
        heard_at = self._heard_at(member)
        if member not in self._connected:
            is_new = heard_at > self._disconnected_at.get(member, -math.inf) + STRAGGLER_S
            return is_new and not is_closing and now - heard_at < settings.disconnect_after_s
        if is_closing and now - heard_at >= CLOSED_AFTER_HEARTBEATS * settings.timing.heartbeat_s:
            return False
        if is_watched:
            return now - max(heard_at, self._expected_since[member]) < settings.disconnect_after_s
        return now - max(heard_at, self._view_changed_at) < KEEPALIVE_GAP_S + settings.disconnect_after_s

    def _heard_at(self, member: MemberId) -> float:
        heard_at = self._engine.last_heard(member)
        return -math.inf if heard_at is None else heard_at

    # --- reports ---

    def _publish(self, now: float) -> None:
        """Create and send a new report if the leader's decisions have changed."""
        timeout_s = self._context.settings.disconnect_after_s
        connected = frozenset(each for each in self._connected if self._heard_at(each) >= self._view_changed_at)
        disconnected = frozenset(
            member
            for member, since in self._expected_since.items()
            if member not in self._connected and (member in self._disconnected_at or now - since >= timeout_s)
        )
        last = self._report
        if last is None or (connected, disconnected) != (last.connected, last.disconnected):
            self._report = PresenceReport(self._term, last.number + 1 if last else 1, connected, disconnected)
            self._send_reports()

    def _send_reports(self) -> None:
        report = self._report
        for member, number in self._acknowledged.items():
            if report is not None and number != report.number and member in self._connected:
                self._loop.send(member, report)

    def _subscribe(self, now: float) -> None:
        """Ask the leader for its reports. Back off exponentially, because an older leader never responds."""
        if self._leader is not None and self._leader != self._me:
            self._loop.send(self._leader, PresenceAck(self._term, 0))
            self._subscribe_at = now + max(POLL_INTERVAL_S, now - self._view_changed_at)
