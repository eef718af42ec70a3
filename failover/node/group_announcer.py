"""Lets the members of a `Group` repair what their storage remembers, using only the group's addresses and secret.

A member normally finds its peers at their stored addresses, and authenticates with the cluster's stored secrets.
Both can go out of date while the member is offline. Whenever its cluster is incomplete, a member therefore sends
an `Announcement` to every address of the group. The receiver compares the announcement with its own state:

    the sender                          the receiver
    is a peer that is not connected     tries the address that the announcement came from
    missed too many secret rotations    sends it the current secrets
    was removed                         notifies it, so that it stops
    belongs to another cluster          reports the conflict, which only an administrator can resolve

None of this affects Raft's safety. An announcement only leads to an ordinary handshake, in which each side proves
its identity, and it never changes the membership. Sending the secrets grants nothing new either, because any
computer that knows the group's secret can join the cluster.
"""

import logging
import math
from dataclasses import dataclass

from failover.events import MemberLeft
from failover.ids import MemberId
from failover.net.addresses import Address
from failover.net.secrets import Secrets
from failover.node.bootstrap.group import Announcement, CurrentSecrets, Removed
from failover.node.bootstrap.group_contact import ADDRESSES_MAX, BootstrapChannel
from failover.node.components import Components
from failover.raft.core import Core
from failover.state.log_records import MemberInfo

log = logging.getLogger("failover")

CONFLICT_EXPIRY_S = 10.0
"""A conflict counts as resolved once the other cluster has sent no announcement for this many seconds."""
CONFLICT_LOG_INTERVAL_S = 60.0
REJOIN_GRACE_S = 15.0
"""How long a peer may stay in another generation before that is reported as a conflict, in seconds.

A member that `continue_alone` left behind normally rejoins by itself within this time.
"""
CONFLICTS_MAX = 16


@dataclass(slots=True)
class _Conflict:
    """A computer of the group that belongs to another cluster, or to another generation of this one."""

    description: str
    last_index: int
    report_at: float
    expires_at: float


