"""The in-memory network with TTLs, and with NATs that track unsolicited datagrams as Linux does."""

from itertools import count
from typing import Any

from failover.net.addresses import Address, HopLimitedAddress
from tests.unit.net.support.memory_network import Network, Player

NORMAL_TTL = 64


class TrackingRouter:
    """The outermost of a home's `depth` NATs. It keeps the source port unless the target has sent to it first."""

    def __init__(self, number: int, depth: int = 1, memory_s: float = 30.0) -> None:
        self.ip = f"11.22.{number}.1"
        self.depth = depth
        self.memory_s = memory_s
        self._spare_ports = count(20_000)
        self._mappings: dict[tuple[int, Address], Address | None] = {}
        """The private address for each public port and remote address, or None after an unsolicited datagram."""
        self._used_at: dict[tuple[int, Address], float] = {}

    def out(self, source: Address, target: Address, now: float) -> Address:
        """Record an outgoing datagram and return its translated source address."""
        self._expire(now)
        ports = [port for (port, remote), inner in self._mappings.items() if (remote, inner) == (target, source)]
        if ports:
            port = ports[0]
        elif (source.port, target) in self._mappings:
            port = next(self._spare_ports)
        else:
            port = source.port
        self._mappings[port, target] = source
        self._used_at[port, target] = now
        return Address(self.ip, port)

    def into(self, source: Address, port: int, now: float) -> Address | None:
        """Record an incoming datagram, and return its private destination or None."""
        self._expire(now)
        self._used_at[port, source] = now
        return self._mappings.setdefault((port, source), None)

    def _expire(self, now: float) -> None:
        for key in [key for key in self._mappings if now - self._used_at[key] >= self.memory_s]:
            del self._mappings[key]


class TrackingNetwork(Network):
    """A network with `hops` routers between any two homes."""

    def __init__(self, seed: int = 0, *, hops: int = 8, **options: Any) -> None:
        super().__init__(seed, **options)
        self.hops = hops
        self.homes: dict[Address, TrackingRouter] = {}
        self.limited: list[tuple[Address, Address]] = []
        """The source and target of each datagram that was sent with a low TTL."""

    def add(self, number: int, router: TrackingRouter | None, **options: Any) -> Player:
        """Add a player behind `router`, or at a public address."""
        ip = f"11.22.{number}.10" if router is None else f"192.168.1.{number}"
        address = Address(ip, 7000 + number)
        player = Player(self, number, addresses=(address,), **options)
        player.address = address
        self.players[address] = player
        if router is not None:
            self.homes[address] = router
        return player

    def send(self, data: bytes, source: Address, target: Address) -> None:
        ttl = NORMAL_TTL
        if isinstance(target, HopLimitedAddress):
            ttl = target.ttl
            self.limited.append((source, target))
        router = self.homes.get(source)
        if target in self.homes:
            if self.homes[target] is router:
                super().send(data, source, target)
            return
        if router is not None:
            ttl -= router.depth
            if ttl <= 0:
                return
            source = router.out(source, target, self.now)
        if ttl > self.hops:
            super().send(data, source, target)

    def receiver(self, source: Address, target: Address) -> Address:
        router = next((each for each in self.homes.values() if each.ip == target.ip), None)
        if router is None:
            return target
        return router.into(source, target.port, self.now) or target
