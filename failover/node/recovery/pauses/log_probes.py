"""Finds out which connected members have a more up-to-date log, while there is no leader.

A probe is a pre-vote request (Raft dissertation, §9.6). Members of every release answer one, even if they have no
vote, and it changes neither their term nor their vote. Its term is far ahead, so that the answer depends only on
the logs, and the engine can tell it from the answer to a campaign.
"""

import enum
from collections.abc import Collection

from failover.ids import LogIndex, MemberId, Term, immutable
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.raft.messages import PreVoteRequest, PreVoteResponse

TERMS_AHEAD = 2**31
"""This is within the engine's `TERMS_AHEAD_MAX`."""
SILENT_S = 3.0
"""A peer that has not answered for this long counts as missing."""


class PeerLog(enum.Enum):
    """How a peer's log compares with the local one."""

    NEWER = enum.auto()
    NOT_NEWER = enum.auto()
    UNKNOWN = enum.auto()
    """The peer withholds its vote, because it has recently had a leader or its disk is stalled."""


@immutable
class Probed:
    """The latest result for one peer."""

    log: PeerLog
    since: float
    """When `log` last changed."""
    answered_at: float


class LogProbes:
    """Probes the peers of this member's generation."""

    def __init__(self, context: NodeContext) -> None:
        self._loop = context.loop
        self._engine = context.loop.engine
        self._results: dict[MemberId, Probed] = {}

    def peers_with(self, log: PeerLog) -> dict[MemberId, Probed]:
        """Return the peers that are answering with this result."""
        now = self._loop.clock()
        matching = {peer: each for peer, each in sorted(self._results.items()) if each.log is log}
        return {peer: each for peer, each in matching.items() if now - each.answered_at < SILENT_S}

    def send(self, peers: Collection[MemberId]) -> None:
        """Ask whether these peers would vote for the local log."""
        status = self._engine.with_core(Core.status)
        for peer in peers:
            self._loop.send(peer, PreVoteRequest(self._term, status.last_index, status.last_term))

    def clear(self) -> None:
        """Forget the results, because the logs may change."""
        self._results.clear()

    def on_response(self, sender: MemberId, response: PreVoteResponse) -> None:
        term = self._term
        if response.retry_after_s:
            self._record(sender, PeerLog.UNKNOWN)
        elif response.request_term == term and response.granted:
            self._record(sender, PeerLog.NOT_NEWER)
        elif response.request_term == term:
            # A member that is still downloading its log refuses every request. Only such a member also refuses a
            # log that ends in a future term.
            self._loop.send(sender, PreVoteRequest(Term(term + 1), LogIndex(1), term))
        elif response.request_term == term + 1:
            self._record(sender, PeerLog.NEWER if response.granted else PeerLog.NOT_NEWER)

    @property
    def _term(self) -> Term:
        return Term(self._engine.view.term + TERMS_AHEAD)

    def _record(self, peer: MemberId, log: PeerLog) -> None:
        now = self._loop.clock()
        last = self.peers_with(log).get(peer)
        since = now if last is None else last.since
        self._results[peer] = Probed(log, since, now)
