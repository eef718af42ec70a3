"""Are the states of all members equal? The host sends the digest of its own, and each member compares.

The host applies first and says so at once, so a report may come before this member has the entry.
"""

from __future__ import annotations

import logging
from typing import TypeVar

from failover.events import StateDiverged
from failover.ids import LogIndex, MemberId
from failover.messages import DigestReport
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import unbroken

_T = TypeVar("_T")

log = logging.getLogger("failover")

DIGESTS_KEPT = 8
EARLY = frozenset((16, 64))
"""Compared in any case: a game that differs from the first minute on shall not differ for an hour unnoticed."""


@unbroken
class DivergenceCheck:
    """One member's newest digests, and those of the host."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._digests: dict[LogIndex, bytes] = {}
        self._reported: dict[LogIndex, tuple[MemberId, DigestReport]] = {}
        """The host's digests at indices that are not applied here yet."""
        self._has_told = False
        self.next_index = 0
        """`on_applied` need not be called for earlier entries."""

    def on_applied(self, index: LogIndex, *, is_host: bool) -> None:
        """Compute and compare the digest, if one is due at `index`."""
        replica, every = self._context.replica, self._context.settings.digest_every
        self.next_index = min([index - index % every + every, *(early for early in EARLY if early > index)])
        if (index % every and index not in EARLY) or replica.is_witness:
            return
        digest = replica.digest()
        _keep(self._digests, index, digest)
        if is_host:
            self._report(DigestReport(index, digest))
        if (reported := self._reported.pop(index, None)) is not None:
            self.compare(*reported)

    def _report(self, report: DigestReport) -> None:
        loop = self._context.loop
        membership = loop.engine.view.membership
        witnesses = membership.witnesses if membership else frozenset()
        for member in self._context.active_members():
            if member != self._context.me and member not in witnesses:
                loop.send(member, report)

    def compare(self, sender: MemberId, report: DigestReport) -> None:
        """Another member says what its state is at an index."""
        index, loop = LogIndex(report.index), self._context.loop
        ours = self._digests.get(index)
        may_host = loop.engine.view.leader in (sender, None)  # after a start no host may have been heard yet
        if ours is None and index > self._context.replica.applied_index and may_host:
            _keep(self._reported, index, (sender, report))
        if ours is None or ours == report.digest:
            return
        self._context.events.put(StateDiverged(index, sender))
        if not self._has_told:
            self._has_told = True
            log.warning(
                "the states of two members differ at entry %d: `apply` is not deterministic, or somebody changed "
                "what `view` returned; `failover.testing.Checked` finds the command",
                index,
            )
        if sender == loop.engine.view.leader:
            loop.send(sender, DigestReport(report.index, ours))

    def clear(self) -> None:
        """What is known is of another generation's entries."""
        self._reported.clear()
        self._digests.clear()


def _keep(table: dict[LogIndex, _T], index: LogIndex, value: _T) -> None:
    """Keep the newest few."""
    table[index] = value
    if len(table) > DIGESTS_KEPT:
        del table[min(table)]
