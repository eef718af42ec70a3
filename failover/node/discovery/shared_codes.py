"""Keeps a cluster's short codes open while members come and go.

A short code is derived from the secret of an invite. The invite is in the replicated log, which therefore decides
how many members can join and whether a removal has revoked the code. The rest of a code's state is kept in memory
and spread with `ShortCodeState` messages. It is not in the log, because members with an older library stop at a
log record that they do not know, whereas they only drop an unknown message.

One member *serves* each code: it answers queries on the LAN, and announces the code's state to the other members
twice a second. At first, this is the member that opened the code. The other members stand by, as in VRRP (RFC
5798). When the announcements stop, they take over in order of rank, and the first new announcement stops the rest.
If two members serve the same code after a partition, one of them yields.

Copies of the state can be merged in any order: the fewest remaining uses, the earliest expiry and the newest title
win, and a closed code stays closed. A member that receives an outdated announcement replies with its own copy.

Each member also stores which codes were closed. Their invites may outlive a restart, and a code can be restored
from its invite.
"""

import logging
import math
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, NoReturn

import trio

from failover.encoding.bounds import INT_MAX
from failover.encoding.displayed_text import displayed_title
from failover.errors import PortInUse, Unreachable, UsageError
from failover.ids import MEMBER_ID_SIZE, MemberId, mutable
from failover.logs import remembering
from failover.messages import CodeRole, ShortCodeState
from failover.net.addresses import Address, kind_of
from failover.net.crypto.handshake import INVITE_ID_SIZE
from failover.net.lan import short_code_text
from failover.net.lan.lan_sockets import LanSockets
from failover.net.lan.short_code_exchange import TICKET_TEXT_MAX, TITLE_SIZE_MAX
from failover.net.tickets import Ticket
from failover.node.discovery.code_queries import QueryFilter
from failover.node.discovery.short_codes import CLOCK_SLACK_S, check_lan_permission, preload, sanitize_title
from failover.node.runtime.context import NodeContext
from failover.state.cluster_info import INVITES_MAX
from failover.state.log_records import OpenInvite
from failover.util.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.net.lan.short_code_server import CodeServer

log = remembering(logging.getLogger("failover"))

TICK_S = 0.25
ANNOUNCE_INTERVAL_S = 0.5
SILENCE_S = 1.5
"""The best-ranked member takes over a code after this many seconds without an announcement.

The takeover must happen well within a joiner's search (`short_code_client.SEARCH_S`).
"""
STAGGER_S = 0.5
"""How much longer each member waits before a takeover than the member ranked before it, in seconds."""
REPEAT_S = 2.0
"""A member that changes a code announces the change for this many seconds, because datagrams can be lost."""
RETRY_S = 5.0
"""How long a member that could not open its sockets leaves a code to the other members, in seconds."""
CODES_MAX = 2 * INVITES_MAX
NOTE_CLOSED = "closed codes"
"""The key of the metadata record that lists the invite ids of the last `CODES_MAX` closed codes."""
UNKNOWN_OPENER = MemberId(bytes(MEMBER_ID_SIZE))
"""The opener of a restored code, until a member that remembers the real one sends its copy."""
UNKNOWN_TITLE = "?"
"""The hidden title of a restored code that may be listed. An empty title would mark the code as secret."""


@dataclass(frozen=True, slots=True)
class Invitation:
    """An open short code and a ticket for the same invite, as returned by `Member.invitation`.

    The code and the ticket are secrets, so `repr()` omits them.
    """

    code: str = field(repr=False)
    """The short code, such as K7QF-3MDA, for players on the LAN.

    If this member uses a relay, the code has a third group, as in T9XB-K7QF-3MDA, and works in any network.
    """
    ticket: str = field(repr=False)
    """A ticket for players anywhere. Its text changes as members connect, disconnect and change addresses.

    Earlier versions of the ticket stay valid, but they may name members that have left since.
    """
    title: str
    """The title under which the game appears in `listed_games`, or "" if the game is not listed."""
    problem: str = ""
    """The reason why `Member.keep_invitation` could not open a short code. If this is set, `code` is ""."""


