"""What a game calls. One `Member` is one running copy with one storage.

async with failover.open_member(Board(), storage="game.db", ticket=ticket, serve=serve) as member:
    reply = await member.request(move)
"""

from __future__ import annotations

import logging
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Generic, Literal, cast

import trio

from failover.errors import NotHost
from failover.events import Event, JoinRequested
from failover.ids import Epoch, Generation, MemberId, fingerprint
from failover.messages import AskHandOver
from failover.net.addresses import Address
from failover.net.sockets import Transport
from failover.net.tickets import Ticket
from failover.node.bootstrap import argument_checks as given
from failover.node.bootstrap.startup import (
    Start,
    check_stored,
    open_identity,
    open_storage,
    open_transport,
    reach_group,
    read_ticket,
)
from failover.node.components import Components
from failover.node.discovery import short_codes as codes
from failover.node.discovery.short_codes import CODE_S, INVITE_LONGER_S
from failover.node.hosting.host import Host
from failover.node.hosting.server_runner import Serve
from failover.node.node import Node
from failover.node.recovery.generations import Loss
from failover.node.requests.unreliable import Unreliable
from failover.node.runtime.event_queue import EventQueue, EventReader
from failover.node.runtime.fitness import Fitness
from failover.node.runtime.opened_transport import held_transport
from failover.node.runtime.surroundings import Surroundings
from failover.node.runtime.trio_tools import open_hidden_nursery, unbroken
from failover.settings import Settings
from failover.state.cluster_info import Invite, open_invites
from failover.state.log_records import CloseInvite, Depart
from failover.state.state_machine import StateMachine, View, WitnessMachine
from failover.state.versions import versions_of
from failover.storage.contract import Storage

if TYPE_CHECKING:
    from failover.node.bootstrap.group import Group
    from failover.node.status import Status

log = logging.getLogger("failover")


