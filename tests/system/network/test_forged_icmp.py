"""A forged ICMP "fragmentation needed" message makes an ordinary socket fragment datagrams, but not
`UdpTransport`.
"""

import socket
import struct
from contextlib import closing
from pathlib import Path

import pytest

from failover.net.sockets import UdpTransport
from tests.support.waiting import DEADLINE_S
from tests.system.network.support.namespaces import call_inside, udp_socket
from tests.system.network.support.wireguard import checksum

ICMP_UNREACHABLE, FRAGMENTATION_NEEDED = 3, 4
FORGED_MTU = 576
SIZE = 1400
"""Fits the link, but exceeds 1280, below which some kernels do not lower the path MTU."""


def forge_too_big(namespace: str, victim: tuple[str, int], target: tuple[str, int]) -> None:
    """Send `victim` an ICMP error that claims its datagrams to `target` exceed the path MTU."""
    ends = socket.inet_aton(victim[0]) + socket.inet_aton(target[0])
    head = struct.pack(">BBHHHBBH", 0x45, 0, 28 + SIZE, 1, 0x4000, 64, socket.IPPROTO_UDP, 0) + ends
    said = head + struct.pack(">HHHH", victim[1], target[1], 8 + SIZE, 0)
    start = struct.pack(">BBHHH", ICMP_UNREACHABLE, FRAGMENTATION_NEEDED, 0, 0, FORGED_MTU)
    message = start[:2] + struct.pack(">H", checksum(start + said)) + start[4:] + said

    def send() -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as raw:
            raw.sendto(message, (victim[0], 0))

    call_inside(namespace, send)


def fragments_made(namespace: str) -> int:
    """Return the number of IP fragments that the namespace has created so far."""

    def look() -> int:
        names, values = (
            line.split()
            for line in Path("/proc/thread-self/net/snmp").read_text().splitlines()
            if line[:3] == "Ip:"
        )
        return int(values[names.index("FragCreates")])

    return call_inside(namespace, look)


@pytest.mark.parametrize("bind", ["10.77.0.1", "::"])
def test_a_forged_icmp_too_big_message_does_not_cause_fragmentation(lan, bind):
    """The "::" case covers dual-stack sockets, which members use."""
    victim, peer, attacker = lan.namespaces
    with (
        udp_socket(peer, lan.addresses[1], timeout_s=DEADLINE_S) as receiver,
        udp_socket(victim, lan.addresses[0]) as ordinary,
        closing(call_inside(victim, lambda: UdpTransport(bind))) as ours,
    ):
        target = receiver.getsockname()
        for source in (ordinary.getsockname(), (lan.addresses[0], ours.address.port)):
            ordinary.sendto(b"known", target)  # make sure that the route is in use
            receiver.recv(2048)
            forge_too_big(attacker, source, target)
        ordinary.sendto(bytes(SIZE), target)
        assert len(receiver.recv(2048)) == SIZE
        made = fragments_made(victim)
        assert made > 0, "the forged message did not affect the ordinary socket, so this test proves nothing"
        ours.send(bytes(SIZE), type(ours.address)(*target))
        assert len(receiver.recv(2048)) == SIZE
        assert fragments_made(victim) == made
