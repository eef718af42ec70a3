"""Adapts the election timeout to the network.

With each heartbeat, the leader asks a follower to promise that it will not vote. The length of that promise is the
follower's election timeout. The timeout is a base length plus an allowance for the follower's smoothed round-trip
time. Because of the allowance, high latency does not make the lease more sensitive to network stalls. No timeout
exceeds `Timing.promise_max_s`.

The base length starts at `Timing.promise_s`. Suppose that a leader loses its lease, but regains contact with the
cluster within `promise_max_s`. The base length was then too short to ride out a network stall, so the former
leader doubles it. The increase decays with a half-life of ten minutes.

The length of the timeout affects only availability. A timeout that is too short deposes a healthy host. A timeout
that is too long delays the failover from an unresponsive host. Neither mistake can produce two hosts.
"""

import math

from failover.raft.estimators import DecayingMax
from failover.raft.timing import LEASE_FRACTION, Timing

BACKOFF_HALF_LIFE_S = 600.0


class PromiseLength:
    """Computes the election timeout that a leader requests from each follower.

    If this member loses its lease as leader, it requests longer timeouts the next time it leads.
    """

    def __init__(self, timing: Timing) -> None:
        self._timing = timing
        self._backoff = DecayingMax(BACKOFF_HALF_LIFE_S)
        self._lease_lost_at = -math.inf

    def seconds(self, round_trip_s: float, now: float) -> float:
        """Return the election timeout to request from a follower with this round-trip time."""
        wanted_s = self._timing.promise_s + self._backoff.value(now) + round_trip_s / LEASE_FRACTION
        return min(wanted_s, self._timing.promise_max_s)

    def on_lease_lost(self, now: float) -> None:
        """Record when this member lost its lease, so that the length of the outage can be measured."""
        self._lease_lost_at = now

    def on_leader_known(self, now: float) -> None:
        """Record that the cluster has a leader again.

        If this member lost its lease less than `Timing.promise_max_s` ago, the cause was probably a brief network
        stall. To ride out the next stall, this member doubles the election timeout that it asks followers to use
        when it is the leader.
        """
        if now - self._lease_lost_at < self._timing.promise_max_s:
            self._backoff.add(2 * self.seconds(0.0, now) - self._timing.promise_s, now)
        self._lease_lost_at = -math.inf
