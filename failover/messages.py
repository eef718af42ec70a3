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
"""Raft messages use kinds 1 to 63, and higher layers use 64 and above. A kind number is never reused."""

INTRODUCED_MAX = 70
"""The most members that an `Introduction` may list, which bounds the traffic that one message can trigger.

It exceeds `MEMBERS_MAX` because the first release admitted up to 69 members, 64 of them learners.
"""
LINEAGE_MAX = 5
"""The most generations that a `Lineage` may list, so that it fits in one datagram."""


@immutable
class Ask:
    """A client request to the host of `term`. A host in any other term drops it, so a late duplicate is harmless.

    `session`, `number` and `answered_below` are used for deduplication; see `Caller`.
    """

    term: Term
    session: int
    number: int
    answered_below: int
    is_system: bool
    """True if `body` is an encoded system action, False if it is an application request."""
    body: Command


@immutable
class KeyedAsk:
    """An application request with an idempotency key, which deduplicates it even across restarts of its sender."""

    term: Term
    session: int
    number: int
    answered_below: int
    key: RequestKey
    body: Command


class Verdict(IntEnum):
    """The outcome of a request, as reported in an `Answer`."""

    APPLIED = 1
    REFUSED = 2
    UNKNOWN = 3
    """The request is older than the deduplication window, so it may or may not have been applied."""
    WAITING = 4
    """The host has not decided yet. The request had no effect, and the sender should retry it as a new request."""
    MISUSED = 5
    """The idempotency key was already used for a request with a different body."""


@immutable
class Answer:
    """The host's response to an `Ask` or `KeyedAsk`."""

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
    """The response to `AskReadIndex`: the commit index when the request arrived, from a leader holding its
    lease.
    """

    number: int
    index: int


@immutable
class AskHandOver:
    """Asks the host to transfer leadership to `target`, or to any member if it is None. There is no response."""

    target: MemberId | None


@immutable
class DigestReport:
    """A member's state digest at a log index, sent to detect divergence."""

    index: int
    digest: Key


@immutable
class Farewell:
    """Notifies a former member that its membership ended at log index `index`."""

    index: int


@immutable
class AskIntroduction:
    """Asks for the current member list. Sent by a member that finds no leader, as it may not know the new host."""

    applied_index: int


@immutable
class Introduction:
    """The sender's member list, in response to `AskIntroduction`. A member that has a leader ignores it."""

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
    """Notifies a joiner that its admission is committed, and gives it what it needs to connect to the members."""

    secrets: Annotated[tuple[Secrets, ...], MaxSize(SECRETS_MAX)]
    """The cluster's secrets, newest first. Only the newest is sent; the copy in storage also keeps older ones."""
    generation: Generation
    members: tuple[MemberInfo, ...]
    """As many members as fit in one datagram. The joiner learns the rest from the log."""
    version: Version
    """The cluster's version of the game rules."""
    level: Level
    """The cluster's library feature level."""


@immutable
class JoinPending:
    """Notifies a joiner that it is waiting for the application's approval and should keep retrying."""


@immutable
class JoinRefused:
    """Notifies a joiner that it was not admitted, and why."""

    reason: Annotated[str, MaxSize(200)]


@immutable
class Lineage:
    """The ancestry of the sender's generation. It is the only message that passes between generations."""

    line: Annotated[tuple[Ancestor, ...], MaxSize(LINEAGE_MAX)]
    """The sender's generation with the current end of its log, followed by its ancestors, newest first."""
    has_host: bool
    """Whether the sender's generation has a host."""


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