class GroupAnnouncer:
    """Sends this member's announcements, and handles those of the group's other computers."""

    def __init__(self, components: Components, channel: BootstrapChannel) -> None:
        self._components, self._channel = components, channel
        self._me = components.context.me
        self._cluster = components.startup.identity.cluster
        self._conflicts: dict[MemberId, _Conflict] = {}
        self._log_at = -math.inf

    def tick(self, now: float) -> None:
        """Announce this member if it has no host or a computer is missing, and report any other cluster."""
        parts = self._components
        active = parts.context.active_members()
        is_complete = len(parts.links.reachable(active)) >= max(len(active), self._channel.group.machines)
        if parts.engine.view.leader is None or not is_complete:
            self._channel.send_to_all(self._announcement(is_reply=False))
        self._report_conflicts(now)

    def on_announcement(self, theirs: Announcement, source: Address, now: float) -> None:
        """Act on another computer's announcement, as the module docstring describes."""
        parts = self._components
        if theirs.member == self._me:
            return
        if self._was_removed(theirs):
            self._channel.send(Removed(theirs.member), source)
            return
        if (theirs.cluster, theirs.generation) == (self._cluster, parts.engine.generation):
            self._conflicts.pop(theirs.member, None)
            parts.generations.record_log_end(theirs.member, theirs.last_term, theirs.last_index, now)
            if parts.engine.is_connected(theirs.member):
                return
        else:
            self._record_conflict(theirs, source, now)
        if not theirs.is_reply:
            self._channel.send(self._announcement(is_reply=True), source)
        if theirs.cluster != self._cluster or parts.engine.is_connected(theirs.member):
            return
        secrets = self._secrets
        if theirs.secrets_version < secrets[-1].version and parts.meetings.is_relative(theirs.member):
            self._channel.send(CurrentSecrets(theirs.member, secrets[0]), source)
        addresses = tuple(dict.fromkeys((str(source), *theirs.addresses)))
        parts.directory.on_announced(MemberInfo(theirs.member, theirs.name, addresses).sanitized())

    def on_secrets(self, message: CurrentSecrets) -> None:
        """Adopt the cluster's current secrets, if this member is locked out without them."""
        parts = self._components
        is_newer = message.secrets.version > self._secrets[0].version
        if message.member == self._me and is_newer and parts.engine.view.leader is None:
            log.info("the cluster's keys changed while this member was offline; received the current keys")
            parts.directory.add_secrets(message.secrets)

    def on_removed(self, message: Removed) -> None:
        """Stop this member, because it was removed while it was offline."""
        parts = self._components
        if message.member == self._me and parts.engine.view.leader is None and not parts.lifecycle.was_removed:
            parts.lifecycle.was_removed = True
            parts.context.events.put(MemberLeft(self._me, parts.startup.info.name, was_removed=True))
            parts.lifecycle.stop(None)

    @property
    def _secrets(self) -> tuple[Secrets, ...]:
        return self._components.engine.with_peers(lambda peers, _: peers.secrets)

    @property
    def _last_index(self) -> int:
        return self._components.engine.with_core(Core.status).last_index

    def _announcement(self, *, is_reply: bool) -> Announcement:
        parts = self._components
        info, core = parts.own_address.info(), parts.engine.with_core(Core.status)
        return Announcement(
            cluster=self._cluster,
            generation=parts.engine.generation,
            member=self._me,
            name=info.name,
            addresses=tuple(map(str, info.parsed_addresses()))[:ADDRESSES_MAX],
            secrets_version=self._secrets[0].version,
            last_index=core.last_index,
            last_term=core.last_term,
            is_reply=is_reply,
        )

    def _was_removed(self, theirs: Announcement) -> bool:
        """Return whether the sender's removal is complete, so that Raft can no longer need its vote.

        A removal does not apply to a generation that forked from this one, which has its own membership.
        """
        parts, cluster_info = self._components, self._components.replica.cluster_info
        if cluster_info is None or theirs.member not in cluster_info.departed:
            return False
        lineage = {cluster_info.generation, *(each.generation for each in cluster_info.ancestors)}
        return theirs.generation in lineage and theirs.member not in parts.engine.view.members

    def _record_conflict(self, theirs: Announcement, source: Address, now: float) -> None:
        # A cluster that never had a host has one log entry per computer, and no data. It dissolves by itself (see
        # `GroupMembers`), so it gets the same grace period as a member that is about to rejoin.
        is_established = min(theirs.last_index, self._last_index) > self._channel.group.machines
        delay_s = 0.0 if theirs.cluster != self._cluster and is_established else REJOIN_GRACE_S
        known = self._conflicts.get(theirs.member)
        if known is not None or len(self._conflicts) < CONFLICTS_MAX:
            name = MemberInfo(theirs.member, theirs.name, ()).sanitized().name
            report_at = min(now + delay_s, known.report_at if known is not None else math.inf)
            self._conflicts[theirs.member] = _Conflict(
                f"{name} at {source}", theirs.last_index, report_at, now + CONFLICT_EXPIRY_S
            )

    def _report_conflicts(self, now: float) -> None:
        parts = self._components
        self._conflicts = {member: each for member, each in self._conflicts.items() if now < each.expires_at}
        # A conflict is due only if the other side was still heard from after its grace period.
        due = [each for each in self._conflicts.values() if each.expires_at - CONFLICT_EXPIRY_S >= each.report_at]
        if not due:
            if parts.other_cluster:
                log.info("the other cluster no longer responds")
            parts.other_cluster, self._log_at = "", -math.inf
            return
        parts.other_cluster = (
            f"another cluster is using the same cluster file: {', '.join(sorted(c.description for c in due))} "
            f"(log entries: {max(each.last_index for each in due)} there, {self._last_index} here); the two share "
            "no new writes, and each can have its own host; choose the cluster to keep, then stop the machines of "
            "the other one, move their storage away and start them again; if the remaining cluster has no host, "
            "run `failover recover`"
        )
        if now >= self._log_at:
            self._log_at = now + CONFLICT_LOG_INTERVAL_S
            log.error("%s", parts.other_cluster)
