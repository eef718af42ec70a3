"""The main API. A `Member` is one running instance of the game, with its own storage.

async with failover.open_member(Board(), storage="game.db", ticket=ticket, serve=serve) as member:
    reply = await member.request(move)
"""

from __future__ import annotations

import math
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Literal, cast

import trio

from failover.errors import NotHost
from failover.events import Event, JoinRequested
from failover.ids import Epoch, Generation, LogEnd, MemberId, fingerprint
from failover.messages import AskHandOver
from failover.net.addresses import Address
from failover.net.sockets import Transport
from failover.node.bootstrap import argument_checks as given
from failover.node.bootstrap.relay_choice import RelayOptions
from failover.node.bootstrap.startup import (
    StartOptions,
    bootstrap_group,
    check_application,
    check_stored,
    open_identity,
    open_storage,
    open_transport,
    read_ticket,
)
from failover.node.components import Components
from failover.node.discovery.shared_codes import Invitation
from failover.node.discovery.short_codes import CODE_S
from failover.node.hosting.host import Host
from failover.node.hosting.server_runner import Serve
from failover.node.membership.presence import MemberPresence
from failover.node.node import Node
from failover.node.recovery.forks.generations import Loss
from failover.node.recovery.pauses.outage_watch import OutageWatch
from failover.node.requests.unreliable import Unreliable
from failover.node.runtime.event_queue import EventQueue, EventReader
from failover.node.runtime.fitness import Fitness
from failover.node.runtime.opened_transport import wrap_transport
from failover.node.runtime.surroundings import Surroundings
from failover.settings import Settings
from failover.state.application import Application, application_id_of
from failover.state.cluster_info import Invite, open_invites
from failover.state.log_records import CloseInvite, RemoveMember
from failover.state.state_machine import StateMachine, WitnessMachine
from failover.state.versions import versions_of
from failover.storage.contract import Storage
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

if TYPE_CHECKING:
    from failover.node.bootstrap.group import Group
    from failover.node.status import Status


