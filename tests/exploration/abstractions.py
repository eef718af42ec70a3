"""What the explorer leaves out of the real core: measurements, repeats of what was sent, and who is fit for what.

Measured delays decide only how long a promise is asked for; here that is a choice, made by an action. Repeats
decide only how often a message is sent; here every message can arrive any number of times at any later moment.
Who shall vote and who shall host is chosen by actions too, in the place of the autopilot. Everything else is the
core as it ships.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from failover.raft import candidate, election, leader, member_state, progress
from failover.raft.policy import leader_policy, promise_length

UNMEASURED = property(lambda self: 0.0, lambda self, value: None)


class Chosen:
    """Stands for a `DecayingMax`: shows the value that was chosen, whatever is measured."""

    def __init__(self, half_life_s: float) -> None:
        self.value_s = 0.0

    def add(self, sample: float, now: float) -> None:
        """Measure nothing."""

    def value(self, now: float) -> float:
        """Show what was chosen."""
        return self.value_s


class NeverRepeated:
    """Stands for a `RoundTrip`: nothing is ever so late that it is sent again."""

    is_measured = True
    smoothed_s, deviation_s = 1e9, 0.0

    def __init__(self, first_guess_s: float) -> None:
        pass

    def add(self, sample_s: float) -> None:
        """Measure nothing."""

    def timeout_s(self, least_s: float) -> float:
        """Wait for ever."""
        return math.inf


@contextmanager
def abstracted() -> Iterator[None]:
    """Explore within this block."""
    with (
        patch.object(promise_length, "DecayingMax", Chosen),
        patch.object(promise_length, "LEASE_FRACTION", math.inf),  # round trips add nothing to a promise
        patch.object(member_state.MemberState, "election_round_trip_s", UNMEASURED, create=True),
        patch.object(promise_length.PromiseLength, "on_lease_lost", lambda self, now: None),
        patch.object(leader, "COMMITMENT_ACKS", 1),
        patch.object(progress, "RoundTrip", NeverRepeated),
        patch.object(progress, "RETRANSMIT_MAX_S", math.inf),
        patch.object(election, "RETRANSMIT_FIRST_S", math.inf),
        patch.object(candidate, "VOTE_TIMEOUT_S", 0.0),
        patch.object(progress, "REACHABLE_S", math.inf),
        patch.object(leader_policy, "REACHABLE_S", math.inf),
        patch.object(leader_policy.LeaderPolicy, "review", lambda self, now, **_: leader_policy.Advice()),
    ):
        yield
