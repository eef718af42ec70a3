"""Maintains the membership of a cluster that was created from a `Group` (a static list of computers).

It admits computers that start late, and removes members that have been replaced.
"""

from contextlib import suppress
from typing import NoReturn

import trio

from failover.errors import FailoverError, FoundedElsewhere
from failover.ids import ClusterId, MemberId
from failover.net.addresses import Address
from failover.net.tickets import Ticket
from failover.node.bootstrap.group import (
    BOOTSTRAP_CODEC,
    Announcement,
    ClusterCreated,
    CurrentSecrets,
    Hello,
    NeverHadHost,
    NoHost,
    OtherCluster,
    Removed,
    Welcome,
)
from failover.node.bootstrap.group_contact import NOT_STARTED, NOTE_FOUNDING, POLL_INTERVAL_S, BootstrapChannel
from failover.node.bootstrap.group_start import REACHABLE_S
from failover.node.components import Components
from failover.node.group_announcer import GroupAnnouncer
from failover.node.status import members_of
from failover.raft.core import Core
from failover.state.log_records import RemoveMember
from failover.storage.memory import MemoryStorage

TICKET_SIZE_MAX = 1000
TICKET_S = 60.0
"""How long the host reuses the ticket that it issued to a computer, in seconds.

If the computer repeats its `Hello` during this time, it gets the same ticket again.
"""
FIRST_HOST_S = 15.0
"""How long a member waits for a host to be elected, in seconds.

Only after this wait may the member abandon its cluster as unable to reach a quorum.
"""
PRUNE_INTERVAL_S = 1.0
REPLACED_S = 5.0
"""How long a replaced member must be disconnected before the host removes it, in seconds.

A member counts as replaced if a connected member has the same name. The same delay applies to placeholders, which
stand in for computers that were not running when the cluster was created.
"""
GONE_S = 60.0
"""How long a surplus member must be disconnected before the host removes it, in seconds.

For example, a group of three computers needs only three members. While three members are connected, any
disconnected member is surplus.
"""


