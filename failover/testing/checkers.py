"""Invariant checkers for simulations. They observe what members do and never see which faults were injected.

Each checker raises `Violation` at the first step that breaks its invariant.
"""

import bisect
from collections.abc import Collection, Iterable

from failover.ids import LogIndex, MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import Entry, Message, VoteResponse


class Violation(AssertionError):
    """Raised when a check finds that the library or the application broke a guarantee."""


class TwoHosts(Violation):
    """Raised when two members act as host at the same instant."""


class NoProgress(Violation):
    """A liveness violation: an expected event, such as an election, did not happen within its time limit."""


def quorum_of(membership: Membership, agreeing: Collection[MemberId]) -> bool:
    """Return True if `agreeing` is a majority of the voters and, in joint consensus, of the outgoing voters too.

    This deliberately duplicates the Raft core's logic: a checker that called the code under test would share its
    bugs.
    """
    for half in (membership.voters, membership.outgoing):
        if half and 2 * len([member for member in half if member in agreeing]) <= len(half):
            return False
    return True


class OneLeaderPerTerm:
    """Checks election safety: each term has at most one leader (Raft paper, figure 3)."""

    def __init__(self) -> None:
        self._leaders: dict[Term, MemberId] = {}

    def leads(self, member: MemberId, term: Term) -> None:
        """Record that `member` is the leader of `term`."""
        known = self._leaders.setdefault(term, member)
        if known != member:
            raise Violation(f"{member!r} and {known!r} are both leaders of term {term}")


class OneVotePerTerm:
    """Checks that a member votes at most once per term, even across crashes (Raft paper, section 5.2).

    A candidate's vote for itself is recorded only when the candidate wins. Its vote requests do not prove that it
    voted, because it can send them and then crash before its own vote is on disk.
    """

    def __init__(self) -> None:
        self._votes: dict[tuple[MemberId, Term], MemberId] = {}

    def on_send(self, sender: MemberId, to: MemberId, message: Message) -> None:
        """Inspect an outgoing message and record the vote that it grants, if any."""
        if isinstance(message, VoteResponse) and message.granted:
            self._record_vote(sender, message.request_term, to)

    def leads(self, member: MemberId, term: Term) -> None:
        """Record that `member` won the election in `term`, and therefore voted for itself."""
        self._record_vote(member, term, member)

    def _record_vote(self, voter: MemberId, term: Term, candidate: MemberId) -> None:
        known = self._votes.setdefault((voter, term), candidate)
        if known != candidate:
            raise Violation(f"{voter!r} voted for both {candidate!r} and {known!r} in term {term}")


class OneHistory:
    """Checks state machine safety and leader completeness (Raft paper, figure 3).

    A committed entry must never be lost or replaced on any member.
    """

    def __init__(self) -> None:
        self.committed: list[tuple[Term, bytes, Membership | None]] = []
        self.membership: Membership | None = None
        """The latest committed membership configuration."""
        self._led = Term(0)
        """The highest term in which a leader has been elected so far."""
        self._committed_by: list[Term] = []
        """For each committed entry, an upper bound on the term in which it was committed."""

    def applies(self, member: MemberId, entries: Iterable[Entry]) -> None:
        """Check that the entries applied by `member` match the committed log.

        An entry that no member has applied before is added to this checker's copy of the committed log.
        """
        for entry in entries:
            position, value = entry.index - 1, (entry.term, entry.command, entry.membership)
            if position < len(self.committed):
                if self.committed[position] != value:
                    raise Violation(
                        f"{member!r} applied {value} at index {entry.index}, but the committed entry is "
                        f"{self.committed[position]}"
                    )
            elif position == len(self.committed):
                self.committed.append(value)
                self._committed_by.append(self._led)
                self.membership = entry.membership or self.membership
            else:
                raise Violation(
                    f"{member!r} skipped a log entry: it applied entry {entry.index} before entry "
                    f"{len(self.committed) + 1}"
                )

    def leads(self, member: MemberId, term: Term, last_index: LogIndex, entries: Iterable[Entry]) -> None:
        """Check that a new leader has every entry that was committed in an earlier term.

        `entries` is the tail of the leader's log.

        An entry is exempt if it was appended in an earlier term but committed only in a later term. The exemption
        is needed because a paused candidate can resume and win its old election. By then, the cluster may have
        committed entries in later terms. The outdated leader is allowed to lack those entries.
        """
        needed = min(
            bisect.bisect_left(self.committed, term, key=lambda committed: committed[0]),
            bisect.bisect_left(self._committed_by, term),
        )
        self._led = max(self._led, term)
        if last_index < needed:
            raise Violation(
                f"{member!r}, the leader of term {term}, lacks committed entry {needed}: its log ends at "
                f"index {last_index}"
            )
        for entry in entries:
            if entry.index <= needed and self.committed[entry.index - 1][0] != entry.term:
                raise Violation(
                    f"leader {member!r} has an entry at index {entry.index} that conflicts with the committed one"
                )

    def hosts(self, member: MemberId, term: Term, applied_index: LogIndex) -> None:
        """Check that a new host has applied every entry committed by earlier hosts."""
        if applied_index < len(self.committed) and self.committed[applied_index][0] < term:
            raise Violation(
                f"{member!r} became host in term {term} with only {applied_index} of {len(self.committed)} "
                "committed entries applied"
            )


class MonotonicIndexes:
    """Checks that term, commit index and applied index never decrease in one process (Raft paper, figure 2)."""

    def __init__(self) -> None:
        self._seen: dict[tuple[MemberId, int], tuple[int, int, int]] = {}

    def observe(self, member: MemberId, life: int, term: Term, commit: LogIndex, applied: LogIndex) -> None:
        """Check that the member's term, commit index and applied index have not decreased.

        `life` is the number of times that the member has started. Values from before a restart are not compared
        with values from after it.
        """
        key, now = (member, life), (term, commit, applied)
        before = self._seen.get(key)
        if before == now:
            return
        if before is not None and any(new < old for new, old in zip(now, before, strict=True)):
            raise Violation(f"(term, commit, applied) of {member!r} decreased from {before} to {now}")
        self._seen[key] = now


class DurableOnQuorum:
    """Checks that an entry is durable on a quorum at the moment the leader commits it."""

    def __init__(self) -> None:
        self._checked = LogIndex(0)

    def is_unchecked(self, index: LogIndex) -> bool:
        """Return True if `index` is higher than every commit index checked so far."""
        return index > self._checked

    def commits(
        self, member: MemberId, index: LogIndex, memberships: Iterable[Membership], holders: Iterable[MemberId]
    ) -> None:
        """Check that a newly committed entry is stored on a quorum.

        `member` has committed the entry at `index`, and `holders` are the members that have stored that entry. The
        holders must form a quorum in at least one of the configurations in `memberships`.
        """
        holding = frozenset(holders)
        if not any(quorum_of(membership, holding) for membership in memberships):
            raise Violation(
                f"{member!r} committed entry {index} before a quorum had stored it; the entry is durable only "
                f"on {sorted(holding)}"
            )
        self._checked = max(self._checked, index)
