"""Tracks the other members and their addresses, configures the network layer, and builds tickets."""

import logging
import math
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import field, replace
from functools import partial
from itertools import islice
from typing import NoReturn

from failover.errors import Unreachable
from failover.ids import Generation, MemberId, mutable
from failover.logs import remembering
from failover.messages import INTRODUCED_MAX, WIRE, AskIntroduction, Farewell, Introduction, JoinAccepted
from failover.net.addresses import ADDRESSES_MAX
from failover.net.host_names import HostName
from failover.net.peers import Peers
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.net.tickets import ADDRESSES_PER_CONTACT_MAX, CONTACTS_MAX, Contact, Ticket
from failover.node.bootstrap.join_client import NOTE_CLUSTER
from failover.node.bootstrap.rejoin import NOTE_VOTES_FROM
from failover.node.bootstrap.startup import StartupState, searches_for_game
from failover.node.discovery.dns_cache import DnsCache
from failover.node.membership.entry_keys import EntryKeys
from failover.node.membership.peer_merge import Addresses, PeerSources, candidate_addresses, merge_peers
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.raft.messages import Entry
from failover.raft.status import Role
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    Admit,
    Ancestor,
    Founding,
    MemberInfo,
    NewGeneration,
    NewSecrets,
    OpenInvite,
    RemoveMember,
    SystemCommand,
    is_app_command,
)
from failover.state.versions import decode_action, decode_record
from failover.util.signals import Poller
from failover.util.trio_tools import ki_protected

log = remembering(logging.getLogger("failover"))

PEER_LIST_INTERVAL_S = 0.5
"""The interval at which a member without a leader asks its peers for their member lists."""
UNKNOWN_PEERS_MAX = 8
UNKNOWN_PEERS_S = 3.0
"""How long this member tries to reach a member that it knows only from a peer's member list, in seconds.

At most `UNKNOWN_PEERS_MAX` such members are tried. A peer could put the addresses of unrelated computers in its
list. The two limits bound the traffic that this member would send to those computers.
"""
NO_RESPONSE_S = 10.0
"""If no peer has responded within this many seconds after startup, the member logs a message that suggests a
possible cause.
"""


