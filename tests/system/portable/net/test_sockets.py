"""`UdpTransport` on real loopback sockets with ephemeral ports."""

import errno
import ipaddress
import os
import random
import socket
import sys
import time
from contextlib import closing

import pytest
import trio

from failover.errors import BadAddress, PortInUse
from failover.net.addresses import Address
from failover.net.peers import Peers
from failover.net.sockets import Transport, UdpTransport, network_cut
from tests.support.waiting import DEADLINE_S, until
from tests.system.support.wine import not_on_wine
from tests.unit.net.support.memory_network import CLUSTER, CODEC, SECRETS, append, notice


async def run_peers(peers: Peers, transport: Transport) -> None:
    while True:
        timeout = max(0.0, min(peers.deadline - time.monotonic(), 3600.0))
        with trio.move_on_after(timeout):
            await transport.wait_readable()
        now = time.monotonic()
        while (received := transport.receive_nowait()) is not None:
            peers.datagram_received(*received, now)
        if peers.deadline <= now:
            peers.tick(now)


def build(number: int, transport: Transport) -> Peers:
    dice = random.Random(number)
    return Peers(
        private_key=bytes([number]) * 32, cluster=CLUSTER, secrets=SECRETS, name="", incarnation=1,
        previous_incarnation=0, codec=CODEC, transmit=transport.send, entropy=dice.randbytes,
    )  # fmt: skip


async def test_a_cut_network_drops_datagrams_in_both_directions():
    with closing(UdpTransport("127.0.0.1")) as transport, socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.1", 0))
        peer.settimeout(DEADLINE_S)
        address = Address(*peer.getsockname())
        network_cut.set()
        try:
            transport.send(b"lost", address)
            peer.sendto(b"lost", transport.address)
            await transport.wait_readable()
            assert transport.receive_nowait() is None
        finally:
            network_cut.clear()
        transport.send(b"restored", address)
        peer.sendto(b"restored", transport.address)
        assert peer.recv(100) == b"restored"
        assert await until(transport.receive_nowait) == (b"restored", address)


async def test_two_members_talk_over_real_sockets():
    transports = [UdpTransport("127.0.0.1") for _ in range(2)]
    alice, bob = (build(n + 1, transport) for n, transport in enumerate(transports))
    members = {peers.member: (t.address,) for peers, t in zip((alice, bob), transports, strict=True)}
    async with trio.open_nursery() as nursery:
        for peers, transport in zip((alice, bob), transports, strict=True):
            peers.set_members(members)
            nursery.start_soon(run_peers, peers, transport)
        alice.send(bob.member, notice(1), time.monotonic())
        await until(lambda: bob.inbox)
        alice.send(bob.member, append(50, 10_000), time.monotonic())
        await until(lambda: len(bob.inbox) == 2)
        nursery.cancel_scope.cancel()
    assert [message for _, message in bob.inbox] == [notice(1), append(50, 10_000)]
    for transport in transports:
        transport.close()
        transport.close()


async def test_an_empty_datagram_is_delivered():
    receiver, sender = UdpTransport("127.0.0.1"), UdpTransport("127.0.0.1")
    sender.send(b"", receiver.address)
    sender.send(b"x", receiver.address)
    for expected in (b"", b"x"):
        with trio.fail_after(DEADLINE_S):
            await receiver.wait_readable()
        assert receiver.receive_nowait() == (expected, sender.address)
    assert receiver.receive_nowait() is None
    receiver.close()
    sender.close()


def test_network_errors_are_counted_not_raised():
    transport = UdpTransport("127.0.0.1")
    transport.send(bytes(70_000), transport.address)
    transport.send(b"x", Address("192.0.2.1", 0))
    transport.send(b"x", Address("2001:db8::1", 5))
    transport.send(b"x", Address("not a name", 5))  # the resolver rejects this without waiting for a DNS server
    assert sum(transport.counters.values()) >= 3
    assert transport.receive_nowait() is None
    transport.close()
    transport.send(b"x", Address("127.0.0.1", 5))
    assert transport.receive_nowait() is None


class Broken:
    """A `recvfrom` that fails three times, as on Windows after a peer's port has closed."""

    def __init__(self):
        self.calls = 0

    def __call__(self, size):
        self.calls += 1
        if self.calls > 3:
            raise BlockingIOError
        raise ConnectionResetError(errno.ECONNRESET, "reset")


def test_errors_on_receiving_do_not_end_the_loop():
    transport = UdpTransport("127.0.0.1")
    transport._recvfrom = Broken()
    assert transport.receive_nowait() is None
    assert transport.counters == {"socket: receive ECONNRESET": 3}
    transport.close()


def test_a_port_in_use_raises_a_clear_error():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        with pytest.raises(PortInUse, match="in use; choose another"):
            UdpTransport("127.0.0.1", taken.getsockname()[1])


NOT_ON_WINE = not_on_wine("Wine lets a socket bind to an address that the computer does not have")


@pytest.mark.parametrize(
    ("bind", "port"),
    [("example.org", 0), pytest.param("192.0.2.77", 0, marks=NOT_ON_WINE), ("", 0), ("127.0.0.1", 70_000)],
)
def test_a_bad_bind_address_raises_a_one_line_error(bind, port):
    with pytest.raises(BadAddress) as caught:
        UdpTransport(bind, port)
    assert "\n" not in str(caught.value)


def test_local_addresses_end_with_loopback():
    transport = UdpTransport()
    found = transport.local_addresses
    assert found and all(address.port == transport.address.port for address in found)
    loopback = [ipaddress.ip_address(address.ip).is_loopback for address in found]
    assert loopback == sorted(loopback)
    transport.close()


@pytest.mark.skipif(not socket.has_ipv6 or sys.platform == "win32", reason="needs IPv6 on loopback")
async def test_one_socket_serves_both_families():
    both, four = UdpTransport("::"), UdpTransport("127.0.0.1")
    four.send(b"hi", Address("127.0.0.1", both.address.port))
    with trio.fail_after(DEADLINE_S):
        await both.wait_readable()
    assert both.receive_nowait() == (b"hi", four.address)
    both.send(b"ho", four.address)
    with trio.fail_after(DEADLINE_S):
        await four.wait_readable()
    assert four.receive_nowait() == (b"ho", Address("127.0.0.1", both.address.port))
    both.close()
    four.close()


@pytest.mark.skipif(not hasattr(os, "fork"), reason="this system does not fork")
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")  # pytest-xdist has a thread
def test_a_helper_process_that_outlives_the_game_does_not_keep_the_port():
    transport = UdpTransport("127.0.0.1")
    ready, done = os.pipe(), os.pipe()
    child = os.fork()
    if child == 0:
        os.write(ready[1], b".")
        os.read(done[0], 1)
        os._exit(0)
    os.read(ready[0], 1)
    try:
        transport.close()
        UdpTransport("127.0.0.1", transport.address.port).close()
    finally:
        os.write(done[1], b".")
        os.waitpid(child, 0)
        for end in (*ready, *done):
            os.close(end)
