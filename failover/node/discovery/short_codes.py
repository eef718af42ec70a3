"""Exchanges a short code for a ticket, lists the games on the LAN, and validates the options of a new code.

The protocol itself is in `net/lan/` and does no I/O. This module drives its client side with sockets and a clock,
and `shared_codes` drives its server side.
"""

from __future__ import annotations

import importlib
from collections.abc import Sequence
from contextlib import closing, suppress
from functools import cache
from typing import TYPE_CHECKING

import trio

from failover.encoding.displayed_text import displayed_title
from failover.errors import PortInUse, Unreachable, UsageError
from failover.logs import player_logger, remembering
from failover.net.lan import short_code_text
from failover.net.lan.lan_sockets import LAN_DENIED, UdpLanSockets, is_lan_denied
from failover.net.lan.short_code_exchange import TITLE_SIZE_MAX
from failover.net.relay import names
from failover.net.relay.names import RelayName
from failover.net.sockets import ALL, Transport, UdpTransport
from failover.net.tickets import Ticket
from failover.node.discovery.relay_lookup import look_up_code
from failover.node.runtime.surroundings import Surroundings, system_clock
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

if TYPE_CHECKING:
    from failover.net.lan.short_code_list import ListedGame

log = remembering(player_logger())

CODE_S = 600.0
"""The default lifetime of a short code, in seconds."""
CODE_MAX_S = 86_400.0
USES_MAX = 64
LISTING_MIN_S, LISTING_MAX_S = 0.1, 60.0
RECEIVE_BATCH_SIZE = 64
"""The maximum number of datagrams that `listed_games` reads before it checks its deadline again, so that a flood
of datagrams cannot prolong the call.
"""
LAN_DELAY_S, LAN_FALLBACK_S = 1.0, 1.5
"""When the lookup of an internet code also starts on the LAN, and how long it then searches, in seconds."""
CLOCK_SLACK_S = 0.001
"""Covers rounding differences between the member's clock and trio's clock, which could cause a busy loop."""
INVITE_GRACE_S = 60.0
"""How many seconds longer a short code's ticket stays valid than the code itself.

A joiner that exchanges the code for the ticket at the last moment then still has time to join.
"""
_NEEDS_RELAY = "That code needs a relay, but none is set on this computer. Ask for a ticket instead."
_NOT_ON_THIS_NETWORK = (
    "No game on this network answered to that code. Check it, and that the game is not paused or blocked by the "
    "host's firewall. If the host is in another home, ask for a ticket."
)


async def preload(surroundings: Surroundings) -> None:
    """Import the spake2 package in a worker thread.

    The import computes elliptic curve constants, which would otherwise block the main loop for 30 ms.
    """
    if surroundings.clock is system_clock:  # a thread would make a simulation nondeterministic
        await trio.to_thread.run_sync(importlib.import_module, "spake2")


def check_lan_permission(bind: str, world: Surroundings) -> bool:
    """Return whether this program may use the LAN, and log one warning per process if it may not."""
    if world.open_lan_sockets is UdpLanSockets and is_lan_denied(bind):
        _warn_lan_denied()
        return False
    return True


@cache
def _warn_lan_denied() -> None:
    log.warning(LAN_DENIED)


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
    if not isinstance(listed, str):
        raise UsageError(f"the title of a listed game must be a string, got {listed!r}")
    title = displayed_title(listed)
    size = len(title.encode())
    if not 1 <= size <= TITLE_SIZE_MAX:
        raise UsageError(f"the title of a listed game must be 1 to {TITLE_SIZE_MAX} bytes in UTF-8, got {size}")
    return title


@ki_protected
async def ticket_by_code(
    code: str,
    *,
    bind: str = "0.0.0.0",  # noqa: S104  # all interfaces
    relay: str | Sequence[str] | None = None,
    surroundings: Surroundings | None = None,
) -> str:
    """Exchange a short code for a ticket, by finding its game on this LAN or through a relay.

    `open_member(ticket=code)` does this automatically.

    Args:
        code: the code as the user typed it. Case, dashes and spaces are ignored.
        bind: the local address to send from, or "0.0.0.0" for all interfaces.
        relay: the relays on which to look up an internet code, as for `open_member`.
        surroundings: replaces the clock, the RNG and the sockets in tests. None uses the real system.

    Raises:
        BadTicket: `code` is not a well-formed short code.
        BadAddress: `relay` is not a valid name.
        Unreachable: no game accepted the code. On a LAN, this takes 3 seconds, or 12 if a game responds but does
            not finish the exchange. A right code fails too if its game is blocked for that long, so try again. A
            stateful firewall on this computer can cause the error by dropping the reply to the discovery query; a
            ticket works despite such a firewall.

    Cancellation releases all resources, but may still consume one use of the code.
    """
    world = surroundings or Surroundings()
    relays = names.parse_list(relay) if relay is not None else names.from_environment(world.environ)
    return await find_ticket(code, bind, relays, world)


@ki_protected
async def find_ticket(
    code: str, bind: str, relays: Sequence[RelayName], world: Surroundings, nonce: bytes | None = None
) -> str:
    """Like `redeem_code`, with a socket of its own for the relays. `nonce` is from `code_queries.query_nonce`."""
    if short_code_text.split(code)[0] is None or not relays:
        return await redeem_code(code, bind, (), None, world, nonce)
    with closing(UdpTransport(ALL if bind == "0.0.0.0" else bind)) as transport:  # noqa: S104  # all interfaces
        return await redeem_code(code, bind, relays, transport, world, nonce)


