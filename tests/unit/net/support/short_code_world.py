"""An in-memory LAN with virtual time for testing short codes. Tests can observe and tamper with every datagram."""

import heapq
import random
from collections.abc import Callable

from failover.net.addresses import Address
from failover.net.lan.short_code_client import CodeClient
from failover.net.lan.short_code_list import CodeLister
from failover.net.lan.short_code_server import CodeServer

DELAY_S = 0.002
CODE = "K7QF-3MDA"
TICKET = "failover1-" + "abcdefgh" * 90


class CodeLan:
    """Delivers datagrams between short code servers, clients and listers.

    Replace `meddle` to tamper with the traffic: it receives each datagram and returns the datagrams to deliver
    instead.
    """

    def __init__(self, seed: int = 0, loss: float = 0.0) -> None:
        self.random = random.Random(seed)
        self.loss = loss
        self.now = 500.0
        self.ends: dict[Address, CodeServer | CodeClient | CodeLister | Callable[[bytes, Address], None]] = {}
        self.log: list[tuple[bytes, Address, Address]] = []
        self.meddle: Callable[[bytes, Address, Address], list[bytes]] = lambda data, source, target: [data]
        self._queue: list[tuple[float, int, bytes, Address, Address]] = []
        self._sent = 0

    def send(self, data: bytes, source: Address, target: Address) -> None:
        self.log.append((data, source, target))
        for each in self.meddle(data, source, target):
            if self.random.random() >= self.loss:
                self._sent += 1
                heapq.heappush(self._queue, (self.now + DELAY_S, self._sent, each, source, target))

    def giver(
        self,
        number: int = 1,
        *,
        code: str = CODE,
        uses: int = 1,
        valid_s: float = 600.0,
        title: str = "",
        application_id: str = "",
    ) -> CodeServer:
        """Add a server that gives a ticket to clients with the right code. A `title` makes the game listed."""
        address = Address(f"192.168.1.{number}", 4000)
        giver = CodeServer(
            code=code, ticket=f"{TICKET}{number}", uses=uses, valid_until=self.now + valid_s,
            entropy=random.Random(f"giver {number} {self.random.random()}").randbytes,
            transmit=lambda data, target: self.send(data, address, target), title=title,
            application_id=application_id,
        )  # fmt: skip
        self.ends[address] = giver
        return giver

    def seeker(self, number: int = 9, *, code: str = CODE, port: int = 5000) -> CodeClient:
        """Add a client that tries to exchange `code` for a ticket."""
        address = Address(f"192.168.1.{number}", port)
        seeker = CodeClient(
            code=code, now=self.now, call=lambda data: self.call(data, address),
            entropy=random.Random(f"seeker {number} {self.random.random()}").randbytes,
            transmit=lambda data, target: self.send(data, address, target),
        )  # fmt: skip
        self.ends[address] = seeker
        return seeker

    def lister(self, number: int = 30, *, within_s: float = 1.0, application_id: str = "") -> CodeLister:
        """Add a client that searches for listed games."""
        address = Address(f"192.168.1.{number}", 6000)
        lister = CodeLister(
            within_s=within_s, now=self.now, call=lambda data: self.call(data, address),
            application_id=application_id,
            entropy=random.Random(f"lister {number} {self.random.random()}").randbytes,
        )  # fmt: skip
        self.ends[address] = lister
        return lister

    def call(self, data: bytes, source: Address) -> None:
        """Broadcast a discovery query to every server."""
        for target, end in self.ends.items():
            if isinstance(end, CodeServer):
                self.send(data, source, target)

    def address_of(self, end: CodeServer | CodeClient | CodeLister) -> Address:
        return next(address for address, each in self.ends.items() if each is end)

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        for _ in range(100_000):
            ticking = [
                each for each in self.ends.values() if isinstance(each, CodeServer | CodeClient | CodeLister)
            ]
            ticking = [each for each in ticking if not (isinstance(each, CodeClient) and each.ticket)]
            due = min((each.deadline for each in ticking if each.deadline > self.now - 1), default=float("inf"))
            arrival = self._queue[0][0] if self._queue else float("inf")
            if min(due, arrival) > end:
                self.now = end
                return
            self.now = max(self.now, min(due, arrival))
            if arrival <= self.now:
                _, _, data, source, target = heapq.heappop(self._queue)
                found = self.ends.get(target)
                if isinstance(found, CodeServer | CodeClient | CodeLister):
                    found.datagram_received(data, source, self.now)
                elif found is not None:
                    found(data, source)
                continue
            for each in ticking:
                if each.deadline <= self.now:
                    over = each.over_at <= self.now
                    each.tick(self.now)
                    if over:
                        del self.ends[self.address_of(each)]
                    else:
                        assert each.deadline > self.now, "tick() left a deadline in the past"
        raise AssertionError("virtual time stopped advancing")
