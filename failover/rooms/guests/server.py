"""Runs a member's gateway: opens the TCP port, and keeps its address and its guests known to the room."""

import io
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

import trio

import failover
from failover import Closed, Member, OutcomeUnknown, Surroundings
from failover.http.connection_limiter import ConnectionLimiter
from failover.http.server import listen
from failover.http.site import Site
from failover.logs import player_logger
from failover.net.interfaces import lan_ips, lan_problem
from failover.node.hosting.keep_awake import keeping_awake
from failover.rooms.guests.approval import Approvals
from failover.rooms.guests.gateway import Gateway
from failover.rooms.guests.options import SECURE, GatewayOptions, join_address, origin_of
from failover.rooms.guests.pages import Pages
from failover.rooms.host.guest_presence import REPORT_S, encode_report
from failover.rooms.player.guest_url import GuestUrl
from failover.rooms.player.link import Link, LinkState
from failover.rooms.player.requests import send_command
from failover.rooms.protocol.commands import AnnounceGateway
from failover.rooms.protocol.released import public_id_for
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
AWAKE_POLL_S = 1.0
_WILDCARDS = ("::", "0.0.0.0")  # noqa: S104  # guests are on other computers
_ONLY_IPV6 = "::0"
"""The wildcard in a spelling that `listen` does not take for both address families."""
_WHITE_ON_BLACK = "\x1b[97;40m{}\x1b[0m"
"""segno draws the light modules, so on a light terminal, the default colors would invert the code."""


class GatewayServer:
    """Serves guests for one session. The constructor raises UsageError for a wrong page folder."""

    def __init__(
        self,
        schema: Schema,
        surroundings: Surroundings,
        options: GatewayOptions,
        print_line: Callable[[str], None],
    ) -> None:
        self._schema = schema
        self._surroundings = surroundings
        self._options = options
        self._print_line = print_line
        self._pages = Pages(type(schema.game))
        self._printed = ""
        self._has_ipv6_address = trio.Event()
        self._ipv6_problem = ""
        self._addresses: tuple[str, ...] = ()
        self._last_reachable_ips: list[str] = []

    async def run(self, member: Member[RoomView], link: Link) -> None:
        """Serve guests from when the member has caught up until it stops."""
        await link.notifier.wait_until(lambda: link.state is LinkState.ENTERED)
        gateway = Gateway(
            self._schema, self._options, self._pages, member, link, self._surroundings.unix_time, self._on_bug
        )
        async with trio.open_nursery() as nursery:
            port = await nursery.start(self._serve_http, member, link, gateway)
            self._addresses = self._update_url(link.guest_url, port)
            nursery.start_soon(self._watch_addresses, link, port)
            nursery.start_soon(_report_guests, member, gateway)
            nursery.start_soon(Approvals(member, link).run, listen, self._print_line)
            nursery.start_soon(self._print_url, link.guest_url)
            if not _is_simulated(self._surroundings):
                nursery.start_soon(_keep_awake_for_guests, gateway)
            with suppress(Closed, OutcomeUnknown):
                await self._announce(member, link)
            nursery.cancel_scope.cancel()

    def _on_bug(self, name: str, error: BaseException) -> None:
        log.error("cannot send %s to a guest", name, exc_info=error)

    async def _serve_http(
        self, member: Member[RoomView], link: Link, gateway: Gateway, task_status: trio.TaskStatus[int]
    ) -> None:
        """Pass requests to the gateway. The task has started once it can report the number of its port."""
        site = Site(gateway.respond, timeout_s=TIMEOUT_S)
        limiter = ConnectionLimiter(site, CONNECTIONS_MAX, ADDRESS_CONNECTIONS_MAX, self._options.is_proxy)
        listeners = await self._listen(member, link)
        port = listeners[0].socket.getsockname()[1]
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._serve_ipv6, limiter, port)
            task_status.started(port)
            await _serve(limiter, listeners)

    async def _listen(self, member: Member[RoomView], link: Link) -> list[trio.SocketListener]:
        """Open the port, preferably the one that this member had before, because the phones know only that one."""
        former = [int(each.rpartition(":")[2]) for each in member.state.room.gateways.get(member.id, ())[:1]]
        bind = self._options.bind
        wanted = self._options.port
        while True:
            for port in [wanted] if wanted else [*former, *(PORTS if wanted is None else ()), 0]:
                try:
                    return await listen(_WILDCARDS[1] if bind in _WILDCARDS else bind, port)
                except (failover.PortInUse, failover.BadAddress) as error:
                    problem = error
            if not link.guest_url.has_failed:
                log.warning("phones cannot connect to this computer: %s", problem)
                link.guest_url.on_listen_failed(f"Phones cannot connect to this computer: {problem}.")
                link.notifier.notify()
            await trio.sleep(ADDRESS_POLL_S)

    async def _serve_ipv6(self, limiter: ConnectionLimiter, port: int) -> None:
        """Also listen on IPv6 once phones have no other way. Unlike IPv4, it may be open to the internet."""
        await self._has_ipv6_address.wait()
        try:
            listeners = await listen(_ONLY_IPV6, port)
        except (failover.PortInUse, failover.BadAddress) as error:
            self._ipv6_problem = f"Phones cannot connect to this computer: {error}."
        else:
            await _serve(limiter, listeners)

    async def _watch_addresses(self, link: Link, port: int) -> NoReturn:
        """Follow changes of network. This has its own task, because an announcement blocks during a pause."""
        while True:
            await trio.sleep(ADDRESS_POLL_S)
            addresses = self._update_url(link.guest_url, port)
            if addresses != self._addresses:
                self._addresses = addresses
                link.notifier.notify()

    async def _announce(self, member: Member[RoomView], link: Link) -> NoReturn:
        def is_outdated() -> bool:
            return addresses != self._addresses or not member.state.room.guest_code

        while True:
            addresses = self._addresses
            if member.state.room.gateways.get(member.id) != addresses or not member.state.room.guest_code:
                await send_command(member, AnnounceGateway(addresses, public_id_for(member.id), self._new_code()))
                link.notifier.notify()
                await trio.sleep(RETRY_S)
            with trio.move_on_after(ADDRESS_POLL_S):
                await link.notifier.wait_until(is_outdated)

    def _update_url(self, url: GuestUrl, port: int) -> tuple[str, ...]:
        """Set the address for the QR code, and return this member's entry for `RoomState.gateways`."""
        ips = [self._options.bind]
        problem = ""
        if self._options.bind in _WILDCARDS:
            ips = lan_ips()
            problem = lan_problem(ips[0])
            if ":" in ips[0]:
                self._has_ipv6_address.set()
                problem = self._ipv6_problem or problem
        if not problem:
            self._last_reachable_ips = ips
        # An announcement that is made offline arrives once the Wi-Fi is back, usually with the former address.
        # A phone that dropped that address could not switch to this computer.
        addresses = [join_address(ip, port) for ip in (*ips, *self._last_reachable_ips)]
        if self._options.url is None:
            url.on_listening(origin_of(addresses[0]), problem)
        else:
            addresses.append(self._options.url.address(port))  # last, because `_listen` reads the first one's port
            url.on_listening(origin_of(addresses[-1]), "")
        return tuple(dict.fromkeys(addresses))

    def _new_code(self) -> str:
        entropy = self._surroundings.entropy
        return "".join(CODE_LETTERS[int.from_bytes(entropy(4)) % len(CODE_LETTERS)] for _ in range(CODE_LENGTH))

    async def _print_url(self, url: GuestUrl) -> None:
        """Show the address or its problem unless the program does, so that setting `guests` is enough."""
        while True:
            await trio.sleep(PRINT_AFTER_S)
            line = self._line_for(url)
            if line not in ("", self._printed):
                self._printed = line
                is_invitation = not url.problem
                self._print_line((_terminal_qr_code(url.text) if is_invitation else "") + line)

    def _line_for(self, url: GuestUrl) -> str:
        if not url.text:
            return ""
        if url.problem:
            return "" if url.is_problem_shown else f"Phones probably cannot open {url.text}. {url.problem}"
        if url.is_shown:
            return ""
        if url.text.startswith(SECURE):
            return f"Phones can join at {url.text}"
        return f"Phones on this network can join at {url.text}"


