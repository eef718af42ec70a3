"""The index range of the stored log, and the invariants that every `Storage` enforces on that range.

`first` and `last` are the indexes of the first and last stored entries. `snapshot_index` is the last index that
the snapshot covers.

    0 <= snapshot_index <= last            the snapshot never extends past the end of the log
    1 <= first <= snapshot_index + 1       the snapshot covers every entry that is missing from the log
    first <= last + 1                      first == last + 1 means that no entry is stored

A call that would break an invariant is a bug in the caller. The call fails an assertion and writes nothing.
"""

from dataclasses import replace

from failover.errors import require
from failover.ids import LogIndex, immutable
from failover.raft.effects import SnapshotMeta, Write


@immutable
class LogRange:
    """The log indexes of the first stored entry, the last stored entry, and the snapshot's last entry."""

    first: int = 1
    last: int = 0
    snapshot_index: int = 0
    """The last index that the stored snapshot covers; 0 if there is no snapshot."""

    def __post_init__(self) -> None:
        require(0 <= self.snapshot_index <= self.last, self)
        require(1 <= self.first <= self.snapshot_index + 1, self)

    def after_write(self, write: Write) -> LogRange:
        """Return the log range after `write` is applied. A write truncates, then appends, then compacts."""
        first, last = self.first, self.last
        if write.truncate_from is not None:
            assert write.truncate_from > self.snapshot_index, "cannot truncate entries that the snapshot covers"
            last = min(last, write.truncate_from - 1)
        if write.entries:
            assert write.entries[0].index == last + 1, "new entries must directly follow the stored log"
            last += len(write.entries)
            assert write.entries[-1].index == last, "entries must have consecutive indexes"
        if write.compact_to is not None:
            assert write.compact_to <= self.snapshot_index, "cannot compact the log beyond the stored snapshot"
            first = max(first, write.compact_to + 1)
        return LogRange(first, last, self.snapshot_index)

    def after_snapshot(self, meta: SnapshotMeta, *, replaces_log: bool, log_matches: bool) -> LogRange:
        """Return the log range after storing a snapshot.

        Args:
            meta: The snapshot's log position.
            replaces_log: True if the snapshot came from another member; see `Storage.save_snapshot`.
            log_matches: True if the storage already has the new snapshot's last entry, either in the log or as the
                last entry of the previous snapshot.
        """
        assert meta.last_index >= self.snapshot_index, "a snapshot must not be older than the stored one"
        if not replaces_log:
            assert meta.last_index <= self.last, (
                "this member's own snapshot must not extend past the end of the stored log"
            )
            return replace(self, snapshot_index=meta.last_index)
        last = self.last if log_matches else meta.last_index
        return LogRange(LogIndex(meta.last_index + 1), last, meta.last_index)
