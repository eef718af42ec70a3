"""The in-memory log: the entries since the last compaction, and the membership changes among them.

The log indexes always satisfy these invariants:

    base_index <= snapshot_index <= applied_index <= commit_index <= last_index
    durable_index <= last_index

`base_index` is the index just before the first entry in memory. The entry at that index has been compacted, but
its term is still known.

No method takes time proportional to the length of the log. The amortized cost of compaction is proportional to the
number of deleted entries.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import Protocol

from failover.errors import require
from failover.ids import LogIndex, Term, immutable
from failover.raft.effects import SnapshotMeta
from failover.raft.membership import Membership
from failover.raft.messages import Entry

ENTRY_OVERHEAD = 64
"""A fixed number of bytes added to each entry's size, so that empty entries count toward size limits."""

COMPACTED_TERMS_MAX = 64

_COMPACTED = Entry(LogIndex(0), Term(0))
"""A placeholder that replaces a compacted entry in the list. The placeholders are later deleted in bulk."""


def total_size(entries: Sequence[Entry]) -> int:
    """Return the size of these entries in bytes, as counted for flow control and size limits."""
    return sum([len(entry.command) for entry in entries]) + ENTRY_OVERHEAD * len(entries)


@immutable
class MembershipAt:
    """A membership and the index of the entry that set it."""

    index: LogIndex
    membership: Membership


class LogReader(Protocol):
    """The read-only part of `Log`, for use by the `policy` package and by code outside `raft`."""

    # These properties and methods are documented in `Log`.
    @property
    def base_index(self) -> LogIndex: ...
    @property
    def last_index(self) -> LogIndex: ...
    @property
    def last_term(self) -> Term: ...
    @property
    def snapshot_index(self) -> LogIndex: ...
    @property
    def membership(self) -> Membership | None: ...
    def membership_at(self, index: LogIndex) -> MembershipAt | None: ...
    def term_at(self, index: LogIndex) -> Term | None: ...
    def between(self, after: LogIndex, upto: LogIndex) -> Sequence[Entry]: ...
    def last_terms(self, count: int) -> list[tuple[LogIndex, Term]]: ...


