"""Adapts the election timeout to the network.

With each heartbeat, the leader asks a follower to promise not to vote for a time. The length of that promise is
the follower's election timeout. It is a base length plus an allowance for the follower's smoothed round-trip time.
The allowance lets the lease survive equally long stalls at any latency. No promise exceeds `Timing.promise_max_s`.

The base length starts at `Timing.promise_s`. A leader may lose its lease but be back in contact within
`promise_max_s`. This shows that the network stalls for longer than the base length allows, so that member doubles
its base length. The increase decays with a half-life of ten minutes.

These choices affect only availability. A timeout that is too short deposes a healthy host. A timeout that is too
long delays the failover from an unresponsive host. Neither can produce two hosts.
"""

from __future__ import annotations

import math

from failover.raft.estimators import DecayingMax
from failover.raft.timing import LEASE_FRACTION, Timing

BACKOFF_HALF_LIFE_S = 600.0


class PromiseLength:
    """Computes the election timeout that a leader requests from each follower.

    The timeout grows after the leader has lost its lease, and the increase carries over to later terms.
    """

    def __init__(self, timing: Timing) -> None:
        self._timing = timing
        self._backoff = DecayingMax(BACKOFF_HALF_LIFE_S)
        self._lease_lost_at = -math.inf

    def seconds(self, round_trip_s: float, now: float) -> float:
        """Return how long a member with this round-trip time should be asked to promise not to vote."""
        wanted_s = self._timing.promise_s + self._backoff.value(now) + round_trip_s / LEASE_FRACTION
        return min(wanted_s, self._timing.promise_max_s)

    def on_lease_lost(self, now: float) -> None:
        """Record when this member lost its lease, so that the length of the outage can be measured."""
        self._lease_lost_at = now

    def on_leader_known(self, now: float) -> None:
        """Record that there is a leader again.

        If this member lost its lease only a moment ago, it requests longer election timeouts from now on.
        """
        if now - self._lease_lost_at < self._timing.promise_max_s:
            self._backoff.add(2 * self.seconds(0.0, now) - self._timing.promise_s, now)
        self._lease_lost_at = -math.inf
