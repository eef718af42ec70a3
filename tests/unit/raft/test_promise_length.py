"""How long promises are: because of rounds of heartbeats that were missed, and of leaders that were only late."""

from __future__ import annotations

import math
import random

import pytest
from cluster import Cluster
from harness import A, B, Bench, C, D, E, log_of

from failover.ids import MemberId
from failover.raft import promise_length
from failover.raft.lease import Lease
from failover.raft.member_state import Role
from failover.raft.membership import Membership
from failover.raft.messages import HeartbeatResponse
from failover.raft.promise_length import (
    ALARM_HALF_LIFE_S,
    BLOCKED_S,
    BULK_DELAY_S,
    FIRST_OUTLASTED_MAX_S,
    MISSED_RISK,
    FalseAlarms,
    MissedRounds,
    PromiseLength,
)
from failover.raft.timing import LEASE_FRACTION, Timing

EVERY_S = 0.1

# --- a pause without warning ---


@pytest.mark.parametrize(("pause_s", "keeps_role"), [(0.030, True), (0.035, False)])
def test_a_host_outlasts_a_pause_of_30_ms_that_begins_when_a_heartbeat_is_due(pause_s, keeps_role):
    leader = Bench(A).lead()
    leader.oversleep(leader.now + Timing().heartbeat_s + pause_s).tick().answer_heartbeats(B, C)
    assert leader.core.is_leader == keeps_role


# --- an application that blocks ---


def test_an_application_that_blocked_its_thread_gets_longer_promises_for_minutes():
    length, timing = PromiseLength(A, Timing()), Timing()
    length.application_was_busy(BLOCKED_S / 2, 0.0)
    assert length.seconds(0.0, is_busy=False) == timing.promise_s
    length.application_was_busy(2 * BLOCKED_S, 0.0)
    assert length.seconds(0.0, is_busy=False) * LEASE_FRACTION >= BULK_DELAY_S
    assert length.seconds(60.0, is_busy=False) > 1.5 * timing.promise_s
    assert length.seconds(3600.0, is_busy=False) == timing.promise_s


@pytest.mark.parametrize(("blocks", "keeps_role"), [(1, False), (2, True)])
def test_the_host_of_a_game_that_keeps_blocking_learns_from_stalls_before_one_costs_the_role(blocks, keeps_role):
    cluster = three_with_a_leader()
    host = leader_of(cluster)
    core, term = cluster[host].core, cluster[host].core.term
    for _ in range(blocks):
        core.promise_length.application_was_busy(2 * BLOCKED_S, cluster.now)
        cluster.run(1.0)
    for seconds in (0.070, 0.120, 0.200):
        stall(cluster, host, seconds)
        cluster.run(10.0)
    assert (leader_of(cluster) == host and core.term == term) == keeps_role


def test_where_nothing_stalls_blocking_again_makes_promises_no_longer():
    cluster = three_with_a_leader()
    core, lengths = cluster[leader_of(cluster)].core, []
    for _ in range(4):
        core.promise_length.application_was_busy(2 * BLOCKED_S, cluster.now)
        lengths.append(core.leader_role.promise_s(cluster.run(1.0).now))
    assert lengths == pytest.approx([lengths[0]] * 4)


@pytest.mark.parametrize(("entries", "is_longer"), [(1, True), (200, False)])
def test_catching_up_on_a_long_log_makes_no_later_failover_slower(entries, is_longer):
    member = Bench(A, log=log_of(*[1] * entries))
    core, end = member.core, member.now + 2 * BLOCKED_S
    core.application_busy_since = member.now
    core.apply_progress.next_entries(entries)
    core.applied(entries, end)
    core.application_went_on(end)
    assert (core.promise_length.seconds(end + 60.0, is_busy=False) > core.timing.promise_s) == is_longer


# --- missed rounds ---


def measured(share: float, rounds: int = 6000, seed: int = 1) -> MissedRounds:
    """After so many rounds, of which a share found no quorum, each by itself."""
    missed, dice = MissedRounds(), random.Random(seed)
    for number in range(rounds):
        if dice.random() >= share:
            missed.reached(number * EVERY_S, EVERY_S)
    return missed


