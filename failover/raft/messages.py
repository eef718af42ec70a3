"""Log entries, and the messages that the members' cores exchange.

Every message carries the sender's term. The sender's identity comes from the encrypted channel. The field order is
the wire format, and the codec enforces the bounds of each type.
"""

from __future__ import annotations

from failover.errors import require
from failover.ids import LogIndex, MemberId, Term, immutable
from failover.raft.membership import Membership

DIGEST_SIZE = 32
HINT_MAX = 255
UNKNOWN_HINT = 0
RANK_MAX = 63
"""The codec allows at most 64 voters (`FROZENSET_ITEMS_MAX` in failover/encoding/bounds.py)."""


@immutable
class Entry:
    """One place in the log. A no-op has an empty command and no membership."""

    index: LogIndex
    term: Term
    command: bytes = b""
    """What the layer above appended; the core never looks inside."""
    membership: Membership | None = None
    """Set in entries that change the membership; in force from the moment of appending."""


@immutable
class Release:
    """States that `leader` has stopped hosting `term` for good, which voids promises up to that term."""

    leader: MemberId
    term: Term


@immutable
class PreVoteRequest:
    """ "Would you vote for me in `term`?" Nobody's state changes by it (Raft dissertation, 9.6)."""

    term: Term
    """The term that the sender would stand in: one above its own."""
    last_log_index: LogIndex
    last_log_term: Term


@immutable
class VoteRequest:
    """ "Vote for me in `term`" (Raft, 5.2)."""

    term: Term
    last_log_index: LogIndex
    last_log_term: Term
    release: Release | None = None
    """Set when the leader of `release.term` has handed over, resigned or provably crashed."""


@immutable
class PreVoteResponse:
    """The answer to a `PreVoteRequest`; a grant is no promise to vote."""

    term: Term
    """The answering member's own term; a higher one than the asker's moves the asker forward."""
    request_term: Term
    """The term that was asked for: says which round is answered, even when `term` is lower."""
    granted: bool
    retry_after_s: float = 0.0
    """Set in a refusal because of a promise, or of a disk that hangs: ask again after this long."""


@immutable
class VoteResponse:
    """The answer to a `VoteRequest`; fields as in `PreVoteResponse`."""

    term: Term
    request_term: Term
    granted: bool
    retry_after_s: float = 0.0


@immutable
class Heartbeat:
    """The leader asks for a promise (`lease.py`)."""

    term: Term
    round: int
    """Names the moment of sending, for the leader alone; comes back in the answer."""
    promise_s: float
    """0 tells a closing member that it has no vote and will not be given one, so it is free to go."""
    commit_index: LogIndex
    """Never beyond what the leader knows the receiver's log to match."""
    rank: int | None = None
    """How many other voters the leader would rather see as the next host; None to a member without a vote."""

    def __post_init__(self) -> None:
        require(self.rank is None or 0 <= self.rank <= RANK_MAX)


@immutable
class HeartbeatResponse:
    """The promise, as far as it was granted."""

    term: Term
    round: int
    promise_s: float
    """Granted, at most what was asked; 0 = none (a refusal, or `term` is higher)."""
    last_log_index: LogIndex
    """How far the sender's log reaches, whether it matches or not."""
    is_leaving: bool = False
    """The sender is about to close: it wants neither to vote nor to host any more."""
    hint: int = UNKNOWN_HINT
    """How fit the sender is to host, 1 to HINT_MAX; 0 = unknown."""
    stands_last: bool = False
    """The sender's server function failed: any other that can host should do so."""

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class AppendEntries:
    """Entries that follow (`prev_log_index`, `prev_log_term`) (Raft, 5.3). Empty = a probe."""

    term: Term
    prev_log_index: LogIndex
    prev_log_term: Term
    entries: tuple[Entry, ...]
    commit_index: LogIndex

    @property
    def last_index(self) -> LogIndex:
        """The index of the last entry, or `prev_log_index` in a probe."""
        return LogIndex(self.prev_log_index + len(self.entries))

    @property
    def is_well_formed(self) -> bool:
        """Whether the entries are consecutive, and their terms never decrease or exceed the sender's."""
        index, term = self.prev_log_index, self.prev_log_term
        for entry in self.entries:
            if entry.index != index + 1 or entry.term < term:
                return False
            index, term = entry.index, entry.term
        return term <= self.term


@immutable
class AppendResponse:
    """The response to `AppendEntries` or `InstallSnapshot`. It is sent once the entries are durable."""

    term: Term
    success: bool
    index: LogIndex
    """On success, the log matches the leader's up to here. Otherwise the `prev_log_index` that was rejected."""
    hint_index: LogIndex = LogIndex(0)
    hint_term: Term = Term(0)
    """In a rejection, the last entry that might match, as `Log.find_conflict` returns it."""

    @classmethod
    def acknowledgement(cls, term: Term, index: LogIndex, witness_snapshot_index: LogIndex) -> AppendResponse:
        """Create a successful response. The wire format stores the last argument in the unused hint."""
        return cls(term, True, index, witness_snapshot_index)

    @property
    def witness_snapshot_index(self) -> LogIndex:
        """In a witness's successful response, the last index that its snapshot covers. Otherwise 0."""
        return self.hint_index if self.success else LogIndex(0)


@immutable
class CommitNotice:
    """The commit index moved and no entries are on their way that would say so."""

    term: Term
    commit_index: LogIndex
    """Never beyond what the leader knows the receiver's log to match."""


@immutable
class InstallSnapshot:
    """Announces a snapshot; its bytes come with it as a transfer (Raft, 7)."""

    term: Term
    last_index: LogIndex
    last_term: Term
    membership: Membership
    """The committed membership at `last_index`."""
    membership_index: LogIndex
    size: int
    """Bytes of the snapshot, header included."""


@immutable
class HandOver:
    """The leader has stopped hosting and asks the receiver to stand at once (dissertation, 3.10)."""

    term: Term
    release: Release


@immutable
class Ranked:
    """A member's place in the leader's order is its place in the list; this is what it is fit for."""

    member: MemberId
    hint: int
    """As the leader counts it: smoothed, so that noise reorders nobody."""

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class RankingNotice:
    """The leader's whole order, for people to look at: sent when it changes, and now and then again."""

    term: Term
    members: tuple[Ranked, ...]
    """Everybody: the voters, the fittest to host first, then the learners."""

    def __post_init__(self) -> None:
        require(len(self.members) <= 2 * (RANK_MAX + 1))


@immutable
class ExitCommitment:
    """The SHA-256 hash of the secret that the leader's watchdog reveals if the leader's process dies."""

    term: Term
    digest: bytes

    def __post_init__(self) -> None:
        require(len(self.digest) <= DIGEST_SIZE)


@immutable
class ReleaseNotice:
    """The leader of `term` has stopped for good and named no successor. Each member forwards this once."""

    term: Term
    crashed: bool
    """True if a member verified the leader's exit notice, False if the leader resigned."""


Message = (
    PreVoteRequest
    | PreVoteResponse
    | VoteRequest
    | VoteResponse
    | Heartbeat
    | HeartbeatResponse
    | AppendEntries
    | AppendResponse
    | CommitNotice
    | InstallSnapshot
    | HandOver
    | RankingNotice
    | ExitCommitment
    | ReleaseNotice
)
