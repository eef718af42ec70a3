"""Serves a member's short code, exchanges a short code for a ticket, and lists the games on the LAN.

The protocol itself is in `net/lan/` and does no I/O. This module drives it with sockets and a clock.
"""

from __future__ import annotations

import importlib
import logging
from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

import trio

from failover.encoding.displayed_text import displayed_title
from failover.errors import Unreachable, UsageError
from failover.net.lan import short_code_text
from failover.net.lan.lan_sockets import LanSockets
from failover.net.lan.short_code_exchange import TICKET_TEXT_MAX, TITLE_SIZE_MAX
from failover.net.tickets import Ticket
from failover.node.runtime.surroundings import Surroundings, system_clock
from failover.node.runtime.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.net.lan.short_code_list import ListedGame
    from failover.net.lan.short_code_server import CodeServer

log = logging.getLogger("failover")

CODE_S = 600.0
"""The default lifetime of a short code, in seconds."""
CODE_MAX_S = 86_400.0
USES_MAX = 64
LISTING_MIN_S, LISTING_MAX_S = 0.1, 60.0
RECEIVE_BATCH_SIZE = 64
"""The maximum number of datagrams that `listed_games` reads before it checks its deadline again, so that a flood
of datagrams cannot prolong the call.
"""
INVITE_GRACE_S = 60.0
"""How many seconds longer a short code's ticket stays valid than the code itself.

A joiner that exchanges the code for the ticket at the last moment then still has time to join.
"""


async def preload(surroundings: Surroundings) -> None:
    """Import the spake2 package in a worker thread.

    The import computes elliptic curve constants, which would otherwise block the main loop for 30 ms.
    """
    if surroundings.clock is system_clock:  # a thread would make a simulation nondeterministic
        await trio.to_thread.run_sync(importlib.import_module, "spake2")


def check(uses: int, valid_s: float, listed: str) -> str:
    """Validate the arguments for opening a short code.

    Returns the sanitized title under which the game is listed on the LAN, or "" if the game is not listed.
    """
    if not 1 <= uses <= USES_MAX:
        raise UsageError(f"the number of uses of a short code must be from 1 to {USES_MAX}, got {uses}")
    if not 1 <= valid_s <= CODE_MAX_S:
        raise UsageError(
            f"a short code's lifetime must be from 1 to {CODE_MAX_S:g} seconds, got {valid_s:g} seconds"
        )
    return sanitize_title(listed) if listed else ""


def sanitize_title(listed: str) -> str:
    """Sanitize the title under which a game is listed on the LAN.

    Raises UsageError if the sanitized title is empty or too long.
    """
    title = displayed_title(listed)
    size = len(title.encode())
    if not 1 <= size <= TITLE_SIZE_MAX:
        raise UsageError(f"the title of a listed game must be 1 to {TITLE_SIZE_MAX} bytes in UTF-8, got {size}")
    return title


@ki_protected
class OwnShortCode:
    """Hands out a ticket to joiners that know this member's short code. Only one code is open at a time."""

    def __init__(self, surroundings: Surroundings, nursery: trio.Nursery, bind: str) -> None:
        self._surroundings = surroundings
        self._nursery = nursery
        self._bind = bind
        self._scope: trio.CancelScope | None = None
        self._server: CodeServer | None = None
        """The protocol server for the most recent short code, even if that code has expired. None before the first
        code is opened and after `close`.
        """
        self.dropped: Counter[str] = Counter()
        """The counts of dropped datagrams, by reason."""

    def open(self, ticket: str, uses: int, valid_s: float, is_good: Callable[[], bool], title: str = "") -> str:
        """Create and return a short code that joiners can exchange for `ticket`.

        The previous code is invalidated, even if this method fails.

        Args:
            ticket: the ticket to hand out.
            uses: how many times the ticket may be handed out.
            valid_s: the code's lifetime in seconds.
            is_good: a callback that returns whether the ticket is still valid. The code is invalidated once the
                callback returns False.
            title: the game's title, as returned by `sanitize_title`. If a title is given, both the title and the
                code are published on the LAN. Pass "" to publish neither.

        Raises PortInUse or Unreachable if the sockets cannot be opened.
        """
        from failover.net.lan.short_code_server import CodeServer  # noqa: PLC0415

        self.close()
        world = self._surroundings
        short = Ticket.parse(ticket).text_within(TICKET_TEXT_MAX)
        code = short_code_text.from_entropy(world.entropy(short_code_text.CODE_SIZE))
        sockets = world.open_rendezvous(self._bind, hears_calls=True)
        server = CodeServer(
            code=code,
            ticket=short,
            uses=uses,
            valid_until=world.clock() + valid_s,
            entropy=world.entropy,
            transmit=sockets.send,
            title=title,
        )
        self._server = server
        self._scope = trio.CancelScope()
        self._nursery.start_soon(self._serve, server, sockets, self._scope, is_good)
        return code

    def close(self) -> None:
        """Invalidate the current code, and stop listening for discovery queries."""
        if self._scope is not None:
            self._scope.cancel()  # the cancelled task closes the sockets
            self._scope = None
        self._server = None

    def relist(self, title: str) -> None:
        """Change the title under which this game is listed on the LAN.

        Raises UsageError if the game is not listed or the title is invalid.
        """
        shown = sanitize_title(title)
        if self._server is None or not self._server.title:
            raise UsageError(
                "cannot change the title, because no short code is listed on the LAN; call "
                "short_code(listed=...) first"
            )
        self._server.title = shown

    async def _serve(
        self, server: CodeServer, sockets: LanSockets, scope: trio.CancelScope, is_good: Callable[[], bool]
    ) -> None:
        clock = self._surroundings.clock
        try:
            with scope:
                while not server.is_over(clock()):
                    with trio.move_on_after(max(0.0, server.deadline - clock())):
                        await sockets.wait_readable()
                    # The ticket's invite was closed, either explicitly or because a member was removed.
                    if not is_good():
                        log.warning(
                            "the short code is no longer valid, because its invite was closed, either "
                            "explicitly or by the removal of a member"
                        )
                        break
                    # Handle only one datagram per loop iteration. Each datagram may take milliseconds to process,
                    # and the member must be able to send heartbeats in between.
                    datagram = sockets.receive_nowait()
                    if datagram is not None:
                        server.datagram_received(*datagram, clock())
                    server.tick(clock())
                    self.dropped.update(server.counters)
                    server.counters.clear()
                    await trio.lowlevel.checkpoint()
        finally:
            self.dropped.update(server.counters)
            server.counters.clear()
            sockets.close()