@pytest.mark.parametrize("share", [0.01, 0.05, 0.2])
def test_so_many_rounds_are_allowed_for_that_missing_all_of_them_is_the_risk(share):
    assert measured(share).to_allow_for() == pytest.approx(math.log(MISSED_RISK) / math.log(share), rel=0.15)


def test_where_nothing_is_lost_one_round_is_enough():
    assert measured(0.0).to_allow_for() == 1.0
    assert MissedRounds().to_allow_for() == 1.0


def test_one_gap_however_long_is_no_habit_and_two_are_forgotten_in_time():
    missed = measured(0.0, 100)
    missed.reached(10.0 + 0.9, EVERY_S)
    assert missed.to_allow_for() == 1.0
    missed.reached(10.9 + 0.2, EVERY_S)
    assert missed.to_allow_for() > 1.5
    for number in range(1, 1300):
        missed.reached(11.1 + number * EVERY_S, EVERY_S)
    assert missed.to_allow_for() == 1.0


def test_repeats_and_answers_in_another_order_count_for_nothing():
    plain, repeated = measured(0.05), MissedRounds()
    dice = random.Random(1)
    for number in range(6000):
        if dice.random() >= 0.05:
            for at in (0.0, -0.03, 0.0, -0.5):
                repeated.reached(max(0.0, number * EVERY_S + at), EVERY_S)
    assert repeated.to_allow_for() == pytest.approx(plain.to_allow_for(), rel=0.05)


def test_a_leader_that_was_alone_measures_from_its_first_follower_on():
    missed = MissedRounds()
    missed.reached(math.inf, EVERY_S)
    for number in range(0, 1000, 2):
        missed.reached(number * EVERY_S, EVERY_S)
    assert missed.to_allow_for() > 10


def test_what_a_quorum_has_answered_is_as_old_as_its_slowest_member():
    membership = Membership(frozenset((A, B, C)))
    lease = Lease(A, Timing(), 0.0)
    assert lease.reached(membership) == -math.inf
    rounds = [lease.begin_round(at) for at in (1.0, 2.0, 3.0)]
    lease.answered(B, rounds[1], 0.075)
    assert lease.reached(membership) == 2.0
    lease.answered(C, rounds[2], 0.075)
    assert lease.reached(membership) == 3.0
    lease.answered(C, rounds[0], 0.075)
    assert lease.reached(membership) == 3.0, "an answer that comes late takes nothing back"
    assert lease.reached(Membership(frozenset((A,)))) == math.inf
    joint = Membership(frozenset((A, C)), outgoing=frozenset((A, B)))
    assert lease.reached(joint) == 2.0


def test_a_leader_whose_heartbeats_are_lost_often_asks_for_promises_that_outlast_the_losses():
    leader = Bench(A).lead()
    timing, dice = Timing(), random.Random(5)
    before = leader.core.leader_role.promise_s(leader.now)
    for _ in range(400):
        round_ = leader.core.leader_role.lease.round
        if dice.random() >= 0.3:
            for member in (B, C):
                leader.get(member, HeartbeatResponse(leader.core.term, round_, timing.promise_max_s, 0))
        leader.oversleep(leader.now + timing.heartbeat_s).tick()
    assert leader.core.role.value == "leader"
    longest_row_s = timing.heartbeat_s * math.log(MISSED_RISK) / math.log(0.3)
    assert leader.core.leader_role.promise_s(leader.now) * LEASE_FRACTION > 0.8 * longest_row_s
    assert leader.core.leader_role.promise_s(leader.now) > 4 * before


# --- false alarms ---


def three_with_a_leader() -> Cluster:
    cluster = Cluster(*(Bench(name, log=log_of(1)) for name in (A, B, C)))
    return cluster.until(lambda: leader_of(cluster)).run(6.0)


def leader_of(cluster: Cluster) -> MemberId | None:
    hosts = [name for name, bench in cluster.benches.items() if bench.core.tenure is not None]
    return hosts[0] if hosts else None