@ki_protected
class PeerDirectory:
    """Keeps the network layer and the stored member list in sync with the cluster's replicated membership."""

    def __init__(
        self, context: NodeContext, startup: StartupState, stored: Iterable[Entry], names: DnsCache
    ) -> None:
        self._context = context
        self._id = context.me
        self._startup = startup
        self._loop = loop = context.loop
        self._engine = loop.engine
        self._replica = context.replica
        self._set_note = context.storage.set_note
        self._stored_records = StoredRecords.from_entries(stored)
        """The members and secrets found in the stored log at startup, including those in unapplied entries.

        The `NOTE_CLUSTER` metadata record also holds members and secrets, but it can be older than the log. That
        record is updated only after entries are applied, and a crash can prevent the update.
        """
        self._cluster_info_seen: ClusterInfo | None = None
        self._active_seen: dict[MemberId, MemberInfo] = {}
        self._secrets_seen: tuple[Secrets, ...] = ()
        self.entry_keys = EntryKeys(context)
        self._members_seen: dict[MemberId, Addresses] = {}
        self._departures = Departures(loop.clock)
        self.former: list[MemberId] = []
        """The members that were left behind in another generation, and that may rejoin this one."""
        self.started_generation = self._stored_records.started_by(self._id, since=startup.known.generation)
        """The branch of the cluster's history that this member was creating when it crashed, or None.

        If a crash interrupts `continue_alone`, the log can already contain the new branch's first entry while the
        stored metadata (`NOTE_CLUSTER`) still names the old branch.
        """
        if (started := self.started_generation) is not None:
            loop.with_peers(lambda peers, _: peers.set_generation(started))
        status = loop.engine.with_core(Core.status)
        self._stored = status.last_index, status.last_term
        """The index and term of the last entry that was in the log at startup.

        Until this member has applied that entry, the members and secrets in its replicated state may be out of
        date.
        """
        self._was_behind = False
        self._readmitted_at = int(context.storage.get_note(NOTE_VOTES_FROM) or 0)
        """A log index at or after this member's latest rejoin, or 0.

        The state before that index can list this member, from its first admission, without listing the host.
        """
        self._was_rejoining = False
        self.names = names
        self.lan_addresses: Callable[[MemberId], Addresses] = lambda member: ()
        """A callback that returns the addresses that a given member has announced on the LAN."""
        self.is_present: Callable[[MemberId], bool] = self._engine.is_connected
        """A callback that returns whether a given member is running and reachable."""
        self._introduced: dict[MemberId, MemberInfo] = {}
        """Members that this member learned about by asking a peer for its member list.

        This member asks while it knows no leader, because the host may be a member that it has not met yet.
        """
        self._introduced_at = -math.inf
        self._announced: dict[MemberId, MemberInfo] = {}
        """The addresses from which members of this member's `Group` last announced themselves, oldest first."""
        self._ticket_addresses = {each.member: each.addresses for each in startup.contacts}
        """Where the ticket says that members are. Known members are tried there until the leader is known."""
        self._announced_unknown: set[MemberId] = set()
        """The announced members that are accepted as peers until the leader is known, like those in `_introduced`.

        They may have joined while this member was offline, and may be the only ones left.
        """
        self._announced_secrets: tuple[Secrets, ...] = ()

    def sync(self) -> None:
        """Update the network layer with the current members, secrets and invites.

        The members and secrets are also saved to the storage, for use on the next start.
        """
        cluster_info = self._replica.cluster_info
        peers_before = self.members, self.former
        self._was_rejoining = self._replica.applied_index < self._readmitted_at
        is_behind = self._was_behind = self._is_behind()
        sources = self._peer_sources(cluster_info)
        merged = merge_peers(sources)
        if merged.is_leader_listed:
            self._introduced.clear()
            self._announced_unknown.clear()
            self._ticket_addresses.clear()
        members = merged.addresses
        just_departed = self._departures.update(cluster_info, self._members_seen, members) if cluster_info else ()
        self._members_seen, departed = members, self._departures.recent
        # Without a quorum, a restarted member applies nothing, but it must still recognize another generation.
        infos = {
            **(self._stored_records.former if is_behind else {}),
            **(cluster_info.former if cluster_info else {}),
        }
        excluded = {self._id, *(self._stored_records.departed if is_behind else ())}
        former = {m: candidate_addresses(sources, info) for m, info in infos.items() if m not in excluded}
        self.former = sorted(former)
        self._engine.departed = frozenset(departed)
        self._loop.with_peers(lambda peers, _: peers.set_members(members, departed, former))
        if (self.members, self.former) != peers_before:
            self._context.lifecycle.notify_status()
        if self._engine.view.role is Role.LEADER:
            for member in just_departed:
                self.notify_removed(member)
        self._sync_secrets(cluster_info)
        if cluster_info is None or sources.is_state_outdated or is_behind:
            # This member is still replaying its log, so the replicated state is out of date. Do not use the
            # state's invites, because later entries may close them. Do not store its member list either, because
            # the stored list is newer.
            self._set_known_keys((*members, *former))
            return
        active = self._context.active_members()
        if cluster_info is self._cluster_info_seen and active == self._active_seen:
            return
        self._cluster_info_seen, self._active_seen = cluster_info, active
        invites = {invite.invite: invite.secret for invite in cluster_info.invites.values()}
        self._loop.with_peers(lambda peers, _: peers.set_invites(invites))
        self._set_known_keys((*cluster_info.members, *cluster_info.former, *cluster_info.departed))
        if cluster_info.generation != self._engine.generation:
            # This member has switched to a new generation (branch of the cluster's history). It has not applied
            # the new generation's first entry yet, so `cluster_info` still describes the old generation. Do not
            # store those outdated members and secrets.
            return
        known = JoinAccepted(
            self._secrets_seen,
            cluster_info.generation,
            tuple(info for info in active.values() if info.member != self._id),
            cluster_info.version,
            cluster_info.level,
        )
        note = partial(self._set_note, NOTE_CLUSTER, WIRE.encode(known))
        self._engine.writer.run(note, lambda _: None)

    def _set_known_keys(self, keys: Collection[MemberId]) -> None:
        if searches_for_game(self._replica.machine):
            self._loop.with_peers(lambda peers, _: peers.set_known_keys(keys))

    def has_departed(self, member: MemberId) -> bool:
        """Return whether this member's log removes a peer, even in an entry that has not been applied."""
        cluster_info = self._replica.cluster_info
        is_applied = cluster_info is not None and member in cluster_info.departed
        return is_applied or (self._was_behind and member in self._stored_records.departed)

    @property
    def current_info(self) -> ClusterInfo | None:
        """The replicated metadata, or None while it predates this member's stored log, admission or generation."""
        info = self._replica.cluster_info
        if info is not None and info is self._cluster_info_seen and info.generation == self._engine.generation:
            return info
        return None

    def _peer_sources(self, cluster_info: ClusterInfo | None) -> PeerSources:
        view = self._engine.view
        return PeerSources(
            me=self._id,
            leader=view.leader,
            applied=cluster_info.members if cluster_info else {},
            startup=self._startup.known.members,
            introduced=self._introduced,
            announced=self._announced,
            announced_unknown=self._announced_unknown,
            raft_members=view.members,
            stored_admitted=self._stored_records.infos,
            stored_departed=self._stored_records.departed,
            discovered_addresses=self._discovered_addresses,
            is_rejoining=self._was_rejoining,
            is_behind=self._was_behind,
        )

    def connect(self, members: Iterable[MemberId]) -> None:
        """Start a handshake with each of the given members that is not already connected."""

        def connect_all(peers: Peers, now: float) -> None:
            for member in members:
                peers.connect(member, now)

        self._loop.with_peers(connect_all)

    def retry(self, member: MemberId) -> None:
        """Try to reach a member now, because DNS or mDNS has found new addresses for it."""
        self.sync()
        self._loop.with_peers(lambda peers, now: peers.hurry(member, now))

    def on_announced(self, info: MemberInfo) -> None:
        """Try to reach a disconnected member of this member's `Group` at the addresses that it announced."""
        self._announced.pop(info.member, None)
        self._announced = dict([*self._announced.items(), (info.member, info)][-UNKNOWN_PEERS_MAX:])
        cluster_info = self._replica.cluster_info
        excluded = (*cluster_info.departed, *cluster_info.former) if cluster_info is not None else ()
        is_gone = info.member in excluded or info.member in self._stored_records.departed
        if self._engine.view.leader is None and not is_gone:
            self._announced_unknown = (self._announced_unknown | {info.member}) & self._announced.keys()
        self.retry(info.member)

    def add_secrets(self, secrets: Secrets) -> None:
        """Start using newer cluster secrets, which a verified member has sent."""
        self._announced_secrets = (secrets,)
        self.sync()

    def _sync_secrets(self, cluster_info: ClusterInfo | None) -> None:
        """Give the network layer the newest cluster secrets that this member knows.

        The secrets are merged from the replicated state and from the storage. While the log is being replayed, the
        replicated state can hold secrets that were replaced long ago. If this member used only those secrets, its
        peers would ignore it, and it would never receive the rest of the log.
        """
        known = {each.version: each for each in self._announced_secrets}
        known |= {each.version: each for each in (self._stored_records.secrets if self._was_behind else ())}
        known |= {each.version: each for each in self._startup.known.secrets}
        known |= {each.version: each for each in (cluster_info.secrets if cluster_info is not None else ())}
        ordered = [known[version] for version in sorted(known, reverse=True)]
        newest = tuple(ordered[:SECRETS_MAX])
        if newest != self._secrets_seen:
            self._secrets_seen = newest
            self._loop.with_peers(lambda peers, _: peers.set_secrets(newest))
            self.entry_keys.record(ordered)

    def _discovered_addresses(self, info: MemberInfo) -> Addresses:
        named = self.names.addresses_of(info.parsed_names())
        return (*self.lan_addresses(info.member), *named, *self._ticket_addresses.get(info.member, ()))

    def names_of_missing(self) -> dict[MemberId, tuple[HostName, ...]]:
        """Return the DNS names of each disconnected member."""
        infos = {info.member: info for info in self._startup.known.members} | self._context.active_members()
        missing = (info for info in infos.values() if not self._engine.is_connected(info.member))
        return {info.member: info.parsed_names() for info in missing if info.member != self._id}

    def _is_behind(self) -> bool:
        """Return whether this member is still replaying the log entries that were in its storage at startup.

        The replay also counts as finished if a leader has overwritten the last stored entry.
        """
        index, term = self._stored
        is_unapplied = self._replica.applied_index < index
        return is_unapplied and self._engine.with_core(lambda core, _: core.log.term_at(index)) == term

    @property
    def parents(self) -> dict[Generation, Ancestor]:
        """The parent of each generation (branch of the cluster's history) that begins in the stored log."""
        return self._stored_records.parents

    def info(self, member: MemberId) -> MemberInfo:
        """Return the name, addresses and versions of `member`, as far as they are known.

        The address at which `member` is currently being reached comes first.
        """
        cluster_info = self._replica.cluster_info
        address = self._engine.with_peers(lambda peers, _: peers.address_of(member))
        known = {info.member: info for info in self._startup.known.members} | self._stored_records.infos
        known |= {**cluster_info.former, **cluster_info.members} if cluster_info is not None else {}
        info = known.get(member, MemberInfo(member, "", ()))
        first = (str(address),) if address is not None else ()
        return replace(info, addresses=tuple(dict.fromkeys((*first, *info.addresses)))[:ADDRESSES_MAX])

    @property
    def members(self) -> list[MemberId]:
        """The sorted ids of all peers that the network layer accepts as members."""
        return sorted(self._members_seen)

    @property
    def active(self) -> list[MemberId]:
        """The peers that this member tries to connect to.

        Members that were evicted while offline are omitted. An evicted member must start the connection itself.
        """
        return sorted(self._members_seen.keys() - set(self._context.inactive_members()))

    def notify_removed(self, member: MemberId) -> None:
        """Notify a former member that it has been removed, if that member is currently connected.

        Nothing is queued for a disconnected member, because the message could be out of date by the time the
        member reconnects.
        """
        if self._engine.is_connected(member):
            self._loop.send(member, Farewell(self._engine.with_core(Core.status).commit_index))

    def peer_list(self) -> Introduction:
        """Return the member list to send to a peer that has no leader.

        The leader comes first. Connected members come before disconnected members, and within each group, voters
        come before learners.

        The list includes membership changes that have not been applied yet. After a restart, this member applies
        no entries until there is a leader, so its applied state can be out of date.
        """
        view, is_connected = self._engine.view, self._engine.is_connected
        voters = view.membership.all_voters if view.membership else frozenset()
        members = sorted(view.members - {self._id})
        members.sort(key=lambda each: (each != view.leader, not is_connected(each), each not in voters))
        return Introduction(tuple(map(self.info, members[:INTRODUCED_MAX])))

    def on_peer_list(self, members: tuple[MemberInfo, ...]) -> None:
        """Connect to the members in a peer's list. The list is ignored if this member has a leader."""
        if self._engine.view.leader is not None:
            return
        cluster_info = self._replica.cluster_info
        known = cluster_info.members if cluster_info else {info.member for info in self._startup.known.members}
        departed = cluster_info.departed if cluster_info else ()
        others = [info for info in members if info.member != self._id and info.member not in departed]
        new = [info for info in others if info.member not in known][:UNKNOWN_PEERS_MAX]
        self._introduced = {info.member: info for info in others if info.member in known or info in new}
        self._introduced_at = self._loop.clock()
        self.sync()
        self.connect(self._introduced)

    async def search_for_host(self) -> NoReturn:
        """Periodically ask peers for their member lists while this member has no leader.

        The current host may be a member that this member does not know about yet.
        """
        warns_at = self._loop.clock() + NO_RESPONSE_S
        poller = Poller(self._context.lifecycle.status_changed, PEER_LIST_INTERVAL_S)
        while True:
            has_deadline = warns_at != math.inf or self._is_list_changing
            await poller.wait(is_idle=self._engine.view.leader is not None and not has_deadline)
            if warns_at != math.inf and self._loop.clock() >= warns_at:
                warns_at = math.inf
                self._log_if_no_response()
            if self._is_list_changing:
                self.sync()
            if self._engine.view.leader is None:
                self._forget_unresponsive_introduced()
                for member in self.members:
                    if self._engine.is_connected(member):
                        self._loop.send(member, AskIntroduction(self._replica.applied_index))

    @property
    def _is_list_changing(self) -> bool:
        """Whether the network layer's member list can change without a new log entry.

        A departed member is dropped from the list after `REMOVAL_NOTICE_S` seconds. The list can also change when
        the log replay ends.
        """
        return bool(self._departures.recent or self._was_behind or self._was_rejoining)

    def _forget_unresponsive_introduced(self) -> None:
        if self._introduced and self._loop.clock() - self._introduced_at > UNKNOWN_PEERS_S:
            is_connected = self._engine.is_connected
            self._introduced = {member: info for member, info in self._introduced.items() if is_connected(member)}
            self.sync()

    def _log_if_no_response(self) -> None:
        """If no peer has responded since startup, log that this member's secrets might be outdated.

        Peers silently ignore a member that has outdated secrets, so the lack of responses is the only symptom.
        """
        if not self.members or any(self._engine.last_heard(member) is not None for member in self.members):
            return
        has_leader = self._engine.view.leader is not None
        if has_leader or self._engine.with_peers(lambda peers, _: peers.of_other_generations):
            return
        if self._startup.is_group:  # a group replaces outdated secrets by itself
            log.info(
                "no other member has responded since startup; check that the other machines are running, that "
                "the cluster file lists their current addresses, and that no firewall blocks UDP"
            )
        else:
            log.info(
                "no other member has responded since startup; if more than %d members left while this "
                "member was offline, its keys are outdated and you must open this storage with a new "
                "ticket",
                SECRETS_MAX - 1,
            )

    def ticket(self, invite: OpenInvite, me: MemberInfo) -> Ticket:
        """Build the ticket for an invite.

        The ticket lists this member as the first contact, and up to three other members as fallbacks. Members that
        are present come first. An absent member is listed only if there is room, in case it returns.

        Raises Unreachable if no member has an address.
        """
        cluster_info = self._replica.cluster_info
        assert cluster_info is not None
        # A member that has continued alone still accepts the invite, but would admit the joiner to its own copy.
        excluded = {self._id, *self._engine.with_peers(lambda peers, _: peers.of_other_generations)}
        others = [info for info in self._context.active_members().values() if info.member not in excluded]
        others.sort(key=lambda info: not self.is_present(info.member))
        usable = (each for each in map(contact_of, (me, *others)) if each.addresses or each.names)
        contacts = tuple(islice(usable, CONTACTS_MAX))
        if not contacts:
            raise Unreachable("cannot create a ticket, because no member has an address; pass `addresses`")
        return Ticket(
            cluster=cluster_info.cluster,
            contacts=contacts,
            entry_key=cluster_info.secrets[0].entry_key,
            invite_id=invite.invite,
            invite_secret=invite.secret,
            expires_at=invite.expires_at,
        )


