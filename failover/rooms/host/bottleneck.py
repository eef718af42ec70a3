"""Finds out whose disk or link the host is waiting for when its backlog of ticks is full.

A follower answers heartbeats without waiting for its disk, and reports the end of its log in each answer. An entry
that it has reported but not acknowledged is therefore waiting for its disk. Any other is still on the link.
"""

import math
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Literal, NamedTuple

import trio

from failover import Host, MemberId
from failover.node.member_internals import HostInternals
from failover.rooms.host.backlog import Backlog
from failover.rooms.protocol.view import RoomView

FORGET_AFTER_S = 5.0
"""The samples are discarded once the host has not had to wait for this long."""
SILENT_S = 0.4
ROUND_TRIP_SHARE = 0.75
"""If distance explains this much of the commit latency, sending less would not help."""
SEND_LESS = "lower the rate, or change less of the state in each tick"


class _Cause(NamedTuple):
    kind: Literal["disk", "link", "outage"]
    member: MemberId


class Bottleneck:
    """Adds up the time spent waiting for each cause. `tick_rate` is 0 unless the game commits every tick."""

    def __init__(self, host: Host[RoomView], backlog: Backlog, tick_rate: float) -> None:
        self._host = host
        self._internals = HostInternals(host)
        self._backlog = backlog
        self._tick_rate = tick_rate
        self._waited_s: defaultdict[_Cause, float] = defaultdict(float)
        self._names: dict[MemberId, str] = {}
        self._sampled_at = -math.inf

    @contextmanager
    def sample(self) -> Iterator[None]:
        """Attribute the duration of the block to whatever is holding up the oldest change now."""
        began = trio.current_time()
        if began > self._sampled_at + FORGET_AFTER_S:
            self._waited_s.clear()
        self._sampled_at = began
        self._names = {each.id: each.name for each in self._host.members}
        causes = list(self._causes(self._backlog.oldest_index))
        yield
        for cause in causes:
            self._waited_s[cause] += trio.current_time() - began

    def explain(self) -> str:
        """Return the main cause and its remedy, as a clause."""
        if not self._waited_s:
            return f"the changes took too long to commit; {SEND_LESS}"
        kind, member = max(self._waited_s, key=self._waited_s.__getitem__)
        name = self._names.get(member, "another player")
        if kind == "disk":
            owner = "this computer" if member == self._host.id else name
            return f"{owner}'s disk is too slow; set FAILOVER_ROOMS to a folder on a faster disk, {SEND_LESS}"
        if kind == "outage":
            return f"the link to {name} was interrupted; if that happens often, use a cable or better Wi-Fi"
        return self._explain_link(member, name)

    def _causes(self, index: int) -> Iterator[_Cause]:
        if self._internals.durable_index() < index:
            yield _Cause("disk", self._host.id)
        voters = self._internals.voters
        followers = {member: each for member, each in self._internals.followers().items() if member in voters}
        responding = {member: each for member, each in followers.items() if each.silent_s < SILENT_S}
        # An absent voter is no cause as long as the others form a quorum.
        if 2 * (len(responding) + 1) <= len(voters):
            yield from (_Cause("outage", member) for member in followers if member not in responding)
        for member, follower in responding.items():
            if follower.stored_index < index:
                yield _Cause("disk" if follower.received_index >= index else "link", member)

    def _explain_link(self, member: MemberId, name: str) -> str:
        round_trip_s = self._internals.base_round_trip_s(member)
        if round_trip_s > ROUND_TRIP_SHARE * self._backlog.latency_s:
            return f"the link to {name} has a round-trip time of {1000 * round_trip_s:.0f} ms; lower the rate"
        if not self._tick_rate:
            return f"the link to {name} is too slow; {SEND_LESS}"
        # The link's own rate is omitted. Just after it has slowed down, retransmissions hide about half of it.
        kbit = 8 * self._backlog.change_size * self._tick_rate / 1000
        return f"the link to {name} is too slow for the {kbit:,.0f} kbit/s that each player needs; {SEND_LESS}"