@unbroken
class Member(Generic[View]):
    """This member of its cluster. Made by `open_member`; used from the trio loop that opened it."""

    def __init__(self, node: Node, address: Address) -> None:
        self.id = node.parts.context.me
        """This member's id: the public key that was drawn with its storage."""
        self.address = address
        """Where this member listens first of all."""
        self._node = node
        self._parts = parts = node.parts
        self._settings = parts.context.settings
        self._reader = EventReader(parts.context.events)

    # --- state ---

    @property
    def state(self) -> View:
        """The newest picture of the application's state (`StateMachine.view`), by one reference."""
        return cast(View, self._parts.replica.view)

    @property
    def is_host(self) -> bool:
        """Whether this member is host at this very moment, by the caller's own look at the clock."""
        session = self._parts.server.session
        return session is not None and session.is_running()

    @property
    def epoch(self) -> Epoch | None:
        """The tenure that runs here, None if this member is not host."""
        session = self._parts.server.session
        return session.epoch if session is not None and session.is_running() else None

    def status(self) -> Status:
        """A frozen picture of this member and of what it knows of the others."""
        from failover.node.status import status_of  # noqa: PLC0415  # loaded right after opening

        return status_of(self._parts, self.epoch)

    # --- calls ---

    async def request(
        self,
        body: bytes,
        timeout: float | None = None,  # noqa: ASYNC109  # also a promise
        *,
        key: bytes | None = None,
    ) -> bytes:
        """Ask the host, whoever that is by then, and return the reply.

        Args:
            body: 1 to 65,536 bytes, for the server function, or for `apply` where there is none.
            timeout: seconds; None = `Settings.request_timeout_s`.
            key: 1 to 64 bytes that name this request, such as `new_key` gives. A request that repeats it, also
                after a restart from the same storage, gets the same reply, and nothing is done twice. New keys
                must be above this member's earlier ones, as bytes. The largest 256 are kept, and 4 MiB of the
                replies of all members; a key that is not above those forgotten is never carried out.

        Returns:
            `apply`'s reply. The request took effect exactly once.

        Raises:
            Refused: the server function refused; nothing happened.
            OutcomeUnknown: no answer in time, or this member was closed, or the key is past the horizon; it may
                have happened.
            NotHost: there was no host to ask within the timeout; nothing happened.
            Closed: this member was closed before; nothing happened.
            UsageError: a wrong size, or this key was used for another body; nothing happened.

        If cancelled, it may happen or not, at most once. At most 64 requests of a member are under way; more wait.
        """
        limit = self._settings.request_timeout_s if timeout is None else timeout
        return await self._parts.requests.request(body, timeout_s=limit, key=key)

    def new_key(self) -> bytes:
        """Make a key for `request`, above all keys that this member made before, also in earlier runs.

        Keep it where it survives a crash before you ask with it. It is good for this member's storage alone.
        """
        return self._parts.requests.new_key()

    def events(self) -> AsyncIterator[Event]:
        """Yield what happens, for one reader; ends after `Stopped`. The loop may be left and entered again."""
        return self._reader

    def poll(self) -> list[Event]:
        """Return what happened since the last call; never blocks."""
        return self._parts.context.events.take()

    def send_unreliable(self, body: bytes, to: MemberId | Literal["host", "all"] = "host") -> None:
        """Send what is not worth a commit, such as this player's position, 60 times a second. Never blocks.

        Args:
            body: 1 to 1,024 bytes; with everything around it that is one datagram.
            to: the "host": its server function, on this machine too; "all" other members; or one member.

        It carries the epoch of the tenure that this member follows, and is delivered only where the very same
        tenure is followed: nothing that belongs to an earlier host comes after what belongs to a later one.

        Not promised: that it arrives, or arrives once, or in order. It is dropped, and counted in
        `status().dropped` (reasons that begin with "lane:"), where there is no host, no connection to the
        receiver yet, or `Settings.unreliable_peer_bytes_per_s` is used up.

        Raises:
            UsageError: the size, or nobody to send to.
            Closed: this member is closed.
        """
        self._parts.lifecycle.check_open()
        self._parts.unreliable.member_sends(body, to)

    def poll_unreliable(self) -> list[Unreliable]:
        """Return what was sent to this member since the last call, oldest first; never blocks; from any thread.

        The newest 1,024 are kept, and none of a tenure that is over. What is sent to the "host" does not come
        here but to `Host.poll_unreliable`, and `wake` is not called for any of it.
        """
        return self._parts.unreliable.for_member.take()

    def unreliable(self) -> AsyncIterator[Unreliable]:
        """Yield what is sent to this member, each to one reader; ends when the member has stopped.

        The same as `poll_unreliable`, for those who would rather wait. Cancelling it loses nothing, and the loop
        may be left and entered again.
        """
        return self._parts.unreliable.member_reader()

    def check_open(self) -> None:
        """Raise `Closed` if this member is closed or has stopped."""
        self._parts.lifecycle.check_open()

    async def read_barrier(self) -> None:
        """Return when `state` holds everything that was accepted before this call (a linearizable read).

        Waits as long as there is no host. Cancelling it does nothing.
        """
        self._parts.lifecycle.check_open()
        await self._parts.reads.barrier()

    async def invite(self, *, uses: int = 1, expires_s: float = 86_400.0) -> str:
        """Open an invite and return the ticket for it.

        Args:
            uses: how many members it lets in, 1 to 64.
            expires_s: for how long, in seconds; 0 = for ever.

        Raises:
            OutcomeUnknown: no host in time; ask again.
            UsageError: `uses` or `expires_s` is out of range or has the wrong type.
        """
        return await self._parts.invites.open(uses, expires_s)

    async def short_code(self, *, uses: int = 1, valid_s: float = CODE_S, listed: str = "") -> str:
        """Open a short code, such as K7QF-3MDA: read aloud and typed on the same LAN, it is as good as a ticket.

        A member has one code open at a time; this one takes the place of the last. While it is open, this member
        answers strangers on its LAN, who learn that it has a code open, and may guess once in five seconds.

        Args:
            uses: how many members it lets in, 1 to 64.
            valid_s: for how long, in seconds, at most a day.
            listed: a title, for `failover.listed_games`: whoever on the LAN asks for open games is told it, **and
                the code, so everybody there may join**. Control and invisible characters go; at most 96 bytes of
                UTF-8 may be left. "" = nobody is told anything.

        Raises:
            OutcomeUnknown: no host in time; ask again.
            PortInUse, Unreachable: no socket for it; use a ticket.
            UsageError: the number of uses, the time, or the title.
        """
        title = codes.check(uses, valid_s, listed)
        await codes.preload(self._parts.context.surroundings)
        ticket = await self.invite(uses=uses, expires_s=valid_s + INVITE_LONGER_S)
        self._parts.lifecycle.check_open()
        invite, replica = Ticket.parse(ticket).invite_id, self._parts.replica
        return self._parts.own_short_code.open(ticket, uses, valid_s, lambda: replica.knows_invite(invite), title)

    def relist(self, title: str) -> None:
        """Change the title of the code that is listed, such as to "Ada · 2 of 4 seats"; it is told from then on.

        Where that code was used up or too old meanwhile, nothing happens: it is not listed any more.

        Raises:
            UsageError: the newest code was opened without `listed`, or closed, or there was none; or the title.
            Closed: this member is closed.
        """
        self._parts.lifecycle.check_open()
        self._parts.own_short_code.relist(title)

    def close_short_code(self) -> None:
        """Close the code that is open, if one is; newcomers that have its ticket already may still join."""
        self._parts.own_short_code.close()

    def invites(self) -> tuple[Invite, ...]:
        """The invites that are open, as far as this member knows by now, oldest first."""
        return open_invites(self._parts.replica.cluster_info, self._parts.context.surroundings.unix_time())

    async def close_invite(self, invite_id: bytes) -> None:
        """Close an invite for good (`Invite.id`): newcomers that still hold its ticket get no answer.

        Raises:
            OutcomeUnknown: no host in time; ask again.
            UsageError: `invite_id` is not an `Invite.id`.
        """
        self._parts.lifecycle.check_open()
        given.check_invite_id(invite_id)
        await self._parts.requests.act(CloseInvite(invite_id))

    @property
    def fingerprint(self) -> str:
        """This member's key in 16 letters and digits, to compare by voice with what others see of it."""
        return fingerprint(self.id)

    @property
    def joiners(self) -> tuple[JoinRequested, ...]:
        """The joiners waiting for `admit` or `refuse`, oldest first; empty unless this member is host."""
        return self._parts.approval.waiting

    def admit(self, member: MemberId) -> None:
        """Let a joiner in (`JoinRequested`); `MemberJoined` follows. Nothing happens if it does not wait any more.

        Raises:
            NotHost: this member does not host any more; the next host asks again.
        """
        self._decide(member, is_yes=True)

    def refuse(self, member: MemberId, reason: str = "") -> None:
        """Refuse a joiner: it gets `NotAdmitted` with the reason, to 160 characters. It may try again after 30 s.

        Raises:
            NotHost: this member does not host any more; the next host asks again.
        """
        self._decide(member, is_yes=False, reason=reason)

    def _decide(self, member: MemberId, *, is_yes: bool, reason: str = "") -> None:
        if not self.is_host:
            raise NotHost("another member hosts by now, and asks again")
        self._parts.approval.answer(member, is_yes=is_yes, reason=reason)

    async def hand_over(self, to: MemberId | None = None) -> None:
        """Have the host hand over to `to`, or to whoever is furthest along; watch `HostChanged`.

        It waits a second for its target to catch up and for a change of membership to end; then it is given up.

        Raises:
            NotHost: there is no host at present, or nobody could take over; nothing happened.
        """
        self._parts.lifecycle.check_open()
        loop, leader = self._parts.loop, self._parts.engine.view.leader
        if leader is None:
            raise NotHost("there is no host at present")
        if leader != self.id:
            loop.send(leader, AskHandOver(to))
        elif not loop.command(lambda core, now: core.hand_over(to, now)):
            raise NotHost("nobody else can take over now: no other voter that may host is in reach")

    def loss(self) -> Loss:
        """What `continue_alone` would give up now, as far as this member knows. Nothing happens."""
        return self._parts.generations.loss()

    async def continue_alone(self, *, accept_loss: bool = False) -> Loss:
        """Go on without a quorum, because people decided so: this member alone becomes the cluster, and its host.

        For two players of whom one crashed for good, after `QuorumLost`. All that this member holds stays. What
        the others accepted and it does not hold is lost to it, and it cannot know all of that. If the others play
        on somewhere, there are two games from now on; they never mix (`GenerationMet`).

        Args:
            accept_loss: whether to go on though something is known to be lost; ask people first, with `loss()`.

        Returns:
            What was given up. This member hosts by then, unless that takes longer than
            `Settings.request_timeout_s`.

        Raises:
            Refused: there is a host, or a quorum may be in reach; nothing happened.
            LossNotAccepted: something is known to be lost; nothing happened.

        If cancelled, it has happened all the same.
        """
        self._parts.lifecycle.check_open()
        loss = self._parts.generations.begin(accept_loss=accept_loss)
        with trio.move_on_after(self._settings.request_timeout_s):
            while not self.is_host:
                await self._parts.lifecycle.changed.park()
                self._parts.lifecycle.check_open()
        return loss

    def rejoin(self, generation: Generation) -> None:
        """Give this member's generation up for another one that it has met (`GenerationMet`); no way back.

        `Stopped` follows, with `Superseded`. Open the storage again: what only this member had is kept in a file
        beside it (`Rejoined` says where), and it joins the other generation, as the member that it was.

        Raises:
            UsageError: no member of that generation was met.
            Refused: a quorum there went on without this member, which cannot come back with another past.
            Closed: this member is closed.
        """
        self._parts.lifecycle.check_open()
        self._parts.generations.rejoin(generation)

    async def remove(self, member: MemberId) -> None:
        """End another member's membership for good: from then on nothing is taken from it.

        All open invites are closed with it, since it knows them; the secrets of all members are changed.
        If it is out of reach, it hears of its removal when it is back, within ten minutes.

        Raises:
            Refused: it is no member, or the only voter.
            OutcomeUnknown: no host in time.
            UsageError: `member` is not a member id.
        """
        self._parts.lifecycle.check_open()
        given.check_member_id(member)
        await self._parts.requests.act(Depart(member))

    async def leave(self) -> None:
        """End this member's own membership for good, handing over first; the storage can be deleted then.

        It returns once the others no longer need it, even if they crash at this moment; if they fall silent, after
        `Settings.request_timeout_s`.

        Raises:
            Refused: it is the only voter: close it instead.
            OutcomeUnknown: no host in time; it may happen yet.
        """
        self._parts.lifecycle.check_open()
        await self._node.leave()


