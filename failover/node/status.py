"""What `Member.status()` shows: a frozen picture, for people and for tests."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from failover.ids import Epoch, Generation, LogIndex, MemberId, Term
from failover.net.peer.link_status import LinkStatus
from failover.net.peers import Peers
from failover.node.components import Components
from failover.node.hosting.host_changes import Change
from failover.raft.membership import Membership
from failover.raft.status import CoreStatus, CoreView, Role
from failover.state.log_records import Versions


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """One member, as seen from here."""

    member: MemberId
    """Its id."""
    name: str
    """As it calls itself."""
    kind: str
    """`voter`, `learner` (a warm member) or `witness` (it votes where that is of use, and never hosts)."""
    votes: bool
    """Whether its vote counts: of a witness, whether it is of use now. Not while its vote is coming or going."""
    is_host: bool
    """Whether it hosts, as far as this member knows."""
    is_connected: bool
    """Whether something valid was heard of it in the last two seconds (always True for this member itself)."""
    round_trip_ms: float | None
    """None until measured."""
    hint: int
    """How fit it is to host, 1 to 255, larger is fitter; 0 = not known. Of the others, as the host counts it."""
    versions: Versions
    """What its program understands, by its own word: the newest and the oldest version of the rules, and the level
    of its library. Of a member that is away, as it was when it was last here."""
    link: LinkStatus | None
    """The network to it; None for this member itself, and for one that the network does not know yet."""


@dataclass(frozen=True, slots=True)
class Status:
    """One member's view of everything. Reading it costs little; each call makes a new one."""

    member: MemberId
    """This member."""
    name: str
    """Of this member."""
    generation: Generation
    """The line of history that this member is in; a `continue_alone` begins another."""
    role: str
    """Raft's role: `follower`, `pre-candidate`, `candidate` or `leader`."""
    term: Term
    """Raft's term: it rises with every election."""
    epoch: Epoch | None
    """The tenure that runs here, None if this member is not host."""
    host: MemberId | None
    """Who hosts, as far as this member knows."""
    last_log_index: LogIndex
    """The end of this member's log."""
    commit_index: LogIndex
    """Up to here everything is accepted, as far as this member knows."""
    applied_index: LogIndex
    """Up to here the state machine has applied it."""
    durable_index: LogIndex
    """Up to here the log is on this member's disk."""
    snapshot_index: LogIndex
    """What the stored snapshot covers."""
    digest: bytes
    """Of the application's state at `applied_index`."""
    members: tuple[MemberStatus, ...]
    """All members but the inactive ones, this one included."""
    left_behind: tuple[MemberId, ...]
    """Members of the generation that this one came from, which did not come along; each may rejoin."""
    failures_survived: int | None
    """How many of the voters in reach may be lost at once, and the others still have a host; below 0: there is no
    quorum already. While votes change hands, for some milliseconds, it may be lower: old and new voters count.
    None on all but the leader, which alone hears everybody."""
    next_hosts: tuple[MemberId, ...]
    """The voters in the order in which they would stand if the host fell silent now, as the host says. Those in
    reach and up to date come first, the fittest first; those about to close, or whose server function failed,
    last."""
    promise_ms: float
    """The longest promise that the leader currently requests from a voter; 0 on the other members."""
    timeline: tuple[Change, ...]
    """The last changes of host, oldest first."""
    dropped: Mapping[str, int]
    """Every datagram, frame and message that was dropped, by reason; docs/reference/counters.md explains each."""
    version: int
    """Of the game's rules, that the cluster plays; 0 until this member knows."""
    level: int
    """Of the library, at which the cluster is: the lowest that all members know. 0 until this member knows."""
    trouble: str
    """What the disk complains of at present; empty if all is well."""
    slow_snapshot_ms: float
    """The longest that the machine took for a piece of a snapshot, if that is too long: five in a row over 5 ms,
    or one over 50. Heartbeats wait for it. 0 if all is well."""
    is_compiled: bool = False
    """Always false: the library is pure Python. Kept for programs that read it."""
    inactive: tuple[MemberId, ...] = ()
    """Members that made room for others while they were away. Each may come back with its storage, unless it is
    removed."""


HEARD_S = 2.0
"""A member of which nothing came for longer does not count as connected."""


def status_of(parts: Components, epoch: Epoch | None) -> Status:
    """Return this member's status. `epoch` is set if it is the host."""
    view, core = parts.engine.with_core(lambda core, now: (core.view(), core.status(now)))
    cluster_info = parts.replica.cluster_info
    # The previous membership counts too: if this leader failed now, the others might still use it.
    reachable = _reachable(parts, view.members) if view.role is Role.LEADER else None
    return Status(
        member=parts.context.me,
        name=parts.opened.info.name,
        generation=parts.engine.generation,
        role=view.role.value,
        term=view.term,
        epoch=epoch,
        host=view.host,
        last_log_index=core.last_index,
        commit_index=core.commit_index,
        applied_index=core.applied_index,
        durable_index=core.durable_index,
        snapshot_index=core.snapshot_index,
        digest=parts.replica.cached_digest(),
        members=members_of(parts, view, core),
        left_behind=tuple(cluster_info.former) if cluster_info else (),
        failures_survived=None if reachable is None else min(m.survivable(reachable) for m in view.memberships),
        next_hosts=core.next_hosts,
        promise_ms=core.promise_s * 1_000,
        timeline=tuple(parts.host_changes.timeline),
        dropped=parts.dropped(),
        version=cluster_info.version if cluster_info else 0,
        level=cluster_info.level if cluster_info else 0,
        trouble=parts.lifecycle.trouble,
        slow_snapshot_ms=parts.snapshots.watch.slow_ms,
        inactive=parts.context.inactive_members(),
    )


def members_of(parts: Components, view: CoreView, core: CoreStatus) -> tuple[MemberStatus, ...]:
    """Return the status of each active member, as this member sees it."""
    active = parts.context.active_members()
    links, reachable = parts.engine.with_peers(Peers.links), _reachable(parts, active)
    return tuple(
        MemberStatus(
            member=member,
            name=info.name,
            kind=_kind(member, view.membership),
            votes=_votes(member, view.membership),
            is_host=member == view.host,
            is_connected=member in reachable,
            round_trip_ms=links[member].round_trip_ms if member in links else None,
            hint=core.fitness.get(member, 0),
            versions=info.versions,
            link=links.get(member),
        )
        for member, info in sorted(active.items())
    )


def _reachable(parts: Components, members: Iterable[MemberId]) -> set[MemberId]:
    def find(peers: Peers, now: float) -> set[MemberId]:
        return {m for m in members if (heard := peers.last_heard(m)) is not None and now - heard < HEARD_S}

    return parts.engine.with_peers(find) | {parts.context.me}


def _votes(member: MemberId, membership: Membership | None) -> bool:
    if membership is None or member not in membership.voters:
        return False
    return not membership.is_joint or member in membership.outgoing


def _kind(member: MemberId, membership: Membership | None) -> str:
    if membership is not None and member in membership.witnesses:
        return "witness"
    return "voter" if membership is not None and member in membership.all_voters else "learner"
