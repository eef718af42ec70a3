"""Detects a peer whose log contradicts this member's committed entries. This module does no I/O.

Raft rules that out, unless a voter has lost entries. A restored backup has, and `storage_copies` cannot detect all
of them. Such a member can win an election without the lost entries, and its log would then replace the others.

A *checkpoint* is the index and the term of a committed entry. A member keeps those on both sides of each recent
change of term, and the latest one. Terms never decrease along a log, so two logs conflict if one has reached a
term at an index at which the other still has a lower one. Checkpoints outlast compaction and restarts, unlike the
entries and the commit index.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

from failover.ids import LogIndex, MemberId
from failover.messages import CHECKPOINTS_MAX, Checkpoint
from failover.raft.core import Core, LogReader
from failover.raft.messages import AppendEntries, CommitNotice, Heartbeat, InstallSnapshot, Message

_LEADER_KINDS = (AppendEntries, CommitNotice, Heartbeat, InstallSnapshot)


class Checkpoints:
    """Use it only under the engine's lock."""

    def __init__(self) -> None:
        self.own: tuple[Checkpoint, ...] = ()
        """Oldest first."""
        self.committed = LogIndex(0)
        """The index of the latest checkpoint."""
        self.conflicts: set[MemberId] = set()
        """The peers whose current process has a conflicting log."""
        self._of_leader: Sequence[Checkpoint] = ()
        """These cover the terms that this member skips by installing the leader's snapshot."""

    def add(self, checkpoints: Iterable[Checkpoint]) -> None:
        """Add committed entries, and keep only the first and the last of each term."""
        ordered = sorted({*self.own, *checkpoints}, key=lambda each: each.index)
        last = {each.term: each for each in ordered}
        first = {each.term: each for each in reversed(ordered)}
        kept = [each for each in ordered if each in (first[each.term], last[each.term])]
        self.own = tuple(kept[-CHECKPOINTS_MAX:])
        self.committed = kept[-1].index if kept else LogIndex(0)

    def update(self, core: Core, now: float) -> tuple[Checkpoint, ...]:
        """Add the entries that have been committed and stored since the last call, and return all checkpoints."""
        index = min(core.commit_index, core.status(now).durable_index)
        if index > self.committed:
            self.add(_checkpoints_up_to(core.log, index))
            self.add(each for each in self._of_leader if each.index <= core.log.base_index)
        return self.own

    def on_received(self, sender: MemberId, theirs: Sequence[Checkpoint], core: Core, now: float) -> None:
        """Handle a peer's `LogCheckpoints`."""
        self.update(core, now)
        self.compare(sender, theirs)
        if sender == core.leader and sender not in self.conflicts:
            self._of_leader = theirs

    def on_generation_begun(self) -> None:
        """Forget the peers, because they stay in the previous generation."""
        self.conflicts.clear()
        self._of_leader = ()

    def compare(self, peer: MemberId, theirs: Iterable[Checkpoint]) -> None:
        """Record a conflict if a peer's entries cannot be in the same log as this member's checkpoints."""
        merged = sorted([*self.own, *theirs], key=lambda each: (each.index, -each.term))
        if any(first.term > second.term for first, second in pairwise(merged)):
            self.conflicts.add(peer)

    def admits(self, sender: MemberId, message: Message, core: Core) -> bool:
        """Return whether the Raft core may receive a message. It gets none from a conflicting peer."""
        # The leader of an earlier term may rightly lack committed entries.
        if isinstance(message, _LEADER_KINDS) and message.term >= core.term:
            if message.term == core.term and core.leader == core.me:  # two leaders have begun the same term
                self.conflicts.add(sender)
            elif type(message) is AppendEntries and message.prev_log_index < self.committed:
                self.compare(sender, _positions_in(message))
        return sender not in self.conflicts


def _checkpoints_up_to(log: LogReader, last: LogIndex) -> Iterator[Checkpoint]:
    ends = [index for index, _ in log.last_terms(CHECKPOINTS_MAX)]
    for index in {log.base_index, last, *ends, *(LogIndex(each + 1) for each in ends)}:
        if 0 < index <= last and (term := log.term_at(index)) is not None:
            yield Checkpoint(index, term)


def _positions_in(append: AppendEntries) -> list[Checkpoint]:
    previous = Checkpoint(append.prev_log_index, append.prev_log_term)
    return [previous, *(Checkpoint(each.index, each.term) for each in append.entries)]
