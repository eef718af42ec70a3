"""Hands committed entries to the state machine, and decides when to take a snapshot and compact the log.

`handed_out` is the index of the last entry that was passed to the state machine. The invariant is:

    snapshot_index <= applied_index <= handed_out <= commit_index
"""

import math
from collections.abc import Iterable

from failover.ids import LogIndex
from failover.raft.effects import SnapshotMeta
from failover.raft.log import Log
from failover.raft.messages import Entry
from failover.raft.timing import Timing

APPLY_BATCH_SIZE = 256
"""Maximum number of entries handed to the state machine at once, so that applying them does not delay heartbeats.

At 10 µs per entry, a batch takes a few milliseconds.
"""
SNAPSHOT_SPACING = 20
"""Snapshots for `Timing.snapshot_replay_s` are at least this many times their own duration apart."""
ENTRY_COST = 512
"""The bytes that each entry adds for `Timing.snapshot_stretch`.

Storing an entry writes at least a disk block of 4 KiB, and storing a snapshot writes each of its bytes twice. With
this value, snapshots therefore add at most a quarter to what a log of small entries writes.
"""


class ApplyProgress:
    """Tracks committed entries on their way to the state machine."""

    def __init__(self, log: Log, timing: Timing) -> None:
        self._log = log
        self._timing = timing
        self.applied_index = self.handed_out = log.snapshot_index
        self._bytes_since_snapshot = 0
        self._snapshot_size = 0
        """The size of the last snapshot that this member took, or 0 if it has taken none since it started."""
        self._replay_s = 0.0
        """How long the entries since the last snapshot took to apply, and would therefore take to replay."""
        self._is_replay_slow = False
        self._is_requested = False
        self._snapshot_began_at = -math.inf
        self._snapshot_durations_s: tuple[float, ...] = ()
        """How long the last two snapshots took. The shorter one counts, because a pause can inflate the other."""
        self._is_taking_snapshot = False
        self.wants_snapshot = False
        """Whether enough entries have been applied since the last snapshot that a new snapshot is due."""

    @property
    def backlog_bytes(self) -> int:
        """The size of the log entries that have not been handed to the state machine yet."""
        return self._log.size_between(self.handed_out, self._log.last_index)

    def next_entries(self, commit_index: LogIndex) -> tuple[Entry, ...]:
        """Return the next batch of committed entries. Each entry is returned once."""
        after = self.handed_out
        if after >= commit_index:
            return ()
        self.handed_out = min(commit_index, LogIndex(after + APPLY_BATCH_SIZE))
        self._bytes_since_snapshot += self._log.size_between(after, self.handed_out)
        self._update()
        return tuple(self._log.between(after, self.handed_out))

    def on_applied(self, index: LogIndex, took_s: float, now: float) -> None:
        """Record that the state machine has applied everything up to `index`, and how long this batch took."""
        assert self.applied_index <= index <= self.handed_out
        self.applied_index = index
        self._replay_s += took_s
        if self._replay_s >= self._timing.snapshot_replay_s and not self._is_taking_snapshot:
            snapshot_s = min(self._snapshot_durations_s, default=0.0)
            is_rested = now >= self._snapshot_began_at + SNAPSHOT_SPACING * snapshot_s
            self._is_replay_slow = is_rested and self._replay_s >= snapshot_s
        self._update()

    def request_snapshot(self) -> None:
        """Make a snapshot due as soon as there is a new entry to cover, unless one is being taken."""
        self._is_requested = not self._is_taking_snapshot
        self._update()

    def begin_snapshot(self, durable_index: LogIndex, now: float) -> bool:
        """Return True if a snapshot should be taken now, and if so, mark that snapshot as in progress."""
        # A snapshot must not get ahead of the stored log, so the applied entries have to be durable first.
        if not self.wants_snapshot or self._is_taking_snapshot or durable_index < self.applied_index:
            return False
        self._is_taking_snapshot, self._snapshot_began_at = True, now
        self._restart_counting()
        return True

    def on_snapshot_stored(
        self, meta: SnapshotMeta | None, now: float, catch_up_indexes: Iterable[LogIndex] = (), size: int = 0
    ) -> LogIndex | None:
        """Compact the log after a snapshot has been stored. `meta` is None if storing it failed.

        Followers are waiting for the entries after each of `catch_up_indexes`. A follower's entries are retained
        only if all of them are still in the log and fit into `Timing.kept_bytes`, because a part is of no use.

        Returns the last index that was dropped from the log, or None if no entries were dropped.
        """
        log, timing = self._log, self._timing
        if self._is_taking_snapshot:  # a witness only stores the leader's snapshots
            self._snapshot_durations_s = (*self._snapshot_durations_s[-1:], now - self._snapshot_began_at)
        self._is_taking_snapshot = False
        if meta is None or meta.last_index <= log.snapshot_index:
            return None  # the snapshot was not stored, or a newer one from the leader has replaced it
        assert meta.last_index <= self.applied_index
        log.snapshot = meta
        self._snapshot_size = size
        self._update()
        upto = max(LogIndex(meta.last_index - timing.kept_entries), log.base_index)
        while log.size_between(upto, meta.last_index) > timing.kept_bytes:
            upto = LogIndex(upto + 1)
        for index in catch_up_indexes:
            if log.base_index <= index < upto and log.size_between(index, meta.last_index) <= timing.kept_bytes:
                upto = index
        if upto <= log.base_index:
            return None
        log.compact_to(upto)
        return upto

    def on_restored(self, index: LogIndex) -> None:
        """Record that the state machine was restored from the leader's snapshot."""
        self.applied_index = self.handed_out = index
        self._restart_counting()

    def _restart_counting(self) -> None:
        self._bytes_since_snapshot, self._replay_s, self._is_replay_slow = 0, 0.0, False
        self._is_requested = False
        self._update()

    def _update(self) -> None:
        count, timing = self.applied_index - self._log.snapshot_index, self._timing
        is_log_smaller = self._bytes_since_snapshot + count * ENTRY_COST < self._snapshot_size
        stretch = timing.snapshot_stretch if is_log_smaller else 1
        is_long = count >= stretch * timing.snapshot_entries
        is_slow = self._is_replay_slow and self._replay_s >= stretch * timing.snapshot_replay_s
        is_large = self._bytes_since_snapshot >= timing.snapshot_bytes
        self.wants_snapshot = count > 0 and (is_long or is_slow or is_large or self._is_requested)
