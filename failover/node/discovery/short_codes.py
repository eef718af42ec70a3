"""Exchanges a short code for a ticket, lists the games on the LAN, and validates the options of a new code.

The protocol itself is in `net/lan/` and does no I/O. This module drives its client side with sockets and a clock,
and `shared_codes` drives its server side.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

import trio

from failover.encoding.displayed_text import displayed_title
from failover.errors import Unreachable, UsageError
from failover.net.lan import short_code_text
from failover.net.lan.short_code_exchange import TITLE_SIZE_MAX
from failover.net.tickets import Ticket
from failover.node.runtime.surroundings import Surroundings, system_clock
from failover.node.runtime.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.net.lan.short_code_list import ListedGame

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
