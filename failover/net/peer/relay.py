"""Relays datagrams between members that cannot reach each other directly.

A relay is either a third member or the relay server (`net.relay`). A datagram passes through at most one relay. A
member forwards datagrams only for current members, and limits their rate.

Relayed datagrams stay encrypted end to end. The relay learns only which members communicate and how much they
send.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Protocol

from failover.ids import MemberId
from failover.net import frames
from failover.net.addresses import RELAY_SERVER, AnyAddress, RelayedAddress, short_id
from failover.net.datagram import DATAGRAM_SIZE_MAX
from failover.net.rate_limit import TokenBucket
from failover.net.relay.client import RelayClient
from failover.net.transfers.congestion import RoundTripTime

RELAYS_MAX = 2
"""The maximum number of relaying members that are tried at a time to reach one peer."""
REFUSED_S = 2.0
"""How many seconds to wait before retrying a relay that reported that it cannot reach a peer."""
REFUSALS_MAX = 256
BYTES_PER_S, BURST_BYTES = 512 * 1024.0, 256 * 1024.0
"""The rate limit on the traffic that this member forwards for one sender."""
OVERHEAD_SIZE = 76
"""The bytes that forwarding adds to a datagram: the RELAY frame's header, and the DATA, UDP and IP headers."""


class Hop(Protocol):
    """The interface that `Relayer` needs from the connection to one member."""

    member: MemberId
    round_trip: RoundTripTime

    @property
    def is_direct(self) -> bool:
        """Whether the connection to the member is direct, that is, does not go through a relay.

        Datagrams can be relayed only over direct connections.
        """

    @property
    def is_connected(self) -> bool:
        """Whether the member is responsive."""

    @property
    def may_relay(self) -> bool:
        """Whether the member can relay datagrams now, or probably can soon."""

    def emit(self, content: bytes, now: float, *, is_critical: bool = False, is_relaying: bool = False) -> bool:
        """Encrypt frames and send them to the member as one datagram. Return False if that is not possible."""


class Relayer:
    """Sends this member's datagrams through relays, and acts as a relay for the other members."""

    def __init__(self, counters: Counter[str], on_relayed: Callable[[bytes, AnyAddress, float], None]) -> None:
        self._counters = counters
        self._on_relayed = on_relayed
        self._members: dict[bytes, Hop] = {}
        self._refused: dict[RelayedAddress, float] = {}
        """For each route that a relay has refused, the time when the route can be tried again.

        A relay refuses a route when it cannot reach the destination.
        """
        self._buckets: dict[MemberId, TokenBucket] = {}
        self.passed_on = 0
        """The number of datagrams forwarded for other members."""
        self.server: RelayClient | None = None

    def use_server(self, client: RelayClient) -> None:
        """Offer the relay server as a route to every peer."""
        self.server = client
        client.on_forwarded = self._on_forwarded
        client.on_absent = lambda mailbox, now: self._avoid(RelayedAddress(RELAY_SERVER, mailbox), now)

    def _on_forwarded(self, datagram: bytes, mailbox: bytes, now: float) -> None:
        route = RelayedAddress(RELAY_SERVER, mailbox)
        self._refused.pop(route, None)
        self._on_relayed(datagram, route, now)

    def set_members(self, hops: Iterable[Hop]) -> None:
        """Set the current members. Nothing is relayed from or to any other peer."""
        self._members = {short_id(hop.member): hop for hop in hops}
        self._buckets = {
            member: bucket for member, bucket in self._buckets.items() if short_id(member) in self._members
        }

    # Using relays.

    def routes_to(self, target: Hop, now: float) -> list[RelayedAddress]:
        """Return the routes that reach `target` through a relay.

        The relay server comes first, because that route does not depend on any member. The relaying members follow
        in order of latency.
        """
        wanted = short_id(target.member)
        by_server = [RelayedAddress(RELAY_SERVER, wanted)]
        if self.server is None or not self.server.is_registered or self._refused.get(by_server[0], now) > now:
            by_server.clear()
        if self._members.get(wanted) is not target:
            return by_server
        routes = [
            (other.round_trip.smoothed_s or 1.0, RelayedAddress(other.member, wanted))
            for other in self._members.values()
            if other is not target and other.is_direct and other.is_connected
        ]
        by_members = [route for _, route in sorted(routes) if self._refused.get(route, now) <= now]
        return by_server + by_members[:RELAYS_MAX]

    def expects_route_to(self, member: MemberId) -> bool:
        """Return whether some relay is likely to reach `member` soon, even if it has just refused to."""
        others = (hop for hop in self._members.values() if hop.member != member)
        return self.server is not None or any(hop.may_relay for hop in others)

    def was_refused(self, route: RelayedAddress, now: float) -> bool:
        """Return whether a relay has reported within the last few seconds that it cannot use this route."""
        return self._refused.get(route, -math.inf) + 2 * REFUSED_S > now

    def send(self, datagram: bytes, route: RelayedAddress, now: float) -> None:
        """Ask the relay in `route` to forward a datagram."""
        assert len(datagram) <= DATAGRAM_SIZE_MAX
        if route.relay == RELAY_SERVER and self.server is not None:
            self.server.forward(datagram, route.member, now)
            return
        relay = self._members.get(short_id(route.relay))
        if relay is None or not relay.is_direct:
            self._counters["relay: out of reach"] += 1
            return
        relay.emit(frames.relay(frames.PASS_ON, route.member, datagram), now, is_critical=True, is_relaying=True)

    def on_refused(self, relay: MemberId, frame: frames.RelayRefused, now: float) -> None:
        """Handle a relay's report that it cannot reach a member, by avoiding that route for `REFUSED_S`."""
        self._avoid(RelayedAddress(relay, frame.member), now)

    def _avoid(self, route: RelayedAddress, now: float) -> None:
        self._refused = {each: until for each, until in self._refused.items() if self.was_refused(each, now)}
        if len(self._refused) < REFUSALS_MAX:
            self._refused[route] = now + REFUSED_S

    # Acting as a relay.

    def on_relay(self, sender: Hop, frame: frames.Relay, source: AnyAddress, now: float) -> None:
        """Deliver or forward the datagram in a RELAY frame that arrived from `source`."""
        if isinstance(source, RelayedAddress):
            self._counters["relay: second hop"] += 1
        elif short_id(sender.member) not in self._members:
            self._counters["relay: not for a member"] += 1
        elif frame.direction == frames.PASSED_ON:
            self._on_relayed(frame.datagram, RelayedAddress(sender.member, frame.member), now)
        else:
            self._forward(sender, frame, now)

    def _forward(self, sender: Hop, frame: frames.Relay, now: float) -> None:
        bucket = self._buckets.get(sender.member)
        if bucket is None:
            bucket = self._buckets[sender.member] = TokenBucket(BYTES_PER_S, BURST_BYTES, now)
        # The datagram counts toward the sender's rate limit even if it cannot be forwarded.
        if not bucket.take(now, len(frame.datagram) + OVERHEAD_SIZE):
            self._counters["relay: over the rate"] += 1
            return
        target = self._members.get(frame.member)
        if target is None or target is sender or not (target.is_direct and target.is_connected):
            self._counters["relay: cannot pass on"] += 1
            sender.emit(frames.relay_refused(frame.member), now)
            return
        self.passed_on += 1
        content = frames.relay(frames.PASSED_ON, short_id(sender.member), frame.datagram)
        target.emit(content, now, is_critical=True, is_relaying=True)
