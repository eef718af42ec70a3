"""Linearizable reads that do not rely on clocks (Raft dissertation, §6.4).

When a read is requested, the leader notes its commit index. It returns that index once a quorum has confirmed that
it is still the leader.

Only responses to heartbeats that were sent after the request count as confirmation. A response to an earlier
heartbeat might have been sent before the leader was deposed (etcd-io/etcd#20418). Reads that arrive during a round
of heartbeats therefore wait, and the next round confirms all of those reads together.
"""

import math
from collections import deque

from failover.ids import LogIndex, MemberId, immutable
from failover.raft.effects import Outbox, ReadAnswer
from failover.raft.membership import Membership

READS_MAX = 1024
"""Maximum number of reads that may await confirmation.

Further reads are refused, and the requesting member retries.
"""


@immutable
class _Read:
    number: int
    index: LogIndex
    first_round: int


class PendingReads:
    """The linearizable reads that are waiting for a quorum to confirm that this member is still the leader."""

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
        """Queue a read, to be confirmed by responses to heartbeat round `first_round` or any later round."""
        self.waiting.append(_Read(number, index, first_round))

    def needs_round(self, current_round: int) -> bool:
        """Return whether the leader must start a new round of heartbeats to confirm the oldest waiting read."""
        return bool(self.waiting) and self.waiting[0].first_round > current_round

    def record_response(self, member: MemberId, round_: int) -> None:
        """Record a heartbeat response, which shows that `member` still followed this leader in `round_`."""
        self._latest_rounds[member] = max(round_, self._latest_rounds.get(member, 0))

    def confirm(self, membership: Membership) -> None:
        """Complete each waiting read whose round of heartbeats has been answered by a quorum."""
        confirmed = membership.quorum_value(lambda m: math.inf if m == self._me else self._latest_rounds.get(m, 0))
        while self.waiting and self.waiting[0].first_round <= confirmed:
            read = self.waiting.popleft()
            self._out.reads.append(ReadAnswer(read.number, read.index))

    def refuse_all(self) -> None:
        """Refuse all waiting reads, because this member is giving up leadership."""
        while self.waiting:
            self._out.reads.append(ReadAnswer(self.waiting.popleft().number, None))
