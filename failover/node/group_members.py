"""Maintains the membership of a `Group`: admits computers that start late, and removes members that were
replaced.
"""

from __future__ import annotations

from contextlib import suppress
from typing import NoReturn

import trio

from failover.errors import FailoverError, FoundedElsewhere
from failover.ids import ClusterId, MemberId
from failover.net.addresses import Address
from failover.net.tickets import Ticket
from failover.node.bootstrap.group import (
    BOOTSTRAP_CODEC,
    ClusterCreated,
    Hello,
    NeverHadHost,
    NoHost,
    OtherCluster,
    Welcome,
)
from failover.node.bootstrap.group_contact import NOT_STARTED, NOTE_FOUNDING, POLL_INTERVAL_S, BootstrapChannel
from failover.node.bootstrap.group_start import REACHABLE_S
from failover.node.components import Components
from failover.node.status import members_of
from failover.raft.core import Core
from failover.state.log_records import RemoveMember
from failover.storage.memory import MemoryStorage

TICKET_SIZE_MAX = 1000
TICKET_S = 60.0
"""A computer that repeats its `Hello` within this time gets the same ticket."""
FIRST_HOST_S = 15.0
"""How long a member waits for a host before it may conclude that its cluster can never reach a quorum."""
PRUNE_INTERVAL_S = 1.0
REPLACED_S = 5.0
"""A member is removed after being disconnected for this long, if a connected member has the same name or if it is
only a placeholder.
"""
GONE_S = 60.0
"""Any member is removed after being disconnected for this long, if the group is complete without it."""


class GroupMembers:
    """Answers bootstrap messages on a running member, and removes replaced members while this member is the host.

    The host answers a `Hello` with a ticket. While there is no host, every member answers with `NoHost`.
    """

    def __init__(self, parts: Components, line: BootstrapChannel) -> None:
        self._parts, self._channel = parts, line
        note = parts.context.storage.get_note(NOTE_FOUNDING)
        founded = BOOTSTRAP_CODEC.decode_untrusted(note) if note is not None else None
        self._founding = founded.founding if isinstance(founded, ClusterCreated) else None
        self._host_deadline = parts.loop.clock() + FIRST_HOST_S
        self._hellos: dict[MemberId, float] = {}
        """When the last `Hello` arrived from each computer that is not an initial member of this cluster."""
        self._tickets: dict[MemberId, tuple[float, str]] = {}
        self._disconnected_since: dict[MemberId, float] = {}

    async def run(self) -> NoReturn:
        """Handle bootstrap messages and prune the membership, until cancelled."""
        clock, tidy_at = self._parts.loop.clock, 0.0
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._channel.keep_resolving)
            while True:
                for message, source in self._channel.received():
                    match message:
                        case Hello():
                            nursery.start_soon(self._answer, message, source)
                            if self._may_give_up and self._is_quorum_impossible(message, clock()):
                                self._give_up(
                                    "too few of the group's machines belong to this cluster to form a quorum"
                                )
                        case NeverHadHost(cluster) if (
                            cluster != self._cluster and self._parts.engine.view.leader is not None
                        ):
                            self._channel.send(OtherCluster(self._cluster), source)
                        case OtherCluster(cluster) if cluster != self._cluster and self._has_only_initial_entries:
                            self._give_up("the other machines created a cluster without this one")
                        case _:
                            pass
                if clock() >= tidy_at:
                    tidy_at = clock() + PRUNE_INTERVAL_S
                    if self._has_only_initial_entries:
                        self._channel.send_to_all(NeverHadHost(self._cluster))
                    nursery.start_soon(self._prune)
                await trio.sleep(POLL_INTERVAL_S)

    @property
    def _cluster(self) -> ClusterId:
        return self._parts.opened.identity.cluster

    @property
    def _has_only_initial_entries(self) -> bool:
        """Whether the log holds only the initial entries, so that no commit can have depended on this member."""
        founding = self._founding
        return founding is not None and self._parts.engine.with_core(Core.status).last_index == len(
            founding.members
        )

    @property
    def _may_give_up(self) -> bool:
        """Whether abandoning the cluster loses nothing more. An in-memory cluster is lost once most members
        restart.
        """
        return self._has_only_initial_entries or type(self._parts.context.storage) is MemoryStorage

    def _is_quorum_impossible(self, hello: Hello, now: float) -> bool:
        """Record a `Hello`, and return whether too many computers are outside this cluster for it to have a
        quorum.
        """
        if self._parts.engine.view.leader is not None:
            self._host_deadline = now + FIRST_HOST_S
        if self._founding is None or hello.member not in {each.member for each in self._founding.members}:
            self._hellos[hello.member] = now
        self._hellos = {member: at for member, at in self._hellos.items() if now - at <= REACHABLE_S}
        return now > self._host_deadline and 2 * (len(self._hellos) + 1) > self._channel.group.machines

    def _give_up(self, why: str) -> None:
        self._parts.lifecycle.stop(FoundedElsewhere(f"{why}; use a new storage"))

    async def _answer(self, hello: Hello, source: Address) -> None:
        """Answer a `Hello` with the initial entries, a ticket, or `NoHost`."""
        founding = self._founding
        if founding is not None and hello.member in {each.member for each in founding.members}:
            self._channel.send(ClusterCreated(founding), source)
        elif self._parts.engine.view.leader is None:
            self._channel.send(NoHost(), source)
        elif self._parts.server.session is not None:
            with suppress(FailoverError):
                self._channel.send(Welcome(hello.member, await self._ticket(hello.member)), source)

    async def _ticket(self, key: MemberId) -> str:
        now = self._parts.loop.clock()
        self._expire_tickets(now)
        if key not in self._tickets:
            ticket = Ticket.parse(await self._parts.invites.open(1, 2 * TICKET_S))
            self._tickets.setdefault(key, (now, ticket.text_within(TICKET_SIZE_MAX)))
        return self._tickets[key][1]

    def _expire_tickets(self, now: float) -> None:
        self._tickets = {each: known for each, known in self._tickets.items() if now - known[0] < TICKET_S}

    async def _prune(self) -> None:
        """On the host, remove at most one disconnected member that another computer has replaced."""
        now = self._parts.loop.clock()
        self._expire_tickets(now)
        members = members_of(self._parts, self._parts.engine.view, self._parts.engine.with_core(Core.status))
        is_here = {each.member: each.is_connected for each in members}
        self._disconnected_since = {
            each: self._disconnected_since.get(each, now)
            for each, is_connected in is_here.items()
            if not is_connected
        }
        joined = {key for key in self._tickets if key in is_here}
        if (
            self._parts.server.session is None
            or len(members) <= self._channel.group.machines
            or len(joined) < len(self._tickets)  # a removal would invalidate the unused tickets
        ):
            return
        names = {each.name for each in members if each.is_connected}
        are_all_here = sum(is_here.values()) >= self._channel.group.machines
        for each in members:
            away_s = now - self._disconnected_since.get(each.member, now)
            is_replaced = each.name in names or each.name == NOT_STARTED
            if (is_replaced and away_s >= REPLACED_S) or (are_all_here and away_s >= GONE_S):
                with suppress(FailoverError):
                    await self._parts.requests.act(RemoveMember(each.member))
                return
