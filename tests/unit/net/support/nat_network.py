"""The in-memory network, extended with NATs."""

from itertools import pairwise
from typing import Any

from failover.ids import MemberId
from failover.net.addresses import Address
from tests.unit.net.support.memory_network import Network, Player, meet, notice


class Router:
    """A typical consumer NAT: it admits a datagram only from an address to which the mapped port has already sent.

    With `fickle` it is a symmetric NAT, which maps each target to a different port (RFC 4787:
    address-and-port-dependent mapping).
    """

    def __init__(self, number: int, *, fickle: bool = False) -> None:
        self.ip = f"203.0.113.{number}"
        self.fickle = fickle
        self._ports: dict[tuple[Address, Address | None], int] = {}
        self._holes: dict[tuple[int, Address], Address] = {}
        self._next_port = 20_000

    def out(self, source: Address, target: Address) -> Address:
        """Record an outgoing datagram and return its translated source address."""
        key = (source, target if self.fickle else None)
        if key not in self._ports:
            self._next_port += 7
            self._ports[key] = self._next_port
        port = self._ports[key]
        self._holes[port, target] = source
        return Address(self.ip, port)

    def into(self, source: Address, port: int) -> Address | None:
        """Return the internal address for an incoming datagram, or None if the NAT drops it."""
        return self._holes.get((port, source))

    def forget(self) -> None:
        """Drop all mappings. New mappings get different ports."""
        self._ports.clear()
        self._holes.clear()


class HomeNetwork(Network):
    """A network whose players can be placed behind NATs with `at_home`."""

    def __init__(self, seed: int = 0, **options: Any) -> None:
        super().__init__(seed, **options)
        self.routers: dict[str, Router] = {}
        self.homes: dict[Address, Router] = {}
        self.blocked: set[tuple[Address, Address]] = set()
        """Datagrams for these (source, target) pairs are dropped. Both addresses are taken before translation."""

    def at_home(self, number: int, router: Router, **options: Any) -> Player:
        """Add a player behind `router`."""
        player = self.player(number, **options)
        self.move(player, router)
        return player

    def move(self, player: Player, router: Router) -> None:
        """Place an existing player behind `router`."""
        self.routers[router.ip] = router
        self.homes[player.address] = router

    def send(self, data: bytes, source: Address, target: Address) -> None:
        if (source, target) in self.blocked:
            return
        router = self.homes.get(source)
        if router is None:
            super().send(data, source, target)
        elif self.homes.get(target) is router:
            super().send(data, source, target)  # both are behind the same NAT
        elif target.ip == router.ip:
            pass  # no hairpinning, as with many NATs
        elif not target.ip.startswith("10."):
            super().send(data, router.out(source, target), target)
        elif target not in self.homes:
            # A 10.x address that is not behind a NAT counts as public.
            super().send(data, router.out(source, target), target)

    def receiver(self, source: Address, target: Address) -> Address:
        router = self.routers.get(target.ip)
        if router is None:
            return target
        return router.into(source, target.port) or target


def active_path(player: Player, other: Player) -> object:
    """Return the active path from `player` to `other`."""
    return player.peers._members[other.member].paths.active


def two_homes(*, fickle: bool, **options: Any) -> tuple[HomeNetwork, Player, Player, Player]:
    """Create Alice and Bob behind separate NATs, and Carol at a public address."""
    network = HomeNetwork(delay_s=0.02, **options)
    alice = network.at_home(1, Router(1, fickle=fickle))
    bob = network.at_home(2, Router(2, fickle=fickle))
    carol = network.player(3)
    meet(alice, bob, carol)
    return network, alice, bob, carol


def relayed_in_one_home() -> tuple[HomeNetwork, Player, Player, Player]:
    """Create Alice and Bob behind one NAT, relaying through Carol because their direct path was blocked at
    first.
    """
    network = HomeNetwork(delay_s=0.01)
    router = Router(1)
    alice, bob = network.at_home(1, router), network.at_home(2, router)
    carol = network.player(3)
    meet(alice, bob, carol)
    network.blocked |= {(alice.address, bob.address), (bob.address, alice.address)}
    talk(network, alice, bob, carol, seconds=2)
    network.blocked.clear()
    return network, alice, bob, carol


def relayed_by(network: HomeNetwork, carol: Player) -> list[bytes]:
    """Return the datagrams that Carol relayed, recognized by being larger than any that she originates."""
    return [data for data, source, _ in network.log if source == carol.address and len(data) > 1152]


Arrivals = list[tuple[float, MemberId]]


def talk(network: Network, *players: Player, seconds: float, every: float = 0.03) -> dict[MemberId, Arrivals]:
    """Have each player message all the others every `every` seconds, for `seconds` seconds.

    Returns the arrival time and sender of each message, keyed by recipient.
    """
    end, number = network.now + seconds, 0
    heard: dict[MemberId, Arrivals] = {player.member: [] for player in players}
    while network.now < end:
        number += 1
        for player in players:
            for other in players:
                if other is not player:
                    player.peers.send(other.member, notice(number), network.now)
        network.run(every)
        for player in players:
            heard[player.member] += [(network.now, sender) for sender, _ in player.peers.inbox]
            player.peers.inbox.clear()
    return heard


def longest_gap(heard: Arrivals, *, since: float) -> float:
    """Return the longest time without an arrival after `since`, in seconds."""
    times = [since, *(at for at, _ in heard)]
    return max(b - a for a, b in pairwise(times))
