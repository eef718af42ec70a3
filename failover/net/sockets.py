"""The `Transport` protocol, and its implementation with a UDP socket.

The main loop exchanges datagrams through a `Transport`. The transport can be a UDP socket, a game's own network
(see `named_transport`) or a simulated network.

Network errors are counted rather than raised, because Raft tolerates lost datagrams. Examples are full buffers,
unreachable networks and firewall rejections. Windows reports some network errors later, from a receive call (codes
10054, 10052 and 10040). Those errors are also counted rather than raised.
"""

import errno
import ipaddress
import socket
import sys
import threading
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import Protocol, runtime_checkable

import psutil
import trio

from failover import inherited_files
from failover.errors import BadAddress, PortInUse
from failover.net.addresses import Address, HopLimitedAddress
from failover.net.interfaces import interface_ips, routed_ips

ALL = "::"
"""The wildcard bind address: all interfaces, with IPv6 and IPv4 on one dual-stack socket."""
RECEIVE_BUFFER_SIZE = 4 << 20
"""The size of the socket receive buffer to request, in bytes. The operating system may grant less.

The buffer holds the datagrams that arrive while the process is paused or busy.
"""
DATAGRAM_READ_SIZE = 2048
"""The buffer size for reading one datagram, in bytes.

It exceeds the largest valid datagram, so that an oversized one is detected rather than truncated to a valid size.
"""
network_cut = threading.Event()
"""While this is set, every `UdpTransport` of the process drops all datagrams; see `failover.rooms.tryout`."""
_new_tuple = tuple.__new__
"""Creates an `Address` without calling its constructor, which is written in Python and takes twice as long."""
_LOOPBACK = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
_TTL_OPTIONS = ((socket.IPPROTO_IP, socket.IP_TTL), (socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS))
_LINUX_IP_MTU_DISCOVER, _LINUX_IP_PMTUDISC_PROBE = 10, 3
_LINUX_IPV6_MTU_DISCOVER = 23
"""The Linux socket options that set the "do not fragment" flag and ignore the discovered path MTU.

Because the path MTU is ignored, a forged ICMP "packet too big" message has no effect.
"""


class Transport(Protocol):
    """Carries datagrams of at most 1,200 bytes between addresses, and may drop, duplicate, delay or reorder them.

    `open_member(transport=...)` accepts any object with these methods. For a network that identifies players by
    name (Steam, WebRTC), use `NamedTransport`. All members of a cluster must use the same kind of transport.

    The library encrypts and authenticates all traffic and does not trust source addresses, so a transport needs no
    security of its own. Only the member's thread uses the transport, and `open_member` closes it.
    """

    def send(self, data: bytes, address: Address) -> None:
        """Send a datagram, best effort. This must not block, or raise for network errors."""

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next received datagram and its source, or None. This must not raise for network errors."""

    async def wait_readable(self) -> None:
        """Wait until `receive_nowait` may have a datagram. This is a trio checkpoint, and is safe to cancel."""

    def close(self) -> None:
        """Close the transport. A task that is in `wait_readable` gets `trio.ClosedResourceError`."""

    @property
    def local_addresses(self) -> Sequence[Address]:
        """The addresses at which other members may reach this transport, best first. They are put in tickets."""


@runtime_checkable
class CountsLosses(Protocol):
    """An optional extension of `Transport` whose counters are included in `Status.dropped`."""

    @property
    def counters(self) -> Mapping[str, int]:
        """The number of datagrams that the transport dropped, by reason."""


class UdpTransport:
    """A `Transport` that uses one unconnected, non-blocking UDP socket.

    Args:
        bind: A local IP address. Use "::" for all IPv6 and IPv4 interfaces, or "0.0.0.0" for all IPv4 interfaces.
        port: The UDP port, or 0 to let the operating system choose a free one.

    Raises:
        PortInUse: If another program holds the port.
        BadAddress: If `bind` is not an IP address of this computer, or `port` is out of range.
    """

    def __init__(self, bind: str = ALL, port: int = 0) -> None:
        self.counters: Counter[str] = Counter()
        """The number of failed sends and receives, by operating system error name."""
        self._socket = _open_socket(bind, port)
        inherited_files.close_on_fork(self._socket.fileno())
        name = self._socket.getsockname()
        self.address = Address(name[0], name[1])
        """The address that the socket is bound to, including the port that the operating system chose."""
        self._interfaces: list[str] = []
        """The IP addresses from the last successful listing of the network interfaces."""
        self._is_ipv6 = self._socket.family == socket.AF_INET6
        self._is_dual = self._is_ipv6 and bind == ALL
        self._sendto = self._socket.sendto
        self._recvfrom = self._socket.recvfrom
        self._send_lock = threading.Lock()
        """Keeps another thread's datagram from leaving while the socket's TTL is lowered."""

    def send(self, data: bytes, address: Address) -> None:
        """Send one datagram. Errors are counted in `counters` instead of being raised."""
        if network_cut.is_set():
            return
        ip, port = address
        if self._is_ipv6 and ":" not in ip:
            ip = f"::ffff:{ip}"
        try:
            with self._send_lock:
                if type(address) is HopLimitedAddress:
                    self._send_with_ttl(data, (ip, port), address.ttl)
                else:
                    self._sendto(data, (ip, port))
        except (OSError, OverflowError, ValueError) as error:
            self._count("send", error)

    def _send_with_ttl(self, data: bytes, target: tuple[str, int], ttl: int) -> None:
        """Set both TTL options that the socket accepts: systems differ in which covers dual-stack IPv4."""
        with ExitStack() as restore:
            for level, option in _TTL_OPTIONS:
                with suppress(OSError):
                    normal = self._socket.getsockopt(level, option)
                    self._socket.setsockopt(level, option, ttl)
                    restore.callback(self._socket.setsockopt, level, option, normal)
            self._sendto(data, target)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next datagram and its source, or None. An empty datagram is valid and does not mean EOF."""
        for _ in range(16):  # each failed call clears one pending error from the socket
            try:
                data, name = self._recvfrom(DATAGRAM_READ_SIZE)
            except BlockingIOError, InterruptedError:
                return None
            except OSError as error:
                if error.errno == errno.EBADF:
                    return None
                self._count("receive", error)
                continue
            if network_cut.is_set():
                continue
            ip = name[0]
            if self._is_ipv6:
                # Convert an IPv4-mapped address (::ffff:1.2.3.4) to plain IPv4, and strip any IPv6 scope ID.
                ip = ip[7:] if ip[:7] == "::ffff:" and "." in ip else ip.partition("%")[0]
            return data, _new_tuple(Address, (ip, name[1]))
        return None

    async def wait_readable(self) -> None:
        """Wait until the socket is readable. Cancellation does not lose datagrams."""
        await trio.lowlevel.wait_readable(self._socket)

    def fileno(self) -> int:
        """Return the socket's file descriptor, for use with selectors, or -1 if the socket is closed."""
        return self._socket.fileno()

    def close(self) -> None:
        """Close the socket. Calling this again has no effect."""
        if self._socket.fileno() != -1:
            inherited_files.unregister(self._socket.fileno())
            if trio.lowlevel.in_trio_run():
                trio.lowlevel.notify_closing(self._socket)
            self._socket.close()

    @property
    def local_addresses(self) -> tuple[Address, ...]:
        """The local addresses at which the socket receives datagrams.

        Normally this is the one address that the socket is bound to. If the socket is bound to all interfaces, the
        result has the addresses of all active interfaces, with loopback last.
        """
        if not ipaddress.ip_address(self.address.ip).is_unspecified:
            return (self.address,)
        families = [socket.AF_INET6] if self._is_ipv6 else [socket.AF_INET]
        if self._is_dual:
            families.insert(0, socket.AF_INET)
        try:
            self._interfaces = interface_ips(families)
        # Listing the interfaces can fail while a VPN connects or disconnects, and Android may deny access.
        except (OSError, RuntimeError, psutil.Error) as error:
            self.counters[f"socket: list of interfaces {type(error).__name__}"] += 1
        ips = self._interfaces or [*routed_ips(families), *(_LOOPBACK[family] for family in families)]
        return tuple(Address(ip, self.address.port) for ip in ips)

    def _count(self, doing: str, error: Exception) -> None:
        number = getattr(error, "winerror", None) or getattr(error, "errno", None)
        name = str(errno.errorcode.get(number or 0, number or type(error).__name__))
        # Use the same error names on Windows as elsewhere.
        self.counters[f"socket: {doing} {name.removeprefix('WSA')}"] += 1


