"""Elects the computer that creates a `Group`'s cluster. Like the Raft core, this module does no I/O.

Each computer supports one candidate, and names that candidate in periodic `Hello` messages. A computer considers
itself and every peer with which it has two-way contact. Of those computers, it supports the one with the smallest
id. A candidate creates the cluster once it has the support of a majority of the group at the same time.

A computer that switches candidates first withdraws its support from the old candidate. It supports the new
candidate only after its last `Hello` for the old candidate has expired. Two candidates therefore almost never have
a majority at once.

Delayed datagrams can still produce two clusters, but that is safe. To elect a host, each cluster needs votes from
a majority of the whole group. A computer belongs to only one cluster, so at most one of the two clusters can ever
get that majority.
"""

from dataclasses import dataclass

from failover.ids import MemberId
from failover.node.bootstrap.group import Hello

LISTEN_S = 1.0
"""How long a computer waits before it supports a candidate, in seconds.

A candidate is a computer that may be elected to create the cluster. A computer waits at startup, and again
whenever it switches to another candidate.
"""
REACHABLE_S = 1.0
"""A computer counts as reachable for this many seconds after its last `Hello` arrived."""
SUPPORT_VALID_S = 0.5
"""How long a `Hello` counts as support for the candidate that it names, in seconds. This must be shorter than
`LISTEN_S`, so that the support expires before the sender can switch candidates.
"""
WAIT_FOR_ALL_S = 2.0
"""How long a candidate that has a majority waits for the remaining computers before it creates the cluster, in
seconds.
"""


@dataclass(slots=True)
class _ReceivedHello:
    hello: Hello
    at: float


class CreatorElection:
    """Runs on each computer of a group to elect the computer that will create the cluster."""

    def __init__(self, me: MemberId, machines: int, now: float) -> None:
        self._me, self._machines = me, machines
        self._hellos: dict[MemberId, _ReceivedHello] = {}
        self._free_at = now + LISTEN_S
        self._majority_since: float | None = None
        self.supports = b""

    def on_hello(self, hello: Hello, now: float) -> None:
        """Record a `Hello` from another computer that has no cluster."""
        if hello.member != self._me:
            self._hellos[hello.member] = _ReceivedHello(hello, now)

    def recent_senders(self, now: float) -> tuple[MemberId, ...]:
        """Return the ids of the computers that sent a `Hello` in the last `REACHABLE_S` seconds.

        The result never holds more ids than the configured number of computers in the group.
        """
        received = [member for member, received in self._hellos.items() if now - received.at <= REACHABLE_S]
        return tuple(sorted(received)[-self._machines :])

    def mutual_peers(self, now: float) -> list[Hello]:
        """Return the latest `Hello` of each computer that is reachable in both directions."""
        hellos = [self._hellos[member].hello for member in self.recent_senders(now)]
        return [hello for hello in hellos if self._me in hello.hears]

    def founders(self, now: float) -> list[Hello] | None:
        """Update the candidate that this computer supports, and check whether this computer has won.

        Returns the `Hello` of each supporter if this computer should create the cluster now, and None otherwise.
        """
        peers = {hello.member: hello for hello in self.mutual_peers(now)}
        self._choose(peers, now)
        supporters = [
            received.hello
            for received in self._hellos.values()
            if received.hello.supports == self._me and now - received.at <= SUPPORT_VALID_S
        ]
        # With more computers than the configured group size, two disjoint sets of them could each count as a
        # majority.
        is_too_many = len(peers) + 1 > self._machines
        if is_too_many or self.supports != self._me or 2 * (len(supporters) + 1) <= self._machines:
            self._majority_since = None
            return None
        if self._majority_since is None:
            self._majority_since = now
        is_complete = len(supporters) + 1 >= self._machines
        return supporters if is_complete or now - self._majority_since >= WAIT_FOR_ALL_S else None

    def _choose(self, peers: dict[MemberId, Hello], now: float) -> None:
        chosen = self.supports
        if chosen:
            yields = chosen != self._me and peers.get(MemberId(chosen)) is None
            yields |= chosen in peers and peers[MemberId(chosen)].supports not in (b"", chosen)
            if yields or min([self._me, *peers]) < chosen:
                self.supports, self._free_at = b"", now + LISTEN_S
        elif now >= self._free_at:
            self.supports = min([self._me, *peers])
