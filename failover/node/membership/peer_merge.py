"""Decides which members are peers, and at which addresses to try them, as a pure function.

The replicated state is not enough for this. It reflects only the log entries that this member has applied, so it
might not list the current host. A member that drops the host from its peers never receives the entries that would
correct the mistake. Five other sources fill the gap.

Each peer is described by the first of these sources that lists it:

1. The startup list, while the state is outdated. It was taken at a later point in the log than the state.
2. The replicated state.
3. A peer's member list, until source 1 or 2 lists the leader. It is one peer's claim, so it ranks below them.
4. An announcement from an unknown member of the `Group`, for equally long.
5. The Raft membership. It holds only ids, so the addresses come from the sixth source, the stored log.

A peer's addresses are ordered freshest first, because only `ADDRESSES_MAX` of them are kept: those that it
announced, those in the startup list while the stored log is replayed, those from mDNS and DNS, and then those in
its description.
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from failover.ids import MemberId, immutable
from failover.net.addresses import ADDRESSES_MAX, Address
from failover.state.log_records import MemberInfo

Addresses = tuple[Address, ...]


@immutable
class PeerSources:
    """What one member knows about the membership. The collections are not copied, and are only read."""

    me: MemberId
    """This member. Any source may list it, but it is never its own peer."""
    leader: MemberId | None
    """The current Raft leader, or None if this member knows no leader."""
    applied: Mapping[MemberId, MemberInfo]
    """The members in the replicated state. Empty if this member has no state yet."""
    startup: Sequence[MemberInfo]
    """The startup list: the members in the reply to the join request, or those that the previous run stored."""
    introduced: Mapping[MemberId, MemberInfo]
    """The members in the list that a peer sent while this member knew no leader."""
    announced: Mapping[MemberId, MemberInfo]
    """The latest announcements from members of this member's `Group`. By themselves, they add only addresses."""
    announced_unknown: Collection[MemberId]
    """The members in `announced` that are accepted as peers while this member searches for the leader."""
    raft_members: Collection[MemberId]
    """The voters and learners in the newest Raft membership, whose entry might not be applied yet."""
    stored_admitted: Mapping[MemberId, MemberInfo]
    """The members that the log admitted as of startup, including in unapplied entries."""
    stored_departed: Collection[MemberId]
    """The members that the log removed as of startup, including in unapplied entries."""
    discovered_addresses: Callable[[MemberInfo], Addresses]
    """Returns a member's cached mDNS and DNS addresses, freshest first. It must not start a lookup."""
    is_rejoining: bool
    """Whether this member has rejoined the cluster, and has not yet applied the log up to its readmission."""
    is_behind: bool
    """Whether this member is still replaying the entries that were in its storage at startup."""

    @property
    def is_state_outdated(self) -> bool:
        """Whether the replicated state may predate this member's latest admission.

        Being listed proves nothing for a rejoining member. An old state lists it from its first admission, and can
        end before the admission of the current host.
        """
        return self.me not in self.applied or self.is_rejoining


@immutable
class MergedPeers:
    """The result of `merge_peers`."""

    addresses: dict[MemberId, Addresses]
    """Each peer, and the addresses to try in order. A peer without an address can still connect to this member."""
    is_leader_listed: bool
    """Whether the leader is listed without `introduced` and `announced_unknown`, which can then be forgotten.

    They are needed only to find the leader, whose log then provides the full membership.
    """


def merge_peers(sources: PeerSources) -> MergedPeers:
    """Return the other members and their addresses. The module's docstring explains the precedence."""
    infos = _admitted_members(sources)
    is_leader_listed = sources.leader in infos
    if not is_leader_listed:
        infos = _provisional_members(sources) | infos
    peers = {member: candidate_addresses(sources, info) for member, info in infos.items()}

    # During the replay, the state may come from an old snapshot. The startup list is newer, so all its members are
    # peers, and its addresses are tried before the state's.
    if sources.is_behind:
        for info in sources.startup:
            older = peers.get(info.member, ())
            peers[info.member] = (*info.parsed_addresses(), *older)[:ADDRESSES_MAX]

    # Every Raft member is a peer, because a membership change takes effect before its entry is applied.
    for member in sorted(sources.raft_members):  # a set has a different order in each process
        addresses = peers.get(member, ())
        if not addresses and member in sources.stored_admitted:
            addresses = sources.stored_admitted[member].parsed_addresses()
        peers[member] = addresses

    # The last two steps can add a peer without its announced addresses, or put other addresses before them.
    for member in sources.announced:
        if member in peers:
            peers[member] = _with_announced_first(sources, member, peers[member])

    peers.pop(sources.me, None)
    return MergedPeers(peers, is_leader_listed)


def candidate_addresses(sources: PeerSources, info: MemberInfo) -> Addresses:
    """Return the addresses to try for a member, freshest first: announced, discovered, then those in `info`."""
    addresses = (*sources.discovered_addresses(info), *info.parsed_addresses())
    return _with_announced_first(sources, info.member, addresses)


def _admitted_members(sources: PeerSources) -> dict[MemberId, MemberInfo]:
    infos = dict(sources.applied)
    if sources.is_behind:
        # Skip the members that the stored log removes, even before their removal is replayed.
        infos = {member: info for member, info in infos.items() if member not in sources.stored_departed}
    if sources.is_state_outdated:
        # A joiner must be able to connect to the current members to receive the rest of the log.
        infos |= {info.member: info for info in sources.startup}
    return infos


def _provisional_members(sources: PeerSources) -> dict[MemberId, MemberInfo]:
    infos = {member: info for member, info in sources.announced.items() if member in sources.announced_unknown}
    infos.update(sources.introduced)
    return infos


def _with_announced_first(sources: PeerSources, member: MemberId, addresses: Addresses) -> Addresses:
    if member in sources.announced:
        addresses = (*sources.announced[member].parsed_addresses(), *addresses)
    unique = tuple(dict.fromkeys(addresses))
    return unique[:ADDRESSES_MAX]
