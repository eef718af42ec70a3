"""The relay's UDP socket, which replies to each client from the local address that the client sent to.

A socket that is bound to all interfaces normally leaves the source address to the routing table. On a server with
several addresses, such as a primary and a floating one, a reply can then come from the wrong address, and the
client's NAT drops it. Linux reports each datagram's destination in a PKTINFO control message, and accepts the same
message to set the source (ip(7), and RFC 3542, section 6).
"""

import socket
import sys

from failover.net.addresses import Address
from failover.net.sockets import DATAGRAM_READ_SIZE, UdpTransport

_CONTROL_SIZE = 64
_ANY_INTERFACE = bytes(4)


class _ReturnAddress(Address):
    """A client's address, together with the control message that sets the source of datagrams to that client.

    It compares equal to a plain `Address`. The server stores it when the client registers, so the transport needs
    no table of its own that forged datagrams could fill or change.
    """

    control: list[tuple[int, int, bytes]]


class _PacketInfoTransport(UdpTransport):
    """A Linux UDP socket whose `receive_nowait` returns addresses that make `send` use the right source."""

    def __init__(self, bind: str, port: int) -> None:
        super().__init__(bind, port)
        if self._is_ipv6:  # on a dual-stack socket, this option also covers IPv4
            self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        else:
            self._socket.setsockopt(socket.IPPROTO_IP, socket.IP_PKTINFO, 1)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        try:
            data, control, _, name = self._socket.recvmsg(DATAGRAM_READ_SIZE, _CONTROL_SIZE)
        except BlockingIOError:
            return None
        except OSError as error:
            self._count("receive", error)
            return None
        if control:
            # Clear the interface index, because the route to the client may use another interface.
            level, kind, info = control[0]
            control[0] = level, kind, info[:16] + _ANY_INTERFACE if self._is_ipv6 else _ANY_INTERFACE + info[4:]
        ip = name[0].removeprefix("::ffff:") if "." in name[0] else name[0]
        source = tuple.__new__(_ReturnAddress, (ip, name[1]))  # twice as fast as the constructor
        source.control = control
        return data, source

    def send(self, data: bytes, address: Address) -> None:
        assert isinstance(address, _ReturnAddress), "a relay sends only to addresses that it has received from"
        ip, port = address
        if self._is_ipv6 and ":" not in ip:
            ip = f"::ffff:{ip}"
        try:
            self._socket.sendmsg((data,), address.control, 0, (ip, port))
        except OSError as error:
            self._count("send", error)


def open_transport(bind: str, port: int) -> UdpTransport:
    """Open the relay's socket. Outside Linux, the operating system chooses the source address of replies."""
    return _PacketInfoTransport(bind, port) if sys.platform == "linux" else UdpTransport(bind, port)
