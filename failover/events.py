"""What the application hears, as frozen values.

Role events (`BecomeHost`, `StopHost`) are level: a slow reader sees the present. The others queue, 256 of them.
An event may be read late: before acting as host, look at `member.is_host`, and do not go by remembered events.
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
    """This member hosts from now on; all that earlier hosts accepted is applied."""

    epoch: Epoch
    """The number of this tenure, above those of all earlier ones."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StopHost(_Event):
    """The tenure is over; no `Host` method of this epoch does anything any more."""

    epoch: Epoch
    """Which tenure."""
    reason: str
    """`lease lost`, `higher term`, `handed over` or `closed`."""
    error: BaseException | None = None
    """What the server function raised, if that ended the tenure."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class HostChanged(_Event):
    """Another tenure began somewhere. Times are measured on this member's clock."""

    host: MemberId
    """Who hosts now."""
    epoch: Epoch
    """The new tenure."""
    silence_ms: float
    """From the last heartbeat of the old host to the first sign of an election; 0 for the first host. After a
    crash or a hand-over, the normal interval between two heartbeats is not counted."""
    election_ms: float
    """From there to the first entry of the new host."""
    reason: str
    """`founded` (the first host that this member has met since it was opened), `handed over` or `silent`, which
    includes a crash."""
    name: str = ""
    """As the others know the new host; empty if this member does not know it."""
    cause: str = field(default="", compare=False)
    """Like `reason`, but tells a crash from a timeout: `founded`, `handed over` (the host quit, went to sleep or
    made way), `crashed` (its watchdog reported that its process died) or `silent` (it stopped responding)."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumLost(_Event):
    """Too few voters are reachable; nothing is accepted until `QuorumRegained`.

    Or this member was away while four members or more went: nobody answers it before its storage is opened with a
    new ticket.
    """

    reachable: int
    """How many voters are in reach, this member included if it votes."""
    voters: int
    """How many there are."""
    missing: tuple[str, ...] = ()
    """The names of the voters that did not answer. Who closed last is among them: only that one may know what was
    accepted then."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class QuorumRegained(_Event):
    """There is a host again."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationBegan(_Event):
    """This member goes on alone: from here on the cluster has another history than where it came from."""

    generation: Generation
    """The new one."""
    parent: Generation
    """The generation that it came from."""
    index: LogIndex
    """Up to which entry both are the same."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class GenerationMet(_Event):
    """A member went on in another generation than this one. The two never mix: one of them must be given up.

    A member without a host gives up its own by itself, unless `Settings.rejoins` is off: `Stopped` follows, with
    `Superseded`. Where both went on, somebody must decide and call `Member.rejoin` on the one or the other side.
    """

    member: MemberId
    """That member."""
    generation: Generation
    """That it is in."""
    index: LogIndex
    """Up to which entry the two are the same."""
    has_host: bool
    """Whether play goes on there."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Rejoined(_Event):
    """This member gave up a generation for another; the first event after the storage was opened again."""

    left: Generation
    """The generation that was given up."""
    generation: Generation
    """The one that it is in now."""
    kept_entries: int
    """What only this member had, and is not in this generation."""
    kept_in: str
    """The file with these, beside the storage; empty if there were none, or the storage is no file."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class JoinRequested(_Event):
    """Somebody with a valid ticket wants to join, and this member hosts: call `Member.admit` or `Member.refuse`.

    Only with `Settings.confirm_identity`. If another member becomes host first, it is asked there again.
    """

    member: MemberId
    """Its id, for the answer."""
    name: str
    """As it calls itself: anybody may use any name."""
    fingerprint: str
    """Of its key, such as 3MDA-K7QF-22XY-QZ5A: this is who it is. `failover.fingerprint` makes it of any id."""
    is_witness: bool = False
    """It wants to be a witness: it would vote and hold the log, and never host."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberJoined(_Event):
    """A committed entry admitted this member."""

    member: MemberId
    """Its id."""
    name: str
    """As it calls itself."""
    is_witness: bool = False
    """It votes where that is of use and holds the log, and never hosts (`failover.open_witness`)."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class MemberLeft(_Event):
    """A committed entry ended this member's membership, by its own wish or by removal."""

    member: MemberId
    """Its id."""
    name: str
    """As the others knew it; empty if this member did not know it any more."""
    was_removed: bool = field(default=False, compare=False)
    """By another member; tickets and short codes from before let nobody in any more."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class VersionRaised(_Event):
    """All members know a newer version of the rules, and from here on it is played (`Context.version`)."""

    version: int
    """The one that is played now."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class StateDiverged(_Event):
    """Members that applied the same entries have different states: `apply` is not deterministic.

    A member that differs from the host hears it, and the host hears it of each such member. Nothing else is done:
    docs/how-to/ask-once.md says what you can do.
    """

    index: LogIndex
    """Where they were compared; they may differ since any entry after the last comparison."""
    member: MemberId
    """With whom the digests differ."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class EventsDropped(_Event):
    """The queue was full: this many events before this one were lost to the reader."""

    count: int
    """How many."""


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Stopped(_Event):
    """The member has ended; the last event."""

    error: BaseException | None = None
    """Why, if it stopped by itself; None after `close` and `leave`."""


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
