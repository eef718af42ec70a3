"""The immutable report that `Member.status()` returns, for diagnostics and tests."""

from collections.abc import Mapping
from dataclasses import dataclass

from failover.ids import Epoch, Generation, LogIndex, MemberId, Term
from failover.net.peer.link_status import LinkStatus
from failover.net.peers import Peers
from failover.node.components import Components
from failover.node.discovery.relay_link import RelayStatus
from failover.node.hosting.host_changes import Change
from failover.raft.membership import Membership
from failover.raft.status import CoreStatus, CoreView
from failover.state.log_records import Versions


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """The status of one member, as the local member sees it."""

    member: MemberId
    """The member's id."""
    name: str
    """The display name that the member chose."""
    kind: str
    """`voter`, `learner` (receives the log but does not vote) or `witness` (may vote, but never hosts)."""
    votes: bool
    """Whether the member currently counts as a voter. This is False during a promotion or demotion.

    A witness, which runs no application, is a voter only while the cluster needs it as a tie-breaker.
    """
    is_host: bool
    """Whether the member is the host, as far as the local member knows."""
    is_connected: bool
    """Whether a valid datagram from the member arrived in the last two seconds. Members other than the host rarely
    send to each other, so between them it is enough that they have a working path and that the host reports the
    member as connected. This is always True for the local member.
    """
    round_trip_ms: float | None
    """The round-trip time to the member in milliseconds, or None until it has been measured."""
    hint: int
    """How suitable the member is as the host, from 1 (worst) to 255 (best), or 0 if unknown.

    For a remote member, this is the fitness score that the host last announced. The host ranks its possible
    successors by these scores.
    """
    versions: Versions
    """The application versions and the library protocol version that the member supports.

    The application versions are given as a range, from oldest to newest. For a disconnected member, this field
    holds the last values that the member reported.
    """
    link: LinkStatus | None
    """Network statistics for the link to the member. None for the local member, and for a member that the network
    layer does not know yet.
    """


@dataclass(frozen=True, slots=True)
class Status:
    """A point-in-time report on a member and its cluster.

    Each call to `Member.status` creates a new report, which is cheap.
    """

    member: MemberId
    """This member's id."""
    name: str
    """This member's display name."""
    generation: Generation
    """The generation (branch of the cluster's history) that this member is in. Calling `continue_alone` starts a
    new generation.
    """
    role: str
    """This member's Raft role: `follower`, `pre-candidate`, `candidate` or `leader`."""
    term: Term
    """This member's Raft term, which increases with every election."""
    epoch: Epoch | None
    """The epoch that identifies this member's current period as host, or None if it is not the host."""
    host: MemberId | None
    """The current host as far as this member knows, or None if it knows of none."""
    last_log_index: LogIndex
    """The index of the last entry in this member's log."""
    commit_index: LogIndex
    """The highest log index that this member knows to be committed."""
    applied_index: LogIndex
    """The index of the last entry that this member's state machine has applied."""
    durable_index: LogIndex
    """The index of the last entry that is durable in this member's storage."""
    snapshot_index: LogIndex
    """The index of the last entry that the stored snapshot includes."""
    digest: bytes
    """The digest (hash) of the application's state at `applied_index`."""
    members: tuple[MemberStatus, ...]
    """The status of every member, including this one. Evicted members are listed in `inactive` instead."""
    left_behind: tuple[MemberId, ...]
    """The members that were left out when `continue_alone` forked the cluster's history.

    These members are still on an earlier branch (generation) of the history. Each of them is allowed to rejoin.
    """
    failures_survived: int
    """How many members can fail at once, in the worst case, and leave the others able to elect a host.

    The value accounts for the paths between the members. It is 0 if the other voters reach each other only through
    one member, even if that member is not a voter. A negative value means that the quorum is already lost. The
    value may dip for a few milliseconds while the set of voters changes, because the old set and the new set each
    need a majority.

    Members other than the host learn of a failure after `Settings.disconnect_after_s`. A path that breaks between
    two such members can go unnoticed for about 20 seconds.
    """
    next_hosts: tuple[MemberId, ...]
    """The voters in the order in which they would try to take over if the host failed now.

    The host decides this order. Voters that are reachable and up to date come first, with the fittest at the
    front. A voter comes last if it is closing or its server function has failed.
    """
    promise_ms: float
    """The longest election timeout that the leader currently requests from any voter, in milliseconds.

    After each heartbeat, a voter promises not to vote for another leader until this timeout has passed. The value
    is 0 if this member is not the leader.
    """
    timeline: tuple[Change, ...]
    """The most recent host migrations, oldest first."""
    dropped: Mapping[str, int]
    """The counts of dropped datagrams, frames and messages, by reason. See docs/reference/counters.md."""
    version: int
    """The application version that the cluster runs, or 0 until this member knows it."""
    level: int
    """The cluster's feature level, which is the version of the library's protocol that all members support. It is
    0 until this member has learned the level.
    """
    trouble: str
    """An alias of `storage_error`. The JSON form of the status uses `trouble` as the key."""
    slow_snapshot_ms: float
    """The longest time that the state machine took to produce one snapshot chunk, in milliseconds.

    Slow chunks delay heartbeats. The value is 0 until snapshots count as slow. Snapshots count as slow once a
    single chunk takes more than 50 ms, or five chunks in a row each take more than 5 ms.
    """
    is_compiled: bool = False
    """Always False, because the library is pure Python. The field is kept for backward compatibility."""
    inactive: tuple[MemberId, ...] = ()
    """Members that were evicted while disconnected, to make room for new members. Each can return by opening its
    storage again, unless it has been removed permanently.
    """
    relay: RelayStatus | None = None
    """The state of the connection to the relay server, or None if this member uses no relay."""
    other_cluster: str = ""
    """A warning that some computers of this member's `Group` run a separate cluster, or "" if none do.

    The text names those computers and states the remedy. It is cleared ten seconds after they stop responding.
    """
    survives_crash: bool = False
    """Whether the game would continue if any one member's process crashed, while its computer kept running.

    This is True if `failures_survived` is at least 1. With `Settings.survivor_continues`, it is also True on each
    of two voters that have a watchdog, and whose path is direct or uses the relay server.
    """
    mapping_problem: str = ""
    """Why the router has opened no port for `port_mapping`, in a player's words, or "" unless that has failed."""

    @property
    def storage_error(self) -> str:
        """Why the storage currently cannot write (for example, a full disk), or "" if writes succeed."""
        return self.trouble


