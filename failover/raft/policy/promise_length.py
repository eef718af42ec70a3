"""The length of the promises that a leader requests, which is also its followers' election timeout.

Each member is asked for `Timing.promise_s` plus enough to cover its smoothed round-trip time, so the lease
survives equally long stalls at any latency. If a leader loses its lease but is back in contact within
`Timing.promise_max_s`, its links stall for longer than `promise_s` allows. It then doubles that part of its future
promises, and the increase decays with a half-life of ten minutes. No promise exceeds `promise_max_s`.

This is policy. A promise that is too short deposes a healthy host, and one that is too long delays the failover
from a silent one, but neither can produce two hosts.
"""

from __future__ import annotations

import math

from failover.raft.estimators import DecayingMax
from failover.raft.timing import LEASE_FRACTION, Timing

BACKOFF_HALF_LIFE_S = 600.0


class PromiseLength:
    """Computes the length of the promises that a leader requests. The backoff carries over to later terms."""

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
        """Record that there is a leader again. If the outage was brief, request longer promises in future."""
        if now - self._lease_lost_at < self._timing.promise_max_s:
            self._backoff.add(2 * self.seconds(0.0, now) - self._timing.promise_s, now)
        self._lease_lost_at = -math.inf
