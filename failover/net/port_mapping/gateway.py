"""Finds the default IPv4 gateway, and exchanges UDP datagrams and HTTP requests with it.

Neither the standard library nor psutil can read the routing table. The netifaces forks can, but they are C
extensions that all install the same module name, so depending on one could break a game that uses another.
"""

import ctypes
import re
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

import h11
import trio

from failover.errors import MalformedBytes
from failover.net.addresses import Address
from failover.net.port_mapping.protocol import MappingFailed, NoResponse, NotSupported

UDP_TIMEOUTS_S = (0.25, 0.5, 1.0)
"""How long to wait for a reply after each transmission of a request.

The backoff starts as in RFC 6886, section 3.1, but ends much sooner, because a player is waiting for a ticket.
"""
HTTP_TIMEOUT_S = 3.0
DATAGRAM_SIZE_MAX = 2048
HTTP_RESPONSE_SIZE_MAX = 128 * 1024
ROUTE_COMMAND_TIMEOUT_S = 2.0
_INTERNET_IP = "192.0.2.1"
"""An address that only the default route matches (RFC 5737). Nothing is sent to it."""


@dataclass(frozen=True)
class Gateway:
    """The default gateway, and this computer's address on the gateway's network."""

    ip: str
    local_ip: str

    async def ask[T](self, requests: Sequence[tuple[bytes, Address]], parse: Callable[[bytes], T]) -> T:
        """Send the datagrams, with retransmissions, and return the first reply that `parse` accepts.

        Datagrams from other senders than the gateway are ignored, and so are those for which `parse` raises
        `MalformedBytes`. Raises `NoResponse` if no valid reply arrives.
        """
        try:
            with await self.open_udp() as udp:
                for timeout_s in UDP_TIMEOUTS_S:
                    await _send_any(udp, requests)
                    with trio.move_on_after(timeout_s):
                        return await self._receive(udp, parse)
        except OSError as error:
            raise self._unreachable(error) from None
        raise NotSupported(
            f"the router at {self.ip} does not respond to UPnP, NAT-PMP or PCP",
            "enable UPnP in the router's settings",
        )

    async def _receive[T](self, udp: trio.socket.SocketType, parse: Callable[[bytes], T]) -> T:
        while True:
            # Windows reports an ICMP "port unreachable" message as a connection reset on the next receive.
            with suppress(MalformedBytes, ConnectionResetError):
                data, source = await udp.recvfrom(65_535)  # Windows raises an error instead of truncating
                if source[0] == self.ip and len(data) <= DATAGRAM_SIZE_MAX:
                    return parse(data)

    async def http(
        self, port: int, path: str, headers: Sequence[tuple[str, str]] = (), body: bytes = b""
    ) -> tuple[int, bytes]:
        """Send a GET request, or a POST request if there is a body, and return the response's status and body.

        Redirects are not followed, and no proxy is used. Raises `MalformedBytes` for an invalid response, and
        `NoResponse` for a network error or a timeout.
        """
        connection = h11.Connection(h11.CLIENT)
        fields = [("Host", f"{self.ip}:{port}"), ("Connection", "close"), *headers]
        if body:
            fields.append(("Content-Length", str(len(body))))
        request = h11.Request(method="POST" if body else "GET", target=path, headers=fields)
        events = (request, h11.Data(body), h11.EndOfMessage())
        try:
            with trio.move_on_after(HTTP_TIMEOUT_S):
                async with await self.open_tcp(port) as stream:
                    # Some routers expect the whole request in one segment.
                    await stream.send_all(b"".join(connection.send(event) or b"" for event in events))
                    return await _read_response_untrusted(connection, stream)
        except (OSError, trio.BrokenResourceError) as error:
            raise self._unreachable(error) from None
        raise NoResponse(f"the router at {self.ip} did not complete a UPnP request in time", "restart the router")

    async def open_udp(self) -> trio.socket.SocketType:
        """Open a UDP socket on the gateway's network. Its multicast datagrams stay on that network."""
        udp = trio.socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, 1)
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(self.local_ip))
            await udp.bind((self.local_ip, 0))
        except BaseException:
            udp.close()
            raise
        return udp

    async def open_tcp(self, port: int) -> trio.abc.Stream:
        return await trio.open_tcp_stream(self.ip, port, local_address=self.local_ip)

    def _unreachable(self, error: Exception) -> NoResponse:
        reason = getattr(error.__cause__ or error, "strerror", None) or "connection failed"
        return NoResponse(
            f"cannot reach the router at {self.ip} ({reason})", "allow this program to use the local network"
        )