class GroupMembers:
    """Replies to a `Group`'s bootstrap messages after this member has started.

    A computer that has no cluster sends `Hello` messages, and the host replies with a ticket. While there is no
    host, every member replies with `NoHost`. On the host, this class also removes disconnected members whose place
    a new member has taken.
    """

    def __init__(self, components: Components, channel: BootstrapChannel) -> None:
        self._components, self._channel = components, channel
        note = components.context.storage.get_note(NOTE_FOUNDING)
        founded = BOOTSTRAP_CODEC.decode_untrusted(note) if note is not None else None
        self._founding = founded.founding if isinstance(founded, ClusterCreated) else None
        self._host_deadline = components.loop.clock() + FIRST_HOST_S
        self._hellos: dict[MemberId, float] = {}
        """When the last `Hello` arrived from each computer that is not an initial member of this cluster."""
        self._tickets: dict[MemberId, tuple[float, str]] = {}
        """The issue time and text of the ticket for each computer that has yet to join."""
        self._disconnected_since: dict[MemberId, float] = {}
        self._announcer = GroupAnnouncer(components, channel)

    async def run(self) -> NoReturn:
        """Handle bootstrap messages and remove members that have been replaced, until cancelled."""
        clock, prune_at = self._components.loop.clock, 0.0
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._channel.keep_resolving)
            while True:
                for message, source in self._channel.received():
                    match message:
                        case Hello():
                            nursery.start_soon(self._answer, message, source)
                            if self._may_give_up and self._is_quorum_impossible(message, clock()):
                                self._give_up(
                                    "this cluster cannot reach a quorum, because too few of the group's "
                                    "computers belong to it"
                                )
                        case NeverHadHost(cluster) if (
                            cluster != self._cluster and self._components.engine.view.leader is not None
                        ):
                            self._channel.send(OtherCluster(self._cluster), source)
                        case OtherCluster(cluster) if cluster != self._cluster and self._has_only_initial_entries:
                            self._give_up(
                                "the other computers in the group created a cluster without this computer"
                            )
                        case Announcement():
                            self._announcer.on_announcement(message, source, clock())
                        case CurrentSecrets():
                            self._announcer.on_secrets(message)
                        case Removed():
                            self._announcer.on_removed(message)
                        case _:
                            pass
                if clock() >= prune_at:
                    prune_at = clock() + PRUNE_INTERVAL_S
                    if self._has_only_initial_entries:
                        self._channel.send_to_all(NeverHadHost(self._cluster))
                    self._announcer.tick(clock())
                    nursery.start_soon(self._prune)
                await trio.sleep(POLL_INTERVAL_S)

    @property
    def _cluster(self) -> ClusterId:
        return self._components.startup.identity.cluster

    @property
    def _has_only_initial_entries(self) -> bool:
        """Whether the log holds only the entries that were written when the cluster was created.

        If so, this member has never acknowledged a leader's entry, so no commit depends on this member's log.
        """
        founding = self._founding
        return founding is not None and self._components.engine.with_core(Core.status).last_index == len(
            founding.members
        )

    @property
    def _may_give_up(self) -> bool:
        """Whether this member can abandon its cluster without losing data that could still be recovered.

        This is true in two cases:

        - The log holds only the initial entries, so there is no data to lose.
        - The storage is in memory. An in-memory cluster loses its data anyway once most members have restarted.
        """
        return self._has_only_initial_entries or type(self._components.context.storage) is MemoryStorage

    def _is_quorum_impossible(self, hello: Hello, now: float) -> bool:
        """Record a `Hello`, and return whether this cluster can no longer reach a quorum.

        A computer sends `Hello` while it has no cluster. If too many of the group's computers are in that state,
        the remaining computers cannot form a quorum.
        """
        if hello.group != self._channel.group.digest():
            return False
        if self._components.engine.view.leader is not None:
            self._host_deadline = now + FIRST_HOST_S
        if self._founding is None or hello.member not in {each.member for each in self._founding.members}:
            self._hellos[hello.member] = now
        self._hellos = {member: at for member, at in self._hellos.items() if now - at <= REACHABLE_S}
        return now > self._host_deadline and 2 * (len(self._hellos) + 1) > self._channel.group.machines

    def _give_up(self, why: str) -> None:
        self._components.lifecycle.stop(FoundedElsewhere(f"{why}; start again with a new storage file"))

    async def _answer(self, hello: Hello, source: Address) -> None:
        """Reply to a `Hello` from a computer that has no cluster yet.

        If the sender is one of this cluster's initial members, the reply is `ClusterCreated`. For any other
        sender, the host replies with a ticket. If the cluster has no leader, this member replies with `NoHost`.

        The sender's address list may differ from this member's, as it does while a computer is added or moved.
        """
        founding = self._founding
        if founding is not None and hello.member in {each.member for each in founding.members}:
            self._channel.send(ClusterCreated(founding), source)
        elif self._components.engine.view.leader is None:
            self._channel.send(NoHost(), source)
        elif self._components.server.session is not None:
            with suppress(FailoverError):
                self._channel.send(Welcome(hello.member, await self._ticket(hello.member)), source)

    async def _ticket(self, key: MemberId) -> str:
        now = self._components.loop.clock()
        self._expire_tickets(now)
        if key not in self._tickets:
            ticket = Ticket.parse(await self._components.invites.open(1, 2 * TICKET_S))
            self._tickets.setdefault(key, (now, ticket.text_within(TICKET_SIZE_MAX)))
        return self._tickets[key][1]

    def _expire_tickets(self, now: float) -> None:
        self._tickets = {each: known for each, known in self._tickets.items() if now - known[0] < TICKET_S}

    async def _prune(self) -> None:
        """Remove at most one disconnected member that the group no longer needs. Only the host does this."""
        now = self._components.loop.clock()
        self._expire_tickets(now)
        members = members_of(
            self._components, self._components.engine.view, self._components.engine.with_core(Core.status)
        )
        connected = {each.member: each.is_connected for each in members}
        self._disconnected_since = {
            each: self._disconnected_since.get(each, now)
            for each, is_connected in connected.items()
            if not is_connected
        }
        # Forget a ticket as soon as it is used. If its member were removed later, the ticket would look unused.
        self._tickets = {key: ticket for key, ticket in self._tickets.items() if key not in connected}
        if (
            self._components.server.session is None
            or len(members) <= self._channel.group.machines
            or self._tickets  # removing a member would invalidate the unused tickets
        ):
            return
        names = {each.name for each in members if each.is_connected}
        is_group_complete = sum(connected.values()) >= self._channel.group.machines
        for each in members:
            disconnected_s = now - self._disconnected_since.get(each.member, now)
            is_replaced = each.name in names or each.name == NOT_STARTED
            if (is_replaced and disconnected_s >= REPLACED_S) or (is_group_complete and disconnected_s >= GONE_S):
                with suppress(FailoverError):
                    await self._components.requests.act(RemoveMember(each.member))
                return