def stall(cluster: Cluster, name: MemberId, seconds: float) -> None:
    cluster.down.add(name)
    cluster.run(seconds)
    cluster.down.discard(name)


def outlasts_s(cluster: Cluster, name: MemberId) -> float:
    return cluster[name].core.promise_length.false_alarms.to_outlast_s(cluster.now)


def test_a_stall_that_cost_one_leader_its_lease_costs_the_next_none():
    cluster = three_with_a_leader()
    first = leader_of(cluster)
    stall(cluster, first, 0.085)
    cluster.until(lambda: leader_of(cluster) not in (None, first)).run(60.0)
    second = leader_of(cluster)
    term = cluster[second].core.term
    stall(cluster, second, 0.085)
    cluster.run(1.0)
    assert leader_of(cluster) == second and cluster[second].core.term == term


def test_who_was_deposed_for_a_stall_has_learned_from_it_too():
    cluster = three_with_a_leader()
    first = leader_of(cluster)
    stall(cluster, first, 0.085)
    cluster.until(lambda: leader_of(cluster) not in (None, first)).run(0.1)
    assert outlasts_s(cluster, first) > 0.085


def test_a_leader_whose_followers_were_late_and_that_is_elected_again_has_learned():
    cluster = three_with_a_leader()
    first = leader_of(cluster)
    late = {A, B, C} - {first}
    cluster.down |= late
    cluster.run(0.080)
    cluster.down.clear()
    cluster.until(lambda: leader_of(cluster)).run(0.1)
    assert outlasts_s(cluster, leader_of(cluster)) > 0.080


def test_a_crash_teaches_nothing_even_where_the_member_is_back_soon():
    cluster = three_with_a_leader()
    first = leader_of(cluster)
    cluster.crash(first)
    cluster.run(0.2)
    cluster.restart(first)
    cluster.run(1.0)
    second = leader_of(cluster)
    assert second not in (None, first)
    assert [outlasts_s(cluster, name) for name in (A, B, C)] == [0.0, 0.0, 0.0]
    assert cluster[second].core.leader_role.promise_s(cluster.now) == pytest.approx(Timing().promise_s, rel=0.1)


def test_where_leaders_are_late_again_and_again_the_role_comes_to_rest():
    cluster = three_with_a_leader()
    terms = []
    for _ in range(6):
        leader = leader_of(cluster)
        stall(cluster, leader, 0.300)
        cluster.until(lambda: leader_of(cluster)).run(10.0)
        terms.append(cluster[leader].core.term)
    assert len(set(terms)) > 1, "the first stalls cost the role"
    assert len(set(terms[3:])) == 1, terms


@pytest.mark.parametrize("stall_s", [0.170, 0.190])
def test_the_role_comes_to_rest_before_it_has_been_with_each_of_five_members(stall_s):
    """Only the old and the new leader see that an alarm was false; the others see the promises grow."""
    five = (A, B, C, D, E)
    cluster = Cluster(*(Bench(name, log=log_of(1, membership=Membership(frozenset(five)))) for name in five))
    cluster.until(lambda: leader_of(cluster)).run(6.0)
    hosts = [leader_of(cluster)]
    for _ in range(5):
        for name in hosts[:-1]:
            cluster[name].core.stand_last(cluster.now + 5.0)
        stall(cluster.run(1.0), hosts[-1], stall_s)
        cluster.until(lambda: leader_of(cluster)).run(5.0)
        if leader_of(cluster) != hosts[-1]:
            hosts.append(leader_of(cluster))
    assert len(hosts) == 3, f"only the first two stalls cost the role: {hosts}"


@pytest.mark.slow
def test_a_stall_that_keeps_coming_is_not_forgotten_until_it_stops(monkeypatch):
    monkeypatch.setattr(promise_length, "ALARM_HALF_LIFE_S", 60.0)
    cluster = three_with_a_leader()
    terms = []
    for _ in range(12):
        leader = leader_of(cluster)
        stall(cluster, leader, 0.065)
        cluster.until(lambda: leader_of(cluster)).run(10.0)
        terms.append(cluster[leader].core.term)
    assert len(set(terms)) == 1, f"only the first stall costs the role: {terms}"
    cluster.run(180.0)
    assert cluster[leader].core.leader_role.promise_s(cluster.now) == Timing().promise_s