@unbroken
@asynccontextmanager
async def open_member(
    machine: StateMachine[View],
    *,
    storage: Storage | str | os.PathLike[str] | None = None,
    ticket: str | None = None,
    found: bool = False,
    serve: Callable[[Host[View]], Awaitable[None]] | None = None,
    name: str = "member",
    bind: str = "::",
    port: int = 0,
    addresses: Sequence[str] = (),
    settings: Settings | None = None,
    transport: Transport | None = None,
    group: Group | None = None,
    wake: Callable[[], None] | None = None,
    fitness: Fitness | None = None,
    surroundings: Surroundings | None = None,
) -> AsyncIterator[Member[View]]:
    """Open a member: resume what the storage holds, else join with the ticket, else found a cluster.

    Args:
        machine: the application's state machine, in its first state.
        storage: a file's path, a `Storage`, or None for memory (a member that nobody can resume).
        ticket: what `invite()` or `short_code()` returned, for joining. A storage that was admitted before ignores
            it, unless it was away while four members or more went: then a new ticket lets it back in as the member
            that it is (a ticket, not a short code).
        found: found a cluster if the storage is new and there is no ticket.
        serve: the server function; runs on exactly one member at a time. None proposes every request as it comes.
        name: at most 64 bytes of UTF-8; for people.
        bind: the address to listen on; "::" = all, of IPv6 and of IPv4; "0.0.0.0" = all of IPv4.
        port: the UDP port; 0 = that of the last run, or any free one.
        addresses: where else others may reach this member, for tickets and for the others: "203.0.113.5:7777",
            "[2001:db8::1]:7777", "game.example.org:7777" (all addresses of the name, asked for again and again, so
            they may change); at most 4, of them 2 names.
        settings: timings and limits; equal on all members.
        transport: one's own network in place of UDP; what it carries is encrypted all the same.
        group: machines that are named beforehand, in place of `ticket` and `found`: a majority of them founds the
            cluster, in whatever order they start, and those that come later join. Waits for the others.
        wake: called, from the member's thread, when an event was queued.
        fitness: the game's own word on how fit this computer is to host, 1 to 255, larger is fitter, 0 = not
            known; called every few seconds, must return at once. None: measured.
        surroundings: clock, dice and the like; None = the real ones.

    Raises:
        BadTicket, Unreachable, NotAdmitted: joining failed; nothing of it is kept but the member's key.
        WrongVersion: this program does not know the rules that the cluster plays; nothing was changed.
        StorageInUse, StorageCorrupt, StorageFailed: see there; nothing was changed.
        StorageMissing: there is nothing to resume, no ticket and no `found`; what was made is an empty file.
        StorageCopied: the storage is a copy or an old backup. Where that is found out later, by another member,
            it is the error of the event `Stopped`.
        PortInUse, BadAddress: the socket could not be opened, or one of `addresses` is none.
        MachineFailed: the machine could not be restored from the storage.
        BadSettings: a file that `settings.net` asks for cannot be made.

    A stored state is restored before anything else in this thread runs on: 64 MiB in about a second, as fast as
    the machine is. A program that must not stand still for that uses `start_member`.

    For the whole process, `sys.setswitchinterval` is lowered to 0.1 ms (on Windows 1 ms), since the library has
    threads of its own, and what is there already is kept out of garbage collections until the block is left
    (`gc.freeze`, so that no collection costs a heartbeat); `Surroundings(tends_garbage=False)` leaves the
    collector alone, and so does a member in a program that calls `gc.freeze` itself. While the member is open,
    Windows uses 1 ms timers and macOS disables App Nap for this process.

    Leaving the block, also by cancellation, hands over and stays a member; `leave()` ends the membership. Ctrl+C
    ends the block as cleanly, and `KeyboardInterrupt` comes out of `trio.run`, in a group where the
    program has a nursery: `except* KeyboardInterrupt` around `trio.run` takes both. It is put off while the
    library, the machine or the server function runs, until the program waits for something; so it cannot break a
    loop there that never ends.
    """
    own_addresses = given.check(machine, serve, name, port, addresses)
    settings, surroundings = settings or Settings(), surroundings or Surroundings()
    store = open_storage(storage)
    try:
        versions = versions_of(machine, surroundings.level)
        check_stored(store, versions)
        socket = transport or await open_transport(bind, port, store, group)
        with held_transport(socket, settings.net, surroundings) as opened_transport:
            start = Start(
                ticket=await read_ticket(ticket, store, bind, surroundings),
                found=found,
                name=name,
                addresses=own_addresses,
                versions=versions,
                promise_ceiling_s=settings.timing.promise_ceiling_first_s,
                is_witness=isinstance(machine, WitnessMachine),
            )
            line = None
            if group is not None:
                from failover.node.bootstrap.group_contact import GroupLine  # noqa: PLC0415

                line = GroupLine(group, socket, surroundings)
                start = await reach_group(line, store, opened_transport, start)
            opened = await open_identity(store, opened_transport, surroundings, start)
            async with open_hidden_nursery() as nursery:
                parts = Components(
                    opened=opened,
                    storage=store,
                    transport=opened_transport,
                    machine=machine,
                    settings=settings,
                    serve=cast(Serve | None, serve),
                    fitness=fitness,
                    surroundings=surroundings,
                    events=EventQueue(wake),
                    nursery=nursery,
                )
                node = Node(parts, line)
                async with node.around_block():
                    yield Member(node, socket.local_addresses[0])
    finally:
        store.close()