class Log:
    """The in-memory Raft log, which holds the entries from `base_index + 1` to `last_index`."""

    def __init__(self, snapshot: SnapshotMeta | None, entries: Iterable[Entry]) -> None:
        stored = list(entries)
        self.compacted_terms: Sequence[tuple[LogIndex, Term]] = ()
        """The last known index of some terms of the committed history, newest first. Raft itself never uses them.

        They let two generations find where they forked, even after the entries have been compacted.
        """
        self.snapshot = snapshot
        """The metadata of the stored snapshot, such as its last log index. None if there is no snapshot."""
        self._memberships = [MembershipAt(snapshot.membership_index, snapshot.membership)] if snapshot else []
        if stored and snapshot is not None and stored[0].index <= snapshot.last_index:
            # The stored log overlaps the snapshot. The log must know the term at `base_index`, which is the index
            # just before its first entry. The term of the entry before `stored[0]` is unknown, so drop `stored[0]`
            # and use its index as `base_index`.
            self._reset(stored[0].index, stored.pop(0).term)
        else:
            self._reset(self.snapshot_index, snapshot.last_term if snapshot else Term(0))
        is_consecutive = all(entry.index == index for index, entry in enumerate(stored, self.base_index + 1))
        require(is_consecutive, "the stored log has a gap: its entries are not consecutive")
        self.extend(stored)

    def _reset(self, base_index: LogIndex, base_term: Term) -> None:
        self.base_index = self.last_index = self._origin = base_index
        """`_origin` is the log index just before that of `_entries[0]`.

        `_origin` normally equals `base_index`. It is lower while `_entries` starts with placeholders for compacted
        entries.
        """
        self.base_term = base_term
        self._entries: list[Entry] = []
        self._offsets = [0]
        """Running totals of entry sizes: item n is the total size of the entries up to log index `_origin + n`."""
        self._on_memberships_changed()

    def _on_memberships_changed(self) -> None:
        latest = self._memberships[-1] if self._memberships else None
        self.membership = latest.membership if latest else None
        """The membership in force, which is the last one appended."""
        self.membership_index = latest.index if latest else LogIndex(0)

    @property
    def last_term(self) -> Term:
        return self._entries[-1].term if self.last_index > self.base_index else self.base_term

    @property
    def snapshot_index(self) -> LogIndex:
        """The last index that the stored snapshot covers."""
        return self.snapshot.last_index if self.snapshot else LogIndex(0)

    def membership_at(self, index: LogIndex) -> MembershipAt | None:
        """Return the membership that was in force once the entry at `index` had been appended."""
        return next((at for at in reversed(self._memberships) if at.index <= index), None)

    def membership_in_doubt(self, commit_index: LogIndex) -> Membership | None:
        """Return the previous membership while the latest change is not known to be committed, else None.

        A log holds at most one uncommitted membership change. After a restart, a member does not know whether its
        latest change is committed.
        """
        if self.membership_index <= commit_index:
            return None
        before = self.membership_at(LogIndex(self.membership_index - 1))
        return before.membership if before is not None else None

    def possible_memberships(self, commit_index: LogIndex) -> tuple[Membership, ...]:
        """Return the current membership, plus the previous one if the latest change may be rolled back."""
        both = (self.membership, self.membership_in_doubt(commit_index))
        return tuple(each for each in both if each is not None)

    def term_at(self, index: LogIndex) -> Term | None:
        """Return the term of the entry at `index`, or None if it is compacted or beyond the end."""
        if self.base_index < index <= self.last_index:
            return self._entries[index - self._origin - 1].term
        return self.base_term if index == self.base_index else None

    def is_up_to_date(self, last_index: LogIndex, last_term: Term) -> bool:
        """Return whether a log ending with this entry is at least as up to date as ours (Raft paper, §5.4.1)."""
        return (last_term, last_index) >= (self.last_term, self.last_index)

    def between(self, after: LogIndex, upto: LogIndex) -> Sequence[Entry]:
        """Return the entries from `after + 1` to `upto`."""
        assert self.base_index <= after <= upto <= self.last_index
        return self._entries[after - self._origin : upto - self._origin]

    def size_between(self, after: LogIndex, upto: LogIndex) -> int:
        """Return the `total_size` of the entries from `after + 1` to `upto`."""
        return self._offsets[upto - self._origin] - self._offsets[after - self._origin]

    def from_index(self, index: LogIndex, size_max: int) -> tuple[Entry, ...]:
        """Return as many entries from `index` on as fit into `size_max` bytes.

        The entry at `index`, if there is one, is returned even if it is too large.
        """
        assert index > self.base_index, "the entries have been compacted"
        start = index - self._origin - 1
        end = bisect_right(self._offsets, self._offsets[start] + size_max, start) - 1
        return tuple(self._entries[start : max(end, start + 1)])

    def append(self, entry: Entry) -> None:
        assert entry.index == self.last_index + 1 and entry.term >= self.last_term, "an entry is out of place"
        self._entries.append(entry)
        self._offsets.append(self._offsets[-1] + len(entry.command) + ENTRY_OVERHEAD)
        self.last_index = entry.index
        if entry.membership is not None:
            self._add_membership(entry.index, entry.membership)

    def extend(self, entries: Sequence[Entry]) -> None:
        """Append entries whose indexes the caller has checked to be consecutive."""
        assert not entries or entries[0].index == self.last_index + 1, "an entry is out of place"
        self._entries += entries
        sizes = [len(entry.command) + ENTRY_OVERHEAD for entry in entries]
        self._offsets += accumulate(sizes, initial=self._offsets.pop())
        self.last_index = LogIndex(self.last_index + len(entries))
        for entry in entries:
            if entry.membership is not None:
                self._add_membership(entry.index, entry.membership)

    def _add_membership(self, index: LogIndex, membership: Membership) -> None:
        # Skip membership entries that the snapshot already covers. The log may retain such entries.
        if index > self.membership_index:
            self._memberships.append(MembershipAt(index, membership))
            self._on_memberships_changed()

    def truncate_from(self, index: LogIndex) -> None:
        """Drop the entries from `index` on, and the memberships that they set."""
        assert index > self.base_index
        del self._entries[index - self._origin - 1 :], self._offsets[index - self._origin :]
        self.last_index = LogIndex(index - 1)
        while self._memberships and self._memberships[-1].index >= index:
            self._memberships.pop()
        self._on_memberships_changed()

    def compact_to(self, index: LogIndex) -> None:
        """Drop the entries up to `index`, which the snapshot covers."""
        term, count = self.term_at(index), index - self._origin
        assert self.base_index <= index <= self.snapshot_index and term is not None
        self.compacted_terms = [each for each in self.last_terms(COMPACTED_TERMS_MAX) if each[1] < term]
        # Deleting from the front of a list is slow, because all remaining items move. Overwrite the compacted
        # entries with placeholders instead. Delete the placeholders once they fill half of the list.
        self._entries[self.base_index - self._origin : count] = [_COMPACTED] * (index - self.base_index)
        if 2 * count >= len(self._entries):
            del self._entries[:count], self._offsets[:count]
            self._origin = index
        self.base_index, self.base_term = index, term
        while len(self._memberships) > 1 and self._memberships[1].index <= index:
            self._memberships.pop(0)

    def restore(self, snapshot: SnapshotMeta) -> None:
        """Adopt a snapshot from the leader (Raft, figure 13, step 6).

        Entries after the snapshot are kept only if the log contains the snapshot's last entry.
        """
        self.snapshot = snapshot
        if self.term_at(snapshot.last_index) == snapshot.last_term:
            self.compact_to(snapshot.last_index)
        else:
            self._memberships = [MembershipAt(snapshot.membership_index, snapshot.membership)]
            self._reset(snapshot.last_index, snapshot.last_term)

    def find_conflict(self, index: LogIndex, term: Term) -> tuple[LogIndex, Term]:
        """Return the index and term of the last entry at or before `index` whose term is at most `term`.

        When their logs conflict, the leader and the follower both use this method to search for the last matching
        entry. The search skips whole terms, so it takes one round trip per conflicting term rather than one per
        entry (Raft, end of 5.3).
        """
        low = self.base_index - self._origin
        high = max(low, min(index, self.last_index) - self._origin)
        count = bisect_right(self._entries, term, low, high, key=lambda entry: entry.term)
        return LogIndex(self._origin + count), self._entries[count - 1].term if count > low else self.base_term

    def last_terms(self, count: int) -> list[tuple[LogIndex, Term]]:
        """Return (last index, term) for each of the latest `count` known terms, newest first."""
        index, term = self.last_index, self.last_term
        found = [(index, term)]
        while len(found) < count and term > self.base_term:
            index, term = self.find_conflict(index, Term(term - 1))
            found.append((index, term))
        found += [each for each in self.compacted_terms if each[1] < term]
        return found[:count]