@ki_protected
class Member[View = object]:
    """The local member of a cluster.

    Create it with `open_member`, and use it only from the trio event loop that opened it.
    """

    def __init__(self, node: Node, address: Address) -> None:
        self.id = node.parts.context.me
        """This member's id, which is its public key. The key is generated when the storage is created."""
        self.address = address
        """The primary local address on which this member listens."""
        self._node = node
        self._parts = parts = node.parts
        self._lifecycle = parts.lifecycle
        self._search = parts.search
        self._settings = parts.context.settings
        self._reader = EventReader(parts.context.events)

    # --- state ---

    @property
    def state(self) -> View:
        """The latest immutable view of the application's state, as returned by `StateMachine.view`.

        Reading it is cheap and copies nothing. It may lag behind the host; see `read_barrier`.
        """
        return cast(View, self._parts.replica.view)

    @property
    def is_host(self) -> bool:
        """Whether this member is the host right now. Each access checks that the host's lease has not expired."""
        session = self._parts.server.session
        return session is not None and session.is_running()

    @property
    def epoch(self) -> Epoch | None:
        """The current `Epoch` if this member is the host, or else None.

        An epoch identifies the period during which one member is the host.
        """
        session = self._parts.server.session
        return session.epoch if session is not None and session.is_running() else None

    @property
    def members(self) -> tuple[MemberPresence, ...]:
        """Every member of the cluster, including this one, in the order in which they joined.

        This is the same list as `Host.members`, but it is available on every member and may lag behind the host's.
        """
        return self._parts.presence.members

    @property
    def failures_survived(self) -> int:
        """How many members can fail at once, even silently, without stopping the game.

        This is `Status.failures_survived`, updated four times a second. It is cheap enough to read in every frame.
        """
        return self._parts.links.failures_survived

    @property
    def survives_crash(self) -> bool:
        """Whether the game would continue if any one member's process crashed. See `Status.survives_crash`."""
        return self._parts.links.survives_crash

    @property
    def missing_voters(self) -> tuple[str, ...]:
        """The names of the voters that this member is waiting for while it has no quorum.

        `QuorumLost` is emitted once per outage, so poll this property to follow later changes. It is empty while
        there is a quorum, and shortly before `QuorumRegained`.
        """
        return self._parts.host_changes.missing_voters(self._parts.links.reachable)

    def status(self) -> Status:
        """Return an immutable report on this member's status and on what it knows about the other members."""
        from failover.node.status import status_of  # noqa: PLC0415  # deferred for a faster startup

        return status_of(self._parts, self.epoch)

    # --- calls ---

    async def request(
        self,
        body: bytes,
        timeout: float | None = None,  # noqa: ASYNC109  # custom timeout errors
        *,
        key: bytes | None = None,
    ) -> bytes:
        """Send a request to the host and return the reply. The request survives host migration.

        Each member can have at most 64 requests in flight, and further calls wait. A canceled request may or may
        not be applied, but it is never applied more than once.

        To retry a request safely, give it an idempotency key. A request that repeats a key gets the original reply
        and is not applied again. This holds even if the member has been restarted from the same storage.

        For each member, the cluster remembers the 256 keys that sort highest, together with their replies. It
        remembers fewer keys if the stored replies of all members exceed 4 MiB. A request is never applied if its
        key has been forgotten, or sorts before a forgotten key.

        Args:
            body: The request, 1 to 65,536 bytes. The host's server function receives it. If there is no server
                function, the request goes straight to `StateMachine.apply`.
            timeout: How long to wait, in seconds. Defaults to `Settings.request_timeout_s`.
            key: An idempotency key of 1 to 64 bytes, usually from `new_key`. Each new key must sort after this
                member's earlier keys, in byte order.

        Returns:
            The reply from `StateMachine.apply`. The request was applied exactly once.

        Raises:
            Refused: The server function refused the request. The request had no effect.
            OutcomeUnknown: No reply arrived in time, this member was closed while waiting, or the key is too old
                to be remembered. The request may have been applied.
            NotHost: No host was available within the timeout. The request had no effect.
            Closed: This member was already closed. The request had no effect.
            UsageError: `body` or `key` has an invalid size, or the key was already used with a different body. The
                request had no effect.
        """
        limit = self._settings.request_timeout_s if timeout is None else timeout
        return await self._parts.requests.request(body, timeout_s=limit, key=key)

    def new_key(self) -> bytes:
        """Return a new idempotency key to pass to `request`.

        Each key sorts after all earlier keys of this member, even across restarts. Save the key to disk before you
        send the request, so that you can retry the request after a crash. The retry must come from a member that
        was opened with the same storage.
        """
        return self._parts.requests.new_key()

    def events(self) -> AsyncIterator[Event]:
        """Return an async iterator over this member's events. The iterator ends after the `Stopped` event.

        Only one task may read events. That task can break out of its `async for` loop and continue reading later.
        """
        return self._reader

    def poll(self) -> list[Event]:
        """Return the events that have occurred since the last call. Never blocks."""
        return self._parts.context.events.take()

    def send_unreliable(self, body: bytes, to: MemberId | Literal["host", "all"] = "host") -> None:
        """Send a best-effort message, such as a position update, without adding it to the log. Never blocks.

        The message may be lost, duplicated or reordered. However, messages are never reordered across a host
        migration. Once a member knows of a new host, it discards any message that was sent under an earlier host.
        It also discards messages that were sent under a host that it does not know of yet.
        `Settings.unreliable_across_hosts` turns this off.

        The message is dropped if there is no host, or if there is no connection to the recipient yet. It is also
        dropped if sending it would exceed the rate limit `Settings.unreliable_peer_bytes_per_s`. Drops are counted
        in `status().dropped`, under keys that start with "lane:".

        Args:
            body: 1 to 1,024 bytes, so that the message and its headers fit in one datagram.
            to: "host" for the host's server function (even if this member is the host), "all" for all other
                members, or a member id.

        Raises:
            UsageError: `body` has an invalid size, or `to` is not a valid recipient.
            Closed: This member is closed.
        """
        self._lifecycle.check_open()
        self._parts.unreliable.send_as_member(body, to)

    def poll_unreliable(self) -> list[Unreliable]:
        """Return the unreliable messages received since the last call, oldest first. Thread-safe; never blocks.

        Only the newest 1,024 messages are kept, and messages from before the latest host migration are discarded.
        Messages addressed to "host" go to `Host.poll_unreliable` instead. Unreliable messages do not trigger the
        `wake` callback of `open_member`.
        """
        return self._parts.unreliable.for_member.take()

    def unreliable(self) -> AsyncIterator[Unreliable]:
        """Return an async iterator over received unreliable messages. It ends when the member stops.

        Unlike `poll_unreliable`, the iterator waits for messages. If several tasks read, each message goes to only
        one of them. Cancellation never loses a message, and you can leave the `async for` loop and resume it
        later.
        """
        return self._parts.unreliable.member_reader()

    def check_open(self) -> None:
        """Raise `Closed` if this member is closed or has stopped."""
        self._lifecycle.check_open()

    async def read_barrier(self) -> None:
        """Wait until `state` includes every command that was committed before this call (a linearizable read).

        If there is no host, this waits until there is one. It is safe to cancel.
        """
        self._lifecycle.check_open()
        await self._parts.reads.barrier()

    async def backup(self) -> Iterator[bytes]:
        """Capture the application's state, and return the contents of a backup file as an iterator of chunks.

        The backup includes every command that was committed before this call, and no command that is applied after
        the call returns. If there is no host, this waits until there is one. `restore_backup` creates a new
        cluster from the file.

        The iterator serializes the state as it advances. Call `await trio.sleep(0)` between chunks, so that the
        member can send its heartbeats. A chunk may be empty.
        """
        from failover.node.recovery.backups import take_backup  # noqa: PLC0415  # deferred for a faster startup

        await self.read_barrier()
        return take_backup(self._parts.replica, self._parts.engine.view.term)

    async def invite(self, *, uses: int = 1, expires_s: float = 86_400.0) -> str:
        """Open an invite and return its ticket, a string that other players use to join.

        Args:
            uses: How many members may join with the ticket, from 1 to 64.
            expires_s: How long the ticket is valid, in seconds; 0 means that it never expires.

        Raises:
            OutcomeUnknown: No host responded in time; try again.
            UsageError: `uses` or `expires_s` is out of range or has the wrong type.
        """
        return await self._parts.invites.open(uses, expires_s)

    async def short_code(self, *, uses: int = 1, valid_s: float = CODE_S, listed: str = "") -> str:
        """Return a new short code, such as K7QF-3MDA, with which players on the same LAN can join.

        If this member uses a relay, the code has a third group, as in T9XB-K7QF-3MDA, and players in other homes
        can join with it too.

        Joiners use the code instead of a ticket. A member has at most one open code, so the new code replaces the
        previous one. If this member closes or crashes, another member takes the code over, with its remaining
        uses, lifetime and listing. Every member can read the newest code from `invitation`.

        While the code is open, one member responds to unauthenticated queries on the LAN. Any computer there can
        therefore find out that a code is open. Such computers can also try to guess the code, but after 64
        wrong guesses only once every five seconds. Through a relay, each member checks one every five seconds.

        Args:
            uses: How many members may join with the code, from 1 to 64.
            valid_s: How long the code is valid, in seconds; at most one day.
            listed: A title under which the game appears in `failover.listed_games`. **The listing includes the
                code, so anyone on the LAN can join.** Control characters and invisible characters are removed, and
                the rest must fit in 96 bytes of UTF-8. By default, the game is not listed.

        Raises:
            OutcomeUnknown: No host responded in time; try again.
            PortInUse, Unreachable: The socket for short codes could not be opened; use a ticket instead.
            UsageError: `uses`, `valid_s` or `listed` is invalid.
        """
        return await self._parts.invitations.open_code(uses, valid_s, listed)

    def keep_invitation(self, is_open: bool = True, *, listed: str = "", is_hidden: bool = False) -> None:
        """Keep a short code and a ticket available in `invitation`, or close them. Never blocks.

        Call this on every member, and again whenever an argument changes. Calling it in every frame is harmless.
        The member that is the host then opens a code whenever the cluster has none: at first, and after a code has
        expired, been used up, or been revoked by a removal. Each code admits 64 members and lasts a day. Until
        then, it stays the same through crashes and host migrations, and even if every member closes and reopens.

        If the host cannot open a code, its own `invitation` has only a ticket, and states the `problem`.

        Args:
            is_open: Pass False, for example when the match starts, to close the codes that were open until now,
                together with their tickets. Tickets from `invite`, and codes that you open later, keep working.
            listed: The title under which the game appears in `failover.listed_games`, as for `short_code`.
                **Anyone on the LAN can join a listed game.** A code that was opened without a title stays secret.
                After a restart, a listed code is kept only with a title, and a secret code only without one.
            is_hidden: Hide the listing, for example while the game is full. The code stays valid.

        Raises:
            UsageError: `listed` is invalid.
            Closed: This member is closed.
        """
        self._lifecycle.check_open()
        self._parts.invitations.keep(is_open, listed, is_hidden)

    @property
    def invitation(self) -> Invitation | None:
        """The cluster's newest open short code with a matching ticket, or None if no code is open.

        Every member has this, whichever member opened the code. A member learns of a change within about half a
        second, also after it has just joined. Reading the property is cheap, and safe from any thread.
        """
        return self._parts.invitations.invitation

    def relist(self, title: str | None) -> None:
        """Change the title under which the game is listed on the LAN, for example to "Ada · 2 of 4 seats".

        Pass None to hide the listing. The code stays valid, and a later call with a title lists it again.

        This method acts on the code that this member opened. If this member is the host and has no open code of
        its own, the method acts on the code in `invitation`. To list the game in the first place, call
        `short_code(listed=...)`. The listing disappears when the short code expires or is used up. After that,
        this method does nothing.

        Raises:
            UsageError: The title is empty or invalid, or there is no code to list. Also raised if this member has
                closed the code, or if the code was opened without the `listed` argument and is therefore a secret.
                Passing None never raises this error.
            Closed: This member is closed.
        """
        self._lifecycle.check_open()
        self._parts.short_codes.relist(title)

    def close_short_code(self) -> None:
        """Close the short code that this member opened, if there is one.

        If this member is the host and has no open code of its own, this method closes the code in `invitation`.

        A joiner first exchanges the code for a ticket. Joiners that already have their ticket can still join,
        unless the code came from `keep_invitation`, whose codes and tickets end together.
        """
        self._parts.short_codes.close()

    def invites(self) -> tuple[Invite, ...]:
        """Return the open invites, oldest first, according to this member's copy of the state."""
        return open_invites(self._parts.replica.cluster_info, self._parts.context.surroundings.unix_time())

    async def close_invite(self, invite_id: bytes) -> None:
        """Permanently close the invite with this `Invite.id`. Joiners that use its ticket then get no response.

        Raises:
            OutcomeUnknown: No host responded in time; try again.
            UsageError: `invite_id` is not an `Invite.id`.
        """
        self._lifecycle.check_open()
        given.check_invite_id(invite_id)
        await self._parts.requests.act(CloseInvite(invite_id))

    @property
    def fingerprint(self) -> str:
        """A 16-character hash of this member's public key, which players can read aloud to verify its identity."""
        return fingerprint(self.id)

    @property
    def joiners(self) -> tuple[JoinRequested, ...]:
        """The joiners that are waiting for you to call `admit` or `refuse`, oldest first.

        The tuple is empty unless this member is the host.
        """
        return self._parts.approval.waiting

    def admit(self, member: MemberId) -> None:
        """Approve a joiner that was reported by a `JoinRequested` event. A `MemberJoined` event follows.

        This does nothing if the joiner is no longer waiting.

        Raises:
            NotHost: This member is no longer the host. The new host gets its own `JoinRequested` event.
        """
        self._decide(member, is_yes=True)

    def refuse(self, member: MemberId, reason: str = "") -> None:
        """Reject a joiner that was reported by a `JoinRequested` event.

        The joiner gets a `NotAdmitted` error that contains `reason`, truncated to 160 characters. It may try again
        after 30 seconds.

        Raises:
            NotHost: This member is no longer the host. The new host gets its own `JoinRequested` event.
        """
        self._decide(member, is_yes=False, reason=reason)

    def _decide(self, member: MemberId, *, is_yes: bool, reason: str = "") -> None:
        if not self.is_host:
            raise NotHost("this member is not the host; only the current host can admit or refuse a joiner")
        self._parts.approval.answer(member, is_yes=is_yes, reason=reason)

    async def hand_over(self, to: MemberId | None = None) -> None:
        """Ask the host to hand over its role (leadership transfer). A `HostChanged` event reports success.

        The host waits up to a second for the target member to catch up and for any membership change to finish. If
        that takes longer, the host abandons the leadership transfer.

        Args:
            to: The member that should become the host. Defaults to the fittest voter whose log is nearly up to
                date.

        Raises:
            NotHost: There is no host, or no other member can take over. The call had no effect.
        """
        self._lifecycle.check_open()
        loop, leader = self._parts.loop, self._parts.engine.view.leader
        if leader is None:
            raise NotHost("cannot hand over: there is currently no host")
        if leader != self.id:
            loop.send(leader, AskHandOver(to))
        elif not loop.command(lambda core, now: core.hand_over(to, now)):
            raise NotHost(
                "cannot hand over: no suitable new host; it must be a reachable voter that is able to host"
            )

    def loss(self) -> Loss:
        """Report which commands `continue_alone` would lose if you called it now.

        The report is based only on what this member knows, so it can be incomplete. This call has no side effects.
        """
        return self._parts.generations.loss()

    async def continue_alone(self, *, accept_loss: bool = False, give_up: Sequence[LogEnd] = ()) -> Loss:
        """Recover from quorum loss by making this member the cluster's only member and its host.

        Use this after a `QuorumLost` event, if the players agree that the missing members will not return. A
        typical case is a two-player game in which the other player's computer has failed.

        This member keeps its whole log and starts a new branch of the cluster's history, called a generation. If
        the other members committed commands that this member never received, the new branch lacks them. This
        member cannot always detect that. Members that hold such commands keep them until they call `rejoin`, so
        there are two separate games, which are never merged (see `GenerationMet`).

        Canceling the call does not undo the recovery.

        A member that lost its host while rejoining has no state. With `accept_loss`, it stops with `Superseded`
        instead, and continues the game that it had before once it is reopened.

        Args:
            accept_loss: Continue even if this member knows that committed commands will be lost. Show the players
                the result of `loss()` first.
            give_up: Items of `Loss.logs_ahead`. These members of a `Group` then rejoin by themselves, unless they
                have received further commands since.

        Returns:
            A report of what was lost. The call returns once this member is the host, or after
            `Settings.request_timeout_s` at the latest.

        Raises:
            Refused: There is a host, or a quorum might still be reachable. The call had no effect.
            LossNotAccepted: Committed commands would be lost, and `accept_loss` is false. The call had no effect.
        """
        self._lifecycle.check_open()
        if accept_loss and self._parts.generations.fall_back():
            return self.loss()
        loss = self._parts.generations.begin(accept_loss=accept_loss, give_up=give_up)
        with trio.move_on_after(self._settings.request_timeout_s):
            while not self.is_host:
                await self._lifecycle.changed.wait()
                self._lifecycle.check_open()
        return loss

    def watch_outages(self, *, continue_after_s: float | None = None) -> OutageWatch:
        """Start watching this computer's own connection, so that a game can explain a pause, or end it.

        Call this right after opening the member, and again after each rejoin. A repeated call changes the delay.

        Args:
            continue_after_s: If only one other member was connected, and it has been unresponsive for this many
                seconds, continue alone, unless this computer may be the cause. **This can fork the game.** It
                must be at least 3. See `failover.rooms.Game.continue_after_s` for the conditions.

        Raises:
            UsageError: The delay is out of range, or was given for a member of a `Group`.
            Closed: This member is closed.
        """
        self._lifecycle.check_open()
        self._parts.outages._start(continue_after_s)
        return self._parts.outages

    def rejoin(self, generation: Generation) -> None:
        """Abandon this member's branch of the cluster's history, and join another branch instead.

        A branch is called a generation, and is created by `continue_alone`. The argument `generation` is the id of
        the branch to join. Take the id from a `GenerationMet` event whose `has_host` is true. This member needs no
        quorum. The call gives up only this member's copy, as it is now.

        The member stops with the error `Superseded`. When it is reopened, as `run_member` does, the member joins
        the other branch and keeps its member id. The abandoned game is saved next to the storage file, and the
        `Rejoined` event gives the path. If the other branch has no host by then, the member keeps its own. If
        both sides call this method at once, only one of them moves.

        Raises:
            UsageError: This member has not seen any member of the requested branch.
            Closed: This member is closed.
        """
        self._lifecycle.check_open()
        if not self._search.answers.rejoin(generation):
            self._parts.meetings.rejoin(generation)

    async def remove(self, member: MemberId) -> None:
        """Permanently remove another member. The cluster ignores all further messages from that member.

        The removed member knows the cluster's open invites and shared secrets. The cluster therefore closes all
        invites and rotates the secrets. A member that is unreachable when it is removed is notified only if it
        reconnects within ten minutes.

        Every other member in `members` can be removed, including one that `continue_alone` left behind. Such a
        member is not notified. It stays in its own generation, and can no longer rejoin this one.

        Raises:
            Refused: `member` is not in the cluster, or is the only voter.
            OutcomeUnknown: No host responded in time. The removal may still take effect.
            UsageError: `member` is not a member id.
        """
        self._lifecycle.check_open()
        given.check_member_id(member)
        await self._parts.requests.act(RemoveMember(member))

    async def leave(self) -> None:
        """Permanently leave the cluster. If this member is the host, it first hands over the host role.

        The call waits until the remaining members no longer need this member's vote, even to recover from a crash.
        If they stop responding, the call returns after `Settings.request_timeout_s`. You can delete the storage
        file once the call has returned.

        Raises:
            Refused: This member is the only voter; close it instead.
            OutcomeUnknown: No host responded in time. The departure may still take effect.
        """
        self._lifecycle.check_open()
        await self._node.leave()


