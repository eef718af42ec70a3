"""Detects that nothing is being committed, and finds out whose disk or link is the cause.

A member whose disk is full still sends and answers heartbeats, so the cluster keeps its leader and reports no
quorum loss. The only symptom is a log entry that stays uncommitted, which every member can see in its own log. An
idle cluster has no such entry. The cause cannot be written to the log, so it is sent as a `DiskFailing` message.

A member that is far behind after an election has no such entry either, although the new leader may be unable to
host without it. The time without a host is therefore measured too.
"""

from collections.abc import Callable
from typing import NamedTuple

from failover.ids import LogIndex, MemberId, Term
from failover.messages import DiskFailing, SlowCall
from failover.net.peers import Peers
from failover.node.runtime.context import NodeContext
from failover.node.runtime.engine import Engine
from failover.raft.core import Core
from failover.raft.status import CoreStatus

STALLED_S = 5.0
"""How long progress may stop without a known cause. A host migration or a slow write takes less."""
EXPLAINED_S = 2.0
"""The same limit if a disk is failing. It leaves the others time to replace that member as the host."""
REPORT_EXPIRY_S = 3.0


class Delivery(NamedTuple):
    """How much a follower has received. An entry can take seconds on a slow link, so its chunks count too."""

    received_index: LogIndex
    chunks: int


def awaited_deliveries(engine: Engine) -> dict[MemberId, Delivery]:
    """On the leader, return the voters that have yet to receive the oldest uncommitted entry.

    A voter with unstored entries is left out. If its disk is stuck, it acknowledges retransmissions forever. A new
    leader does not know yet what a voter has stored.
    """
    committed = engine.with_core(Core.status).commit_index
    chunks = engine.with_peers(lambda peers, _: peers.acked_chunks())
    voters = _voters(engine)
    deliveries = {}
    for member, follower in engine.with_core(Core.followers).items():
        is_storing = 0 < follower.stored_index < follower.received_index
        if member in voters and follower.received_index <= committed and not is_storing:
            deliveries[member] = Delivery(follower.received_index, chunks.get(member, 0))
    return deliveries


def _voters(engine: Engine) -> set[MemberId]:
    return {voter for each in engine.view.memberships for voter in each.all_voters}


class _Progress:
    """Measures how long a log index has stayed the same while it was expected to advance."""

    def __init__(self) -> None:
        self._index = LogIndex(0)
        self.stalled_s = 0.0

    def record(self, index: LogIndex, step_s: float, *, is_pending: bool) -> None:
        if is_pending and index == self._index:
            self.stalled_s += step_s
        else:
            self.stalled_s = 0.0
        self._index = index


