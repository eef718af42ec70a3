"""Detects replicas whose states have diverged.

The host periodically sends a digest (hash) of its state, and each member compares that digest with its own. The
host applies entries before the other members and reports its digest immediately, so a report may arrive before the
log entry that it refers to.
"""

import logging

from failover.events import StateDiverged
from failover.ids import LogIndex, MemberId
from failover.logs import remembering
from failover.messages import DigestReport
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.util.trio_tools import ki_protected

log = remembering(logging.getLogger("failover"))

DIGESTS_KEPT = 8
EARLY_INDEXES = frozenset((16, 64))
"""The log indexes at which members make an extra comparison of their state hashes.

If a state machine is nondeterministic from the start, these early checks expose the problem without waiting for a
periodic check.
"""


@ki_protected
class DivergenceCheck:
    """Keeps hashes (digests) of this member's recent states, and compares them with the host's digests."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._digests: dict[LogIndex, bytes] = {}
        self._reported: dict[LogIndex, tuple[MemberId, DigestReport]] = {}
        """State digests that the host reported for log indexes that this member has not applied yet."""
        self._has_warned = False
        self.next_index = 0
        """The next log index at which a state digest is due. Callers can skip `on_applied` for earlier entries."""

    def on_applied(self, index: LogIndex, *, is_host: bool) -> None:
        """If a check is due at `index`, compute the state's digest and compare it with the host's digest."""
        replica, every = self._context.replica, self._context.settings.digest_every
        self.next_index = min(
            [index - index % every + every, *(early for early in EARLY_INDEXES if early > index)]
        )
        if (index % every and index not in EARLY_INDEXES) or replica.is_witness:
            return
        digest = replica.digest()
        _keep(self._digests, index, digest)
        if is_host:
            self._report(DigestReport(index, digest))
        if (reported := self._reported.pop(index, None)) is not None and not is_host:
            self.compare(*reported)

    def _report(self, report: DigestReport) -> None:
        loop = self._context.loop
        membership = loop.engine.view.membership
        witnesses = membership.witnesses if membership else frozenset()
        for member in self._context.active_members():
            if member != self._context.me and member not in witnesses:
                loop.send(member, report)

    def compare(self, sender: MemberId, report: DigestReport) -> None:
        """Compare a peer's state digest with this member's digest for the same log index.

        If this member has not applied that index yet and the peer might be the host, the peer's digest is kept and
        compared later.
        """
        index, loop = LogIndex(report.index), self._context.loop
        ours = self._digests.get(index)
        may_host = loop.engine.view.leader in (sender, None)  # just after startup, the leader may not be known yet
        if ours is None and index > self._context.replica.applied_index and may_host:
            _keep(self._reported, index, (sender, report))
        if ours is None or ours == report.digest or not self._shares_log_with(sender):
            return
        self._context.events.put(StateDiverged(index, sender))
        if not self._has_warned:
            self._has_warned = True
            log.warning(
                "the states of two members differ at entry %d; either `apply` or the state machine's "
                "constructor is not deterministic, or the application modified the object that `view` "
                "returned; use `failover.testing.Checked` to find the cause",
                index,
            )
        if sender == loop.engine.view.leader:
            loop.send(sender, DigestReport(report.index, ours))

    def _shares_log_with(self, peer: MemberId) -> bool:
        """After a restored backup, another leader's entries can differ, and so do the states."""
        engine = self._context.loop.engine

        def shares_log(core: Core, now: float) -> bool:
            has_leaders_entry = core.log.term_at(core.commit_index) == core.term
            has_conflict = peer in engine.checkpoints.conflicts
            return has_leaders_entry and core.leader in (peer, core.me) and not has_conflict

        return engine.with_core(shares_log)

    def clear(self) -> None:
        """Forget all recorded state hashes. Call this when this member starts a new branch of the history."""
        self._reported.clear()
        self._digests.clear()


def _keep[T](table: dict[LogIndex, T], index: LogIndex, value: T) -> None:
    """Add an item to the table. If the table then exceeds `DIGESTS_KEPT` items, drop the lowest index."""
    table[index] = value
    if len(table) > DIGESTS_KEPT:
        del table[min(table)]