@ki_protected
@asynccontextmanager
async def open_member[View = object](
    machine: StateMachine[View],
    *,
    storage: Storage | str | os.PathLike[str] | None = None,
    ticket: str | None = None,
    create: bool = False,
    serve: Callable[[Host[View]], Awaitable[None]] | None = None,
    name: str = "member",
    bind: str = "::",
    port: int = 0,
    addresses: Sequence[str] = (),
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    settings: Settings | None = None,
    transport: Transport | None = None,
    group: Group | None = None,
    wake: Callable[[], None] | None = None,
    fitness: Fitness | None = None,
    surroundings: Surroundings | None = None,
) -> AsyncIterator[Member[View]]:
    """Open a member, as an async context manager.

    If the storage already belongs to a cluster, the member resumes from the stored state. Otherwise, the member
    joins a cluster with `ticket`, or creates a new cluster if `create` is true.

    Args:
        machine: The application's state machine, in its initial state.
        storage: The path of the storage file, or a `Storage`. None keeps everything in memory, so the member
            cannot be resumed.
        ticket: A ticket from `invite()` or a code from `short_code()`, for joining. A member that has already
            joined normally ignores this argument. The exception is a member that was offline while four or more
            other members left, or while their addresses changed. It needs a new ticket (not a short code) to
            reconnect, and keeps its id.
        create: Create a new cluster if the storage is empty and there is no ticket.
        serve: The server function, which runs only on the host. By default, the host proposes every request as a
            command, in order of arrival.
        name: This member's display name; at most 64 bytes of UTF-8.
        bind: The local address to listen on. "::" means all IPv6 and IPv4 interfaces, and "0.0.0.0" all IPv4
            interfaces.
        port: The UDP port. If this is 0, the member reuses the port of its previous run, or picks a free port.
        addresses: Additional addresses at which this member is reachable, such as "203.0.113.5:7777",
            "[2001:db8::1]:7777" or "game.example.org:7777". They are put in tickets and sent to the other members.
            You can pass up to 4 addresses, of which up to 2 can be DNS names. If a name resolves to several IP
            addresses, all are used. Names are resolved repeatedly, so later changes to their DNS records take
            effect.
        relay: A relay server (`failover relay`) that connects players in different homes, as "HOST", "HOST:PORT"
            or "KEY@HOST:PORT", or a list of them. Short codes and tickets then work over the internet. A joiner
            needs this argument only to look up a code; after that, it uses the relay of its cluster. None reads
            the FAILOVER_RELAY environment variable, and "" forbids any relay, even one that a ticket names.
        port_mapping: Pass True to ask the router to forward this member's port, so that tickets work from other
            homes without a relay. None leaves that to `Settings.port_mapping`, which is off by default.
        settings: Timeouts and limits. All members should use the same settings.
        transport: A custom transport to use instead of UDP. The traffic is still encrypted.
        group: A fixed list of the computers that form the cluster, to use instead of `ticket` and `create`. The
            computers can start in any order. The call waits until a majority of them is running, and that majority
            creates the cluster. The remaining computers join when they start.
        wake: Called from the member's thread whenever an event has been queued.
        fitness: A function that returns how suitable this computer is as host, from 1 (worst) to 255 (best), or 0
            if unknown. It is called every few seconds and must not block. Without this function, or whenever it
            returns None, the library measures fitness itself. Use the whole scale, because a change of less than
            16 points is ignored.
        surroundings: Replacements for the clock, the random number generator and other parts of the environment,
            mainly for tests.

    Raises:
        BadTicket, Unreachable, NotAdmitted: Joining failed. The storage keeps only the member's key.
        WrongVersion: This program does not support the cluster's version of the game rules. The storage is
            unchanged.
        UsageError: An argument is invalid, or the storage was written under another `application_id`. The storage
            is unchanged.
        StorageInUse, StorageCorrupt, StorageFailed: The storage could not be opened. It is unchanged.
        StorageMissing: There is nothing to resume, and neither `ticket` nor `create` was given. An empty storage
            file is left behind.
        StorageCopied: The storage file is a copy or an old backup. If this is detected only after the member has
            opened, the error is reported in the `Stopped` event instead.
        PortInUse, BadAddress: The socket could not be opened, or `addresses` or `relay` is invalid.
        MachineFailed: The state machine could not be restored from the storage.
        BadSettings: A file named in `settings.net` cannot be created.

    Restoring the stored state blocks the calling thread. A state of 64 MiB takes about one second, depending on
    the state machine. Use `start_member` if your program cannot pause for that long.

    Opening a member affects the whole process:

    - The library lowers `sys.setswitchinterval` to 0.1 ms (1 ms on Windows), so that its threads run promptly.
    - The library applies `gc.freeze` while the member is open. This keeps garbage collections short, so that they
      do not delay heartbeats. To opt out, pass `Surroundings(freeze_gc=False)` or call `gc.freeze` yourself.
    - While the member is open, Windows uses 1 ms timers and macOS disables App Nap for this process.

    When the `async with` block exits, even by cancellation, a member that is the host hands over that role. The
    member stays in the cluster unless you call `leave()`.

    Ctrl+C also exits the block cleanly, and `trio.run` then raises `KeyboardInterrupt`. If your program has a
    nursery, that exception is wrapped in an exception group. Use `except* KeyboardInterrupt` around `trio.run` to
    catch the exception whether or not it is wrapped.

    If Ctrl+C arrives while the library, the state machine or the server function is running, the interrupt is
    deferred until the program next waits. Ctrl+C therefore cannot break an infinite loop in your state machine or
    server function.
    """
    own_addresses, can_snapshot = given.check(machine, serve, name, port, addresses)
    settings, surroundings = settings or Settings(), surroundings or Surroundings()
    if port_mapping is not None:
        settings = replace(settings, port_mapping=port_mapping)
    if not can_snapshot:
        settings = replace(settings, timing=replace(settings.timing, snapshot_replay_s=math.inf))
    # The computers of a group have fixed addresses, so a relay that is set for games must not affect them.
    relays = RelayOptions.parse(relay, transport, surroundings.environ if group is None else {})
    store = open_storage(storage, machine)
    try:
        versions = versions_of(machine, surroundings.level)
        is_witness = isinstance(machine, WitnessMachine)
        if not is_witness:
            check_application(store, application_id_of(machine))
        check_stored(store, versions)
        socket = transport or await open_transport(bind, port, store, group)
        with wrap_transport(socket, settings.net, surroundings) as opened_transport:
            start = StartOptions(
                ticket=await read_ticket(ticket, store, bind, relays, opened_transport.transport, surroundings),
                create=create,
                name=name,
                addresses=own_addresses,
                versions=versions,
                promise_ceiling_s=settings.timing.promise_ceiling_first_s,
                is_witness=is_witness,
                application=Application.of(machine),
                machine=machine,
                relay=relays,
                is_group=group is not None,
            )
            line = None
            if group is not None:
                from failover.node.bootstrap.group_contact import BootstrapChannel  # noqa: PLC0415

                line = BootstrapChannel(group, socket, surroundings)
                start = await bootstrap_group(line, store, opened_transport, start)
            with line.join_errors() if line is not None else nullcontext():
                opened = await open_identity(store, opened_transport, surroundings, start)
            async with open_unwrapping_nursery() as nursery:
                parts = Components(
                    startup=opened,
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
