"""The length of a promise follows each member's latency, and backs off after a lost lease."""

from dataclasses import replace

import pytest

from failover.errors import BadSettings
from failover.ids import Term
from failover.raft.membership import Membership
from failover.raft.messages import Heartbeat, HeartbeatResponse, PreVoteResponse, VoteResponse
from failover.raft.policy.promise_length import BACKOFF_HALF_LIFE_S, PromiseLength
from failover.raft.timing import LEASE_FRACTION, Timing
from tests.unit.raft.support.cluster import Cluster, cluster_of
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, beat, log_of

DEFAULT = Timing()


def test_each_member_is_asked_to_cover_its_own_round_trip():
    leader = Bench(A, timing=DEFAULT).win()
    leader.answer_heartbeats(B).oversleep(leader.now + 0.09).answer_heartbeats(C).sent.clear()
    leader.at(leader.now + 0.02)
    asked = {to: message.promise_s for to, message in leader.sent if isinstance(message, Heartbeat)}
    assert asked == {B: DEFAULT.promise_s, C: pytest.approx(DEFAULT.promise_s + 0.09 / LEASE_FRACTION)}


def test_the_first_promises_cover_the_round_trip_of_the_election():
    member = Bench(A).at(FAR)
    member.sent.clear()
    member.stand()
    term = Term(member.core.term + 1)
    member.oversleep(member.now + 0.06).get(B, PreVoteResponse(member.core.term, term, granted=True))
    member.oversleep(member.now + 0.06).get(B, VoteResponse(term, term, granted=True))
    assert member.last(Heartbeat).promise_s == pytest.approx(TIMING.promise_s + 0.06 / LEASE_FRACTION)


@pytest.mark.parametrize("timing", [DEFAULT, TIMING], ids=["default", "wired"])
@pytest.mark.parametrize("round_trip_s", [0.06, 0.12, 0.4, 0.7])
def test_distant_learners_are_promoted_and_can_take_over(timing, round_trip_s):
    """A lone voter's promises must grow enough for a lease under the new voters, or no learner could be
    promoted.
    """
    log = log_of(1, membership=Membership(frozenset((A,)), learners=frozenset((B, C))))
    cluster = Cluster(*(Bench(name, log=log, timing=timing) for name in (A, B, C)))
    cluster.delay_s = round_trip_s / 2
    cluster.until(lambda: cluster[B].core.log.membership == Membership(frozenset((A, B, C))), 10.0).run(2.0)
    assert cluster[A].hosted == [2] and not cluster[A].stops
    cluster.crash(A)
    assert cluster.with_host(15.0).me in (B, C)


def test_a_lost_lease_doubles_the_promise_up_to_the_limit_and_the_increase_decays():
    length = PromiseLength(TIMING)

    def stall():
        length.on_lease_lost(0.0)
        length.on_leader_known(0.0)

    stall()
    assert length.seconds(0.0, 0.0) == pytest.approx(2 * TIMING.promise_s)
    assert length.seconds(0.0, BACKOFF_HALF_LIFE_S) == pytest.approx(1.5 * TIMING.promise_s)
    for _ in range(9):
        stall()
    assert length.seconds(0.0, 0.0) == TIMING.promise_max_s


def test_an_outage_that_no_promise_could_outlast_does_not_lengthen_promises():
    cluster = cluster_of(A, B, C, timing=DEFAULT)
    host = cluster.with_host()
    cluster.run(1.0).isolate(host.me)
    cluster.run(5.0).cut.clear()
    cluster.until(lambda: host.core.leader is not None)
    assert host.core._state.policy.promise_length.seconds(0.0, cluster.now) == DEFAULT.promise_s


def test_stalls_longer_than_the_lease_eventually_stop_causing_host_migrations():
    """Compare Raft, 5.6."""
    cluster = cluster_of(A, B, C, timing=DEFAULT)
    hosts = []
    for _ in range(6):
        hosts.append((cluster.with_host().me, cluster.host.core.term))
        cluster.run(2.0).isolate(cluster.host.me)
        cluster.run(0.7).cut.clear()
        cluster.run(2.0)
    assert hosts[0] != hosts[1]
    assert hosts[-3] == hosts[-2] == hosts[-1]


def test_a_hand_over_does_not_lengthen_promises():
    leader = Bench(A).lead()
    leader.core.hand_over(B, leader.now)
    leader.round().at(leader.now + 1.0)
    assert leader.core._leader_role is None
    leader.get(B, beat(3))
    assert leader.core._state.policy.promise_length.seconds(0.0, leader.now) == TIMING.promise_s


def test_a_lease_does_not_begin_with_a_promise_that_ends_before_the_next_heartbeat():
    """A member that created the cluster, or runs an older version, grants 0.1 s until it has stored a higher
    ceiling.
    """
    leader = Bench(A, timing=DEFAULT).win().answer_heartbeats(B, granted=0.1).answer_appends(B)
    assert not leader.hosted
    leader.sent.clear()
    retry = leader.at(leader.now + DEFAULT.heartbeat_s / 2).last(Heartbeat, B)
    leader.get(B, HeartbeatResponse(retry.term, retry.round, retry.promise_s, leader.core.log.last_index))
    assert leader.hosted and not leader.at(leader.now + 0.5).stops


@pytest.mark.parametrize(
    ("given", "heartbeat_s", "promise_s"),
    [
        ({}, 0.1, 0.8),
        ({"promise_s": 0.1}, 0.02, 0.1),
        ({"promise_s": 0.04}, 0.02, 0.04),
        ({"promise_s": 0.2, "margin_s": 0.14}, 0.02, 0.2),
        ({"promise_max_s": 0.1}, 0.02, 0.1),
        ({"promise_s": 0.2, "heartbeat_s": 0.1}, 0.1, 0.2),
    ],
)
def test_default_timings_adapt_to_explicitly_given_values(given, heartbeat_s, promise_s):
    for timing in (Timing(**given), replace(DEFAULT, **given)):
        assert (timing.heartbeat_s, timing.promise_s) == (heartbeat_s, promise_s)


def test_a_given_value_is_never_adjusted_even_if_it_equals_the_default():
    with pytest.raises(BadSettings, match=r"heartbeat_s must be less than the lease .*, got 0\.1$"):
        Timing(heartbeat_s=0.1, promise_s=0.1)
