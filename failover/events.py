"""The events that a member reports to the application, as immutable values.

A new role event (`BecomeHost`, `StopHost`) replaces any unread one, so a slow reader sees only the current role.
Up to 256 other events are queued. An event may be stale by the time it is read, so check `member.is_host` before
acting as host.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any

from failover.ids import Epoch, Generation, LogIndex, MemberId


class _Event:
    """Implements equality, hash and repr once, so that `dataclass` need not compile them for every event.

    The repr abbreviates keys to their first digits, as `failover inspect` and the log do.
    """

    __slots__ = ()

    def __eq__(self, other: object) -> bool:
        return _compared(self) == _compared(other) if type(other) is type(self) else NotImplemented

    def __hash__(self) -> int:
        return hash(_compared(self))

    def __repr__(self) -> str:
        values = ((each.name, getattr(self, each.name)) for each in fields(self))  # type: ignore[arg-type]
        return f"{type(self).__name__}({', '.join(f'{name}={_shown(value)}' for name, value in values)})"


def _compared(event: Any) -> tuple[object, ...]:
    return tuple(getattr(event, each.name) for each in fields(event) if each.compare)


def _shown(value: object) -> str:
    return value.hex()[:8] if isinstance(value, bytes) else str(value) if isinstance(value, Epoch) else repr(value)


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class BecomeHost(_Event):
    """This member has become the host. It has applied every command that earlier hosts committed."""

    epoch: Epoch
    """Identifies this period as host. Its term is higher than that of any earlier host."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StopHost(_Event):
    """This member is no longer the host. Methods of this epoch's `Host` object have no further effect."""

    epoch: Epoch
    """The period as host that has ended."""
    reason: str
    """Why it ended: `lease lost`, `higher term`, `handed over` or `closed`."""
    error: BaseException | None = None
    """The exception that the server function raised, if that is why this member stopped hosting."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class HostChanged(_Event):
    """A member, possibly this one, has become the host. Durations are measured on this member's clock."""

    host: MemberId
    """The id of the new host."""
    epoch: Epoch
    """The new host's epoch."""
    silence_ms: float
    """Failure detection time in milliseconds, from the old host's last heartbeat to the first sign of an election.

    It is 0 for the first host. After a crash or a handover, the normal heartbeat interval is not counted.
    """
    election_ms: float
    """Milliseconds from the first sign of the election to the new host's first log entry."""
    reason: str
    """Why the host changed: `founded` (the first host that this member has seen since it was opened), `handed
    over`, or `silent` (the old host crashed or stopped responding).
    """
    name: str = ""
    """The new host's display name; empty if this member does not know it."""
    cause: str = field(default="", compare=False)
    """Like `reason`, but distinguishes a crash from a timeout: `founded`, `handed over` (the host quit, went to
    sleep or stepped down), `crashed` (its watchdog reported that its process died) or `silent` (it stopped
    responding).
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumLost(_Event):
    """Too few voters are reachable to form a quorum. No command is committed until `QuorumRegained`.

    A member also gets this event if four or more members left the cluster while it was offline. The others then
    ignore it until its storage file is reopened with a new ticket.
    """

    reachable: int
    """The number of reachable voters, including this member if it is a voter."""
    voters: int
    """The total number of voters."""
    missing: tuple[str, ...] = ()
    """The names of the voters that did not respond. This includes the member that shut down last, which may hold
    the only copy of the latest committed entries.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumRegained(_Event):
    """The cluster has a quorum and a host again, after a `QuorumLost` event."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationBegan(_Event):
    """This member has started a new generation with `Member.continue_alone`, forking the cluster's history."""

    generation: Generation
    """The id of the new generation."""
    parent: Generation
    """The generation from which the new one was forked."""
    index: LogIndex
    """The last log index that the two generations share."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationMet(_Event):
    """This member has found another member that is in a different generation (a fork of the cluster's history).

    Generations are never merged, so one must be abandoned. A member without a host abandons its own automatically,
    unless `Settings.rejoins` is off; a `Stopped` event with `Superseded` follows. If both generations have a host,
    the players must choose one and call `Member.rejoin` on the other side.
    """

    member: MemberId
    """The id of the member that is in the other generation."""
    generation: Generation
    """The generation that the other member belongs to."""
    index: LogIndex
    """The last log index that the two generations share."""
    has_host: bool
    """Whether the other generation has a host."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Rejoined(_Event):
    """This member has abandoned its generation for another. It is the first event after reopening the storage."""

    left: Generation
    """The generation that this member abandoned."""
    generation: Generation
    """The generation that this member belongs to from here on."""
    kept_entries: int
    """The number of log entries that only this member had and that the new generation lacks."""
    kept_in: str
    """The path of the file, next to the storage file, in which those entries were saved. Empty if there were none
    or the storage is not a file.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class JoinRequested(_Event):
    """A joiner with a valid ticket is waiting for approval: call `Member.admit` or `Member.refuse`.

    Only the host gets this event, and only if `Settings.confirm_identity` is on. If the host changes before the
    decision, the new host gets the event again.
    """

    member: MemberId
    """The joiner's id, to pass to `Member.admit` or `Member.refuse`."""
    name: str
    """The display name that the joiner chose. It is not verified and proves nothing."""
    fingerprint: str
    """The fingerprint of the joiner's public key, such as 3MDA-K7QF-22XY-QZ5A. Unlike the name, it identifies the
    joiner. See `failover.fingerprint`.
    """
    is_witness: bool = False
    """Whether the joiner is a witness, which votes and stores the log but never hosts."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberJoined(_Event):
    """A member has joined the cluster: the log entry that admits it is committed."""

    member: MemberId
    """The new member's id."""
    name: str
    """The display name that the new member chose."""
    is_witness: bool = False
    """Whether the new member is a witness (`failover.open_witness`), which stores the log and votes when needed
    but never hosts.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberLeft(_Event):
    """A member has left the cluster permanently or was removed: the log entry that says so is committed."""

    member: MemberId
    """The former member's id."""
    name: str
    """The former member's display name; empty if this member no longer knows it."""
    was_removed: bool = field(default=False, compare=False)
    """Whether another member removed it. A removal invalidates all existing tickets and short codes."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class VersionRaised(_Event):
    """The cluster has upgraded to a newer version of the game rules, which all members support."""

    version: int
    """The rules version in effect from here on (`Context.version`)."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StateDiverged(_Event):
    """Two members applied the same log entries but have different states: the state machine is not deterministic.

    A member whose digest differs from the host's gets this event, and the host gets one for each such member. The
    library takes no other action; see docs/how-to/ask-once.md for your options.
    """

    index: LogIndex
    """The log index at which the digests were compared. The cause may be any entry since the last comparison."""
    member: MemberId
    """The member whose digest differs from this member's."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class EventsDropped(_Event):
    """The event queue overflowed because the application read it too slowly, and events were dropped."""

    count: int
    """The number of events that were dropped before this one."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Stopped(_Event):
    """The member has stopped. This is always the last event."""

    error: BaseException | None = None
    """The exception that stopped the member; None if it was closed or left the cluster normally."""


Event = (
    BecomeHost
    | StopHost
    | HostChanged
    | QuorumLost
    | QuorumRegained
    | GenerationBegan
    | GenerationMet
    | Rejoined
    | JoinRequested
    | MemberJoined
    | MemberLeft
    | VersionRaised
    | StateDiverged
    | EventsDropped
    | Stopped
)