def contact_of(info: MemberInfo) -> Contact:
    """Return the `Contact` that represents a member in a ticket.

    A contact holds only a few addresses. DNS names take priority, because they stay valid longer than IP
    addresses.
    """
    names = info.parsed_names()
    return Contact(info.member, info.parsed_addresses()[: ADDRESSES_PER_CONTACT_MAX - len(names)], names)


@mutable
class StoredRecords:
    """Information about the cluster that is read directly from the stored log.

    It covers the members, the secret keys and the branches of the cluster's history (generations). Log entries
    that have not been applied yet are included.
    """

    infos: dict[MemberId, MemberInfo] = field(default_factory=dict)
    """Each member's name, addresses and versions, taken from the log entry that admitted the member."""
    departed: set[MemberId] = field(default_factory=set)
    secrets: list[Secrets] = field(default_factory=list)
    parents: dict[Generation, Ancestor] = field(default_factory=dict)
    """Maps each generation (branch of the cluster's history) that starts in the log to the generation that it
    forked from, in log order.
    """
    founders: dict[Generation, MemberId] = field(default_factory=dict)
    """Maps each generation (branch of the cluster's history) to the member that started it by calling
    `continue_alone`.
    """
    former: dict[MemberId, MemberInfo] = field(default_factory=dict)
    """The members that a fork has left behind, and that have not been admitted again."""

    @classmethod
    def from_entries(cls, entries: Iterable[Entry]) -> StoredRecords:
        """Build the records by scanning log entries.

        Raises WrongVersion if an entry can be read only by a newer version of the library.
        """
        records = cls()
        system_commands = (
            entry.command for entry in entries if entry.command and not is_app_command(entry.command)
        )
        for record in map(decode_record, system_commands):
            if isinstance(record, Founding):
                records.infos[record.founder.member] = record.founder
                records.secrets.append(record.secrets)
            elif isinstance(record, NewGeneration):
                records.parents[record.generation] = record.parent
                records.founders[record.generation] = record.founder
                absent = {record.founder, *records.departed}
                records.former = {member: info for member, info in records.infos.items() if member not in absent}
            elif isinstance(record, SystemCommand):
                records._add(decode_action(record.action))
        return records

    def started_by(self, member: MemberId, since: Generation) -> Generation | None:
        """Return the log's newest generation, if `member` started it and it descends from `since`."""
        at = newest = next(reversed(self.founders), None)
        if newest is None or self.founders[newest] != member:
            return None
        while at in self.parents:
            if (at := self.parents[at].generation) == since:
                return newest
        return None

    def _add(self, action: object) -> None:
        match action:
            case Admit():
                self.infos[action.info.member] = action.info
                self.former.pop(action.info.member, None)
            case RemoveMember():
                self.departed.add(action.member)
            case NewSecrets():
                self.secrets.append(action.secrets)