class StallWatch:
    """Counts time in polls rather than on the clock, so that a process that was frozen reports no stall.

    Args:
        host_term: Returns the term of the latest `HostChanged` event, or 0 before the first.
    """

    def __init__(self, context: NodeContext, host_term: Callable[[], Term] = lambda: Term(0)) -> None:
        self._context = context
        self._host_term = host_term
        self._engine = context.loop.engine
        self._committed = _Progress()
        self._stored = _Progress()
        self._applied = _Progress()
        self._hostless_s = 0.0
        self._reported_at: dict[MemberId, float] = {}
        self._slow_call: tuple[MemberId, SlowCall] | None = None
        self._slow_call_at = 0.0
        self._deliveries: dict[MemberId, Delivery] = {}
        self._last_index = LogIndex(0)
        self._received_at: dict[MemberId, float] = {}
        """When each member that a stall is waiting for was last seen to receive more of the log."""

    @property
    def is_disk_failing(self) -> bool:
        """Whether this member's writes fail or hang."""
        return bool(self._context.lifecycle.storage_error) or self._stored.stalled_s >= STALLED_S

    @property
    def is_disk_stalled(self) -> bool:
        """Whether this member's writes fail, or none has finished between the last two polls."""
        return self.is_disk_failing or self._stored.stalled_s > 0

    @property
    def failing_voters(self) -> list[MemberId]:
        """The other voters whose writes fail or hang. A learner's disk holds up no other member."""
        return sorted(_voters(self._engine) & self._recent(self._reported_at))

    @property
    def catching_up(self) -> list[MemberId]:
        """The members, possibly including this one, that are still receiving what a stall is waiting for."""
        return sorted(self._recent(self._received_at))

    @property
    def slow_call(self) -> tuple[MemberId, SlowCall] | None:
        """The leader or this member, and its report, while the game's code is blocking it."""
        if self._slow_call is None or self._context.loop.clock() - self._slow_call_at >= REPORT_EXPIRY_S:
            return None
        sender, _ = self._slow_call
        return self._slow_call if sender in (self._context.me, self._engine.view.leader) else None

    @property
    def is_stalled(self) -> bool:
        """Whether the cluster commits nothing, or this member cannot follow it or its new host."""
        if self.slow_call is not None:
            return True
        if (self.is_disk_failing or self.failing_voters) and self._applied.stalled_s >= EXPLAINED_S:
            return True
        limit_s = EXPLAINED_S if self.failing_voters else STALLED_S
        return self._committed.stalled_s >= limit_s or self._hostless_s >= STALLED_S

    def on_report(self, sender: MemberId) -> None:
        """Handle a `DiskFailing` message."""
        self._reported_at[sender] = self._context.loop.clock()

    def on_slow_call(self, sender: MemberId, message: SlowCall) -> None:
        """Handle a `SlowCall` message, unless it comes from a former host."""
        if sender in (self._context.me, self._engine.view.leader):
            self._slow_call = (sender, message) if message.limit_s else None
            self._slow_call_at = self._context.loop.clock()

    def poll(self, step_s: float) -> None:
        """Check the progress since the last call, `step_s` ago, and report a failing disk to the other members."""
        engine = self._engine
        log = engine.with_core(Core.status)
        committed = max(log.commit_index, log.leader_commit_index)
        # A member that rejoins stops its engine, and then waits for a write.
        is_waiting = log.last_index > committed or engine.view.host is None or engine.is_stopped
        is_waiting |= self._may_miss_entries()
        # A quorum loss explains itself, and the election that ends it must get the full time.
        is_quorum_lost = engine.view.quorum_loss is not None and not self.failing_voters
        is_explained = is_quorum_lost or self.slow_call is not None
        self._committed.record(committed, step_s, is_pending=is_waiting and not is_explained)
        self._applied.record(log.applied_index, step_s, is_pending=is_waiting or log.applied_index < committed)
        self._stored.record(log.durable_index, step_s, is_pending=log.durable_index < log.last_index)
        if self._awaits_host(log) and not is_explained:
            self._hostless_s += step_s
        else:
            self._hostless_s = 0.0
        if self._committed.stalled_s or self._hostless_s:
            self._record_deliveries(log)
        self._last_index = log.last_index
        if self.is_disk_failing and not engine.is_stopped:
            for member in sorted(engine.view.members - {self._context.me}):
                if engine.is_connected(member):
                    self._context.loop.send(member, DiskFailing())

    def _may_miss_entries(self) -> bool:
        """Return whether a stall could go unseen, because a new leader sends a full disk no further entries."""
        if not (self.is_disk_failing and self.failing_voters):
            return False
        working = _voters(self._engine) - {self._context.me, *self.failing_voters}
        return not all(each.has_quorum(working) for each in self._engine.view.memberships)

    def _awaits_host(self, log: CoreStatus) -> bool:
        """Return whether this member has lost its host, and has applied no entry from the next one."""
        view = self._engine.view
        host_term = self._host_term()
        if not host_term:  # a pause would make `join_room` return before the player is in the room
            return False
        if view.host is None:
            return True
        return host_term < view.term and (log.last_term < view.term or log.applied_index < log.last_index)

    def _record_deliveries(self, log: CoreStatus) -> None:
        now = self._context.loop.clock()
        deliveries = awaited_deliveries(self._engine)
        for member, delivery in deliveries.items():
            if self._deliveries.get(member, delivery) != delivery:
                self._received_at[member] = now
                if self._hostless_s:  # another election would only restart the transfer
                    self._engine.with_core(Core.restart_commit_timeout)
        self._deliveries = deliveries
        view = self._engine.view
        if view.leader is not None and log.last_term < view.term:
            link = self._engine.with_peers(Peers.links).get(view.leader)
            if log.last_index > self._last_index or (link is not None and link.transfers_in):
                self._received_at[self._context.me] = now

    def _recent(self, times: dict[MemberId, float]) -> set[MemberId]:
        now = self._context.loop.clock()
        return {member for member, at in times.items() if now - at < REPORT_EXPIRY_S}
