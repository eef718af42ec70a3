"""A non-member on the simulated network that sends fuzzed messages over real encrypted channels.

It holds what an attacker could plausibly hold: a ticket, or the private key and secrets of a removed member. It
processes incoming datagrams only as far as needed to keep its channels open.
"""

import math
from collections.abc import Callable

from failover.ids import ClusterId
from failover.messages import JOINER_KINDS, WIRE
from failover.net.addresses import Address
from failover.net.peers import Peers
from failover.net.secrets import Secrets
from failover.node.components import Components
from failover.testing.simulation.bounds import check_bounds
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.support.scenarios import ask, host_of

NUMBER = 99
"""The outsider's computer number, which no member uses."""
ANSWERED_FACTOR = 3
"""Maximum ratio of the bytes that the outsider receives to the bytes that it sends."""
TRIED_BYTES, TRIED_BYTES_PER_S = 20_000, 6_000
"""Additional traffic that each member may send while it probes the addresses that the outsider advertises."""
GOES_ON_WITHIN_S = 20.0
CARRIED_MAX, CARRIED_PER_S_MAX = 2_000, 400
"""Limit on the total number of datagrams. Two peers that endlessly answer each other would send thousands."""


class Outsider:
    """A network stack without a member behind it, controlled by the fuzzer.

    Args:
        world: The simulated cluster whose network it joins.
        private_key: A new key, or the key of the removed member that it impersonates.
        cluster: The ID of the cluster that it contacts.
        secrets: The cluster secrets that it knows.
        runs: The previous and current incarnation numbers of its storage.
    """

    def __init__(
        self,
        world: SimulatedCluster,
        *,
        private_key: bytes,
        cluster: ClusterId,
        secrets: tuple[Secrets, ...],
        runs: tuple[int, int] = (0, 1),
    ) -> None:
        self._time = world.time
        self._began, self._due = world.time.now, math.inf
        self._bytes_in = self._bytes_out = 0
        self._socket = world.network.open(NUMBER, world.network.new_address())
        self._socket.arrived = lambda: self.does(self._take_in)
        self.peers = Peers(
            private_key=private_key, cluster=cluster, secrets=secrets, name="outsider", incarnation=runs[1],
            previous_incarnation=runs[0], codec=WIRE, transmit=self._transmit, entropy=world.rng.randbytes,
            addresses=(self._socket.address,), join_kinds=JOINER_KINDS,
        )  # fmt: skip
        self.heard: list[object] = []
        """All messages that the outsider has received."""

    def does(self, action: Callable[[float], None]) -> None:
        """Call `action` with the current time, then schedule the network stack's next timer."""
        action(self._time.now)
        if self.peers.deadline < self._due:
            self._due = self.peers.deadline
            self._time.at(self._due, self._is_due)

    def _is_due(self) -> None:
        self._due = math.inf
        self.does(lambda now: self.peers.tick(now) if now >= self.peers.deadline else None)

    def _take_in(self, now: float) -> None:
        while (arrived := self._socket.receive_nowait()) is not None:
            self._bytes_in += len(arrived[0])
            self.peers.datagram_received(*arrived, now)
        for box in (self.peers.inbox, self.peers.join_inbox):
            self.heard += [message for _, message in box]
            box.clear()

    def _transmit(self, data: bytes, target: Address) -> None:
        self._bytes_out += len(data)
        self._socket.send(data, target)

    def check_traffic(self, members: int) -> None:
        """Check that the members have not sent the outsider much more than it sent them."""
        tried = members * (TRIED_BYTES + TRIED_BYTES_PER_S * (self._time.now - self._began))
        assert self._bytes_in <= ANSWERED_FACTOR * self._bytes_out + tried, "the members amplified the traffic"


def check_network(world: SimulatedCluster) -> None:
    """Check that the total traffic is low enough to rule out a message loop."""
    assert world.network.carried <= CARRIED_MAX + CARRIED_PER_S_MAX * world.time.now, (
        "too many datagrams were sent"
    )


def check_members(players: list[Computer], generation: bytes) -> None:
    """Check that every member is running, is still in the same generation, and has bounded tables."""
    for player in players:
        node = parts_of(player)
        assert node.lifecycle.error is None and not node.lifecycle.was_removed
        assert node.engine._peers.generation == generation
        check_bounds(node)


def parts_of(player: Computer) -> Components:
    """Return the components of the member that runs on the computer."""
    assert player.process is not None and player.process.node is not None, player.describe()
    return player.process.node


def check_still_works(world: SimulatedCluster, players: list[Computer], generation: bytes) -> None:
    """Check that every member can still complete a request, both before and after all of them restart."""
    check_network(world)
    for _ in range(2):
        host_of(world)
        for player in players:
            replies = ask(player, lambda member: member.request(b"after all that"))
            world.run_until(lambda replies=replies: bool(replies), GOES_ON_WITHIN_S)
            assert isinstance(replies[0], bytes), repr(replies[0])
        check_members(players, generation)
        for player in players:
            player.crash()
            player.start()
        world.run_until(lambda: all(player.is_open for player in players), GOES_ON_WITHIN_S)
