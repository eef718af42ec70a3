"""Runs a relay server on a UDP socket, in a plain blocking loop.

The relay has a single socket and no tasks, so it does not need trio. Under load, an event loop's overhead per
wake-up would cost about a fifth of the core.
"""

import selectors
from collections.abc import Callable
from itertools import islice

from failover.net.relay.server import RelayServer
from failover.net.sockets import Transport, UdpTransport

RECEIVE_BATCH_SIZE = 64
WAIT_S = 0.5
"""The longest wait for a datagram. On Windows, a signal does not interrupt the wait."""


def handle_batch(server: RelayServer, transport: Transport, now: float) -> None:
    """Handle the datagrams that have arrived, up to a limit, and run the server's timer.

    Receiving, handling and sending in three separate passes takes about 15% less time than alternating between
    system calls and Python code for every datagram.
    """
    handle, send = server.datagram_received, transport.send
    for data, source in list(islice(iter(transport.receive_nowait, None), RECEIVE_BATCH_SIZE)):
        handle(data, source, now)
    for data, destination in server.outbox:
        send(data, destination)
    server.outbox.clear()
    server.tick(now)


def serve(server: RelayServer, transport: UdpTransport, clock: Callable[[], float], until: float) -> None:
    """Serve until the clock reaches `until`."""
    with selectors.DefaultSelector() as selector:
        selector.register(transport, selectors.EVENT_READ)
        while (now := clock()) < until:
            handle_batch(server, transport, now)
            selector.select(WAIT_S)
