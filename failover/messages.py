"""Defines the non-Raft messages between members, and assigns every message type its number.

See docs/internals/wire-format.md. `failover decode` prints the names of these classes and their fields in its JSON
output, so renaming any of them changes that output.
"""

from enum import IntEnum
from typing import Annotated

from failover.encoding.bounds import MaxSize, Range
from failover.encoding.codec import Codec
from failover.ids import Generation, LogEnd, LogIndex, MemberId, Term, immutable
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.net.transfers.protocol import BATCH_SIZE_MAX
from failover.raft import messages
from failover.state.log_records import (
    USES_MAX,
    Addresses,
    Ancestor,
    Command,
    Key,
    Level,
    MemberInfo,
    Name,
    RequestKey,
    Version,
    Versions,
)

CORE_KINDS: dict[int, type] = {
    1: messages.PreVoteRequest,
    2: messages.PreVoteResponse,
    3: messages.VoteRequest,
    4: messages.VoteResponse,
    5: messages.Heartbeat,
    6: messages.HeartbeatResponse,
    7: messages.AppendEntries,
    8: messages.AppendResponse,
    9: messages.CommitNotice,
    10: messages.InstallSnapshot,
    11: messages.HandOver,
    12: messages.RankingNotice,
    13: messages.ExitCommitment,
    14: messages.ReleaseNotice,
    15: messages.PeerCommitment,
    16: messages.FitnessHandover,
}
"""Maps the number that identifies each Raft message type on the wire to the message's class.

Raft messages use the numbers 1 to 63, and all other messages use 64 and above. A number is never reused.
"""

INTRODUCED_MAX = 70
"""The maximum number of members that an `Introduction` message can list.

The recipient might contact every listed member, so this limit bounds the traffic that one message can cause.

The limit is higher than `MEMBERS_MAX`, because a cluster that the first release has stored can have 69 members.
"""
LINEAGE_MAX = 5
"""The maximum number of generations (history branches) in a `Lineage` message, which must fit in a datagram."""
DEPARTURES_MAX = 2
"""The maximum number of departures in a `Lineage`: the sender's own, and that of a fork's founder."""


@immutable
class Ask:
    """A request from a member to the host.

    `term` is the Raft term of the host that the request is meant for. A host drops requests whose term differs
    from its own, so a duplicate that arrives after a host migration is harmless.

    The cluster uses the fields `session`, `number` and `answered_below` to recognize retried requests. The
    `Caller` class documents these fields.
    """

    term: Term
    session: int
    number: int
    answered_below: int
    is_system: bool
    """True if `body` is a request to the library (such as opening an invite) rather than to the application."""
    body: Command


@immutable
class KeyedAsk:
    """A request from the application that carries an idempotency key.

    The key ensures that the request is applied only once, even if the sender restarts and sends it again.
    """

    term: Term
    session: int
    number: int
    answered_below: int
    key: RequestKey
    body: Command


class Verdict(IntEnum):
    """The outcome of a request, which the host reports in its `Answer` message."""

    APPLIED = 1
    REFUSED = 2
    UNKNOWN = 3
    """The request is so old that the cluster no longer remembers whether it was applied."""
    WAITING = 4
    """The sender asked the host to admit a joiner, but the host's application has not decided yet.

    The request had no effect. The sender should ask again later, in a new request.
    """
    MISUSED = 5
    """The idempotency key was already used for a request with a different body."""


@immutable
class Answer:
    """The message that the host sends in reply to an `Ask` or `KeyedAsk` request."""

    term: Term
    session: int
    number: int
    verdict: Annotated[int, Range(1, 5)]
    body: Command


@immutable
class AskReadIndex:
    """Asks the leader for its commit index, for a linearizable read (Raft's ReadIndex)."""

    number: int


@immutable
class AnswerReadIndex:
    """The leader's reply to `AskReadIndex`, which carries the leader's commit index.

    The leader reports the index as of the moment when the request arrived. It replies only while it holds its
    lease, the period during which no other leader can be elected.
    """

    number: int
    index: int


