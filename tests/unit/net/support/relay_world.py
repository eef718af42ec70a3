"""A relay server and its clients on a lossless in-memory network, with a clock that the test advances."""

import random
from collections import Counter, deque

from failover.net.addresses import Address, short_id
from failover.net.crypto.noise import public_key
from failover.net.relay.client import RelayClient
from failover.net.relay.names import NO_ACCESS_KEY, RelayName
from failover.net.relay.server import RelayServer

RELAY = Address("11.0.0.1", 7790)


class Client(RelayClient):
    """A relay client that records what it receives."""

    def __init__(self, world: RelayWorld, address: Address, key: bytes, access_key: bytes) -> None:
        self.address, self.key, self.mailbox = address, key, short_id(public_key(key))
        self.counters: Counter[str] = Counter()
        self.received: list[tuple[bytes, bytes]] = []
        self.exchanged: list[tuple[int, bytes, bytes]] = []

        def transmit(data: bytes, target: Address) -> None:
            world.send(self.address, data, target)

        super().__init__(RelayName(RELAY, access_key), key, transmit, world.rng.randbytes, self.counters)
        self.on_forwarded = lambda data, sender, now: self.received.append((sender, data))
        self.on_exchange = lambda *message: self.exchanged.append(message)


class RelayWorld:
    """Delivers datagrams when `run` is called. `log` holds every datagram as (source, data, target)."""

    def __init__(self, **options) -> None:
        self.now, self.rng = 1000.0, random.Random(1)
        self.clients: list[Client] = []
        self.log: list[tuple[Address, bytes, Address]] = []
        self.is_up = True
        self.delay_s = 0.0
        self._queue: deque[tuple[float, Address, bytes, Address]] = deque()
        self.restart(**options)

    def restart(self, **options) -> None:
        """Replace the relay with one that has no state."""
        self.server = RelayServer(entropy=self.rng.randbytes, now=self.now, **options)
        self.is_up = True

    def add(self, ip: str = "", key: bytes = b"", access_key: bytes = NO_ACCESS_KEY) -> Client:
        """Add a client, by default in a network of its own, and let it register."""
        number = len(self.clients) + 1
        address = Address(ip or f"11.1.{number // 256}.{number % 256}", 2000 + number)
        client = Client(self, address, key or self.rng.randbytes(32), access_key)
        self.clients.append(client)
        client.set_addresses((RELAY,), self.now)
        self.run()
        return client

    def send(self, source: Address, data: bytes, target: Address = RELAY) -> None:
        """Queue a datagram with any source address."""
        assert len(data) <= 1200 or source != RELAY
        self.log.append((source, data, target))
        self._queue.append((self.now + self.delay_s, source, data, target))

    def run(self, seconds: float = 0.0) -> None:
        """Deliver datagrams and run timers, while the clock advances by `seconds` in steps of 50 ms."""
        until = self.now + seconds
        while True:
            while self._queue and self._queue[0][0] <= self.now:
                _, source, data, target = self._queue.popleft()
                if target == RELAY and self.is_up:
                    self.server.datagram_received(data, source, self.now)
                    while self.server.outbox:
                        self.send(RELAY, *self.server.outbox.pop(0))
                for client in self.clients:
                    if client.address == target:
                        client.datagram_received(data, source, self.now)
            if self.now >= until:
                return
            self.now = min(until, self.now + 0.05)
            self.server.tick(self.now)
            for client in self.clients:
                if self.now >= client.deadline:
                    client.tick(self.now)

    def delivers(self, sender: Client, recipient: Client, data: bytes = b"move") -> bool:
        """Forward one datagram, and return whether it arrived exactly once."""
        recipient.received.clear()
        sender.forward(data, recipient.mailbox, self.now)
        self.run(2 * self.delay_s)
        return recipient.received == [(sender.mailbox, data)]

    def bytes_to(self, address: Address) -> int:
        """Return how many bytes the relay has sent to an address."""
        return sum(len(data) for source, data, target in self.log if source == RELAY and target == address)
