"""Runs a relay server on a transport."""

from __future__ import annotations

from collections.abc import Callable
from typing import NoReturn

import trio

from failover.net.relay.server import RelayServer
from failover.net.sockets import Transport

RECEIVE_BATCH_SIZE = 256
"""How many datagrams are handled between two checkpoints, so that a flood cannot delay a shutdown."""


async def serve(server: RelayServer, transport: Transport, clock: Callable[[], float]) -> NoReturn:
    """Pass received datagrams to the server and run its timer, until canceled."""
    receive, handle = transport.receive_nowait, server.datagram_received
    while True:
        with trio.move_on_after(max(0.0, server.deadline - clock())):
            while True:
                await transport.wait_readable()
                now = clock()
                for _ in range(RECEIVE_BATCH_SIZE):
                    if (datagram := receive()) is None:
                        break
                    handle(datagram[0], datagram[1], now)
        server.tick(clock())
