"""Runs a member's gateway: opens the TCP port, and keeps its address and its guests known to the room."""

from __future__ import annotations

import io
import ipaddress
import sys
from contextlib import suppress
from typing import NoReturn

import trio

import failover
from failover import Closed, Member, OutcomeUnknown, Surroundings, UsageError
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.server import listen
from failover.http.site import Site
from failover.logs import player_logger
from failover.net.interfaces import lan_ips
from failover.rooms.guests.gateway import Gateway
from failover.rooms.guests.pages import Pages
from failover.rooms.host.guest_presence import REPORT_S, encode_report
from failover.rooms.player.guest_url import GuestUrl
from failover.rooms.player.link import Link, LinkState
from failover.rooms.player.requests import send_command
from failover.rooms.protocol.commands import AnnounceGateway
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema

log = player_logger()

PORTS = range(8350, 8370)
CODE_LETTERS, CODE_LENGTH = "bcdfghjkmnpqrstvwxz", 7
"""A code has almost 30 bits. It needs no switch of a phone's keyboard, and spells no words."""
CONNECTIONS_MAX, ADDRESS_CONNECTIONS_MAX = 128, 64
"""With the limiter's reserve, these stay below the 256 open files that macOS allows a process by default."""
TIMEOUT_S = 5.0
ADDRESS_POLL_S = 3.0
RETRY_S = 0.05
PRINT_AFTER_S = 1.0
_WILDCARDS = ("::", "0.0.0.0")  # noqa: S104  # guests are on other computers


class GatewayServer:
    """Serves guests for one session. The constructor raises UsageError for a wrong option or page folder."""

    def __init__(self, schema: Schema, surroundings: Surroundings, bind: str, port: int | None) -> None:
        if port is not None and (type(port) is not int or not 0 <= port < 2**16):
            raise UsageError(f"guest_port must be an integer from 0 to 65,535, got {port!r}")
        try:
            ipaddress.ip_address(str(bind))
        except ValueError:
            raise UsageError(f"guest_bind must be one of this computer's IP addresses, got {bind!r}") from None
        self._schema = schema
        self._surroundings = surroundings
        self._bind = bind
        self._port = port
        self._pages = Pages(type(schema.game))
        self._printed = ""

    async def run(self, member: Member[RoomView], link: Link) -> None:
        """Serve guests from when the member has caught up until it stops."""
        await link.notifier.wait_until(lambda: link.state is LinkState.ENTERED)
        with trio.move_on_after(ADDRESS_POLL_S):
            await _wait_until_current(member)
        if not member.state.is_current:
            log.warning("phones cannot join until every player has opened this room with the newer library")
            await _wait_until_current(member)
        gateway = Gateway(self._schema, self._pages, member, link, self._surroundings.unix_time, self._on_bug)
        async with trio.open_nursery() as nursery:
            port = await nursery.start(self._serve_http, member, link, gateway)
            nursery.start_soon(_report_guests, member, gateway)
            nursery.start_soon(self._print_url, link.guest_url)
            with suppress(Closed, OutcomeUnknown):
                await self._announce(member, link, port)
            nursery.cancel_scope.cancel()

    def _on_bug(self, name: str, error: BaseException) -> None:
        log.error("cannot send %s to a guest", name, exc_info=error)

    async def _serve_http(
        self, member: Member[RoomView], link: Link, gateway: Gateway, task_status: trio.TaskStatus[int]
    ) -> None:
        """Pass requests to the gateway. The task has started once it can report the number of its port."""
        site = Site(gateway.respond, timeout_s=TIMEOUT_S)
        limiter = ConnectionLimiter(site, CONNECTIONS_MAX, ADDRESS_CONNECTIONS_MAX)
        listeners = await self._listen(member, link)
        try:
            task_status.started(listeners[0].socket.getsockname()[1])
            await trio.serve_listeners(limiter.serve, listeners)
        finally:
            for listener in listeners:
                listener.socket.close()

    async def _listen(self, member: Member[RoomView], link: Link) -> list[trio.SocketListener]:
        """Open the port, preferably the one that this member had before, because the phones know only that one."""
        former = [int(each.rpartition(":")[2]) for each in member.state.room.gateways.get(member.id, ())[:1]]
        while True:
            for port in [self._port] if self._port else [*former, *(PORTS if self._port is None else ()), 0]:
                try:
                    return await listen(_WILDCARDS[1] if self._bind in _WILDCARDS else self._bind, port)
                except (failover.PortInUse, failover.BadAddress) as error:
                    problem = error
            if not link.guest_url.has_failed:
                log.warning("phones cannot connect to this computer: %s", problem)
                link.guest_url.on_listen_failed()
                link.notifier.notify()
            await trio.sleep(ADDRESS_POLL_S)

    async def _announce(self, member: Member[RoomView], link: Link, port: int) -> NoReturn:
        while True:
            ips = lan_ips() if self._bind in _WILDCARDS else [self._bind]
            addresses = tuple(f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}" for ip in ips)
            link.guest_url.on_listening(addresses[0])
            if member.state.room.gateways.get(member.id) != addresses or not member.state.room.guest_code:
                await send_command(member, AnnounceGateway(addresses, *self._new_id_and_code()))
                link.notifier.notify()
                await trio.sleep(RETRY_S)
            with trio.move_on_after(ADDRESS_POLL_S):
                await link.notifier.wait_until(lambda: not member.state.room.guest_code)

    def _new_id_and_code(self) -> tuple[str, str]:
        entropy = self._surroundings.entropy
        code = "".join(CODE_LETTERS[int.from_bytes(entropy(4)) % len(CODE_LETTERS)] for _ in range(CODE_LENGTH))
        return entropy(8).hex(), code

    async def _print_url(self, url: GuestUrl) -> None:
        """Show the address of a game that does not show it itself, so that setting `guests` is enough."""
        while not url.is_shown and sys.stderr is not None:
            await trio.sleep(PRINT_AFTER_S)
            if url.text not in ("", self._printed) and not url.is_shown:
                self._printed = url.text
                with suppress(OSError, ValueError):  # the terminal has been closed
                    sys.stderr.write(
                        f"{_terminal_qr_code(url.text)}Phones on this network can join at {url.text}\n"
                    )
                    sys.stderr.flush()


async def _wait_until_current(member: Member[RoomView]) -> None:
    while not member.state.is_current:  # noqa: ASYNC110  # a change of the cluster's version notifies nothing
        await trio.sleep(RETRY_S)


def _terminal_qr_code(url: str) -> str:
    import segno  # noqa: PLC0415  # a slow import

    if not sys.stderr.isatty() or "utf" not in sys.stderr.encoding.lower():
        return ""
    text = io.StringIO()
    segno.make_qr(url).terminal(text, border=2, compact=True)
    return text.getvalue()


async def _report_guests(member: Member[RoomView], gateway: Gateway) -> None:
    with suppress(Closed):
        while True:
            await trio.sleep(REPORT_S)
            if gateway.active:
                member.send_unreliable(encode_report(gateway.active)[:1024])
                gateway.active.clear()
