"""The messages that members exchange in addition to Raft's, and the table of all message kinds.

See docs/reference/wire-format.md. `failover decode` prints class and field names in its JSON output, so renaming
them changes that output.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated

from failover.encoding.bounds import MaxSize, Range
from failover.encoding.codec import Codec
from failover.ids import Generation, MemberId, Term, immutable
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.raft import messages
from failover.state.log_records import (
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
}
"""The kind numbers that identify the Raft messages on the wire.

Raft messages use the numbers 1 to 63, and higher layers use 64 and above. A kind number is never reused.
"""

INTRODUCED_MAX = 70
"""The maximum number of members in an `Introduction` (member list) message.

The limit bounds the traffic that one such message can trigger. It exceeds `MEMBERS_MAX` because the first release
admitted up to 69 members, 64 of them learners.
"""
LINEAGE_MAX = 5
"""The maximum number of generations (history branches) in a `Lineage` message, which must fit in a datagram."""


@immutable
class Ask:
    """A request that a member sends to the host of the Raft term `term`.

    A host in any other term drops the request, so a delayed duplicate is harmless. The fields `session`, `number`
    and `answered_below` are used for deduplication; see `Caller`.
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
    """An application request with an idempotency key, so that it is applied once even if its sender restarts."""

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
    """The request is older than the deduplication window, so the host cannot know whether it was applied."""
    WAITING = 4
    """The application on the host has not yet decided whether to admit the joiner.

    The request had no effect, and the sender should retry it as a new request.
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
    """The message that the leader sends in reply to `AskReadIndex`.

    It carries the leader's commit index at the time when the request arrived. The leader replies only while it
    holds its lease.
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

    A member sends this when it cannot find a leader, because the new host may be a member that it does not know.
    """

    applied_index: int


@immutable
class Introduction:
    """The sender's member list, sent in reply to `AskIntroduction`.

    The recipient ignores the list if it knows of a leader.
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
    """A `JoinRequest` from a witness. Older members that do not know this message kind drop it."""


@immutable
class JoinAccepted:
    """Notifies a joiner that it has been admitted, and provides the data needed to connect to the members.

    It is sent only after the admission has been committed.
    """

    secrets: Annotated[tuple[Secrets, ...], MaxSize(SECRETS_MAX)]
    """The cluster's shared secrets, newest version first.

    On the wire, this message carries only the newest version. The joiner also saves the message in its storage,
    and that copy keeps older versions too.
    """
    generation: Generation
    members: tuple[MemberInfo, ...]
    """The cluster's members, or as many as fit in one datagram. The joiner learns of the rest from the log."""
    version: Version
    """The cluster's version of the game rules."""
    level: Level
    """The cluster's feature level, which determines the library features that its members may use."""


@immutable
class JoinPending:
    """Notifies a joiner that the host's application has not approved it yet, so it should keep retrying."""


@immutable
class JoinRefused:
    """Notifies a joiner that it was not admitted, and why."""

    reason: Annotated[str, MaxSize(200)]


@immutable
class Lineage:
    """Describes the sender's generation (branch of the cluster's history) and the ones it was forked from.

    This is the only message that members of different generations exchange.
    """

    line: Annotated[tuple[Ancestor, ...], MaxSize(LINEAGE_MAX)]
    """The sender's generation (history branch), followed by the generations it was forked from, newest first.

    The item for the sender's own generation gives the current end of the sender's log.
    """
    has_host: bool
    """Whether the sender's generation (branch of the cluster's history) currently has a host."""


JOINER_KINDS: frozenset[type] = frozenset(
    {JoinRequest, JoinAccepted, JoinRefused, JoinPending, Lineage, JoinAsWitness}
)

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
        77: Lineage,
        78: KeyedAsk,
        79: JoinAsWitness,
    }
)
