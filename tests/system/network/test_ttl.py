"""A `UdpTransport` lowers the TTL of one datagram, and of no other."""

import socket
import sys
import threading
from contextlib import closing

import pytest

from failover.net.addresses import Address, HopLimitedAddress
from failover.net.diagnostics.tapped_transport import TappedTransport
from failover.net.sockets import UdpTransport
from tests.support.waiting import DEADLINE_S

COUNT = 50


def receive_ttl(receiver):
    data, [(_, _, ttl)], _, _ = receiver.recvmsg(100, 100)
    return data, int.from_bytes(ttl, sys.byteorder)


@pytest.mark.parametrize("bind", ["::", "127.0.0.1"])
def test_only_the_limited_datagrams_have_a_low_ttl_while_another_thread_sends(bind):
    with socket.socket(type=socket.SOCK_DGRAM) as receiver, closing(UdpTransport(bind)) as udp:
        receiver.bind(("127.0.0.1", 0))
        receiver.settimeout(DEADLINE_S)
        receiver.setsockopt(socket.IPPROTO_IP, socket.IP_RECVTTL, 1)
        target = Address(*receiver.getsockname())
        transport = TappedTransport(udp, lambda *_: None)

        def send(data, address):
            for _ in range(COUNT):
                transport.send(data, address)

        transport.send(b"normal", target)
        normal = receive_ttl(receiver)
        thread = threading.Thread(target=send, args=(b"normal", target))
        thread.start()
        send(b"limited", HopLimitedAddress.of(target, 3))
        thread.join()
        transport.send(b"normal", target)
        assert {receive_ttl(receiver) for _ in range(2 * COUNT + 1)} == {normal, (b"limited", 3)}
        assert not udp.counters