@immutable
class AskHandOver:
    """Asks the host to transfer leadership to `target`, or to any member if `target` is None.

    The host sends no reply to this message.
    """

    target: MemberId | None


@immutable
class DigestReport:
    """A hash of the sender's state at a log index, sent so that members can detect that their states differ."""

    index: int
    digest: Key


@immutable
class Farewell:
    """Notifies a former member that its membership ended at log index `index`."""

    index: int


@immutable
class AskIntroduction:
    """Asks another member for the current member list.

    A member sends this message when it cannot find a leader. Its own member list may be out of date, and may not
    include the current leader.
    """

    applied_index: int


@immutable
class Introduction:
    """The sender's member list, sent in reply to `AskIntroduction`.

    The list helps the recipient to find the leader. A recipient that already knows the leader ignores the list.
    """

    members: Annotated[tuple[MemberInfo, ...], MaxSize(INTRODUCED_MAX)]


@immutable
class JoinRequest:
    """A joiner's request to be admitted with the given invite."""

    invite: Key
    name: Name
    addresses: Addresses
    versions: Versions


@immutable
class JoinAsWitness(JoinRequest):
    """A `JoinRequest` from a witness, a member that votes but never becomes the host."""


@immutable
class JoinAccepted:
    """Notifies a joiner that it has been admitted, and provides the data needed to connect to the members.

    It is sent only after the admission has been committed.
    """

    secrets: Annotated[tuple[Secrets, ...], MaxSize(SECRETS_MAX)]
    """The secret keys that members need in order to connect to each other, newest version first.

    The cluster creates a new version of the keys when a member leaves. Only the newest version is sent over the
    network. The joiner also saves this message in its storage file, and the saved copy can contain older versions
    as well.
    """
    generation: Generation
    members: tuple[MemberInfo, ...]
    """The cluster's members, or as many as fit in one datagram. The joiner learns of the rest from the log."""
    version: Version
    """The version of the application's game rules that the cluster is currently running."""
    level: Level
    """The version of the library's own protocol features that the cluster is currently using.

    Members must not use a feature that was introduced in a later version.
    """


@immutable
class RejoinRequest(JoinRequest):
    """Asks to be admitted with an empty log, on behalf of a member that is leaving another generation.

    No invite is needed. The `invite` field holds a random number instead, which the response repeats.
    """

    is_witness: bool
    was_member: bool
    """Whether the sender is known to have belonged to the recipient's generation before. Only 0.7.0 reads it."""


@immutable
class RejoinAccepted:
    """The response to a `RejoinRequest`, sent once the member's new admission is committed."""

    nonce: Key
    term: Term
    """The term in which the member starts, so that it rejects leaders that predate the admission."""
    index: LogIndex
    """A committed index at or after the admission. The member must not vote until its log reaches this index."""
    accepted: JoinAccepted


@immutable
class JoinPending:
    """Notifies a joiner that the host's application has not approved it yet, so it should keep retrying."""


@immutable
class JoinPaused:
    """Notifies a newcomer that the sender's game is paused, so its request was not forwarded to a host."""

    is_quorum_lost: bool


@immutable
class JoinRefused:
    """Notifies a joiner that it was not admitted, and why."""

    reason: Annotated[str, MaxSize(200)]


@immutable
class Lineage:
    """Reports which branch of the cluster's history the sender is on, and that branch's ancestors.

    The history forks when a member calls `continue_alone`. Members on different branches exchange only this
    message and join messages. From it, both sides work out which of them should give up its branch, and whether
    that needs consent.
    """

    line: Annotated[tuple[Ancestor, ...], MaxSize(LINEAGE_MAX)]
    """The sender's branch of the cluster's history, followed by its parent branch, and so on.

    Each item includes a log index. For the sender's own branch, this is the end of the sender's log. For an older
    branch, it is the index at which the next branch was forked off.
    """
    has_host: bool
    """Whether the sender's generation (branch of the cluster's history) currently has a host."""
    has_played: bool | None
    """Whether the sender's generation has a move that the recipient's lacks. None if that is not known yet."""
    matched: LogIndex
    """The index up to which the sender has verified that the two logs match.

    `line` lists only recent terms, so sometimes only the side with the longer log can work this out.
    """
    committed: LogIndex
    """The sender's commit index. Later entries in its log can still be overwritten."""
    departures: Annotated[tuple[LogEnd, ...], MaxSize(DEPARTURES_MAX)]
    """Where the logs of members ended when they left the recipient's generation."""
    given_up: LogEnd | None
    """The recipient's log as it was listed when an administrator accepted its loss, if one has."""


