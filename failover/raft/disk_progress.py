"""Tracks what has to be written, what is being written and what is durable.

Writes complete asynchronously and in order. Each pending write records the last log index that it will make
durable.

While a write is pending, the log can be truncated, and new entries can reuse the same indexes. Those new entries
are not part of the pending write, so its completion must not mark them as durable. A truncation therefore also
lowers the index that each pending write has recorded. (In etcd's asynchronous storage writes, this hazard is known
as the ABA problem.)
"""

from collections import deque
from collections.abc import Callable

from failover.ids import LogIndex, mutable
from failover.raft.effects import HardState, Write
from failover.raft.log import Log


@mutable
class _Pending:
    number: int
    last_index: LogIndex
    """The last entry that this write makes durable."""
    since: float
    has_hard_state: bool
    has_vote: bool


class DiskProgress:
    """Batches changes to the log and to the `HardState` into disk writes, and tracks which are durable."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self.durable_index = self._handed_out = log.last_index
        self._number = 0
        self._pending: deque[_Pending] = deque()
        self._hard_state_changed = self._vote_changed = False
        self._hard_states_pending = self._votes_pending = 0
        self._truncate_from: LogIndex | None = None
        self._compact_to: LogIndex | None = None

    @property
    def has_changes(self) -> bool:
        """Whether `next_write` would return a write."""
        has_entries = self._log.last_index > self._handed_out
        return has_entries or bool(self._hard_state_changed or self._truncate_from or self._compact_to)

    @property
    def hard_state_is_durable(self) -> bool:
        """Whether the current `HardState` is entirely on disk, with no change still waiting to be written."""
        return not self._hard_state_changed and not self._hard_states_pending

    @property
    def vote_is_durable(self) -> bool:
        """Whether the current term and vote are on disk. Other fields of `HardState` may still be unwritten."""
        return not self._vote_changed and not self._votes_pending

    def is_stalled(self, now: float, timeout_s: float) -> bool:
        """Return whether the oldest write has been pending for longer than `timeout_s`."""
        return bool(self._pending) and now - self._pending[0].since > timeout_s

    def on_vote_changed(self) -> None:
        """Include the hard state in the next write, because the term or the vote has changed."""
        self._hard_state_changed = self._vote_changed = True

    def on_ceiling_changed(self) -> None:
        """Include the hard state in the next disk write, because its `promise_ceiling_s` has changed.

        That field limits how long this member may promise not to vote.
        """
        self._hard_state_changed = True

    def truncate_from(self, index: LogIndex) -> None:
        """Drop the entries from `index` on, whether they are durable, being written or not yet written."""
        self._truncate_from = min(self._truncate_from or index, index)
        last = LogIndex(index - 1)
        self.durable_index, self._handed_out = min(self.durable_index, last), min(self._handed_out, last)
        for write in self._pending:
            write.last_index = min(write.last_index, last)

    def compact_to(self, index: LogIndex) -> None:
        """Make the next write delete the entries up to `index`. A stored snapshot already covers them."""
        self._compact_to = index

    def on_restored(self, index: LogIndex) -> None:
        """Record that a snapshot from the leader is on disk, and has replaced the log up to `index`."""
        self._handed_out = self._log.last_index
        self.durable_index = max(min(self.durable_index, self._log.last_index), index)

    def next_write(self, hard_state: Callable[[], HardState], now: float) -> Write | None:
        """Return a `Write` with all changes since the last call, or None if nothing has changed."""
        if not self.has_changes:
            return None
        self._number += 1
        entries = tuple(self._log.between(self._handed_out, self._log.last_index))
        changed = hard_state() if self._hard_state_changed else None
        write = Write(self._number, changed, self._truncate_from, entries, self._compact_to)
        self._handed_out = self._log.last_index
        last = self._handed_out if entries else LogIndex(0)
        self._pending.append(_Pending(self._number, last, now, self._hard_state_changed, self._vote_changed))
        self._hard_states_pending += self._hard_state_changed
        self._votes_pending += self._vote_changed
        self._hard_state_changed = self._vote_changed = False
        self._truncate_from = self._compact_to = None
        return write

    def on_stored(self, number: int) -> None:
        """Record that all writes up to `number` are durable."""
        while self._pending and self._pending[0].number <= number:
            done = self._pending.popleft()
            self._hard_states_pending -= done.has_hard_state
            self._votes_pending -= done.has_vote
            self.durable_index = max(self.durable_index, done.last_index)
