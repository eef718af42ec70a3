"""Schedules the PINGs that open a direct path between two members behind NATs, while a relay connects them.

Some NATs track an unsolicited datagram as a connection to the router itself. That occupies the member's public
port for this sender, so the member's own datagrams to the sender leave from another port, and hole punching fails.
Each member must therefore open its own NAT before the peer's first datagram arrives. It does so with PINGs whose
TTL expires on the way. The number of hops is unknown, so both members raise the TTL in step until it is normal.
"""

import math
from collections.abc import Callable

from failover.ids import mutable
from failover.net.addresses import Address, HopLimitedAddress
from failover.net.rate_limit import TokenBucket

ROUND_TTLS = (2, 2, 3, 4, 6, None, None, None, None)
"""The TTL of each round, or None for the normal one. A TTL of 2 passes one NAT, and 3 passes a double NAT."""
ROUND_INTERVAL_S = 0.25
"""The time between rounds. The first two have the same TTL, so the peer can start about 0.5 s later."""
FIRST_RETRY_S, RETRY_S = 35.0, 65.0
"""The silence after a failure, in which a NAT forgets it. Linux needs 30 s, and some routers need 60 s."""
ECHO_S = 10.0
"""For this long after a start, the peer's announcements are taken to belong to the same attempt."""


@mutable
class HolePuncher:
    """Sends rounds of PINGs with a rising TTL to one peer, and retries until `stop` is called."""

    targets: Callable[[float], list[Address]]
    ping: Callable[[float, Address], None]
    announce: Callable[[float], None]
    """Sends this member's addresses through the relay, which makes the peer start too."""
    wake_at: Callable[[float], None]
    limit: TokenBucket
    deadline: float = math.inf
    _round: int = 0
    _started_at: float = -math.inf
    _retry_s: float = FIRST_RETRY_S

    @property
    def is_running(self) -> bool:
        """Whether an attempt has begun, and has rounds left."""
        return self._round > 0 and self.deadline != math.inf

    def start(self, now: float) -> None:
        """Start again from the lowest TTL, because an address or the connection is new."""
        self._retry_s = FIRST_RETRY_S
        self._rewind(now)

    def follow(self, now: float) -> None:
        """Join the attempt that the peer has announced."""
        if now - self._started_at >= ECHO_S:
            self._rewind(now)

    def stop(self) -> None:
        """Cancel the remaining rounds and the retries."""
        self.deadline = math.inf

    def _rewind(self, now: float) -> None:
        self._round = 0
        self.deadline = now
        self.wake_at(now)

    def tick(self, now: float) -> None:
        """Send the next round if it is due. A late call never skips a round."""
        if now < self.deadline:
            return
        if self._round == 0:
            self._started_at = now
        ttl = ROUND_TTLS[self._round]
        targets = self.targets(now)
        for target in targets:
            if self.limit.take(now):
                self.ping(now, target if ttl is None else HopLimitedAddress.of(target, ttl))
        if targets and ttl == ROUND_TTLS[0]:
            self.announce(now)
        self._round = (self._round + 1) % len(ROUND_TTLS)
        if self._round:
            self.deadline = now + ROUND_INTERVAL_S
        else:
            self.deadline = now + self._retry_s
            self._retry_s = RETRY_S
