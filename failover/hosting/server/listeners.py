"""Inspects the script's sockets. Connecting to them would look like a player."""

import gc
import ipaddress
import os
import selectors
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

import psutil

from failover.hosting.server.crashes import CrashWatch
from failover.hosting.server.messages import Failed, Mistake

LISTEN_POLL_S = 0.003
ASSUMED_LISTENING_S = 0.2
"""If the system does not list this process's sockets, the script counts as listening after this long."""
SCAN_DELAYS_S = (0.5, 1.0, 1.5, 2.0, 2.0, 2.0, 10.0, 19.0)
"""A scan takes milliseconds, and a server opens its sockets early. One precedes each timeout for listening."""
EPHEMERAL_PORTS = range(32_768, 65_536)
IDLE_POLL_S = 0.5
UNREAD_POLL_S = 0.04
UNREAD_POLLS_MAX = 100
ONE_PROCESS = (
    "turn off the framework's reloader and workers (remove debug=True or reload=True; Django needs --noreload, "
    "and Sanic single_process=True)"
)


def own_ports() -> set[int] | None:
    """Return the local ports of this process's sockets, or None if the system does not list them."""
    try:
        if sys.platform != "win32":
            return {each.laddr.port for each in psutil.Process().net_connections() if each.laddr}
        # Wine reports process 0 for a socket that has transferred no data, and a TCP listener never transfers any.
        listeners = [each for each in psutil.net_connections() if not each.raddr and each.pid in (0, os.getpid())]
        return {each.laddr.port for each in listeners if each.laddr}
    except OSError, RuntimeError, psutil.Error:  # Windows can fail while the table changes
        return None


def wait_until_listening(port: int) -> None:
    """Return as soon as the script has bound a port, because a client's first datagram must not be lost."""
    began = time.monotonic()
    time.sleep(LISTEN_POLL_S)  # a check takes up to 13 ms, and one that precedes `attach`'s return must fail
    while (ports := own_ports()) is not None:
        if port in ports:
            return
        time.sleep(LISTEN_POLL_S + (time.monotonic() - began) / 20)
    time.sleep(ASSUMED_LISTENING_S)


def find_exposure(port: int) -> list[Mistake]:
    """Check the new listener at once, because some servers close it when the game is full."""
    return [each for each in _scan(port) if each.kind == "interface"]


def find_mistakes(port: int) -> Iterator[Mistake]:
    """Yield the mistakes. A listener must appear in two scans, because asyncio may open one for a moment."""
    previous: set[Mistake] = set()
    for delay_s in SCAN_DELAYS_S:
        time.sleep(delay_s)
        found = set(_scan(port))
        yield from sorted(each for each in found if each in previous or each.kind == "child")
        previous = found


def _scan(port: int) -> Iterator[Mistake]:
    try:
        script = psutil.Process()
        addresses = _listening_addresses(script, port)
        has_port = any(each.port == port for each in addresses) or port in (own_ports() or ())
        children = [] if has_port else script.children(recursive=True)
    except OSError, psutil.Error:
        return
    for address in addresses:
        if address.port != port:
            yield Mistake("port", f"listens on port {address.port}, but players can reach only host.address")
        elif not ipaddress.ip_address(address.ip.removeprefix("::ffff:")).is_loopback:
            yield Mistake(
                "interface",
                f"listens on {address.ip}, so anyone on the network can connect, without encryption; "
                "use both the IP address and the port of host.address",
            )
    if any(_listening_addresses(each, port) for each in children):
        yield Mistake("child", f"listens only in a child process; {ONE_PROCESS}")


def _listening_addresses(process: psutil.Process, port: int) -> list[Any]:
    """A UDP socket that only sends looks like a listener, except for its port."""
    try:
        connections = process.net_connections()
    except OSError, RuntimeError, psutil.Error:
        return []
    addresses: list[Any] = []
    for each in connections:
        if each.laddr and not each.raddr:
            is_chosen = each.laddr.port == port or each.laddr.port not in EPHEMERAL_PORTS
            if each.status == psutil.CONN_LISTEN or (each.type == socket.SOCK_DGRAM and is_chosen):
                addresses.append(each.laddr)
    return addresses


def watch_abandoned_sockets(port: int, threads: CrashWatch) -> Iterator[Mistake | Failed]:
    """Once the main thread has ended, report input that is waiting on a socket that no other thread reads.

    Python keeps such a process alive for its other threads. Many servers rely on that, and some leave input unread
    on purpose, so any sign that another thread uses a socket clears it for good. An abandoned listener is only
    closed, which shows a waiting player why, and replaces the server once its other players have gone.
    """
    while threading.main_thread().is_alive():
        time.sleep(IDLE_POLL_S)
    sockets = _sockets_on(port)
    unread_polls: WeakKeyDictionary[socket.socket, int] = WeakKeyDictionary()

    def is_abandoned(sock: socket.socket) -> bool:
        is_unread = _has_input(sock)
        earlier_polls = unread_polls.pop(sock, 0)
        if is_unread:
            unread_polls[sock] = earlier_polls + 1
        is_overdue = is_unread and earlier_polls >= UNREAD_POLLS_MAX
        if earlier_polls and not is_unread:
            is_used = True
        elif _is_listener(sock):
            is_used = is_overdue and any(_peer_port(each) in threads.late_ports for each in _sockets_on(port))
        else:
            is_used = threads.has_player_threads()
        if is_used or is_overdue:
            sockets.discard(sock)
            unread_polls.pop(sock, None)
        return is_overdue and not is_used

    while sockets:
        time.sleep(UNREAD_POLL_S if unread_polls else IDLE_POLL_S)
        for sock in [each for each in list(sockets) if is_abandoned(each)]:
            if _is_listener(sock):
                sock.close()
                yield Mistake("main", "has ended its main thread, and no other thread accepts connections")
            else:
                yield Failed("has ended its main thread, and no other thread answers the players")


def _is_listener(sock: socket.socket) -> bool:
    return sock.type == socket.SOCK_STREAM and _peer_port(sock) is None


def _sockets_on(port: int) -> WeakSet[socket.socket]:
    """Windows lists a process's sockets without their handles. A socket that the script drops must still close."""
    found: WeakSet[socket.socket] = WeakSet()
    for each in gc.get_objects():
        with suppress(OSError):
            is_socket = issubclass(type(each), socket.socket)  # `isinstance` would run the code of lazy proxies
            if is_socket and each.family in (socket.AF_INET, socket.AF_INET6) and each.getsockname()[1] == port:
                found.add(each)
    return found


def _peer_port(sock: socket.socket) -> int | None:
    with suppress(OSError):
        return int(sock.getpeername()[1])
    return None


def _has_input(sock: socket.socket) -> bool:
    with suppress(OSError, ValueError), selectors.DefaultSelector() as selector:  # another thread may close it
        selector.register(sock, selectors.EVENT_READ)
        return bool(selector.select(0))
    return False
