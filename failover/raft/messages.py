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
    """One log entry. A no-op has an empty command and no membership."""

    index: LogIndex
    term: Term
    command: bytes = b""
    """Opaque to the core."""
    membership: Membership | None = None
    """The new membership, if this entry changes it. It takes effect when the entry is appended."""


@immutable
class Release:
    """States that `leader` has stopped hosting `term` for good, which voids promises up to that term."""

    leader: MemberId
    term: Term


@immutable
class PreVoteRequest:
    """Asks whether the receiver would vote for the sender, without changing any state (dissertation, 9.6)."""

    term: Term
    """The term that the sender would campaign for, which is one above its own."""
    last_log_index: LogIndex
    last_log_term: Term


@immutable
class VoteRequest:
    """Requests a vote in `term` (Raft, 5.2)."""

    term: Term
    last_log_index: LogIndex
    last_log_term: Term
    release: Release | None = None
    """Set when the leader of `release.term` has handed over, resigned or provably crashed."""


@immutable
class PreVoteResponse:
    """The response to a `PreVoteRequest`. A grant does not commit the sender to a vote."""

    term: Term
    """The responder's own term. If it is higher, the candidate adopts it."""
    request_term: Term
    """The term of the request, which identifies the round even if `term` is lower."""
    granted: bool
    retry_after_s: float = 0.0
    """In a refusal because of a promise or a stalled disk, when the candidate may retry."""


@immutable
class VoteResponse:
    """The response to a `VoteRequest`. The fields are those of `PreVoteResponse`."""

    term: Term
    request_term: Term
    granted: bool
    retry_after_s: float = 0.0


@immutable
class Heartbeat:
    """Requests a promise (see `lease.py`)."""

    term: Term
    round: int
    """Echoed in the response, so that the leader can look up when it sent the heartbeat."""
    promise_s: float
    """The requested promise length. 0 notifies a closing member that it has no vote and is free to exit."""
    commit_index: LogIndex
    """Never beyond the receiver's match index."""
    rank: int | None = None
    """How many voters the leader prefers to the receiver as the next host, or None for a learner."""

    def __post_init__(self) -> None:
        require(self.rank is None or 0 <= self.rank <= RANK_MAX)


@immutable
class HeartbeatResponse:
    """Grants a promise, and reports the sender's state."""

    term: Term
    round: int
    promise_s: float
    """The length of the promise, at most as requested. 0 means none."""
    last_log_index: LogIndex
    """The end of the sender's log, which need not match the leader's."""
    is_leaving: bool = False
    """The sender is closing, and wants neither to vote nor to host."""
    hint: int = UNKNOWN_HINT
    """The sender's fitness to host, from 1 to `HINT_MAX`, or 0 if unknown."""
    stands_last: bool = False
    """The sender should be the last choice as host, because its server function failed or is busy."""

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class AppendEntries:
    """The entries after (`prev_log_index`, `prev_log_term`) (Raft, 5.3). Without entries it is a probe."""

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
    """Carries a new commit index when there are no entries to carry it."""

    term: Term
    commit_index: LogIndex
    """Never beyond the receiver's match index."""


@immutable
class InstallSnapshot:
    """The header of a snapshot transfer (Raft, 7)."""

    term: Term
    last_index: LogIndex
    last_term: Term
    membership: Membership
    """The committed membership at `last_index`."""
    membership_index: LogIndex
    size: int
    """The snapshot's size in bytes, including its own header."""


@immutable
class HandOver:
    """The leader has stopped hosting, and asks the receiver to campaign immediately (dissertation, 3.10)."""

    term: Term
    release: Release


@immutable
class Ranked:
    """One member in the leader's ranking."""

    member: MemberId
    hint: int
    """The member's fitness score, smoothed by the leader."""

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class RankingNotice:
    """The leader's whole ranking. It is sent after a change, and repeated occasionally."""

    term: Term
    members: tuple[Ranked, ...]
    """The voters from the fittest to the least fit, followed by the learners."""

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
