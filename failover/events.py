"""The events that a member reports to the application, as immutable values.

A new `BecomeHost` or `StopHost` event replaces any unread event of those two types. An application that reads
slowly therefore sees only the most recent one. The queue holds up to 256 events of other types.

An event can be out of date by the time it is read, so check `member.is_host` before acting as the host.
"""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any

from failover.ids import Epoch, Generation, LogIndex, MemberId


class _Event:
    """Base class that gives all events the same `__eq__`, `__hash__` and `__repr__` methods.

    Without this class, `dataclass` would compile those methods separately for every event class. The repr shortens
    ids to their first hex digits, as `failover inspect` and log messages do.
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
    """An id for this member's time as the host, which has just begun.

    The epoch contains a Raft term, which is higher than the term of any earlier host.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StopHost(_Event):
    """This member is no longer the host.

    The `Host` object that was passed to the server function can no longer be used.
    """

    epoch: Epoch
    """The id of this member's time as the host, which has just ended. It matches `BecomeHost.epoch`."""
    reason: str
    """Why this member stopped being the host.

    The value is `lease lost` (too few voters responded in time), `higher term` (another member has a higher Raft
    term), `handed over` (this member gave up the role) or `closed` (this member was closed and could not hand over
    the role).
    """
    error: BaseException | None = None
    """The exception that the server function raised, if that is why this member stopped hosting."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class HostChanged(_Event):
    """A member, possibly this one, has become the host. Durations are measured on this member's clock."""

    host: MemberId
    """The id of the new host."""
    epoch: Epoch
    """An id for the new host's time in that role. Every host migration starts a new epoch."""
    silence_ms: float
    """How long it took to detect that the old host had failed, in milliseconds.

    The time runs from the old host's last heartbeat until this member noticed the election. After a crash or a
    handover, one heartbeat interval is subtracted, because the old host was probably still running during that
    interval. The value is 0 for the first host that this member sees.
    """
    election_ms: float
    """How long the election took, in milliseconds.

    The time runs from when this member noticed the election until it applied the new host's first log entry.
    """
    reason: str
    """Why the host changed: `founded`, `handed over` or `silent`.

    `founded` means that this is the first host that this member has seen since it was opened. `handed over` means
    that the old host gave up its role. `silent` means that the old host crashed or stopped responding.
    """
    name: str = ""
    """The new host's display name; empty if this member does not know it."""
    cause: str = field(default="", compare=False)
    """Why the host changed. Unlike `reason`, this field distinguishes a crash from a timeout.

    `founded` means that this is the first host that this member has seen. `handed over` means that the old host
    quit or stepped down, or that its computer went to sleep. `crashed` means that a watchdog process on the old
    host's computer reported the crash. `silent` means that the old host stopped responding.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumLost(_Event):
    """Too few voters are reachable to form a quorum. No command is committed until `QuorumRegained`.

    A member also gets this event if four or more members left the cluster while it was offline. Each departure
    rotates the cluster's shared secrets, so the returning member's secrets are too old to be accepted. To
    reconnect, reopen that member with a new ticket.
    """

    reachable: int
    """The number of reachable voters, including this member if it is a voter."""
    voters: int
    """The total number of voters."""
    missing: tuple[str, ...] = ()
    """The names of the voters that did not respond.

    After a restart of the whole cluster, the list includes the member that shut down last. That member may hold
    the only copy of the latest committed entries.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumRegained(_Event):
    """The cluster has a quorum and a host again, after a `QuorumLost` event."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationBegan(_Event):
    """This member has forked the cluster's history with `Member.continue_alone`, starting a new generation."""

    generation: Generation
    """The id of the new generation (branch of the cluster's history)."""
    parent: Generation
    """The id of the generation (branch of the cluster's history) from which the new one was forked."""
    index: LogIndex
    """The index of the last log entry that the old and the new branch of the history have in common."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationMet(_Event):
    """This member has found a member in another generation (another branch of the cluster's history).

    Generations are never merged, so one of the two must be abandoned. If both generations have a host, the players
    must choose which one to keep. The members of the generation that is not kept must then call `Member.rejoin`.

    A member that has no host switches automatically to a generation that was forked from its own and has a host.
    It does so only if `Settings.rejoins` is on and it has seen no commit and no new leader since the fork. The
    member then gets a `Stopped` event with the error `Superseded`.
    """

    member: MemberId
    """The id of the member that was found in the other generation (branch of the cluster's history)."""
    generation: Generation
    """The id of the generation (branch of the cluster's history) that the other member belongs to."""
    index: LogIndex
    """The index of the last log entry that the two branches of the history have in common."""
    has_host: bool
    """Whether the other member's generation (branch of the cluster's history) currently has a host."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Rejoined(_Event):
    """This member has switched to another generation (another branch of the cluster's history).

    A member stops in order to switch. This is the first event that it reports after you reopen it.
    """

    left: Generation
    """The id of the generation (branch of the cluster's history) that this member abandoned."""
    generation: Generation
    """The id of the generation (branch of the cluster's history) that this member now belongs to."""
    kept_entries: int
    """The number of log entries from the abandoned history that the new history does not contain."""
    kept_in: str
    """The path of a file that contains the log entries counted in `kept_entries`.

    The file is in the same directory as the storage file. The path is empty if there were no such entries, or if
    the member does not use a storage file.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class JoinRequested(_Event):
    """A joiner with a valid ticket is waiting for approval: call `Member.admit` or `Member.refuse`.

    Only the host gets this event, and only if `Settings.confirm_identity` is on. If the host changes before the
    application decides, the new host gets the same event.
    """

    member: MemberId
    """The joiner's id, to pass to `Member.admit` or `Member.refuse`."""
    name: str
    """The display name that the joiner chose. It is not verified and proves nothing."""
    fingerprint: str
    """The fingerprint of the joiner's public key, such as 3MDA-K7QF-22XY-QZ5A.

    Unlike the display name, the fingerprint reliably identifies the joiner. See `failover.fingerprint`.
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
    """Whether the new member is a witness (see `failover.open_witness`).

    A witness stores the log and votes when needed, but never becomes the host.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberLeft(_Event):
    """A member has permanently left the cluster or was removed, and that change is committed."""

    member: MemberId
    """The former member's id."""
    name: str
    """The former member's display name; empty if this member no longer knows it."""
    was_removed: bool = field(default=False, compare=False)
    """True if the member was removed by another member, rather than leaving voluntarily.

    A removal invalidates all existing tickets and short codes.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class VersionRaised(_Event):
    """The cluster has switched to a newer version of the game rules, because all members now support it."""

    version: int
    """The version of the game rules that is now in effect. `apply` receives it as `Context.version`."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StateDiverged(_Event):
    """Two members applied the same log entries but ended up with different states.

    This means that the state machine is not deterministic. Members detect the difference by comparing hashes
    (digests) of their states. A member whose digest differs from the host's gets this event, and the host gets one
    event for each such member. The library takes no other action; see docs/how-to/ask-once.md for your options.
    """

    index: LogIndex
    """The log index at which the state digests differed.

    Any entry since the previous comparison may have caused the difference.
    """
    member: MemberId
    """The member whose state digest differs from this member's digest."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class EventsDropped(_Event):
    """The event queue overflowed because the application read it too slowly, and events were dropped."""

    count: int
    """The number of events that were dropped since the application last read an event."""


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