def code_of(ticket: Ticket) -> str:
    """Return the short code for a ticket's invite."""
    derive = short_code_text.from_secret if ticket.relay is None else short_code_text.internet_code
    return derive(ticket.invite_secret)


@mutable
class _Service:
    """The protocol server and the task with which this member serves a code."""

    server: CodeServer
    scope: trio.CancelScope
    addresses: tuple[Address, ...]
    """This computer's addresses at the time when the sockets were opened."""
    waiting: trio.CancelScope = field(default_factory=trio.CancelScope)
    """Cancel this to make the task review the code without a datagram."""


@mutable
class _Code:
    """This member's copy of one short code's state. `ShortCodeState` documents the shared fields."""

    invite: bytes
    opener: MemberId
    uses: int
    valid_until: float
    title: str
    revision: int = 0
    is_hidden: bool = False
    is_closed: bool = False
    service: _Service | None = None
    served_by: MemberId | None = None
    """The other member that most recently announced that it serves the code."""
    is_near: bool = False
    """Whether this member is on the same LAN as `served_by`."""
    vacant_at: float = 0.0
    """When the code counts as unserved, unless another announcement arrives first."""
    announced_at: float = -math.inf
    changed_at: float = -math.inf
    """When this member last changed the code."""
    verify_at: float = -math.inf
    """`CodeServer.verify_at` from when this member last stopped serving the code."""

    @property
    def listed_title(self) -> str:
        return "" if self.is_hidden else self.title

    @property
    def listing(self) -> tuple[int, str, bool]:
        """The fields that `relist` changes. Of two copies, the greater one wins."""
        return self.revision, self.title, self.is_hidden


