"""The UDP sockets of the short code protocol.

The sockets reach only the LAN, and are open only while a code is in use.

A client sends discovery queries to a multicast group and to the broadcast address of each network. A server
listens for these queries on a fixed port, which several processes may share. The server replies from a second port
that it does not share.

All datagrams have a TTL of 1, so routers do not forward them. A sender outside the LAN therefore never receives a
reply.
"""

import errno
import ipaddress
import socket
import struct
import sys
from collections import Counter
from contextlib import suppress
from typing import Protocol

import trio

from failover.errors import PortInUse, Unreachable
from failover.net.addresses import Address
from failover.net.interfaces import ipv4_networks
from failover.net.sockets import DATAGRAM_READ_SIZE

DISCOVERY_PORT = 47474
DISCOVERY_GROUP = "239.255.47.74"
"""The multicast group for discovery queries, from the administratively scoped range (RFC 2365)."""
BROADCAST_IP = "255.255.255.255"
DISCARD_PORT = 9
TTL = 1
"""The IP time to live. One hop keeps datagrams on the local network."""
ALLOW_LAN = (
    "allow the game, or the terminal or editor that starts it, in System Settings > Privacy & Security > "
    "Local Network"
)
LAN_DENIED = f"macOS blocks access to the local network; {ALLOW_LAN}"


class LanSockets(Protocol):
    """Carries the datagrams of the short code protocol, and may drop, duplicate or reorder them."""

    def send(self, data: bytes, address: Address) -> None:
        """Send a datagram, best effort. This never blocks, and never raises for network errors."""

    def call(self, data: bytes) -> None:
        """Send a discovery query to all short code servers on the LAN."""

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next received datagram and its source, or None."""

    async def wait_readable(self) -> None:
        """Wait until `receive_nowait` may have a datagram."""

    def close(self) -> None:
        """Close the sockets."""


class UdpLanSockets:
    """Implements `LanSockets` with IPv4, which every LAN supports.

    Args:
        bind: The local IP address to use, or "0.0.0.0" for all interfaces.
        hears_calls: Whether to listen for discovery queries, as the member that issued a short code does.

    Raises:
        PortInUse: If another program holds the discovery port.
        Unreachable: If the networks cannot be listed, or an IPv4 socket cannot be opened.
    """

    def __init__(self, bind: str, *, hears_calls: bool) -> None:
        self.counters: Counter[str] = Counter()
        """The number of socket errors, by error name."""
        try:
            self._networks = ipv4_networks(bind)
        except (OSError, RuntimeError) as error:  # listing can fail while a VPN connects or disconnects
            raise Unreachable(
                f"cannot list this computer's networks for short codes ({error}); try again, or use a ticket"
            ) from None
        self._sockets: list[socket.socket] = []
        try:
            self._own = _open(bind, 0)
            self._sockets.append(self._own)
            if hears_calls:
                self._sockets.append(self._open_discovery_socket())
        except BaseException as error:
            self.close()
            if isinstance(error, OSError):
                raise Unreachable(
                    f"cannot open a socket for short codes ({error.strerror}); use a ticket instead"
                ) from None
            raise

    def _open_discovery_socket(self) -> socket.socket:
        try:
            # Bind to all interfaces: on some systems, a socket bound to one address receives no broadcasts.
            listener = _open("", DISCOVERY_PORT, shared=True)
        except OSError as error:
            raise PortInUse(
                f"cannot listen for short codes on UDP port {DISCOVERY_PORT} ({error.strerror}); "
                "use a ticket instead"
            ) from None
        for ip, _ in self._networks:
            request = struct.pack("4s4s", socket.inet_aton(DISCOVERY_GROUP), socket.inet_aton(ip))
            with suppress(OSError):  # without multicast, broadcasts still work
                listener.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
        return listener

    def send(self, data: bytes, address: Address) -> None:
        """Send a datagram, and count any socket error."""
        self._send(data, address.ip, address.port)

    def _send(self, data: bytes, ip: str, port: int) -> None:
        try:
            self._own.sendto(data, (ip, port))
        except (OSError, OverflowError) as error:
            self.counters[f"send: {errno.errorcode.get(getattr(error, 'errno', None) or 0, 'other')}"] += 1

    def call(self, data: bytes) -> None:
        """Send a discovery query by multicast and by broadcast on each network."""
        for ip, broadcast_ip in self._networks:
            with suppress(OSError):
                self._own.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(ip))
                self._send(data, DISCOVERY_GROUP, DISCOVERY_PORT)
            self._send(data, broadcast_ip or BROADCAST_IP, DISCOVERY_PORT)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next datagram from any of the sockets, with its source, or None."""
        for each in self._sockets:
            for _ in range(16):  # each failed call clears one pending error from the socket
                try:
                    data, name = each.recvfrom(DATAGRAM_READ_SIZE)
                except BlockingIOError, InterruptedError:
                    break
                except OSError as error:
                    self.counters[f"socket: receive {errno.errorcode.get(error.errno or 0, 'other')}"] += 1
                    continue
                return data, Address(name[0], name[1])
        return None

    async def wait_readable(self) -> None:
        async with trio.open_nursery() as nursery:

            @trio.lowlevel.enable_ki_protection  # makes trio raise KeyboardInterrupt in the main task instead
            async def wait(each: socket.socket) -> None:
                await trio.lowlevel.wait_readable(each)
                nursery.cancel_scope.cancel()

            for each in self._sockets:
                nursery.start_soon(wait, each)

    def close(self) -> None:
        """Close the sockets. Calling this again has no effect."""
        for each in self._sockets:
            if each.fileno() != -1 and trio.lowlevel.in_trio_run():
                trio.lowlevel.notify_closing(each)
            each.close()


def _open(bind: str, port: int, *, shared: bool = False) -> socket.socket:
    opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    try:
        opened.setblocking(False)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        opened.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, TTL)
        opened.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, TTL)
        opened.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 1)
        if shared:
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if hasattr(socket, "SO_REUSEPORT"):  # macOS and the BSDs need this option to share a port
                with suppress(OSError):
                    opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        opened.bind((bind, port))
    except OSError:
        opened.close()
        raise
    return opened


def is_lan_denied(bind: str) -> bool:
    """Return whether macOS denies this program the Local Network permission, which has no API to query it.

    A denied send fails with EHOSTUNREACH (https://github.com/dotnet/runtime/issues/114450). So can a send over a
    VPN, to an IPv6 address without a route, or to a computer that is switched off. A broadcast on an attached
    network has none of these causes, so this function sends an empty one to the discard port. If the user has not
    been asked yet, that also opens the prompt.
    """
    if sys.platform == "darwin":
        with suppress(OSError), _open(bind, 0) as probe:
            for ip, broadcast_ip in ipv4_networks(bind):
                try:
                    if broadcast_ip and not ipaddress.ip_address(ip).is_loopback:
                        probe.sendto(b"", (broadcast_ip, DISCARD_PORT))
                except OSError as error:
                    if error.errno == errno.EHOSTUNREACH:
                        return True
    return False
