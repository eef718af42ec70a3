"""How the leader ranks members by fitness, and how rank affects elections and hand-overs."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.ids import LogIndex, MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    Ranked,
    RankingNotice,
    VoteResponse,
)
from failover.raft.policy.ranking import HINT_STEP, Debounce, MemberHealth, Ranking, fittest_first
from tests.unit.raft.support.cluster import Cluster, cluster_of
from tests.unit.raft.support.harness import FAR, THREE, TIMING, A, B, Bench, C, D, E, beat, log_of, pre_vote, vote

VOTERS = frozenset((A, B, C))


def order(*seen: MemberHealth, voters=VOTERS) -> str:
    return "".join(each.member.decode() for each in fittest_first(seen, voters))


# --- ranking order ---


@pytest.mark.parametrize(
    ("marks", "expected"),
    [
        ({}, "abc"),
        ({A: {"hint": 10}, B: {"hint": 20}, C: {"hint": 30}}, "cba"),
        ({B: {"hint": 1}}, "bac"),
        ({A: {"hint": 255, "is_ready": False}}, "bca"),
        ({A: {"hint": 255, "is_deprioritized": True}, B: {"is_ready": False}}, "cba"),
        ({A: {"hint": 255, "is_leaving": True}, B: {"is_ready": False}}, "cba"),
        ({A: {"hint": 255, "is_witness": True}, B: {"is_leaving": True}}, "cba"),
    ],
)
def test_members_are_ranked_by_readiness_then_fitness_then_id(marks, expected):
    assert order(*(MemberHealth(member=member, **marks.get(member, {})) for member in (C, A, B))) == expected


def test_non_voters_rank_behind_all_voters():
    assert order(MemberHealth(member=D, hint=255), MemberHealth(member=A, is_leaving=True), voters={A}) == "ad"


@given(st.permutations([A, B, C, D, E]), st.lists(st.integers(0, 255), min_size=5, max_size=5))
def test_the_ranking_does_not_depend_on_input_order(members, hints):
    seen = [MemberHealth(member=member, hint=hint) for member, hint in zip((A, B, C, D, E), hints, strict=True)]
    shuffled = sorted(seen, key=lambda each: members.index(each.member))
    assert fittest_first(seen, VOTERS) == fittest_first(shuffled, VOTERS)


# --- stability ---


def look(ranking: Ranking, **hints: int) -> str:
    seen = [MemberHealth(member=m, hint=ranking.smooth(m, hints.get(m.decode(), 0))) for m in (A, B, C)]
    ranking.update(seen, VOTERS)
    return "".join(each.member.decode() for each in ranking.order)


def test_noise_in_fitness_scores_does_not_reorder_members():
    ranking = Ranking(A, ())
    assert look(ranking, b=100, c=101) == "cba"
    for noise in (1, -3, HINT_STEP - 2, -HINT_STEP + 2):
        assert look(ranking, b=100 + noise, c=101 - noise) == "cba"
    assert look(ranking, b=100 + HINT_STEP, c=101) == "bca"


@given(st.lists(st.integers(100, 100 + HINT_STEP - 1), min_size=1, max_size=50))
def test_an_established_ranking_survives_arbitrary_noise(noise):
    ranking = Ranking(A, ())
    first = look(ranking, b=100, c=100)
    assert all(look(ranking, b=b, c=100) == first for b in noise)


def test_a_fitness_score_that_becomes_unknown_changes_the_ranking_at_once():
    ranking = Ranking(A, ())
    assert look(ranking, b=5, c=1) == "bca"
    assert look(ranking, b=0, c=1) == "cab"
    assert look(ranking, b=5, c=1) == "bca"


def test_a_new_leader_starts_with_the_fitness_scores_from_its_predecessor():
    ranking = Ranking(C, (Ranked(A, 9), Ranked(B, 200)))
    assert ranking.smooth(B, None) == 200 and ranking.smooth(C, None) == 0


def test_update_reports_whether_the_ranking_changed():
    ranking = Ranking(A, ())
    seen = [MemberHealth(member=member) for member in (A, B, C)]
    assert ranking.update(seen, VOTERS) and not ranking.update(seen, VOTERS)
    assert ranking.update(
        [MemberHealth(member=A), MemberHealth(member=B, is_ready=False), MemberHealth(member=C)], VOTERS
    )


def test_ranks_exclude_the_leader_and_learners():
    ranking = Ranking(B, ())
    ranking.update([MemberHealth(member=member) for member in (A, B, C, D)], VOTERS)
    assert [ranking.rank(member) for member in (A, B, C, D)] == [0, None, 1, None]


def test_a_promoted_learner_gets_a_rank_even_if_the_order_stays_the_same():
    ranking = Ranking(A, ())
    health = [MemberHealth(member=member) for member in (A, B, C)]
    ranking.update(health, {A})
    ranking.update(health, VOTERS)
    assert (ranking.rank(B), ranking.rank(C)) == (0, 1)


def test_debounce_measures_how_long_a_value_has_been_unchanged():
    dwell = Debounce()
    assert [dwell.update("x", now) for now in (1.0, 2.0, 4.0)] == [0.0, 1.0, 3.0]
    assert dwell.update("y", 5.0) == 0.0 and dwell.update(None, 6.0) == 0.0 and dwell.update(None, 7.0) == 0.0
    assert dwell.update("y", 8.0) == 0.0


# --- distributing the ranking ---


def hints(leader: Bench, **hints: int) -> Bench:
    """Have the followers report these fitness scores in their heartbeat responses."""
    for _ in range(8):
        leader.at(leader.now + 0.03)
        round_ = max(m.round for _, m in leader.sent if isinstance(m, Heartbeat))
        last = leader.core.log.last_index
        for name, hint in hints.items():
            answer = HeartbeatResponse(leader.core.term, round_, 0.075, last, False, hint)
            leader.get(MemberId(name.encode()), AppendResponse(leader.core.term, True, last), answer)
    return leader


def test_each_voter_learns_its_rank_with_the_heartbeat():
    leader = hints(Bench(A).lead(), b=50, c=100)
    leader.sent.clear()
    leader.at(leader.now + 0.03)
    ranks = {to: message.rank for to, message in leader.sent if isinstance(message, Heartbeat)}
    assert ranks == {B: 1, C: 0}


def test_the_ranking_is_sent_when_it_changes_and_repeated_periodically():
    leader = Bench(A).lead()
    leader.core.set_fitness(7)
    hints(leader, b=50, c=100)
    hints(leader, b=50, c=100)
    hints(leader, b=50, c=100)
    told = leader.last(RankingNotice, B)
    assert told == RankingNotice(leader.core.term, (Ranked(C, 100), Ranked(B, 50), Ranked(A, 7)))
    assert leader.core._state.policy.fitness.order == told.members
    counts = []
    for _ in range(60):
        hints(leader, b=50, c=100)
        counts.append(len(leader.take(RankingNotice, B)))
    assert 2 <= sum(counts) <= 3, "14 seconds: it is repeated about every five, since datagrams get lost"


def test_a_follower_accepts_a_ranking_only_from_its_leader():
    told = (Ranked(C, 9), Ranked(B, 3))
    follower = Bench(B).oversleep(FAR).get(A, beat(2), RankingNotice(Term(2), told))
    assert follower.core._state.policy.fitness.order == told
    follower.get(C, RankingNotice(Term(2), ())).get(A, RankingNotice(Term(1), ()))
    assert follower.core._state.policy.fitness.order == told


def test_next_hosts_follow_the_ranking_and_exclude_the_leader_and_witnesses():
    follower = Bench(B).oversleep(FAR).get(A, beat(2), RankingNotice(Term(2), (Ranked(C, 9), Ranked(B, 3))))
    fitness, five = (
        follower.core._state.policy.fitness,
        Membership(frozenset((A, B, C, D, E)), witnesses=frozenset((E,))),
    )
    assert fitness.next_hosts(five, A) == (C, B, D), "an unranked member comes last"
    assert fitness.next_hosts(five, None) == (C, B, A, D)
    assert fitness.next_hosts(None, None) == ()
    assert follower.core.status(follower.now).fitness == {C: 9, B: 0}


def test_a_ranking_notice_does_not_turn_a_candidate_into_a_follower():
    member = Bench(B).at(FAR).stand().get(A, RankingNotice(member_term := Term(1), (Ranked(A, 1),)))
    assert (
        member.core._candidate_role.election is not None
        and member_term == member.core.term
        and not member.core._state.policy.fitness.order
    )


def test_a_member_reports_its_fitness_in_heartbeat_responses():
    follower = Bench(B).oversleep(FAR)
    follower.core.set_fitness(123)
    assert follower.get(A, beat(2)).last(HeartbeatResponse).hint == 123
    follower.core.deprioritize(FAR + 1)
    assert follower.get(A, beat(2)).last(HeartbeatResponse).stands_last
    assert not follower.oversleep(FAR + 1.5).get(A, beat(2)).last(HeartbeatResponse).stands_last


@pytest.mark.parametrize("hint", [-1, 256])
def test_a_fitness_score_out_of_range_is_rejected(hint):
    with pytest.raises(AssertionError):
        Bench(B).core.set_fitness(hint)


# --- rank only delays a member's own campaign ---


def stands_after(rank: int | None, me: MemberId = B) -> float:
    """Return the delay between the end of its promise and the campaign of a member with this rank."""
    member = Bench(me).oversleep(FAR).get(A, Heartbeat(Term(2), 1, 0.075, LogIndex(0), rank))
    member.sent.clear()
    member.stand()
    return round(member.now - FAR - 0.075, 6)


def test_the_best_rank_campaigns_at_once_and_the_others_in_rank_order():
    stagger = TIMING.stagger_s
    assert [stands_after(rank) for rank in (0, 1)] == [0.0, stagger]


def test_an_unknown_rank_is_the_last():
    assert stands_after(None) >= stands_after(1)


def test_an_out_of_range_rank_delays_no_more_than_the_last_rank():
    assert stands_after(63) == 1 * TIMING.stagger_s


def test_members_without_a_rank_campaign_at_different_times():
    stood = set()
    for me in (A, B, C):
        member = Bench(me)
        member.core._state.policy.fitness.rank = None
        member.core._candidate_role.reset_timer(0.0)
        stood.add(round(member.stand().now, 6))
    assert len(stood) == 3


def test_a_single_voter_campaigns_without_a_rank_delay():
    alone = Bench(A, log=log_of(1, membership=Membership(frozenset((A,)))))
    alone.core._state.policy.fitness.rank = None
    alone.core._candidate_role.reset_timer(0.0)
    assert alone.at(0.1 + 1e-9).core._leader_role is not None


def test_the_fittest_voter_becomes_the_next_host():
    table = with_hints(cluster_of(A, B, C, D, E), {A: 10, B: 20, C: 30, D: 200, E: 40})
    old = table.with_host()
    table.run(1.0).crash(old.core.me)
    assert table.with_host().core.me == (D if old.core.me != D else E)


def test_a_fitter_voter_with_an_older_log_is_not_elected():
    """Raft, 5.4.1: fitness never overrides the election restriction."""
    newer = log_of(1, 1, 1)
    table = cluster_of(A, B, C, logs={A: newer, B: newer})
    for name, rank in ((A, 2), (B, 1), (C, 0)):
        table[name].core._state.policy.fitness.rank = rank
        table[name].core._candidate_role.reset_timer(0.0)
    assert table.with_host().core.me in (A, B)


def with_hints(table: Cluster, given: dict[MemberId, int]) -> Cluster:
    for name, hint in given.items():
        table[name].core.set_fitness(hint)
    return table


# --- bugs in other implementations ---


@pytest.mark.parametrize("rank", [0, 1, None])
def test_a_vote_is_never_denied_because_of_rank(rank):
    """Symptoms: denying votes by priority leads to elections that no candidate wins (NuRaft#661); a member keeps
    reporting a live leader after the heartbeats have stopped.

    A vote depends only on promises, terms and logs, never on rank.
    """
    voter = Bench(C).oversleep(FAR).get(A, Heartbeat(Term(1), 1, 0.075, LogIndex(0), rank))
    voter.core._state.policy.fitness.order = (Ranked(A, 255), Ranked(C, 250), Ranked(B, 1))
    voter.oversleep(FAR + 0.1)
    assert voter.get(B, pre_vote(2)).last(PreVoteResponse).granted
    assert voter.get(B, vote(2)).last(VoteResponse).granted


def test_the_lowest_ranked_member_is_elected_if_it_is_the_only_candidate():
    """Symptom: priorities decay to values that no peer has, and the election stalls (NuRaft#661)."""
    table = with_hints(cluster_of(A, B, C), {A: 255, B: 200, C: 1})
    table.with_host()
    table.run(1.0)
    table[C].core.deprioritize(table.now + 60)
    host = table.host
    host.core._step_down(table.now)
    host.round()
    table.run(0.01)  # the last heartbeats arrive
    for name in (A, B):  # these members are alive and vote, but do not campaign
        table[name].core._candidate_role.back_off(table.now, at_least_s=60)
    assert table.until(lambda: table.leaders, 2.0).leaders == [table[C]]


def test_a_fit_joiner_that_cannot_campaign_yet_does_not_block_elections():
    """Symptom: a joiner with its election timer off keeps its high priority and denies all votes (NuRaft#270)."""
    membership = Membership(VOTERS, learners=frozenset((D,)))
    table = Cluster(*(Bench(name, log=log_of(1, membership=membership)) for name in (A, B, C)))
    table.benches[D] = Bench(D, log=[], term=0)
    with_hints(table, {A: 10, B: 10, C: 10, D: 255})
    old = table.with_host()
    table.run(1.0)
    assert old.core._leader_role.policy.ranking.rank(D) is None
    table.crash(old.core.me)
    assert table.with_host(1.0).core.me in VOTERS - {old.core.me}


def test_the_least_fit_member_leads_if_it_is_the_only_eligible_one():
    """Symptoms: a member of priority 0 leads by accident or blocks the cluster, when it is the only one with the
    full log or the only one left (NuRaft#436).
    """
    newest = log_of(1, 1, 1, 1)
    table = with_hints(cluster_of(A, B, C, logs={C: newest}), {A: 255, B: 255, C: 1})
    table[C].core.deprioritize(60.0)
    table.crash(A)
    assert table.with_host().core.me == C, "B lacks what may be committed"
    assert table[C].core.change_membership((C,), (A, B), b"", table.now)
    table[C].round()
    table.until(lambda: table[C].core.log.membership.voters == {C})
    table.crash(C)
    table.restart(C).core.deprioritize(table.now + 60)
    assert table.with_host().core.me == C, "C is the only voter left"


# --- handing over to a fitter member ---

WILLING = replace(TIMING, fitter_margin=64, fitter_dwell_s=2.0, fitter_rest_s=5.0)


def hosts_over(table: Cluster, seconds: float) -> list[MemberId]:
    """Run the cluster for a while, and return the sequence of hosts."""
    hosts: list[MemberId] = []
    for _ in range(int(seconds / 0.05)):
        table.run(0.05)
        if table.host is not None and table.host.core.me not in hosts[-1:]:
            hosts.append(table.host.core.me)
    return hosts


def test_by_default_a_healthy_host_does_not_hand_over_to_a_fitter_member():
    table = with_hints(cluster_of(A, B, C), {A: 1, B: 255, C: 1})
    assert hosts_over(table, 20.0) == [A]


@pytest.mark.slow
def test_a_host_hands_over_to_a_clearly_fitter_voter_after_a_delay():
    table = with_hints(cluster_of(A, B, C, timing=WILLING), {A: 50, B: 114, C: 60})
    assert hosts_over(table, 4.5) == [A], "the host was elected too recently"
    assert hosts_over(table, 30.0) == [A, B]


def test_a_slightly_fitter_voter_causes_no_host_migration():
    table = with_hints(cluster_of(A, B, C, timing=WILLING), {A: 50, B: 113, C: 60})
    assert hosts_over(table, 20.0) == [A]


@pytest.mark.slow
def test_a_brief_fitness_advantage_causes_no_host_migration():
    table = with_hints(cluster_of(A, B, C, timing=WILLING), {A: 50, B: 60, C: 60})
    assert hosts_over(table, 10.0) == [A]
    for _ in range(10):
        with_hints(table, {B: 200})
        assert hosts_over(table, 1.5) == [A]
        with_hints(table, {B: 60})
        assert hosts_over(table, 1.0) == [A]


@pytest.mark.slow
def test_migrations_are_rate_limited_when_hosting_lowers_fitness():
    """A new host stays for its cooldown period, regardless of fitness scores."""
    table = with_hints(cluster_of(A, B, C, timing=WILLING), {A: 200, B: 200, C: 1})
    changes, host = 0, table.with_host()
    for _ in range(600):
        table.run(0.05)
        if table.host is not None and table.host is not host:
            host, changes = table.host, changes + 1
        with_hints(table, {A: 200, B: 200})
        host.core.set_fitness(100)
    assert 2 <= changes <= 30 / WILLING.fitter_rest_s


def test_the_hand_over_target_is_the_fittest_member_that_is_nearly_caught_up():
    leader = hints(Bench(A, log=log_of(1, membership=THREE)).lead(), b=200, c=100)
    leader.core.hand_over(None, leader.now)
    assert leader.core._leader_role.transfer.target == B
    late = hints(Bench(A).lead(), b=200, c=100)
    for _ in range(100):
        late.propose()
    late.answer_appends(C)
    late.core.hand_over(None, late.now)
    assert late.core._leader_role.transfer.target == C


def test_a_member_whose_server_function_failed_is_the_last_choice_of_target():
    leader = Bench(A).lead()
    leader.get(B, HeartbeatResponse(leader.core.term, 1, 0.075, leader.core.log.last_index, False, 255, True))
    leader.get(C, HeartbeatResponse(leader.core.term, 1, 0.075, leader.core.log.last_index, False, 1))
    leader.answer_appends(B, C)
    leader.core.hand_over(None, leader.now)
    assert leader.core._leader_role.transfer.target == C


def test_a_candidate_asks_all_voters_regardless_of_its_rank():
    member = Bench(B).oversleep(FAR).get(A, Heartbeat(Term(2), 1, 0.075, LogIndex(0), 1))
    member.sent.clear()
    assert {to for to, m in member.stand().sent if isinstance(m, PreVoteRequest)} == {A, C}
