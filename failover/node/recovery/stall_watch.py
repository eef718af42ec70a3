"""Detects that nothing is being committed, and finds out whose disk is the cause.

A member whose disk is full still sends and answers heartbeats, so the cluster keeps its leader and reports no
quorum loss. The only symptom is a log entry that stays uncommitted, which every member can see in its own log. An
idle cluster has no such entry. The cause cannot be written to the log, so it is sent as a `DiskFailing` message.
"""

from __future__ import annotations

from failover.ids import LogIndex, MemberId
from failover.messages import DiskFailing
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core

STALLED_S = 5.0
"""How long progress may stop without a known cause. A host migration or a slow write takes less."""
EXPLAINED_S = 2.0
"""The same limit if a disk is failing. It leaves the others time to replace that member as the host."""
REPORT_EXPIRY_S = 3.0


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
    """Counts time in polls rather than on the clock, so that a process that was frozen reports no stall."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._committed = _Progress()
        self._stored = _Progress()
        self._applied = _Progress()
        self._reported_at: dict[MemberId, float] = {}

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
        now = self._context.loop.clock()
        voters = {voter for each in self._engine.view.memberships for voter in each.all_voters}
        failing = {member for member, at in self._reported_at.items() if now - at < REPORT_EXPIRY_S}
        return sorted(voters & failing)

    @property
    def is_stalled(self) -> bool:
        """Whether the cluster commits nothing, or a disk keeps this member from following the cluster."""
        if (self.is_disk_failing or self.failing_voters) and self._applied.stalled_s >= EXPLAINED_S:
            return True
        limit_s = EXPLAINED_S if self.failing_voters else STALLED_S
        return self._committed.stalled_s >= limit_s

    def on_report(self, sender: MemberId) -> None:
        """Handle a `DiskFailing` message."""
        self._reported_at[sender] = self._context.loop.clock()

    def poll(self, step_s: float) -> None:
        """Check the progress since the last call, `step_s` ago, and report a failing disk to the other members."""
        engine = self._engine
        log = engine.with_core(Core.status)
        committed = max(log.commit_index, log.leader_commit_index)
        # A member that rejoins stops its engine, and then waits for a write.
        is_waiting = log.last_index > committed or engine.view.host is None or engine.is_stopped
        # A quorum loss explains itself, and the election that ends it must get the full time.
        is_quorum_lost = engine.view.quorum_loss is not None and not self.failing_voters
        self._committed.record(committed, step_s, is_pending=is_waiting and not is_quorum_lost)
        self._applied.record(log.applied_index, step_s, is_pending=is_waiting or log.applied_index < committed)
        self._stored.record(log.durable_index, step_s, is_pending=log.durable_index < log.last_index)
        if self.is_disk_failing and not engine.is_stopped:
            for member in sorted(engine.view.members - {self._context.me}):
                if engine.is_connected(member):
                    self._context.loop.send(member, DiskFailing())