def status_of(components: Components, epoch: Epoch | None) -> Status:
    """Return this member's status.

    `epoch` identifies this member's current period as the host. Pass None if this member is not the host.
    """
    view, core = components.engine.with_core(lambda core, now: (core.view(), core.status(now)))
    cluster_info = components.replica.cluster_info
    mapping_failure = components.own_address.mapping_failure
    return Status(
        member=components.context.me,
        name=components.startup.info.name,
        generation=components.engine.generation,
        role=view.role.value,
        term=view.term,
        epoch=epoch,
        host=view.host,
        last_log_index=core.last_index,
        commit_index=core.commit_index,
        applied_index=core.applied_index,
        durable_index=core.durable_index,
        snapshot_index=core.snapshot_index,
        digest=components.replica.cached_digest(),
        members=members_of(components, view, core),
        left_behind=tuple(cluster_info.former) if cluster_info else (),
        failures_survived=components.links.count_failures_survived(),
        survives_crash=components.links.survives_crash,
        next_hosts=core.next_hosts,
        promise_ms=core.promise_s * 1_000,
        timeline=tuple(components.host_changes.timeline),
        dropped=components.dropped(),
        version=cluster_info.version if cluster_info else 0,
        level=cluster_info.level if cluster_info else 0,
        trouble=components.lifecycle.storage_error,
        slow_snapshot_ms=components.snapshots.watch.slow_ms,
        inactive=components.context.inactive_members(),
        relay=components.relay.status(),
        other_cluster=components.other_cluster,
        mapping_problem=mapping_failure.player_text if mapping_failure else "",
    )


def members_of(components: Components, view: CoreView, core: CoreStatus) -> tuple[MemberStatus, ...]:
    """Return the status of each active member, as this member sees it."""
    active = components.context.active_members()
    if components.startup.is_group and view.leader is None:
        # After a restart, the log is not applied until there is a host. That is exactly when an administrator
        # needs to see which machines are missing, so take their names from the stored log.
        active = {member: components.directory.info(member) for member in view.members} | active
    links, reachable = components.engine.with_peers(Peers.links), components.links.reachable(active)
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


def _votes(member: MemberId, membership: Membership | None) -> bool:
    if membership is None or member not in membership.voters:
        return False
    return not membership.is_joint or member in membership.outgoing


def _kind(member: MemberId, membership: Membership | None) -> str:
    if membership is not None and member in membership.witnesses:
        return "witness"
    return "voter" if membership is not None and member in membership.all_voters else "learner"
