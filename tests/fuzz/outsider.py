"""Somebody on the simulated network who is no member: the encryption is real, and what it says is the fuzzer's.

It holds what such a person may hold, a ticket or the key and the secrets of a membership that has ended; and it
listens only as far as channels need it.
"""

from __future__ import annotations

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
from tests.simulation.stories import ask, host_of

NUMBER = 99
"""Of its computer: none of the members'."""
ANSWERED_FACTOR = 3
"""Bytes that come back, by those that were sent."""
TRIED_BYTES, TRIED_BYTES_PER_S = 20_000, 6_000
"""Of each member, which looks for whoever says that it is there."""
GOES_ON_WITHIN_S = 20.0
CARRIED_MAX, CARRIED_PER_S_MAX = 2_000, 400
"""Datagrams between all of them. Two machines that only answer each other come to thousands."""


class Outsider:
    """See the module's docstring.

    Args:
        world: in which it is.
        private_key: its own, or that of the member that it was.
        cluster: to which it turns.
        secrets: what it knows of them.
        runs: the numbers of its storage's run before, and of this one.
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
            addresses=(self._socket.address,), guest_kinds=JOINER_KINDS,
        )  # fmt: skip
        self.heard: list[object] = []
        """All messages that came back."""

    def does(self, action: Callable[[float], None]) -> None:
        """Have it do something at this moment, and after that whatever its channels need."""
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
        for box in (self.peers.inbox, self.peers.guest_inbox):
            self.heard += [message for _, message in box]
            box.clear()

    def _transmit(self, data: bytes, target: Address) -> None:
        self._bytes_out += len(data)
        self._socket.send(data, target)

    def check_traffic(self, members: int) -> None:
        """Nobody is sent much more than it asked for."""
        tried = members * (TRIED_BYTES + TRIED_BYTES_PER_S * (self._time.now - self._began))
        assert self._bytes_in <= ANSWERED_FACTOR * self._bytes_out + tried, "so many bytes for so few"


def check_network(world: SimulatedCluster) -> None:
    """Nobody is busy with nothing."""
    assert world.network.carried <= CARRIED_MAX + CARRIED_PER_S_MAX * world.time.now, "the network never rests"


def check_members(players: list[Computer], generation: bytes) -> None:
    """They run, their tables are bounded, and they are where they were."""
    for player in players:
        node = parts_of(player)
        assert node.lifecycle.error is None and not node.lifecycle.was_removed
        assert node.engine._peers.generation == generation
        check_bounds(node)


def parts_of(player: Computer) -> Components:
    """What its member consists of."""
    assert player.process is not None and player.process.node is not None, player.describe()
    return player.process.node


def go_on(world: SimulatedCluster, players: list[Computer], generation: bytes) -> None:
    """All of it still works: a request of each, and their storages, from which the same game goes on."""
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