@ki_protected
class SharedCodes:
    """Opens, serves and takes over short codes. See the module docstring for the rules.

    Args:
        context: the objects that this member's components share.
        bind: the local IPv4 address for the sockets.
        application_id: the application under which codes are listed, or "".
        ticket: a callback that builds a ticket for an invite from the current members and addresses.
        addresses: a callback that returns this computer's current addresses.
        is_present: a callback that returns whether another member is running and reachable.
    """

    def __init__(
        self,
        context: NodeContext,
        *,
        bind: str,
        application_id: str,
        ticket: Callable[[OpenInvite], Ticket],
        addresses: Callable[[], tuple[Address, ...]],
        is_present: Callable[[MemberId], bool],
    ) -> None:
        self._context = context
        self._me, self._engine, self._clock = context.me, context.loop.engine, context.surroundings.clock
        self._bind, self._application_id = bind, application_id
        self._ticket, self._addresses, self._is_present = ticket, addresses, is_present
        self._codes: dict[bytes, _Code] = {}
        """The codes that have not expired, by invite id. Closed codes stay, so that they cannot be revived."""
        note = context.storage.get_note(NOTE_CLOSED) or b""
        self._closed = [note[at : at + INVITE_ID_SIZE] for at in range(0, len(note), INVITE_ID_SIZE)]
        """The contents of `NOTE_CLOSED`, oldest first."""
        self._own: _Code | None = None
        """The code that this member opened last, even if it has expired. None after `close`."""
        self._newest: tuple[_Code, Invitation] | None = None
        self._queries = QueryFilter(context)
        self._is_stopped = False
        self.dropped: Counter[str] = Counter()
        """The counts of dropped datagrams, by reason."""

    # --- calls from the application ---

    @property
    def invitation(self) -> Invitation | None:
        """The cluster's newest open code, or None. Any thread may read this property."""
        newest = self._newest
        return newest[1] if newest is not None and self._is_open(newest[0]) else None

    @property
    def remote_server(self) -> MemberId | None:
        """The member that serves the code of `invitation`, unless it is known to be on this member's LAN."""
        code = self._newest and self._newest[0]
        return code.served_by if code and code.service is None and not code.is_near else None

    @property
    def is_listable(self) -> bool:
        """Whether the code that `relist` acts on was opened with a title."""
        code = self._controlled()
        return code is not None and bool(code.title)

    def open(self, ticket: Ticket, uses: int, valid_s: float, title: str) -> str:
        """Open, serve and return a code for the invite in `ticket`.

        This member's previous code is closed, even if this method fails. Raises PortInUse or Unreachable if the
        sockets cannot be opened and there is no relay.
        """
        for previous in self._codes.values():
            if previous.opener == self._me and not previous.is_closed:
                self._close(previous)
        self._own = None
        code = _Code(ticket.invite_id, self._me, uses, self._clock() + valid_s, title)
        self._activate(code, ticket)
        self._own = code
        return code_of(ticket)

    def restore(self, invite: OpenInvite, valid_s: float, *, is_listed: bool) -> None:
        """Open and serve the code of an existing invite, unless it is closed or this member has a copy of it.

        If other members remember the code, their copies are merged with this one as usual. A listed code stays
        hidden until the next `relist`. Raises the same errors as `open`.
        """
        if invite.invite not in self._codes and not self.is_closed(invite.invite):
            title, valid_until = UNKNOWN_TITLE if is_listed else "", self._clock() + valid_s
            code = _Code(invite.invite, UNKNOWN_OPENER, invite.uses, valid_until, title, is_hidden=is_listed)
            self._activate(code, self._ticket(invite))

    def _activate(self, code: _Code, ticket: Ticket) -> None:
        try:
            self._start_serving(code, ticket)
        except (PortInUse, Unreachable) as error:
            if ticket.relay is None:
                raise
            log.info("the short code works only through the relay, not on the LAN: %s", error)
            code.vacant_at = self._clock() + RETRY_S
        self._add(code)
        self._announce(code)
        self.refresh_invitation()

    def is_closed(self, invite: bytes) -> bool:
        """Return whether this member knows that an invite's code was closed, possibly before a restart."""
        return invite in self._closed or (invite in self._codes and self._codes[invite].is_closed)

    def relist(self, title: str | None) -> None:
        """Change a listed code's title, or hide its listing if `title` is None. See `Member.relist`."""
        shown = None if title is None else sanitize_title(title)
        code = self._controlled()
        if code is None or not code.title:
            if shown is None:
                return
            raise UsageError(
                "cannot change the title, because no short code is listed on the LAN; call "
                "short_code(listed=...) first"
            )
        if (shown or "") != code.listed_title:
            code.title, code.is_hidden = shown or code.title, shown is None
            code.revision = min(code.revision + 1, INT_MAX)
            self._publish_change(code)

    def close(self) -> None:
        """Close a code on all members. See `Member.close_short_code`."""
        if (code := self._controlled()) is not None:
            self._close(code)
        self._own = None

    def close_code_of(self, invite: bytes) -> None:
        """Close an invite's code on all members, if it has one, and never restore it."""
        self._store_closed(invite)
        if (code := self._codes.get(invite)) is not None and not code.is_closed:
            self._close(code)

    def stop(self) -> None:
        """Stop serving for good, and let the other members take over without waiting for a timeout."""
        self._is_stopped, self._newest = True, None
        for code in self._codes.values():
            if code.service is not None or self._clock() - code.changed_at < REPEAT_S:
                role = CodeRole.RESIGNED if code.service is not None else CodeRole.STANDBY
                self._stop_serving(code)
                self._broadcast(self._state_of(code, role))
        self._codes.clear()

    def _controlled(self) -> _Code | None:
        """Return the code that `relist` and `close` act on: this member's own, or on the host, the newest."""
        if self._engine.view.host != self._me or (self._own is not None and self._is_open(self._own)):
            return self._own
        return self._newest_open() or self._own

    def _close(self, code: _Code) -> None:
        code.is_closed = True
        self._store_closed(code.invite)
        self._stop_serving(code)
        self._publish_change(code)

    def _store_closed(self, invite: bytes) -> None:
        """Queue the write without waiting for it. A member finishes its queued writes before it closes."""
        if invite not in self._closed and not self._is_stopped:
            self._closed = [*self._closed, invite][-CODES_MAX:]
            write = partial(self._context.storage.set_note, NOTE_CLOSED, b"".join(self._closed))
            self._engine.writer.run(write, lambda _: None)
            self._context.lifecycle.notify_status()

    def _publish_change(self, code: _Code) -> None:
        code.changed_at = self._clock()
        self._announce(code)
        self.refresh_invitation()
        self._context.lifecycle.notify_status()

    # --- the state of the codes ---

    def _invite_of(self, code: _Code) -> OpenInvite | None:
        cluster_info = self._context.replica.cluster_info
        return cluster_info.invites.get(code.invite) if cluster_info is not None else None

    def _is_open(self, code: _Code) -> bool:
        invite = self._invite_of(code)
        has_uses = invite is not None and min(invite.uses, code.uses) > 0
        return has_uses and not code.is_closed and self._clock() < code.valid_until

    def _newest_open(self) -> _Code | None:
        """Return the open code whose invite is the latest in the log. All members therefore choose the same."""
        cluster_info = self._context.replica.cluster_info
        codes = map(self._codes.get, reversed(cluster_info.invites) if cluster_info is not None else ())
        return next((code for code in codes if code is not None and self._is_open(code)), None)

    def open_invites(self) -> list[OpenInvite]:
        """Return the invites that have an open code, newest first."""
        cluster_info = self._context.replica.cluster_info
        invites = reversed(cluster_info.invites.values()) if cluster_info is not None else ()
        return [each for each in invites if each.invite in self._codes and self._is_open(self._codes[each.invite])]

    def has_open_code(self, invite_id: bytes) -> bool:
        return any(each.invite == invite_id for each in self.open_invites())

    def _ticket_for(self, code: _Code) -> Ticket | None:
        invite = self._invite_of(code)
        try:
            return self._ticket(invite) if invite is not None else None
        except Unreachable:  # no member has an address
            return None

    def refresh_invitation(self) -> None:
        """Rebuild `invitation`. Call this after the replicated invites or members have changed."""
        before = self._newest and self._newest[1]
        code = self._newest_open()
        ticket = self._ticket_for(code) if code is not None else None
        if code is None or ticket is None:
            self._newest = None
        else:
            self._newest = code, Invitation(code_of(ticket), ticket.text(), code.listed_title)
        if before != (self._newest and self._newest[1]):
            self._context.lifecycle.notify_status()

    def _add(self, code: _Code) -> None:
        if len(self._codes) >= CODES_MAX:
            # At most `INVITES_MAX` codes can still have an invite.
            oldest = next(each for each in self._codes.values() if self._invite_of(each) is None)
            self._stop_serving(oldest)
            del self._codes[oldest.invite]
        self._codes[code.invite] = code
        self._context.lifecycle.notify_status()

    # --- messages ---

    def _state_of(self, code: _Code, role: CodeRole) -> ShortCodeState:
        remaining_ms = max(0, math.floor((code.valid_until - self._clock()) * 1_000))
        return ShortCodeState(
            code.invite, code.opener, role, code.uses, remaining_ms, *code.listing, code.is_closed
        )

    def _announce(self, code: _Code) -> None:
        code.announced_at = self._clock()
        self._broadcast(self._state_of(code, CodeRole.STANDBY if code.service is None else CodeRole.SERVING))

    def _broadcast(self, state: ShortCodeState) -> None:
        for member in self._players():
            if member != self._me and self._engine.is_connected(member):
                self._context.loop.send(member, state)

    def _players(self) -> list[MemberId]:
        """Return the members that are not witnesses, in the order in which they joined."""
        membership = self._engine.view.membership
        witnesses = membership.witnesses if membership is not None else frozenset()
        return [member for member in self._context.active_members() if member not in witnesses]

    def on_state(self, sender: MemberId, state: ShortCodeState) -> None:
        """Merge another member's copy of a code. The code's invite may not have reached this member's log yet."""
        title, now = displayed_title(state.title), self._clock()
        if self._is_stopped or self._context.replica.is_witness or len(title.encode()) > TITLE_SIZE_MAX:
            return
        valid_until = now + state.remaining_ms / 1_000
        code = self._codes.get(state.invite)
        if code is None:
            code = _Code(state.invite, state.opener, state.uses, valid_until, title, vacant_at=now + SILENCE_S)
            self._add(code)
            if code.opener == self._me and not state.is_closed:
                # This member opened the code before it restarted. A code that it has opened since replaces it.
                code.is_closed = self._own is not None
                self._own = self._own or code
        if code.opener == UNKNOWN_OPENER:
            code.opener = state.opener  # all members must agree on the opener, which decides which server yields
        before = code.listing, code.uses, code.is_closed
        theirs = (state.revision, title, state.is_hidden), state.uses, state.is_closed
        code.revision, code.title, code.is_hidden = max(code.listing, theirs[0])
        code.uses, code.valid_until = min(code.uses, state.uses), min(code.valid_until, valid_until)
        code.is_closed |= state.is_closed or code.invite in self._closed
        merged = code.listing, code.uses, code.is_closed
        if code.is_closed:
            self._stop_serving(code)
            if self._invite_of(code) is not None:
                self._store_closed(code.invite)
        if state.role == CodeRole.SERVING:
            self._on_served_by(sender, code)
            if merged != theirs:
                self._context.loop.send(sender, self._state_of(code, CodeRole.STANDBY))
        elif state.role == CodeRole.RESIGNED and code.served_by in (sender, None):
            code.served_by, code.vacant_at = sender, now
        if merged != before or state.role == CodeRole.RESIGNED:
            self._context.lifecycle.notify_status()
        if merged != before or self._newest is None:
            self.refresh_invitation()

    def _on_served_by(self, sender: MemberId, code: _Code) -> None:
        address = self._engine.with_peers(lambda peers, _: peers.address_of(sender))
        code.served_by, code.is_near = sender, kind_of(address) == "lan"
        code.vacant_at = max(code.vacant_at, self._clock() + SILENCE_S)
        if min(sender, self._me, key=lambda member: (member != code.opener, member)) == sender:
            self._stop_serving(code)

    # --- serving ---

    async def run(self) -> NoReturn:
        """Announce and take over codes until cancelled. This task sleeps while the cluster has no code."""
        changed = self._context.lifecycle.status_changed
        seen = None
        try:
            while not self._codes:
                await changed.wait()
            await preload(self._context.surroundings)
            while True:
                has_changed = seen != changed.count
                seen = changed.count
                self._review(has_changed=has_changed)
                if has_changed or seen != changed.count:
                    await trio.sleep(TICK_S)
                else:
                    due_at = min(map(self._due_at, self._codes.values()), default=math.inf)
                    with trio.move_on_after(max(TICK_S, due_at - self._clock())):
                        await changed.wait()
        finally:
            self._is_stopped, self._newest = True, None
            for code in self._codes.values():
                self._stop_serving(code)

    def _review(self, *, has_changed: bool) -> None:
        now = self._clock()
        for code in list(self._codes.values()):
            self._tick(code, now)
            # The serving task's own timer does not advance while the computer is asleep.
            if code.service is not None and (has_changed or code.service.server.is_over(now)):
                code.service.waiting.cancel()
        if has_changed or self.invitation is None:  # the newest code may have expired
            self.refresh_invitation()

    def _due_at(self, code: _Code) -> float:
        """Return when `_tick` may next have work, if the member's status stays the same."""
        if self._is_announcing(code, self._clock()):
            return code.announced_at + ANNOUNCE_INTERVAL_S
        if self._is_open(code):
            return min(code.vacant_at, code.valid_until)
        return code.valid_until

    def _is_announcing(self, code: _Code, now: float) -> bool:
        return code.service is not None or now - code.changed_at < REPEAT_S

    def _tick(self, code: _Code, now: float) -> None:
        if code.service is None and now >= code.valid_until:
            del self._codes[code.invite]
            return
        if self._is_open(code):
            # Sockets join the multicast group on the interfaces that exist when they are opened.
            has_moved = code.service is not None and code.service.addresses != self._addresses()
            if has_moved or (code.service is None and self._is_takeover_due(code, now)):
                self._restart_serving(code)
        if self._is_announcing(code, now) and now - code.announced_at >= ANNOUNCE_INTERVAL_S - CLOCK_SLACK_S:
            self._announce(code)

    def _is_takeover_due(self, code: _Code, now: float) -> bool:
        # A member without a leader may be the one that is cut off, and could not admit a joiner anyway.
        if now < code.vacant_at or self._engine.view.leader is None:
            return False
        others = (each for each in self._players() if each != code.served_by)
        ranking = [each for each in others if each == self._me or self._is_present(each)]
        if self._me not in ranking:
            return False
        # A code works only on one LAN, so the members on the previous server's LAN go first.
        rank = ranking.index(self._me) + (0 if code.is_near else len(ranking))
        return now >= code.vacant_at + rank * STAGGER_S

    def _restart_serving(self, code: _Code) -> None:
        self._stop_serving(code)
        if (ticket := self._ticket_for(code)) is None:
            return
        try:
            self._start_serving(code, ticket)
        except (PortInUse, Unreachable) as error:
            log.info("cannot serve the short code on this computer: %s", error)
            code.vacant_at = self._clock() + RETRY_S
        else:
            self._announce(code)

    def _start_serving(self, code: _Code, ticket: Ticket) -> None:
        from failover.net.lan.short_code_server import CodeServer  # noqa: PLC0415

        world = self._context.surroundings
        sockets = world.open_lan_sockets(self._bind, hears_calls=True)
        check_lan_permission(self._bind, world)
        server = CodeServer(
            code=short_code_text.from_secret(ticket.invite_secret),
            ticket=ticket.text_within(TICKET_TEXT_MAX),
            uses=code.uses,
            valid_until=code.valid_until,
            entropy=world.entropy,
            transmit=sockets.send,
            application_id=self._application_id,
        )
        server.verify_at = code.verify_at
        code.service = _Service(server, trio.CancelScope(), self._addresses())
        self._context.nursery.start_soon(self._serve, code, code.service, sockets)

    def _stop_serving(self, code: _Code) -> None:
        if code.service is not None:
            code.service.scope.cancel()  # the cancelled task closes the sockets
            code.verify_at, code.service = code.service.server.verify_at, None

    async def _serve(self, code: _Code, service: _Service, sockets: LanSockets) -> None:
        server, refreshed_at = service.server, self._clock()
        try:
            with service.scope:
                while not server.is_over(self._clock()):
                    with service.waiting, trio.move_on_after(max(0.0, server.deadline - self._clock())):
                        await sockets.wait_readable()
                    service.waiting = trio.CancelScope()
                    await trio.lowlevel.checkpoint()
                    invite, now = self._invite_of(code), self._clock()
                    if invite is None:
                        log.warning(
                            "the short code is no longer valid, because its invite was closed, either "
                            "explicitly or by the removal of a member"
                        )
                        break
                    if now - refreshed_at >= TICK_S and (ticket := self._ticket_for(code)) is not None:
                        server.ticket, refreshed_at = ticket.text_within(TICKET_TEXT_MAX), now
                    server.uses, server.title = min(code.uses, invite.uses), code.listed_title
                    # Handle only one datagram per loop iteration. Each datagram may take milliseconds to process,
                    # and the member must be able to send heartbeats in between.
                    datagram = sockets.receive_nowait()
                    if datagram is not None and self._queries.allows(datagram[0], now):
                        server.datagram_received(*datagram, now)
                    server.tick(now)
                    self.dropped.update(server.counters)
                    server.counters.clear()
                    if server.uses < code.uses:
                        code.uses = server.uses
                        self._publish_change(code)
        finally:
            sockets.close()
            if code.service is service:
                code.service = None
