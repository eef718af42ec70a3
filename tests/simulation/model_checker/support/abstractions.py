"""Patches that remove latency measurements, retransmissions and the leader's policy from the explored core.

Measured delays affect only the length of the promises that a leader requests, so an explorer action chooses that
length instead. Retransmissions affect only how often a message is sent, and the modeled network can already
deliver any message any number of times. Explorer actions also replace the policy that selects voters and hosts.
Everything else is the production core.
"""

import math
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from failover.raft import candidate, election, leader, member_state, progress, survivor
from failover.raft.policy import leader_policy, promise_length

UNMEASURED = property(lambda self: 0.0, lambda self, value: None)


class Chosen:
    """Replaces `DecayingMax` with a value that the explorer sets, ignoring all samples."""

    def __init__(self, half_life_s: float) -> None:
        self.value_s = 0.0

    def add(self, sample: float, now: float) -> None:
        """Ignore the sample."""

    def value(self, now: float) -> float:
        """Return the value that the explorer set."""
        return self.value_s


class NeverRepeated:
    """Replaces `RoundTrip` with an infinite timeout, so that nothing is ever retransmitted."""

    is_measured = True
    smoothed_s, deviation_s = 1e9, 0.0

    def __init__(self, first_guess_s: float) -> None:
        pass

    def add(self, sample_s: float) -> None:
        """Ignore the sample."""

    def timeout_s(self, least_s: float) -> float:
        return math.inf


@contextmanager
def abstracted() -> Iterator[None]:
    """Apply the patches for the duration of the block. All exploration must happen inside it."""
    with (
        patch.object(promise_length, "DecayingMax", Chosen),
        patch.object(promise_length, "LEASE_FRACTION", math.inf),  # round trips add nothing to a promise
        patch.object(member_state.MemberState, "election_round_trip_s", UNMEASURED, create=True),
        patch.object(promise_length.PromiseLength, "on_lease_lost", lambda self, now: None),
        patch.object(leader, "COMMITMENT_ACKS", 1),
        patch.object(survivor.Survivor, "_count_heartbeat", lambda self, peer: False),
        patch.object(progress, "RoundTrip", NeverRepeated),
        patch.object(progress, "RETRANSMIT_MAX_S", math.inf),
        patch.object(election, "RETRANSMIT_FIRST_S", math.inf),
        patch.object(candidate, "VOTE_TIMEOUT_S", 0.0),
        patch.object(progress, "REACHABLE_S", math.inf),
        patch.object(leader_policy, "REACHABLE_S", math.inf),
        patch.object(leader_policy.LeaderPolicy, "review", lambda self, now, **_: leader_policy.Advice()),
    ):
        yield
