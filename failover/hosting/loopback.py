"""Opens and reads the local sockets of a carried game."""

import socket
import sys
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass

LOOPBACK = "127.0.0.1"
READ_SIZE = 65_536
"""The largest read from a local socket, which also holds any UDP datagram."""
LISTENING_PORTS = range(20_000, 32_000)
"""These are below the ports that systems assign to outgoing connections, and no browser blocks them."""
ATTEMPTS_MAX = 200
UDP_BUFFER_SIZE = 256_000
"""With its default buffer, macOS refuses a datagram above 9,216 bytes."""
DATAGRAMS_PER_TURN = 64
"""Keeps a flood from occupying the member's thread."""


@dataclass(frozen=True)
class PortPair:
    """A TCP and a UDP socket with the same port. Neither blocks."""

    port: int
    tcp: socket.socket
    udp: socket.socket

    def close(self) -> None:
        self.tcp.close()
        self.udp.close()


def bind_pair(port: int, *, reuses: bool = False) -> PortPair:
    """Bind a loopback port for both protocols, or raise OSError. `reuses` ignores connections in TIME_WAIT."""
    with ExitStack() as stack:
        tcp = stack.enter_context(socket.socket())
        udp = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        if reuses and sys.platform != "win32":  # Windows does so anyway, and this option would share the port
            tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        for each in (tcp, udp):
            if sys.platform == "win32":
                each.setsockopt(socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 1)
            each.bind((LOOPBACK, port))
            each.setblocking(False)
        for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
            udp.setsockopt(socket.SOL_SOCKET, option, UDP_BUFFER_SIZE)
        stack.pop_all()
    return PortPair(port, tcp, udp)


def bind_random_pair(
    entropy: Callable[[int], bytes],
    ports: range = LISTENING_PORTS,
    is_allowed: Callable[[int], bool] = lambda port: True,
) -> PortPair:
    """Bind a free port in a range, or raise OSError."""
    for _ in range(ATTEMPTS_MAX):
        port = ports[int.from_bytes(entropy(4)) % len(ports)]
        if is_allowed(port):
            with suppress(OSError):
                return bind_pair(port)
    raise OSError(f"no loopback port from {ports[0]} to {ports[-1]} is free")


def bind_usual_pair(key: str, entropy: Callable[[int], bytes]) -> PortPair:
    """Bind the same port for the same key if it is free, and otherwise a random one."""
    digest = zlib.crc32(key.encode(errors="replace"))
    with suppress(OSError):
        return bind_pair(LISTENING_PORTS[digest % len(LISTENING_PORTS)], reuses=True)
    return bind_random_pair(entropy)


def waiting_datagrams(udp: socket.socket) -> Iterator[tuple[bytes, tuple[str, int]]]:
    """Yield the datagrams that have arrived, with their senders.

    On a busy computer, the event loop can turn less often than a game sends. Reading only one datagram in each
    turn would then fill the socket's buffer, and delay every later one by seconds.
    """
    for _ in range(DATAGRAMS_PER_TURN):
        try:
            datagram = udp.recvfrom(READ_SIZE)
        except OSError:  # none is left, or the system reports that an earlier one had no receiver
            return
        yield datagram