def test_promises_stay_ahead_of_a_stall_that_grows_with_the_game():
    cluster = three_with_a_leader()
    terms = []
    for seconds in (0.070, 0.075, 0.110, 0.170, 0.260, 0.400):
        leader = leader_of(cluster)
        stall(cluster, leader, seconds)
        cluster.until(lambda: leader_of(cluster)).run(10.0)
        terms.append(cluster[leader].core.term)
    assert len(set(terms)) == 1, f"only the first stall costs the role: {terms}"


def test_a_delay_that_never_cost_the_role_is_not_remembered_for_long():
    length = PromiseLength(A, Timing())
    length.quorum_answered(0.0, 0.001)
    length.quorum_answered(0.2, 0.201)
    assert length.seconds(1.0, is_busy=False) == Timing().promise_s


def test_who_slept_for_longer_than_any_promise_teaches_nothing():
    cluster = three_with_a_leader()
    for _ in range(3):
        first = leader_of(cluster)
        stall(cluster, first, 2.0)
        cluster.until(lambda first=first: leader_of(cluster) not in (None, first)).run(6.0)
    assert [outlasts_s(cluster, name) for name in (A, B, C)] == [0.0, 0.0, 0.0]


def test_a_hand_over_teaches_nothing():
    cluster = three_with_a_leader()
    first = leader_of(cluster)
    cluster[first].core.hand_over(None, cluster.now)
    cluster[first].round()
    cluster.until(lambda: leader_of(cluster) not in (None, first)).run(0.2)
    assert [outlasts_s(cluster, name) for name in (A, B, C)] == [0.0, 0.0, 0.0]


def test_a_lease_lost_under_a_learned_promise_is_no_longer_delay():
    measured = []
    for learned_s in (0.0, FIRST_OUTLASTED_MAX_S):
        bench = Bench(A).lead()
        bench.core.promise_length.false_alarms.begin(B, bench.now - learned_s)
        bench.core.promise_length.false_alarms.end(B, bench.now)
        bench.at(bench.now + 1.0)
        assert bench.core.role is not Role.LEADER
        measured.append(bench.core.promise_length.quorum_delay.value(bench.now))
    assert measured[1] <= measured[0], "what was learned would be doubled, and again at the next loss"


def test_a_delay_is_forgotten_by_halves_and_no_promise_grows_beyond_a_bound_for_it():
    false_alarms = FalseAlarms(C, 1.0)
    false_alarms.begin(A, 100.0)
    false_alarms.end(B, 100.1)
    assert false_alarms.to_outlast_s(100.1) == 0.0, "it was not B that was given up"
    false_alarms.end(A, 100.2)
    assert false_alarms.to_outlast_s(100.2) == FIRST_OUTLASTED_MAX_S
    assert false_alarms.to_outlast_s(100.2 + ALARM_HALF_LIFE_S) == pytest.approx(FIRST_OUTLASTED_MAX_S / 2)
    false_alarms.end(A, 100.21)
    assert false_alarms.to_outlast_s(100.2 + ALARM_HALF_LIFE_S) == pytest.approx(FIRST_OUTLASTED_MAX_S / 2), (
        "once is once"
    )


def test_the_longest_promise_learned_is_short_enough_for_a_game():
    assert (FIRST_OUTLASTED_MAX_S + Timing().margin_s) / LEASE_FRACTION < 0.150, (
        "the goal for one failover in a hundred"
    )
    bench = Bench(A).lead()
    assert bench.core.role is Role.LEADER
    bench.core.promise_length.false_alarms.begin(B, bench.now - FIRST_OUTLASTED_MAX_S)
    bench.core.promise_length.false_alarms.end(B, bench.now)
    assert 0.145 < bench.core.leader_role.promise_s(bench.now) < 0.150