def _open_socket(bind: str, port: int) -> socket.socket:
    try:
        ip = ipaddress.ip_address(bind)
    except ValueError:
        raise BadAddress(f"bind must be an IP address, or {ALL} for all interfaces, got {bind[:60]!r}") from None
    if not 0 <= port <= 65_535:
        raise BadAddress(f"port must be from 1 to 65535, or 0 for any free port, got {port}")
    if bind == ALL:
        if socket.has_dualstack_ipv6():
            with suppress(BadAddress):  # IPv6 may be supported but disabled
                return _bound(socket.AF_INET6, bind, port, is_dual=True)
        return _bound(socket.AF_INET, "0.0.0.0", port)  # noqa: S104  # other computers must reach it
    return _bound(socket.AF_INET if ip.version == 4 else socket.AF_INET6, bind, port)


def _bound(family: socket.AddressFamily, bind: str, port: int, *, is_dual: bool = False) -> socket.socket:
    opened = socket.socket(family, socket.SOCK_DGRAM)
    try:
        opened.setblocking(False)
        _set_options(opened, is_dual=is_dual)
        opened.bind((bind, port))
    except OSError as error:
        opened.close()
        if error.errno in (errno.EADDRINUSE, errno.EACCES) or getattr(error, "winerror", None) in (10048, 10013):
            raise PortInUse(
                f"UDP port {port} on {bind} is in use; choose another port, or 0 for any free port"
            ) from None
        raise BadAddress(f"cannot bind to {bind} ({error.strerror}); use an IP address of this computer") from None
    return opened


def _set_options(opened: socket.socket, *, is_dual: bool) -> None:
    """Set the socket options. They are all optional, so those that the operating system rejects are skipped."""
    options = [(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_SIZE)]
    if opened.family == socket.AF_INET6:
        options.append((socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0 if is_dual else 1))
    if sys.platform == "linux":
        if opened.family == socket.AF_INET6:
            options.append((socket.IPPROTO_IPV6, _LINUX_IPV6_MTU_DISCOVER, _LINUX_IP_PMTUDISC_PROBE))
        if opened.family == socket.AF_INET or is_dual:
            options.append((socket.IPPROTO_IP, _LINUX_IP_MTU_DISCOVER, _LINUX_IP_PMTUDISC_PROBE))
    for level, option, value in options:
        try:
            opened.setsockopt(level, option, value)
        except OSError:
            continue
