"""Elects the computer that creates a group's cluster. Like the Raft core, this module does no I/O.

Each computer supports the smallest id among itself and the computers that it can reach in both directions. A
computer creates the cluster when a majority of the group supports it at the same time. Before switching to another
candidate, a computer supports no candidate for longer than its last `Hello` stays valid, so two candidates almost
never have a majority at once.

Delayed datagrams can still produce two clusters, but that is safe. Both clusters count every computer of the group
toward their quorum, and each computer belongs to only one of them, so at most one can ever elect a host.
"""

from __future__ import annotations

from dataclasses import dataclass

from failover.ids import MemberId
from failover.node.bootstrap.group import Hello

LISTEN_S = 1.0
"""How long a computer waits before it supports its first candidate, and before it switches to another."""
REACHABLE_S = 1.0
"""A computer counts as reachable for this long after its last `Hello`."""
SUPPORT_VALID_S = 0.5
"""The support in a `Hello` stays valid for this long. It must be shorter than `LISTEN_S`."""
WAIT_FOR_ALL_S = 2.0
"""How long a candidate with a majority waits for the remaining computers before it creates the cluster."""


@dataclass(slots=True)
class _ReceivedHello:
    hello: Hello
    at: float


class CreatorElection:
    """One computer's state in the election of the cluster's creator."""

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
        """Return the computers whose `Hello` arrived recently, limited to the size of the group."""
        heard = [member for member, heard in self._hellos.items() if now - heard.at <= REACHABLE_S]
        return tuple(sorted(heard)[-self._machines :])

    def mutual_peers(self, now: float) -> list[Hello]:
        """Return the latest `Hello` of each computer that is reachable in both directions."""
        heard = [self._hellos[member].hello for member in self.recent_senders(now)]
        return [hello for hello in heard if self._me in hello.hears]

    def founders(self, now: float) -> list[Hello] | None:
        """Update this computer's choice. Return its supporters if it should create the cluster now, else None."""
        here = {hello.member: hello for hello in self.mutual_peers(now)}
        self._choose(here, now)
        supporters = [
            heard.hello
            for heard in self._hellos.values()
            if heard.hello.supports == self._me and now - heard.at <= SUPPORT_VALID_S
        ]
        is_too_many = len(here) + 1 > self._machines  # extra computers would make two disjoint majorities possible
        if is_too_many or self.supports != self._me or 2 * (len(supporters) + 1) <= self._machines:
            self._majority_since = None
            return None
        if self._majority_since is None:
            self._majority_since = now
        is_complete = len(supporters) + 1 >= self._machines
        return supporters if is_complete or now - self._majority_since >= WAIT_FOR_ALL_S else None

    def _choose(self, here: dict[MemberId, Hello], now: float) -> None:
        chosen = self.supports
        if chosen:
            yields = chosen != self._me and here.get(MemberId(chosen)) is None
            yields |= chosen in here and here[MemberId(chosen)].supports not in (b"", chosen)
            if yields or min([self._me, *here]) < chosen:
                self.supports, self._free_at = b"", now + LISTEN_S
        elif now >= self._free_at:
            self.supports = min([self._me, *here])
