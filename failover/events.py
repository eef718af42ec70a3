"""The events that a member reports to the application, as immutable values.

Events wait in a queue until the application reads them. The queue holds at most one event that is a `BecomeHost`
or a `StopHost`: a newer one replaces the unread one. In addition, the queue holds up to 256 `MemberConnected` and
`MemberDisconnected` events, and up to 256 events of other types.

An event can be out of date by the time it is read, so check `member.is_host` before acting as the host.
"""

from dataclasses import dataclass, field, fields
from typing import Any, Literal

from failover.ids import Epoch, Generation, LogIndex, MemberId


class _Event:
    """Base class that gives all events the same `__eq__`, `__hash__` and `__repr__` methods.

    Sharing the methods saves `dataclass` from generating them for every event class.

    `__repr__` shows only the first hex digits of each id. Log messages and `failover inspect` shorten ids in the
    same way.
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


class _MigrationEvent(_Event):
    """Adds a flag that is not a field, because the fields also define `repr` and the sidecar's messages."""

    __slots__ = ("_is_for_fitness",)

    @property
    def is_for_fitness(self) -> bool:
        """Whether the host handed over by itself, because another computer has a much higher fitness score."""
        return getattr(self, "_is_for_fitness", False)


def mark_for_fitness[Migration: _MigrationEvent](event: Migration, is_for_fitness: bool) -> Migration:
    """Set `is_for_fitness` on a new event, and return the event."""
    object.__setattr__(event, "_is_for_fitness", is_for_fitness)
    return event


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class BecomeHost(_Event):
    """This member has become the host. It has applied every command that earlier hosts committed."""

    epoch: Epoch
    """Identifies the period, starting now, during which this member is the host.

    The epoch contains a Raft term, which is higher than the term of any earlier host.
    """

    def __str__(self) -> str:
        return "This computer is now the host."


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StopHost(_MigrationEvent):
    """This member is no longer the host.

    The `Host` object that was passed to the server function can no longer be used. See `HostChanged` for
    `is_for_fitness`.
    """

    epoch: Epoch
    """Identifies the period that has just ended, during which this member was the host.

    The value is the same as in the preceding `BecomeHost` event.
    """
    reason: str
    """Why this member stopped being the host.

    The value is `lease lost` (too few voters responded in time), `higher term` (another member has a higher Raft
    term), `handed over` (this member gave up the role) or `closed` (this member was closed and could not hand over
    the role).
    """
    error: BaseException | None = None
    """The exception that the server function raised, if that is why this member stopped hosting."""

    def __str__(self) -> str:
        stopped = "This computer is no longer the host"
        if self.error is not None:
            return f"{stopped}, because its server failed ({type(self.error).__name__}: {self.error})."
        if self.is_for_fitness:
            return f"{stopped}, because another one is better suited."
        if self.reason in ("lease lost", "higher term"):
            return f"{stopped}, because it lost contact with the others."
        return f"{stopped}."


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class HostChanged(_MigrationEvent):
    """A member, possibly this one, has become the host. Durations are measured on this member's clock.

    The property `is_for_fitness` is True if the old host handed over by itself to a much fitter computer.
    """

    host: MemberId
    """The id of the new host."""
    epoch: Epoch
    """Identifies the period during which the new host holds the role. Every migration starts a new epoch."""
    silence_ms: float
    """How long it took to detect that the old host had failed, in milliseconds.

    The time starts at the old host's last heartbeat, and ends when this member learns that an election has begun.

    If the old host crashed or handed over its role, it probably kept running for a while after its last heartbeat.
    One heartbeat interval is subtracted to account for that.

    The value is 0 for the first host that this member sees.
    """
    election_ms: float
    """How long the election took, in milliseconds.

    The time starts when this member learns that an election has begun. It ends when this member applies the new
    host's first log entry.
    """
    reason: str
    """Why the host changed. The value is one of the following strings:

    - `founded`: no migration was observed. This is the first host that this member has seen since it was opened.
    - `handed over`: the old host gave up its role.
    - `silent`: the old host crashed or stopped responding.
    """
    name: str = ""
    """The new host's display name; empty if this member does not know it."""
    cause: str = field(default="", compare=False)
    """Why the host changed. Unlike `reason`, this field distinguishes a crash from a timeout.

    - `founded`: no migration was observed. This is the first host that this member has seen.
    - `handed over`: the old host quit or stepped down, or its computer went to sleep.
    - `crashed`: the old host crashed, and a watchdog process on its computer reported the crash.
    - `silent`: the old host stopped responding.
    """

    def __str__(self) -> str:
        name = self.name or "An unnamed player"
        if self.is_for_fitness:
            return f"{name} is now the host, because that computer is better suited."
        match self.cause or self.reason:
            case "founded":
                return f"{name} is the host."
            case "crashed":
                return f"The host crashed. {name} is now the host."
            case "silent":
                return f"The host stopped responding. {name} is now the host."
        return f"{name} is now the host."


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumLost(_Event):
    """Too few voters are reachable to form a quorum. No command is committed until `QuorumRegained`.

    This event also occurs if this member was offline while four or more other members left the cluster. Each time
    a member leaves, the cluster replaces the secret keys that members need in order to connect. After four
    replacements, this member's keys are no longer accepted. To reconnect, reopen this member with a new ticket.
    """

    reachable: int
    """The number of reachable voters, including this member if it is a voter."""
    voters: int
    """The total number of voters."""
    missing: tuple[str, ...] = ()
    """The names of the voters that did not respond. `Member.missing_voters` follows later changes.

    If the whole cluster was shut down, the member that shut down last may hold the only copy of the latest
    committed entries. That member is therefore listed here until it is running again.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumRegained(_Event):
    """The cluster has a quorum and a host again, after a `QuorumLost` event."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationBegan(_Event):
    """This member has called `Member.continue_alone`, which starts a new generation.

    A generation is a branch of the cluster's history. The new generation forks from the one that this member was
    in.
    """

    generation: Generation
    """The id of the new generation (branch of the cluster's history)."""
    parent: Generation
    """The id of the generation (branch of the cluster's history) from which the new one was forked."""
    index: LogIndex
    """The index of the last log entry that the old and the new branch of the history have in common."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationMet(_Event):
    """This member has discovered a member that is on another branch of the cluster's history.

    Such a branch is called a generation, and starts when a member calls `Member.continue_alone`. Branches are
    never merged, so one of the two must be abandoned. This member joins a branch that has a host by itself only if
    that loses no move that was, or may have been, confirmed, and if `Settings.rejoins` is on. If both sides could
    move, only one does.

    The member then reports a `Stopped` event with the error `Superseded`. Reopen it to complete the switch.

    The event is repeated when `has_host`, `is_split` or `kicked` changes.
    """

    member: MemberId
    """The id of the member that was found in the other generation (branch of the cluster's history)."""
    generation: Generation
    """The id of the generation (branch of the cluster's history) that the other member belongs to."""
    index: LogIndex
    """The index of the last log entry that the two branches of the history have in common, or 0 if unknown."""
    has_host: bool
    """Whether the other member's generation (branch of the cluster's history) currently has a host."""
    is_split: bool = False
    """Whether neither member can join the other's branch by itself, because that would discard moves.

    At least one of the branches has a host. Tell the players. If `has_host` is true, they can give up their game
    with `Member.rejoin`. A side without a quorum can also wait for it, or call `Member.continue_alone`. The split
    ends when the other member joins this branch or stops responding.
    """
    name: str = ""
    """The other member's display name."""
    is_verified: bool = True
    """False if a room has found the member by a code, but has no proof that it is from the same game."""
    kicked: tuple[str, ...] = ()
    """In a split, the names of those who were removed from this branch after the fork, which rejoining undoes.

    An empty name stands for any removals that this member has missed, because it caught up from a snapshot.
    """
    ended_by: Literal["", "rejoin", "silence"] = field(default="", compare=False)
    """Set if a split has ended because the other member has joined this branch, or has stopped responding.

    After "silence", the other branch may still be running, and the split is reported again once it responds.
    """


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Rejoined(_Event):
    """This member has switched to another generation (another branch of the cluster's history).

    To switch generations, a member must stop and be reopened. `Rejoined` is the first event after you reopen the
    member.
    """

    left: Generation
    """The id of the generation that this member left. A generation is a branch of the cluster's history."""
    generation: Generation
    """The generation (branch of the cluster's history) that this member has switched to."""
    kept_entries: int
    """The number of discarded moves: the commands of the abandoned history that the new history does not contain.

    See `StateMachine` for how to exclude commands such as clock ticks.
    """
    kept_in: str
    """The path of the file to which the discarded moves were saved. `kept_entries` is their number.

    The file is in the same directory as the storage file. The path is empty if no moves were discarded, or if
    the member does not use a storage file.
    """
    archive: str = ""
    """The path of a storage file with the whole abandoned game, or "" if none was written.

    `open_member` opens it as a separate cluster, in which this member has its old id and is the host.
    """
    had_play: bool = False
    """Whether anything was discarded that may have been confirmed. If so, drop any input that was based on it."""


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
class MemberConnected(_Event):
    """Another member is online: it has joined or reconnected, or it was already online when this member opened.

    For each member, `MemberConnected` and `MemberDisconnected` alternate, starting with `MemberConnected`. They
    still alternate if the event queue overflows, because the queue then discards them in pairs.
    """

    member: MemberId
    """The member's id."""
    name: str
    """The member's display name."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberDisconnected(_Event):
    """Another member has closed or crashed, or has been unresponsive for `Settings.disconnect_after_s`.

    The member still belongs to the cluster and may reconnect, unless a `MemberLeft` event follows. A shorter
    network stall is not a disconnect, and neither is a host migration.

    The host decides who is connected, and notifies the other members. While there is no host, each member reports
    the members that it cannot reach itself.
    """

    member: MemberId
    """The member's id."""
    name: str
    """The member's display name."""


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
    event for each such member. The library takes no other action; see docs/low-level/troubleshooting.md.
    """

    index: LogIndex
    """The log index at which the two members found that their states differ.

    The states are compared only at intervals. The difference may therefore come from any entry that was applied
    since the previous comparison.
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
    """The member has stopped. This is always the member's last event.

    If the error is `Superseded`, the member must be reopened. `run_member` does that, and so does `start_member`
    if you pass it the state machine's class. The events of the reopened member then follow.
    """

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
    | MemberConnected
    | MemberDisconnected
    | VersionRaised
    | StateDiverged
    | EventsDropped
    | Stopped
)
