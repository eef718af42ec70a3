"""Watches the Raft core's status, and emits `HostChanged`, `QuorumLost` and `QuorumRegained` events."""

import logging
from collections import deque
from collections.abc import Callable, Sequence

from failover.events import HostChanged, QuorumLost, QuorumRegained, mark_for_fitness
from failover.ids import Epoch, MemberId, Term, immutable
from failover.logs import remembering
from failover.node.runtime.context import NodeContext
from failover.raft.effects import StopReason
from failover.raft.membership import Membership
from failover.raft.status import CoreView, Role
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import MemberInfo

log = remembering(logging.getLogger("failover.raft"))

TIMELINE_MAX = 8


@immutable
class Change:
    """One host migration in `Status.timeline`, as this member observed it."""

    at: float
    """When this member emitted the event about the new host, in seconds on this member's clock."""
    event: HostChanged
    """The event that was emitted for the migration."""


class HostChanges:
    """Tracks host migrations as this member observes them, and reports them to the application.

    The `info` argument returns a member's name and addresses, given its id, and `peers` lists the other members.
    """

    def __init__(
        self, context: NodeContext, info: Callable[[MemberId], MemberInfo], peers: Callable[[], list[MemberId]]
    ) -> None:
        self._peers = peers
        self._is_connected = context.loop.engine.is_connected
        self._clock, self._emit, self._info = context.loop.clock, context.events.put, info
        self._me, self._heartbeat_s = context.me, context.settings.timing.heartbeat_s
        self._view = context.loop.engine.view
        self.term = Term(0)
        """The Raft term of the last host that was reported to the application."""
        self._election: tuple[float, float, float] | None = None
        """The timing of the current election, or None if there is no election.

        The tuple holds three values:

        1. When this member first noticed the election.
        2. When the old host's last message arrived.
        3. This member's election timeout under the old host, in seconds.
        """
        self._own_end: StopReason | None = None
        """The reason why this member stopped being the host.

        The field is reset to None when `HostChanged` is emitted for the next host.
        """
        self._released_term = Term(0)
        """The latest value of `term` whose host released its lease.

        The view's own value may belong to a later leader that never hosted, such as a witness.
        """
        self._is_quorum_lost = False
        self.timeline: deque[Change] = deque(maxlen=TIMELINE_MAX)

    def on_view(self, view: CoreView, previous_contact: tuple[float, float]) -> None:
        """Track elections, and emit an event when the quorum is lost or regained."""
        before, self._view = self._view, view
        if view is before or (view.role, view.term) != (before.role, before.term):
            log.debug("%s in term %d", view.role.value, view.term)
        if view.term != before.term or view.role in (Role.PRE_CANDIDATE, Role.CANDIDATE):
            self._election = self._election or (self._clock(), *previous_contact)
        elif view.leader is not None and view.term == self.term:
            self._election = None
        if view.released_term == self.term:
            self._released_term = self.term
        if view.exited and self._has_outlived_partner(before.membership, view.membership):
            log.info("the other voter has crashed; this member is now the only voter, and is needed to resume")
        if view.quorum_loss is not None and not self._is_quorum_lost:
            self._is_quorum_lost = True
            self._emit(self._describe_loss(view.membership, view.quorum_loss.missing))
        elif view.quorum_loss is None and view.host is not None:
            # Report that the quorum is back. Waiting for `HostChanged` is not enough: if only this member was
            # disconnected, the host has not changed, so that event is never emitted.
            self._regain_quorum()

    def missing_voters(self, reachable: Callable[[frozenset[MemberId]], frozenset[MemberId]]) -> tuple[str, ...]:
        """Return the current value of `QuorumLost.missing`.

        A member without a vote never polls the voters, and counts all of them as missing. `reachable` therefore
        selects those that have been heard from in other ways.
        """
        if (loss := self._view.quorum_loss) is None:
            return ()
        return self._describe_loss(self._view.membership, loss.missing - reachable(loss.missing)).missing

    def _has_outlived_partner(self, before: Membership | None, after: Membership | None) -> bool:
        """Return whether this member has gone from one of two voters to the only one, without joint consensus."""
        was_pair = before is not None and not before.is_joint and len(before.voters) == 2
        return was_pair and after is not None and after.all_voters == {self._me}

    def _describe_loss(self, membership: Membership | None, unresponsive: frozenset[MemberId]) -> QuorumLost:
        """Build the event from a single set of voters, so that its counts and names agree.

        During a membership change, a quorum needs a majority of both the old and the new voters. This is common
        after a restart, because a member that closed may not have stored the end of its own demotion. The event
        then describes only the voter sets that lack a majority.
        """
        if membership is None:  # a rejoining member has no log yet, so any of its peers may be a voter
            peers = frozenset(self._peers())
            voter_sets: Sequence[frozenset[MemberId]] = [peers]
            unresponsive = frozenset(each for each in peers if not self._is_connected(each)) or peers
        else:
            voter_sets = membership.voter_sets()
        lacking = [each for each in voter_sets if 2 * len(each - unresponsive) <= len(each)]
        voters = frozenset[MemberId]().union(*(lacking or voter_sets))
        missing = sorted(voters & unresponsive)
        names = tuple(self._info(member).sanitized().name or member.hex()[:8] for member in missing)
        return QuorumLost(len(voters) - len(missing), len(voters), names)

    def on_stop_host(self, reason: StopReason) -> None:
        self._own_end = reason

    def on_new_term_applied(self, cluster_info: ClusterInfo, term: Term) -> None:
        """Emit `HostChanged` once this member has applied a log entry from the new host's term."""
        host, now = self._view.host, self._clock()
        if host is None or term != self._view.term:
            return
        began_at, last_contact_at, promise_s = self._election or (now, now, 0.0)
        silence_s = max(0.0, began_at - last_contact_at) if self.term else 0.0
        cause = self._cause(silence_s, promise_s) if self.term else "founded"
        # The old host stopped at some point between two heartbeats. It was probably still running for part of the
        # interval after its last message, so do not count that interval as downtime.
        if cause in ("crashed", "handed over"):
            silence_s = max(0.0, silence_s - self._heartbeat_s)
        reason = "silent" if cause == "crashed" else cause
        epoch, name = Epoch(cluster_info.generation, term), cluster_info.name_of(host)
        event = HostChanged(host, epoch, silence_s * 1_000, (now - began_at) * 1_000, reason, name, cause)
        handover = self._view.fitness_handover
        if handover is not None and (handover.term, handover.successor) == (self.term, host):
            mark_for_fitness(event, True)
            log.info(
                "%s takes over with a fitness of %d against %d", name, handover.successor_hint, handover.host_hint
            )
        self.term, self._election, self._own_end = term, None, None
        self.timeline.append(Change(now, event))
        self._regain_quorum()
        self._emit(event)

    def _cause(self, silence_s: float, promise_s: float) -> str:
        """Return why the previous host was replaced: "handed over", "crashed" or "silent" (it timed out).

        `self.term` must still be the previous host's term.
        """
        if self._own_end is not None:  # this member was the old host, so it knows the reason directly
            return "handed over" if self._own_end == StopReason.HANDED_OVER else "silent"
        if self._view.crashed_term == self.term:
            return "crashed"
        # In a planned handover, the old host notifies the voters that it has released its lease. Learners are not
        # notified, so they rely on timing. A learner assumes a handover if the election began less than half an
        # election timeout after the old host's last message.
        return "handed over" if self._released_term == self.term or silence_s < promise_s / 2 else "silent"

    def _regain_quorum(self) -> None:
        if self._is_quorum_lost:
            self._is_quorum_lost = False
            self._emit(QuorumRegained())