@ki_protected
async def ticket_by_code(code: str, *, bind: str = "0.0.0.0", surroundings: Surroundings | None = None) -> str:  # noqa: S104
    """Exchange a short code for a ticket, by finding the member on this LAN that issued the code.

    `open_member(ticket=code)` does this automatically.

    Args:
        code: the code as the user typed it. Case, dashes and spaces are ignored.
        bind: the local address to send from, or "0.0.0.0" for all interfaces.
        surroundings: replaces the clock, the RNG and the sockets in tests. None uses the real system.

    Raises:
        BadTicket: `code` is not a well-formed short code.
        Unreachable: no member on the LAN accepted the code within 12 seconds. A stateful firewall on this computer
            can cause this by dropping the reply to the discovery query; a ticket works despite such a firewall.

    Cancellation releases all resources, but may still consume one use of the code.
    """
    world = surroundings or Surroundings()
    letters = short_code_text.parse(code)
    await preload(world)
    from failover.net.lan.short_code_client import CodeClient  # noqa: PLC0415

    rendezvous = world.open_rendezvous(bind, hears_calls=False)
    seeker = CodeClient(
        code=letters, entropy=world.entropy, transmit=rendezvous.send, call=rendezvous.call, now=world.clock()
    )
    try:
        while seeker.ticket is None and world.clock() < seeker.over_at:
            seeker.tick(world.clock())
            with trio.move_on_after(max(0.0, seeker.deadline - world.clock())):
                await rendezvous.wait_readable()
            while seeker.ticket is None and (datagram := rendezvous.receive_nowait()) is not None:
                seeker.datagram_received(*datagram, world.clock())
    finally:
        rendezvous.close()
    if seeker.ticket is not None and seeker.server is not None:
        # The member may have changed networks since it last read its own addresses. The address that has just
        # answered is known to work.
        return Ticket.parse(seeker.ticket).with_issuer_at(seeker.server.ip).text()
    if seeker.server_count:
        raise Unreachable(
            "a different short code is open on this network, so the code that you entered may be mistyped "
            "or outdated; check for typos, or ask for a new code"
        )
    raise Unreachable(
        "no game on this network has this short code; check that both computers are on the same network "
        "and can exchange UDP, or ask for a new code (if this computer runs a stateful firewall, ask for "
        "a ticket instead)"
    )


@ki_protected
async def listed_games(
    *,
    within_s: float = 1.0,
    application_id: str = "",
    include_legacy: bool = False,
    bind: str = "0.0.0.0",  # noqa: S104  # all interfaces
    surroundings: Surroundings | None = None,
) -> tuple[ListedGame, ...]:
    """Return the games on this LAN that a member has published with `short_code(listed=...)`, for use in a menu.

    Args:
        within_s: how long to collect replies, from 0.1 to 60 seconds. The call always takes this long, because the
            number of games is unknown.
        application_id: return only the games whose state machine has this `application_id`. By default, only games
            without an id are returned.
        include_legacy: also return the listings of older library versions, which carry no id and may therefore
            belong to any game. Use this if you released your game before it had an id. Without `application_id`,
            these listings are always returned.
        bind: the local address to send from, or "0.0.0.0" for all interfaces.
        surroundings: replaces the clock, the RNG and the sockets in tests. None uses the real system.

    Returns:
        At most 32 games, sorted by title and then by code. Pass a game's code to `open_member(ticket=...)`. Games
        that reply late are missing. Titles are not authenticated, so any computer on the LAN can claim any title.

    Raises:
        Unreachable: the socket cannot be opened.
        UsageError: `within_s` is out of range, or `application_id` is not a string.

    Cancellation closes the sockets. From a thread without a trio loop, call `trio.run(failover.listed_games)`.
    """
    from failover.net.lan.short_code_list import CodeLister  # noqa: PLC0415

    if not LISTING_MIN_S <= within_s <= LISTING_MAX_S:
        raise UsageError(f"within_s must be from {LISTING_MIN_S:g} to {LISTING_MAX_S:g} seconds, got {within_s:g}")
    if not isinstance(application_id, str):
        raise UsageError(f"application_id must be a string, got {application_id!r}")
    world = surroundings or Surroundings()
    rendezvous = world.open_rendezvous(bind, hears_calls=False)
    lister = CodeLister(
        within_s=within_s,
        entropy=world.entropy,
        call=rendezvous.call,
        now=world.clock(),
        application_id=application_id,
        include_legacy=include_legacy,
    )
    try:
        while world.clock() < lister.over_at:
            lister.tick(world.clock())
            with trio.move_on_after(max(0.0, lister.deadline - world.clock())):
                await rendezvous.wait_readable()
            for _ in range(RECEIVE_BATCH_SIZE):
                datagram = rendezvous.receive_nowait()
                if datagram is None:
                    break
                lister.datagram_received(*datagram, world.clock())
    finally:
        rendezvous.close()
    return lister.games
