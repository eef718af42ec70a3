"""Datagrams between a client's socket and a server's, through both ends of the carrier."""

import os
import socket
from contextlib import closing, suppress

import pytest
import trio

from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.ports import Ports
from failover.hosting.carrier.server_end import ServerEnd
from failover.hosting.loopback import LOOPBACK, bind_random_pair
from failover.net.transfers.congestion import Drains
from tests.support.waiting import DEADLINE_S

BURST = [b"%d" % number for number in range(50)]


async def announce(port, member):
    pass


async def receive(sock, count):
    """Return the datagrams, their sender, and how many turns of the event loop delivered any."""
    received = []
    turns = 0
    with trio.fail_after(DEADLINE_S):
        while len(received) < count:
            await trio.lowlevel.wait_readable(sock)
            turns += 1
            with suppress(BlockingIOError):
                while True:
                    data, sender = sock.recvfrom(100)
                    received.append(data)
    return received, sender, turns


@pytest.fixture
async def route(nursery):
    """Yield the client's socket, the server's socket, and the address at which each reaches the other."""
    with closing(bind_random_pair(os.urandom)) as server, socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        server_end = ServerEnd(
            b"id",
            (LOOPBACK, server.port),
            Ports(announce, os.urandom),
            nursery,
            send_packets=None,
            drains=Drains(),
            is_open=lambda: True,
        )
        client_end = ClientEnd((), bind_random_pair(os.urandom))
        client_end.use(server_end.connect_locally(b"Ada"))
        nursery.start_soon(client_end.run)
        with closing(server_end):
            client.sendto(b"hello", client_end.address)
            _, player, _ = await receive(server.udp, 1)
            yield client, server.udp, client_end.address, player


async def test_a_burst_crosses_in_a_few_turns_in_both_directions(route):
    """A busy computer gives the library's thread few turns."""
    client, server, server_address, player = route
    for source, address, target in ((client, server_address, server), (server, player, client)):
        for data in BURST:
            source.sendto(data, address)
        received, _, turns = await receive(target, len(BURST))
        assert received == BURST
        assert turns < len(BURST) / 5


@pytest.mark.parametrize("is_same_user", [True, False])
async def test_only_the_same_user_can_answer_from_a_second_socket(route, monkeypatch, is_same_user):
    client, server, _, player = route
    if not is_same_user:
        monkeypatch.setattr("failover.hosting.carrier.server_end.is_same_user", lambda *_: False)
    with socket.socket(type=socket.SOCK_DGRAM) as second:
        second.sendto(b"second", player)
        server.sendto(b"first", player)
        expected = [b"second", b"first"] if is_same_user else [b"first"]
        received, _, _ = await receive(client, len(expected))
    assert received == expected
