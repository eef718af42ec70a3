"""Linearizable reads that a quorum confirms, and that therefore do not rely on clocks (dissertation, 6.4).

A read returns the commit index from the moment of its request, once a quorum has confirmed that this member was
still the leader after that moment. Only a response to a heartbeat that was sent after the request proves this: an
earlier response may have been in flight since before the leader was deposed (etcd-io/etcd#20418). Reads that
arrive during a round of heartbeats wait for the next round, and share it.
"""

from __future__ import annotations

import math
from collections import deque

from failover.ids import LogIndex, MemberId, immutable
from failover.raft.effects import Outbox, ReadAnswer
from failover.raft.membership import Membership

READS_MAX = 1024
"""Reads beyond this many are refused, and the member that requested them retries."""


@immutable
class _Read:
    number: int
    index: LogIndex
    first_round: int


class PendingReads:
    """The reads that wait for confirmation in one term as leader."""

    def __init__(self, me: MemberId, out: Outbox) -> None:
        self._me = me
        self._out = out
        self.waiting: deque[_Read] = deque()
        self._latest_rounds: dict[MemberId, int] = {}

    @property
    def is_full(self) -> bool:
        """Whether another read must be refused."""
        return len(self.waiting) >= READS_MAX

    def add(self, number: int, index: LogIndex, first_round: int) -> None:
        """Add a read that responses to heartbeats from `first_round` on can confirm."""
        self.waiting.append(_Read(number, index, first_round))

    def needs_round(self, current_round: int) -> bool:
        """Return whether the oldest read waits for a round of heartbeats that has not begun."""
        return bool(self.waiting) and self.waiting[0].first_round > current_round

    def record_response(self, member: MemberId, round_: int) -> None:
        """Record that `member` had not voted for a later leader when it received this round's heartbeat."""
        self._latest_rounds[member] = max(round_, self._latest_rounds.get(member, 0))

    def confirm(self, membership: Membership) -> None:
        """Answer the reads whose round a quorum has responded to."""
        confirmed = membership.quorum_value(lambda m: math.inf if m == self._me else self._latest_rounds.get(m, 0))
        while self.waiting and self.waiting[0].first_round <= confirmed:
            read = self.waiting.popleft()
            self._out.reads.append(ReadAnswer(read.number, read.index))

    def refuse_all(self) -> None:
        """Refuse all reads, because another member may become the leader."""
        while self.waiting:
            self._out.reads.append(ReadAnswer(self.waiting.popleft().number, None))
