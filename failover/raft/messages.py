"""Log entries, and the messages that the members' cores exchange.

Every message carries the sender's term. The sender's identity comes from the encrypted channel. The field order is
the wire format, and the codec enforces the bounds of each type.
"""

from failover.errors import require
from failover.ids import LogIndex, MemberId, Term, immutable
from failover.raft.membership import Membership

DIGEST_SIZE = 32
HINT_MAX = 255
UNKNOWN_HINT = 0
RANK_MAX = 63
"""The largest possible rank. A voter's rank is its position among the preferred next hosts, from 0.

The codec allows at most 64 voters (`FROZENSET_ITEMS_MAX` in failover/encoding/bounds.py).
"""


@immutable
class Entry:
    """One log entry. A no-op has an empty command and no membership."""

    index: LogIndex
    term: Term
    command: bytes = b""
    """The entry's payload, which the Raft core does not interpret."""
    membership: Membership | None = None
    """The new membership, if this entry changes it. It takes effect when the entry is appended."""


@immutable
class Release:
    """Declares that `leader` has stopped hosting and will never host again in `term`.

    A voter may then vote at once, even if it promised in that term or an earlier one to wait.
    """

    leader: MemberId
    term: Term


@immutable
class PreVoteRequest:
    """Asks whether the receiver would vote for the sender, without changing any state (dissertation, §9.6)."""

    term: Term
    """The term that the sender would campaign for, which is one above its own."""
    last_log_index: LogIndex
    last_log_term: Term


@immutable
class VoteRequest:
    """Requests a vote in `term` (Raft paper, §5.2)."""

    term: Term
    last_log_index: LogIndex
    last_log_term: Term
    release: Release | None = None
    """If set, declares that the leader of `release.term` has stopped hosting.

    That leader has transferred leadership, has resigned, or is known to have crashed. The receiver may therefore
    vote at once, without waiting for its election timeout.
    """


@immutable
class PreVoteResponse:
    """The response to a `PreVoteRequest`. A granted pre-vote does not bind the sender in the real vote."""

    term: Term
    """The responder's own term. If it is higher, the candidate adopts it."""
    request_term: Term
    """The term copied from the request, so that the candidate can match the response to its election round."""
    granted: bool
    retry_after_s: float = 0.0
    """How many seconds the candidate should wait before it asks again.

    The value is nonzero if the refusal is temporary. In that case, either the sender's disk is stalled, or the
    sender is still bound by its promise to the leader not to vote.
    """


@immutable
class VoteResponse:
    """The response to a `VoteRequest`. The fields are those of `PreVoteResponse`."""

    term: Term
    request_term: Term
    granted: bool
    retry_after_s: float = 0.0


@immutable
class Heartbeat:
    """Sent periodically by the leader, to ask the receiver for a promise not to vote (see `lease.py`)."""

    term: Term
    round: int
    """The heartbeat's sequence number. The response echoes it, so that the leader can look up the send time."""
    promise_s: float
    """How many seconds the receiver is asked to refrain from voting.

    The value 0 is sent only to a member that wants to close. It means that the member is not a voter, and can
    safely exit.
    """
    commit_index: LogIndex
    """The leader's commit index, capped at the last index that is known to be in the receiver's log."""
    rank: int | None = None
    """The receiver's position among the leader's preferred next hosts, from 0. None for a learner."""

    def __post_init__(self) -> None:
        require(self.rank is None or 0 <= self.rank <= RANK_MAX)