async def _serve(limiter: ConnectionLimiter, listeners: list[trio.SocketListener]) -> None:
    try:
        await trio.serve_listeners(limiter.serve, listeners)
    finally:
        for listener in listeners:
            listener.socket.close()


def _terminal_qr_code(url: str) -> str:
    import segno  # noqa: PLC0415  # a slow import

    if (
        sys.stderr is None
        or sys.stderr.closed
        or not sys.stderr.isatty()
        or "utf" not in sys.stderr.encoding.lower()
    ):
        return ""
    text = io.StringIO()
    segno.make_qr(url).terminal(text, border=2, compact=True)
    if sys.platform == "win32":  # an older console would print the escape sequences, and is dark anyway
        return text.getvalue()
    return "".join(_WHITE_ON_BLACK.format(line) + "\n" for line in text.getvalue().splitlines())


async def _report_guests(member: Member[RoomView], gateway: Gateway) -> None:
    with suppress(Closed):
        while True:
            await trio.sleep(REPORT_S)
            if gateway.active:
                member.send_unreliable(encode_report(gateway.active)[:1024])
                gateway.active.clear()


def _is_simulated(surroundings: Surroundings) -> bool:
    return surroundings.clock is not Surroundings().clock


async def _keep_awake_for_guests(gateway: Gateway) -> NoReturn:
    """Prevent idle sleep while phones play. A member that serves none of them is still needed for its vote."""
    while True:
        await trio.sleep(AWAKE_POLL_S)
        if gateway.has_present_guests():
            with keeping_awake():
                while gateway.has_present_guests():  # noqa: ASYNC110  # the answer also depends on the time
                    await trio.sleep(AWAKE_POLL_S)