@immutable
class LineageV1:
    """The only form of `Lineage` that 0.2.0 reads. Release 0.7.0 still sends it after each first `Lineage`."""

    line: Annotated[tuple[Ancestor, ...], MaxSize(LINEAGE_MAX)]
    has_host: bool


@immutable
class LineageV2(LineageV1):
    """The form of 0.3.0, which 0.7.0 also sends. It is decoded only so that it causes no warning."""

    has_played: bool | None
    matched: LogIndex


@immutable
class GenerationEnded:
    """Precedes a `Lineage` or an `InquiryAnswer` if the application has ended the game in the sender's branch."""

    generation: Generation


@immutable
class Inquiry:
    """Asks for the sender's standing in the recipient's generation, over a joiner's connection."""

    generation: Generation
    """The sender's own generation."""


class Standing(IntEnum):
    """What a generation knows about a key."""

    MEMBER = 1
    """The key has a seat, even if `continue_alone` has left it behind."""
    REMOVED = 2
    UNKNOWN = 3
    UNDECIDED = 4
    """The responder is catching up, or a membership change for the key is in flight."""


@immutable
class InquiryAnswer:
    """The response to an `Inquiry`."""

    standing: Annotated[int, Range(1, 4)]
    """The recipient's `Standing`."""
    name: Name
    """The sender's display name."""
    proofs: Annotated[tuple[Key, ...], MaxSize(SECRETS_MAX)]
    """A `membership_proof` for each version of the secrets that the sender has."""
    is_unverified: bool
    """Whether the sender has joined an unverified game since it was last connected to the recipient."""
    lineage: Lineage | None
    """None while the sender is catching up."""


@immutable
class PresenceReport:
    """The leader's list of connected and disconnected members, sent to subscribed followers when it changes.

    A member is in neither set while a new leader has no evidence about it. Neither set contains the leader.
    """

    term: Term
    number: int
    """The report's sequence number within the term, starting at 1."""
    connected: frozenset[MemberId]
    disconnected: frozenset[MemberId]


@immutable
class PresenceAck:
    """Acknowledges the leader's `PresenceReport` with this number. The number 0 subscribes to the reports."""

    term: Term
    number: int


class CodeRole(IntEnum):
    """What the sender of a `ShortCodeState` does with the code."""

    SERVING = 1
    """The sender answers queries for the code on its LAN."""
    STANDBY = 2
    """The sender only passes on a change, or corrects an outdated announcement."""
    RESIGNED = 3
    """The sender served the code until now and is shutting down, so another member should take over."""


@immutable
class ShortCodeState:
    """The sender's copy of a short code's state. The code itself is derived from the invite's secret.

    The member that serves a code sends this message periodically, and any member sends it after a change.
    """

    invite: Key
    opener: MemberId
    """The member that opened the code."""
    role: Annotated[int, Range(1, 3)]
    """The sender's `CodeRole`."""
    uses: Annotated[int, Range(0, USES_MAX)]
    """How many more times the code can be exchanged for a ticket."""
    remaining_ms: Annotated[int, Range(0, 86_400_000)]
    """The time until the code expires. This is a duration, because the members' clocks may disagree."""
    revision: int
    """How many times `title` or `is_hidden` has changed."""
    title: Annotated[str, MaxSize(96)]
    """The title of the code's listing, or "" if the code was opened unlisted."""
    is_hidden: bool
    """Whether the listing is currently hidden."""
    is_closed: bool


