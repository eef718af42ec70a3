"""A relay server on an in-memory network."""

import random

import trio

from failover.net.addresses import Address
from failover.net.relay import names
from failover.net.relay.server import RelayServer
from failover.net.relay.serving import handle_batch


class Relay:
    def __init__(self, world, ip="11.0.0.1", **options):
        self.name, self.address = ip, Address(ip, names.DEFAULT_PORT)
        self._world, self._options = world, options
        self.start()

    def start(self):
        transport = self._world.air.transport(self.address)
        now = trio.current_time()
        self.server = RelayServer(entropy=random.randbytes, now=now, **self._options)
        self._world._nursery.start_soon(self._serve, self.server, transport)

    async def _serve(self, server, transport):
        while True:
            with trio.move_on_at(server.deadline):
                await transport.wait_readable()
            handle_batch(server, transport, trio.current_time())

    def kill(self):
        self._world.air.lose(self.address)
