"""A member of a group looks after its machines: those that come later get in, and those that are gone leave."""

from __future__ import annotations

from contextlib import suppress
from typing import NoReturn

import trio

from failover.errors import FailoverError, FoundedElsewhere
from failover.ids import ClusterId, MemberId
from failover.net.addresses import Address
from failover.net.tickets import Ticket
from failover.node.bootstrap.group import SAID, Elsewhere, Founded, Hello, Lost, NoHost, Welcome
from failover.node.bootstrap.group_contact import LOOK_S, NOT_STARTED, NOTE_FOUNDING, GroupLine
from failover.node.bootstrap.group_start import HERE_S
from failover.node.components import Components
from failover.node.status import members_of
from failover.raft.core import Core
from failover.state.log_records import Depart
from failover.storage.memory import MemoryStorage

TICKET_SIZE_MAX = 1000
TICKET_S = 60.0
"""A machine that asks again within this time gets the same ticket."""
FIRST_HOST_S = 15.0
"""The founders have so long to find each other."""
TIDY_S = 1.0
REPLACED_S = 5.0
"""Whoever is away for so long is gone, if a machine of the same name is here."""
GONE_S = 60.0
"""The same, if all machines of the group are here without it."""


class GroupMembers:
    """One member's part in it. Machines that say hello are answered by the host, or by all while there is none."""

    def __init__(self, parts: Components, line: GroupLine) -> None:
        self._parts, self._line = parts, line
        note = parts.context.storage.get_note(NOTE_FOUNDING)
        founded = SAID.decode_untrusted(note) if note is not None else None
        self._founding = founded.founding if isinstance(founded, Founded) else None
        self._patient_until = parts.loop.clock() + FIRST_HOST_S
        self._hellos: dict[MemberId, float] = {}
        """When which machine without a cluster was heard that is no founder."""
        self._tickets: dict[MemberId, tuple[float, str]] = {}
        self._away_since: dict[MemberId, float] = {}

    async def run(self) -> NoReturn:
        """Until the member is over."""
        clock, tidy_at = self._parts.loop.clock, 0.0
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._line.keep_resolving)
            while True:
                for message, source in self._line.received():
                    match message:
                        case Hello():
                            nursery.start_soon(self._answer, message, source)
                            if self._may_give_up and self._cannot_begin(message, clock()):
                                self._give_up("too few machines know of this cluster")
                        case Lost(cluster) if (
                            cluster != self._cluster and self._parts.engine.view.leader is not None
                        ):
                            self._line.send(Elsewhere(self._cluster), source)
                        case Elsewhere(cluster) if cluster != self._cluster and self._has_never_begun:
                            self._give_up("the other machines founded a cluster without this one")
                        case _:
                            pass
                if clock() >= tidy_at:
                    tidy_at = clock() + TIDY_S
                    if self._has_never_begun:
                        self._line.send_to_all(Lost(self._cluster))
                    nursery.start_soon(self._tidy)
                await trio.sleep(LOOK_S)

    @property
    def _cluster(self) -> ClusterId:
        return self._parts.opened.identity.cluster

    @property
    def _has_never_begun(self) -> bool:
        """Whether this member has nothing but the founding: then nothing was accepted that needed it."""
        founding = self._founding
        return founding is not None and self._parts.engine.with_core(Core.status).last_index == len(
            founding.members
        )

    @property
    def _may_give_up(self) -> bool:
        """Nothing is lost by that; or what was kept in memory alone is lost already, with most of the machines."""
        return self._has_never_begun or type(self._parts.context.storage) is MemoryStorage

    def _cannot_begin(self, hello: Hello, now: float) -> bool:
        """Whether more than half of the machines are here without this cluster: the others are no majority."""
        if self._parts.engine.view.leader is not None:
            self._patient_until = now + FIRST_HOST_S
        if self._founding is None or hello.member not in {each.member for each in self._founding.members}:
            self._hellos[hello.member] = now
        self._hellos = {member: at for member, at in self._hellos.items() if now - at <= HERE_S}
        return now > self._patient_until and 2 * (len(self._hellos) + 1) > self._line.group.machines

    def _give_up(self, why: str) -> None:
        self._parts.lifecycle.stop(FoundedElsewhere(f"{why}: use a new storage"))

    async def _answer(self, hello: Hello, source: Address) -> None:
        """Say to a machine without a cluster how it gets into this one."""
        founding = self._founding
        if founding is not None and hello.member in {each.member for each in founding.members}:
            self._line.send(Founded(founding), source)
        elif self._parts.engine.view.leader is None:
            self._line.send(NoHost(), source)
        elif self._parts.server.session is not None:
            with suppress(FailoverError):
                self._line.send(Welcome(hello.member, await self._ticket(hello.member)), source)

    async def _ticket(self, key: MemberId) -> str:
        now = self._parts.loop.clock()
        self._expire_tickets(now)
        if key not in self._tickets:
            ticket = Ticket.parse(await self._parts.invites.open(1, 2 * TICKET_S))
            self._tickets.setdefault(key, (now, ticket.text_within(TICKET_SIZE_MAX)))
        return self._tickets[key][1]

    def _expire_tickets(self, now: float) -> None:
        self._tickets = {each: known for each, known in self._tickets.items() if now - known[0] < TICKET_S}

    async def _tidy(self) -> None:
        """The host ends the membership of one that another machine has taken the place of."""
        now = self._parts.loop.clock()
        self._expire_tickets(now)
        members = members_of(self._parts, self._parts.engine.view, self._parts.engine.with_core(Core.status))
        is_here = {each.member: each.is_connected for each in members}
        self._away_since = {
            each: self._away_since.get(each, now) for each, is_connected in is_here.items() if not is_connected
        }
        joined = {key for key in self._tickets if key in is_here}
        if (
            self._parts.server.session is None
            or len(members) <= self._line.group.machines
            or len(joined) < len(self._tickets)  # a removal would end their tickets
        ):
            return
        names = {each.name for each in members if each.is_connected}
        are_all_here = sum(is_here.values()) >= self._line.group.machines
        for each in members:
            away_s = now - self._away_since.get(each.member, now)
            is_replaced = each.name in names or each.name == NOT_STARTED
            if (is_replaced and away_s >= REPLACED_S) or (are_all_here and away_s >= GONE_S):
                with suppress(FailoverError):
                    await self._parts.requests.act(Depart(each.member))
                return