@immutable
class LinkReport:
    """Lists the connected members that the sender does not reach directly. The three sets are disjoint.

    A member sends this message to all others when its paths change, and repeats it while any set is not empty.
    """

    number: int
    """The report's sequence number, which starts at 1 in each of the sender's processes."""
    via_server: frozenset[MemberId]
    """The members that the sender reaches through the relay server."""
    via_member: frozenset[MemberId]
    """The members that the sender reaches through another member."""
    unreachable: frozenset[MemberId]
    """The members that are connected to the cluster, but to which the sender has no working path."""
    has_relay_server: bool
    """Whether the sender is registered with the relay server. Always False if none of its paths is relayed."""


@immutable
class DiskFailing:
    """Sent to all members four times a second while the sender's writes fail or hang, to explain a pause."""


@immutable
class SlowCall:
    """Sent to all members four times a second while a game's code blocks a room's host, to explain that."""

    limit_s: Annotated[int, Range(0, 86_400)]
    """The host's `Settings.serve_hang_s`, or 0 if the call has ended."""
    is_cancelable: bool = True
    """Whether the host cancels the call at that limit. Otherwise, it stops sending heartbeats."""


@immutable
class Waiting:
    """During a pause, offers a member's connected peers to continue together without the missing players."""

    founder: MemberId | None
    """The member that should continue alone, which may be the sender, or None if no player has chosen to."""


@immutable
class CompressedAppend:
    """An encoded `AppendEntries` as a zlib stream, which the leader sends to a learner that is catching up."""

    size: Annotated[int, Range(1, BATCH_SIZE_MAX)]
    """The size of the encoded message."""
    data: bytes


@immutable
class CompressedSnapshot(messages.InstallSnapshot):
    """An `InstallSnapshot` whose transfer is a zlib stream. `size` is what that stream expands to."""


CHECKPOINTS_MAX = 64


@immutable
class Checkpoint:
    """The position of one log entry."""

    index: LogIndex
    term: Term


@immutable
class LogCheckpoints:
    """Some of the sender's committed entries, which it sends to each new process of a peer, and before a snapshot.

    See `node.runtime.checkpoints`.
    """

    checkpoints: Annotated[tuple[Checkpoint, ...], MaxSize(CHECKPOINTS_MAX)]


JOINER_KINDS: frozenset[type] = frozenset(
    {JoinRequest, JoinAsWitness, JoinAccepted, JoinRefused, JoinPending, JoinPaused}
    | {RejoinRequest, RejoinAccepted, Lineage, LineageV1}
    | {Inquiry, InquiryAnswer, Waiting, GenerationEnded}
)

ONE_WAY_KINDS: frozenset[type] = frozenset(
    {
        messages.CommitNotice,
        messages.RankingNotice,
        messages.ExitCommitment,
        messages.PeerCommitment,
        messages.FitnessHandover,
        ShortCodeState,
        DiskFailing,
        SlowCall,
        Waiting,
        GenerationEnded,
        LogCheckpoints,
    }
)
"""Routine messages that get no reply. The silence after one of them is no sign of a broken path."""

WIRE = Codec(
    CORE_KINDS
    | {
        64: Ask,
        65: Answer,
        66: AskReadIndex,
        67: AnswerReadIndex,
        68: AskHandOver,
        69: DigestReport,
        70: Farewell,
        71: JoinRequest,
        72: JoinAccepted,
        73: JoinRefused,
        74: AskIntroduction,
        75: Introduction,
        76: JoinPending,
        77: LineageV1,
        78: KeyedAsk,
        79: JoinAsWitness,
        80: PresenceReport,
        81: PresenceAck,
        82: ShortCodeState,
        83: LinkReport,
        84: LineageV2,
        85: RejoinRequest,
        86: RejoinAccepted,
        87: Lineage,
        88: DiskFailing,
        89: Inquiry,
        90: InquiryAnswer,
        91: Waiting,
        92: GenerationEnded,
        93: JoinPaused,
        94: SlowCall,
        95: CompressedAppend,
        96: CompressedSnapshot,
        97: LogCheckpoints,
    }
)
