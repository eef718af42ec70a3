"""A busy computer gives the library's thread few turns, so each turn must carry all datagrams that are waiting."""

import os
import socket
from contextlib import closing, suppress

import trio

from failover.hosting.addresses import LOOPBACK
from failover.hosting.carrier.client_end import ClientEnd
from failover.hosting.carrier.loopback import bind_random_pair
from failover.hosting.carrier.ports import Ports
from failover.hosting.carrier.server_end import ServerEnd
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


async def test_a_burst_crosses_in_a_few_turns_in_both_directions(nursery):
    with closing(bind_random_pair(os.urandom)) as server, socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        ports = Ports(announce, os.urandom)
        server_end = ServerEnd(
            b"id",
            (LOOPBACK, server.port),
            ports,
            nursery,
            send_packets=None,
            drains=Drains(),
            is_open=lambda: True,
        )
        client_end = ClientEnd((), os.urandom)
        client_end.use(server_end.connect_locally(b"Ada"))
        nursery.start_soon(client_end.run)
        with closing(server_end):
            client.sendto(b"hello", client_end.address)
            _, player, _ = await receive(server.udp, 1)
            for source, address, target in (
                (client, client_end.address, server.udp),
                (server.udp, player, client),
            ):
                for data in BURST:
                    source.sendto(data, address)
                received, _, turns = await receive(target, len(BURST))
                assert received == BURST
                assert turns < len(BURST) / 5