@ki_protected
async def redeem_code(
    code: str,
    bind: str,
    relays: Sequence[RelayName],
    transport: Transport | None,
    world: Surroundings,
    nonce: bytes | None = None,
) -> str:
    """Exchange a code for a ticket. An internet code is looked up through `transport`, and also on the LAN."""
    slot, letters = short_code_text.split(code)
    await preload(world)
    if slot is None:
        return await _ticket_from_lan(letters, bind, world, nonce=nonce)
    if relays and transport is not None:
        return await _ticket_from_anywhere(slot, letters, bind, relays, transport, world, nonce)
    try:
        return await _ticket_from_lan(letters, bind, world, search_s=LAN_FALLBACK_S, nonce=nonce)
    except Unreachable as error:
        if error.cause == "lan_blocked":
            raise
        raise Unreachable(
            "this code is for play over the internet, but no relay is set, and no game on this network has the "
            f"code; set the relay that the game uses (in the game's settings, or in {names.RELAY_VARIABLE}), or "
            "ask for a ticket",
            cause="no_relay",
            player_text=_NEEDS_RELAY,
        ) from None


async def _ticket_from_anywhere(
    slot: bytes,
    letters: str,
    bind: str,
    relays: Sequence[RelayName],
    transport: Transport,
    world: Surroundings,
    nonce: bytes | None,
) -> str:
    """Look up an internet code on the relays and, unless they succeed quickly, on the LAN."""
    ticket: str | None = None
    error = Unreachable()

    async def from_relay() -> None:
        nonlocal ticket, error
        lookup = await look_up_code(slot, letters, relays, transport, world, nonce)
        error = Unreachable(lookup.problem, cause=lookup.cause)
        if lookup.ticket is not None:
            # The game may know the relay by a name that works only in the game's own network.
            ticket = Ticket.parse(lookup.ticket).with_relay(lookup.client.name).text()
        if lookup.ticket is not None or lookup.is_wrong:
            nursery.cancel_scope.cancel()

    async def from_lan() -> None:
        nonlocal ticket
        # The relay goes first, because a search on the LAN is a wrong guess for every other game there.
        await trio.sleep(LAN_DELAY_S)
        with suppress(Unreachable, PortInUse):
            ticket = await _ticket_from_lan(letters, bind, world, search_s=LAN_FALLBACK_S, nonce=nonce)
            nursery.cancel_scope.cancel()

    async with open_unwrapping_nursery() as nursery:
        nursery.start_soon(from_relay)
        nursery.start_soon(from_lan)
    if ticket is None:
        raise error
    return ticket


async def _ticket_from_lan(
    letters: str, bind: str, world: Surroundings, search_s: float | None = None, nonce: bytes | None = None
) -> str:
    """Look up a code on the LAN. `search_s` replaces the usual time after which the search gives up."""
    from failover.net.lan.short_code_client import SEARCH_S, CodeClient  # noqa: PLC0415

    rendezvous = world.open_lan_sockets(bind, hears_calls=False)
    seeker = CodeClient(
        code=letters,
        entropy=world.entropy,
        transmit=rendezvous.send,
        call=rendezvous.call,
        now=world.clock(),
        search_s=search_s or SEARCH_S,
        nonce=nonce,
    )
    try:
        while seeker.ticket is None and world.clock() < seeker.over_at - CLOCK_SLACK_S:
            seeker.tick(world.clock())
            with trio.move_on_after(max(CLOCK_SLACK_S, seeker.deadline - world.clock())):
                await rendezvous.wait_readable()
            while seeker.ticket is None and (datagram := rendezvous.receive_nowait()) is not None:
                seeker.datagram_received(*datagram, world.clock())
    finally:
        rendezvous.close()
    if seeker.ticket is not None and seeker.server is not None:
        # The member may have changed networks since it last read its own addresses. The address that has just
        # answered is known to work.
        return Ticket.parse(seeker.ticket).with_issuer_at(seeker.server.ip).text()
    if not check_lan_permission(bind, world):
        raise Unreachable(LAN_DENIED, cause="lan_blocked")
    if seeker.is_undecided:
        raise Unreachable(
            "a game on this network responded, but did not accept or reject the short code in time; it may be "
            "busy, so try again",
            cause="no_response",
            player_text="A game on this network is too busy to check that code. Try again.",
        )
    if seeker.server_count:
        raise Unreachable(
            "no game on this network accepted this code; check it for typos and try again, or ask for a new code",
            cause="code_not_found",
            player_text=_NOT_ON_THIS_NETWORK,
        )
    raise Unreachable(
        "no game on this network has this short code, or the game is too busy to respond; try again, check "
        "that both computers are on the same network and that no firewall blocks UDP, or ask for a new code "
        "(if this computer runs a stateful firewall, ask for a ticket instead); a game in another home needs a "
        "relay, which gives it a code of 12 characters",
        cause="code_not_found",
        player_text=_NOT_ON_THIS_NETWORK,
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
        include_legacy: has no effect.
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
    rendezvous = world.open_lan_sockets(bind, hears_calls=False)
    lister = CodeLister(
        within_s=within_s,
        entropy=world.entropy,
        call=rendezvous.call,
        now=world.clock(),
        application_id=application_id,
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
    if not lister.games:
        # This is not an error, because macOS also blocks the first search while it asks the user.
        check_lan_permission(bind, world)
    return lister.games