async def _send_any(udp: trio.socket.SocketType, requests: Sequence[tuple[bytes, Address]]) -> None:
    """Send all datagrams, and raise OSError only if none could be sent. Some systems refuse multicast."""
    errors = []
    for data, address in requests:
        try:
            await udp.sendto(data, address)
        except OSError as error:
            errors.append(error)
    if len(errors) == len(requests):
        raise errors[0]


async def _read_response_untrusted(connection: h11.Connection, stream: trio.abc.Stream) -> tuple[int, bytes]:
    status, body, size = 0, bytearray(), 0
    while size <= HTTP_RESPONSE_SIZE_MAX:
        try:
            event = connection.next_event()
        except h11.RemoteProtocolError:
            raise MalformedBytes("HTTP response") from None
        if event is h11.NEED_DATA:
            data = await stream.receive_some(4096)
            size += len(data)
            connection.receive_data(bytes(data))
        elif isinstance(event, h11.Response):
            status = event.status_code
        elif isinstance(event, h11.Data):
            body += event.data
        elif not isinstance(event, h11.InformationalResponse):
            return status, bytes(body)
    raise MalformedBytes("HTTP response size")


async def find_gateway() -> Gateway:
    """Return the default IPv4 gateway, without sending anything. Raises `MappingFailed` if there is none."""
    return await trio.to_thread.run_sync(_find_gateway, abandon_on_cancel=True)


def _find_gateway() -> Gateway:
    with suppress(OSError, subprocess.SubprocessError), socket.socket(type=socket.SOCK_DGRAM) as probe:
        if (ip := _gateway_ip()) is not None:
            probe.connect((ip, 9))  # this only selects the local address
            return Gateway(ip, probe.getsockname()[0])
    raise MappingFailed("this computer has no IPv4 router", "check the network connection and turn off any VPN")


def _gateway_ip() -> str | None:
    if sys.platform == "linux":
        return parse_linux_routes(Path("/proc/net/route").read_text(encoding="ascii", errors="replace"))
    elif sys.platform == "win32":
        row = ctypes.create_string_buffer(56)  # a MIB_IPFORWARDROW, whose fourth DWORD is the next hop
        destination = ctypes.c_uint32.from_buffer_copy(socket.inet_aton(_INTERNET_IP))
        failed = ctypes.WinDLL("iphlpapi").GetBestRoute(destination, 0, row)
        return None if failed or not any(row.raw[12:16]) else socket.inet_ntoa(row.raw[12:16])
    else:
        output = subprocess.check_output(
            ("/sbin/route", "-n", "get", "default"),
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=ROUTE_COMMAND_TIMEOUT_S,
        )
        return parse_bsd_route(output.decode("ascii", "replace"))


def parse_linux_routes(table: str) -> str | None:
    """Return the gateway of the default route with the lowest metric in the text of /proc/net/route."""
    rows = (line.split() for line in table.splitlines()[1:])
    defaults = [(int(row[6]), int(row[2], 16)) for row in rows if row[1] == row[7] == "00000000"]
    _, gateway = min(defaults, default=(0, 0))
    return socket.inet_ntoa(struct.pack("=I", gateway)) if gateway else None


def parse_bsd_route(output: str) -> str | None:
    """Return the gateway in the output of `route -n get default` on macOS and the BSDs."""
    found = re.search(r"^\s*gateway: (\S+)", output, re.MULTILINE)
    try:
        return str(IPv4Address(found[1])) if found else None
    except ValueError:  # a VPN's route names an interface instead
        return None