@immutable
class HeartbeatResponse:
    """The response to a `Heartbeat`. It carries the sender's status and its promise not to vote."""

    term: Term
    round: int
    promise_s: float
    """How long the sender promises not to vote, which is at most the requested time. 0 means no promise."""
    last_log_index: LogIndex
    """The last index in the sender's log, or 0 while the sender is still applying a backlog of committed entries.

    The entries up to this index do not necessarily match the leader's. The backlog has no field of its own,
    because older libraries would drop the whole response.
    """
    is_leaving: bool = False
    """The sender is closing, and wants neither to vote nor to host."""
    hint: int = UNKNOWN_HINT
    """The sender's fitness to host, from 1 to `HINT_MAX`, or 0 if unknown."""
    stands_last: bool = False
    """Whether the sender should be the last choice as host.

    This is True if the sender's server function failed recently, or if its application is blocking the main loop.
    """

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class AppendEntries:
    """Carries the log entries that follow `prev_log_index` (Raft paper, §5.3).

    A message without entries is a probe, which only checks whether the receiver's log matches at that index.
    """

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
        """Whether the entries have consecutive indexes and valid terms.

        The terms must never decrease, and none may be higher than the sender's term.
        """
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
    """On success, the index up to which the logs match. On failure, the `prev_log_index` that was rejected."""
    hint_index: LogIndex = LogIndex(0)
    hint_term: Term = Term(0)
    """In a rejection, the term of the entry at `hint_index`, the last entry that might match the leader's log."""

    @classmethod
    def acknowledgement(cls, term: Term, index: LogIndex, witness_snapshot_index: LogIndex) -> AppendResponse:
        """Create a successful response.

        `witness_snapshot_index` is sent in the `hint_index` field, which a successful response does not need.
        """
        return cls(term, True, index, witness_snapshot_index)

    @property
    def witness_snapshot_index(self) -> LogIndex:
        """The last log index that the sender's stored snapshot covers.

        The value is 0 unless the sender is a witness and the response reports success.
        """
        return self.hint_index if self.success else LogIndex(0)


@immutable
class CommitNotice:
    """Sends a follower the new commit index when there is no `AppendEntries` message to piggyback it on."""

    term: Term
    commit_index: LogIndex
    """The leader's commit index, capped at the last entry that the receiver is known to have."""


@immutable
class InstallSnapshot:
    """Describes a snapshot that the leader sends to a follower (Raft paper, §7). It precedes the data."""

    term: Term
    last_index: LogIndex
    last_term: Term
    membership: Membership
    """The committed membership at `last_index`."""
    membership_index: LogIndex
    size: int
    """The snapshot's size in bytes, including the header at the start of the snapshot data."""


@immutable
class HandOver:
    """Sent by a leader that has stopped hosting, to make the receiver campaign immediately.

    This is the last step of a leadership transfer (Raft dissertation, §3.10).
    """

    term: Term
    release: Release


@immutable
class FitnessHandover:
    """Announces that the host has stopped in order to hand over to a fitter voter.

    The message only changes how the migration is described, so it is not retransmitted.
    """

    term: Term
    successor: MemberId
    successor_hint: int
    host_hint: int


@immutable
class Ranked:
    """One entry in the leader's ranking of the members by their fitness to host."""

    member: MemberId
    hint: int
    """The member's fitness score, smoothed by the leader."""

    def __post_init__(self) -> None:
        require(0 <= self.hint <= HINT_MAX)


@immutable
class RankingNotice:
    """The leader's ranking of all members by fitness to host. It is sent after a change, and periodically."""

    term: Term
    members: tuple[Ranked, ...]
    """The voters from the fittest to the least fit, followed by the learners."""

    def __post_init__(self) -> None:
        require(len(self.members) <= 2 * (RANK_MAX + 1))


@immutable
class ExitCommitment:
    """A SHA-256 hash that lets followers verify a later report that the leader has crashed.

    A separate watchdog process monitors the leader and holds the secret that was hashed. If the leader's process
    dies, the watchdog sends that secret to the followers as proof.
    """

    term: Term
    digest: bytes

    def __post_init__(self) -> None:
        require(len(self.digest) <= DIGEST_SIZE)


@immutable
class PeerCommitment:
    """Like `ExitCommitment`, but sent in both directions, and valid for a process instead of a term.

    Only members with `Settings.survivor_continues` send it. See `survivor.py`.
    """

    term: Term
    incarnation: int
    """Identifies the sender's process. It increases with every start."""
    digest: bytes
    """The hash of the secret in the sender's exit notice, or empty while the sender has no watchdog."""
    partner_incarnation: int
    """The receiver's process if the sender and the receiver are the only two voters, and otherwise 0."""

    def __post_init__(self) -> None:
        require(len(self.digest) <= DIGEST_SIZE)


@immutable
class ReleaseNotice:
    """Announces that the leader of `term` has stopped for good, and has not chosen a successor.

    The first time a member receives this message, it forwards the message to the other members.
    """

    term: Term
    crashed: bool
    """True if the leader's process has died, as proved by its watchdog. False if the leader resigned."""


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
    | FitnessHandover
    | RankingNotice
    | ExitCommitment
    | PeerCommitment
    | ReleaseNotice
)
