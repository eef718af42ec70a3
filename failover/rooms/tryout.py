"""Leads the players that `failover try` starts into one room, whichever room their program asks for."""

import json
import os
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, NoReturn

import trio

import failover
from failover.net.sockets import network_cut
from failover.rooms.game import has_guests
from failover.rooms.player.figures import measure_host
from failover.rooms.player.link import Link
from failover.rooms.saved import FOLDER_VARIABLE
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.session import Session, open_session
from failover.rooms.tryout_folder import VARIABLE, Tryout, compare_constants
from failover.util.trio_tools import open_unwrapping_nursery

POLL_S = 0.05
BREAKPOINT_MAX_S = 86_400.0
PHONE = "phone"
"""The name under which the folder has a marker for the phone."""
OWN_NETWORK_OPTIONS = ("bind", "relay", "addresses", "transport", "surroundings")
"""A program that passes one of these is not confined to loopback."""


def player_environment(player: Tryout, order: Sequence[str], wait_s: float) -> dict[str, str]:
    """Return the variables for a player's process. `order` lists the players who start together."""
    values = [str(player.folder), player.name, order, wait_s]
    return {VARIABLE: json.dumps(values), FOLDER_VARIABLE: str(player.folder / player.name)}


@asynccontextmanager
async def open_tryout_session(options: RoomOptions) -> AsyncIterator[Session]:
    """Open a session in which the command's room and name replace those that the program has asked for."""
    folder, name, order, wait_s = json.loads(os.environ[VARIABLE])
    me = Tryout(Path(folder), name)
    _apply_cut(me)  # the network may have been restored since the program closed an earlier room
    deadline = trio.current_time() + wait_s
    starting = [Tryout(me.folder, each) for each in order]
    game = options.schema.game
    compare_constants(options.schema.observer)
    me.marker("minimum").write_text(str(game.min_players))
    shares_seats = has_guests(game) and options.plays and game.max_players > 1
    if shares_seats:
        me.marker("seats").write_text(str(game.max_players))
    me.marker("capacity").write_text(str(game.max_players + game.max_spectators))
    async with AsyncExitStack() as stack:
        try:
            if not me.has_saved_room:
                await _wait_for(starting[: order.index(name)], deadline)  # so that the seats are always the same
                await _lock(me)
            ticket = await _read_ticket(me.folder)
            options = replace(
                options,
                target=ticket,
                name=name,
                listed=options.listed and ticket is None,
                network=_debuggable(_kept_local(options.network)),
            )
            session = await stack.enter_async_context(open_session(options))
            nursery = await stack.enter_async_context(open_unwrapping_nursery())
            stack.callback(me.mark, host=False, figures=False)
            stack.callback(nursery.cancel_scope.cancel)
            nursery.start_soon(_publish, me, session.link, ticket is None)
            nursery.start_soon(_publish_figures, me, options, session.link)
            while ticket is None and not session.link.notifier.is_closed:  # the next player needs the ticket
                await trio.sleep(POLL_S)
                ticket = await _read_ticket(me.folder)
        finally:
            me.mark(entering=False, expected=False)
        await _wait_for(starting, deadline)  # or an immediate `ready` would start the match without the others
        if shares_seats:
            await _wait_for_phone(Tryout(me.folder, PHONE), session.link)
        yield session


async def _wait_for_phone(phone: Tryout, link: Link) -> None:
    """Wait until a guest has joined, unless the command expects none. The gateway prints the link meanwhile."""
    while phone.marker("expected").exists() and not link.notifier.is_closed:
        if link.member is not None and link.member.state.room.guests:
            phone.mark(expected=False)
        await trio.sleep(POLL_S)


async def _wait_for(players: Sequence[Tryout], deadline: float) -> None:
    """Wait until these players are in the room. After the deadline, skip those who have not asked for a room."""
    while missing := [each for each in players if each.marker("expected").exists()]:
        for player in missing:
            if trio.current_time() > deadline and not player.marker("capacity").exists():
                player.mark(expected=False)
        await trio.sleep(POLL_S)


async def _lock(me: Tryout) -> None:
    """Wait until only this player is entering, so that two players never both create a room."""
    while True:
        me.mark(entering=True)
        if list(me.folder.glob("*.entering")) == [me.marker("entering")]:
            return
        me.mark(entering=False)
        await trio.sleep(POLL_S)


async def _read_ticket(folder: Path) -> str | None:
    """Return the room's ticket, or None if there is no room yet, or if all of its players have left it."""
    while any(Tryout(folder, each).has_saved_room for each in os.listdir(folder) if "." not in each):
        try:
            return (folder / "ticket").read_text()
        except FileNotFoundError:
            break
        except PermissionError:  # on Windows, while the host replaces the file
            await trio.sleep(POLL_S)
    return None


def _apply_cut(me: Tryout) -> None:
    if me.is_cut_off:
        network_cut.set()
    else:
        network_cut.clear()


async def _publish(me: Tryout, link: Link, is_creator: bool) -> NoReturn:
    published = ""
    while True:
        _apply_cut(me)
        member = link.member
        is_host = member is not None and member.is_host
        me.mark(host=is_host, safe=member is not None and member.survives_crash)
        ticket = link.invitation.ticket
        if (is_host or (is_creator and not published)) and ticket not in ("", published):
            with suppress(OSError):  # on Windows, while another player reads the file
                me.marker("tmp").write_text(ticket)
                me.marker("tmp").replace(me.folder / "ticket")
                published = ticket
        await trio.sleep(POLL_S)


async def _publish_figures(me: Tryout, options: RoomOptions, link: Link) -> NoReturn:
    me.mark(loop=options.has_loop)
    while True:
        if figures := await measure_host(options.schema, link):
            me.write("figures", figures)
        else:
            me.mark(figures=False)


def _debuggable(options: dict[str, Any]) -> dict[str, Any]:
    """Keep the host role with a player who is stopped at a breakpoint, and who looks unfit afterward."""
    settings = options.get("settings") or failover.Settings()
    timing = replace(settings.timing, fitter_margin=0)
    return options | {"settings": replace(settings, serve_hang_s=BREAKPOINT_MAX_S, timing=timing)}


def _kept_local(options: dict[str, Any]) -> dict[str, Any]:
    """Use only loopback, which causes no firewall prompt, unless the program has its own network options.

    A game with guests still serves them on every interface, so that the author can try it on a phone.
    """
    options = options | {name: 0 for name in ("port", "guest_port") if options.get(name)}  # they cannot be shared
    if any(options.get(each) for each in OWN_NETWORK_OPTIONS):
        return options
    settings = replace(options.get("settings") or failover.Settings(), lan_discovery=False)
    surroundings = failover.Surroundings(open_lan_sockets=_NoLan)
    return {
        "guest_bind": "::",
        **options,
        "bind": "127.0.0.1",
        "relay": "",
        "port_mapping": False,
        "settings": settings,
        "surroundings": surroundings,
    }


class _NoLan:
    """Replaces the sockets for short codes, which listen on all interfaces. The room still has a code to show."""

    def __init__(self, bind: str, *, hears_calls: bool) -> None: ...
    def send(self, data: bytes, address: object) -> None: ...
    def call(self, data: bytes) -> None: ...
    def receive_nowait(self) -> None: ...
    def close(self) -> None: ...

    async def wait_readable(self) -> None:
        await trio.sleep_forever()