REMOVAL_NOTICE_S = 600.0
"""How long a removed member can still learn of its removal by contacting this member, in seconds.

The removed member might have missed the first notification, for example because its computer was asleep.
"""
DEPARTED_MAX = 16


class Departures:
    """Tracks recently departed members, so that they can be notified of their removal despite packet loss.

    A member counts as departed only after the log entry that removes it has been committed and applied. An unknown
    peer does not count as departed. It might be a new member whose admission has not reached this member's log
    yet.

    A departing member is not notified while Raft might still need its vote. Once it has departed, this member
    accepts only one kind of message from it: a request for the member list. This member replies with the
    notification instead of the list.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._recent: dict[MemberId, tuple[float, Addresses]] = {}
        """Maps each departed member to a deadline and its last known addresses, in order of departure.

        The member can be notified of its removal until the deadline.
        """

    def update(
        self, cluster_info: ClusterInfo, before: Mapping[MemberId, Addresses], members: Collection[MemberId]
    ) -> list[MemberId]:
        """Record the members that have departed since the last call, and return them.

        Args:
            cluster_info: the replicated record of the cluster's current and departed members.
            before: the members at the time of the last call, with their addresses.
            members: the current members. A member is current if either `cluster_info` or the Raft membership
                includes it.
        """
        now = self._clock()
        newly = [member for member in cluster_info.departed if member in before and member not in members]
        answered = {m: at for m, at in self._recent.items() if at[0] > now and m not in members}
        answered |= {member: (now + REMOVAL_NOTICE_S, before[member]) for member in newly}
        self._recent = dict(list(answered.items())[-DEPARTED_MAX:])
        return newly

    @property
    def recent(self) -> dict[MemberId, Addresses]:
        """The departed members that can still be notified of their removal, and their last known addresses."""
        return {member: addresses for member, (_, addresses) in self._recent.items()}
