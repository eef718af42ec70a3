"""The election rules in section 5.2 of the Raft paper that tests/unit/raft/test_elections.py does not cover."""

import random
from itertools import pairwise

import pytest

from failover.ids import Term
from failover.raft.core import Core
from failover.raft.effects import HardState
from failover.raft.messages import (
    AppendResponse,
    Heartbeat,
    PreVoteRequest,
    PreVoteResponse,
    VoteRequest,
    VoteResponse,
)
from failover.raft.status import Role
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, append, beat, log_of


def candidate(me=A) -> Bench:
    member = Bench(me).at(FAR).stand()
    return member.get(C, PreVoteResponse(Term(1), Term(2), True))


def test_a_follower_does_not_campaign_while_it_receives_heartbeats():
    """The promise in each heartbeat response holds the follower back, rather than a separate timer."""
    member = Bench(B).oversleep(FAR)
    for n in range(40):
        member.get(A, beat(2, n)).at(member.now + 0.07)
    assert member.core.role is Role.FOLLOWER and not member.take(PreVoteRequest)


def test_a_leader_sends_heartbeats_to_all_followers_at_regular_intervals():
    table = cluster_of(A, B, C)
    host = table.with_host()
    table.run(0.1).said.clear()
    table.run(1.0)
    for other in table.benches.keys() - {host.core.me}:
        at = [said.at for said in table.said if isinstance(said.message, Heartbeat) and said.to == other]
        assert [later - before for before, later in pairwise(at)] == pytest.approx(
            [TIMING.heartbeat_s] * 49, abs=1e-6
        )


def test_a_late_heartbeat_does_not_delay_later_ones():
    """Intervals are measured from the scheduled time, not from the wake-up, so that delays do not accumulate.

    Related bug: openraft 5e15946d.
    """
    leader = Bench(A).lead()
    began = leader.now
    leader.oversleep(began + TIMING.heartbeat_s + 0.012).tick().answer_heartbeats(B, C).sent.clear()
    assert not leader.at(began + 2 * TIMING.heartbeat_s - 0.001).take(Heartbeat)
    assert leader.at(began + 2 * TIMING.heartbeat_s + 0.001).take(Heartbeat)


def test_votes_from_an_earlier_term_do_not_count():
    """All votes of a majority must be for the same term."""
    member = candidate().at(FAR + 2.0)  # without responses, the member campaigns again for a later term
    while member.core.role is not Role.CANDIDATE:
        member.stand().get(C, PreVoteResponse(member.core.term, Term(member.core.term + 1), True))
    assert member.core.term == 3
    member.get(B, VoteResponse(Term(2), Term(2), True)).get(C, VoteResponse(Term(3), Term(2), True))
    assert member.core.role is Role.CANDIDATE
    member.get(B, VoteResponse(Term(3), Term(3), True))
    assert member.core.role is Role.LEADER


def test_a_duplicated_vote_counts_once():
    five = log_of(1, membership=cluster_of(A, B, C, b"d", b"e")[A].core.log.membership)
    member = Bench(A, log=five).at(FAR).stand()
    for voter in (B, C):
        member.get(voter, PreVoteResponse(Term(1), Term(2), True))
    for _ in range(3):
        member.get(B, VoteResponse(Term(2), Term(2), True))
    assert member.core.role is Role.CANDIDATE


def test_a_candidate_rejects_a_leader_of_an_older_term_with_its_own_term():
    """The member remains a candidate."""
    member = candidate()
    member.sent.clear()
    member.get(B, append(1, (1, 1)))
    answer = member.last(AppendResponse, B)
    assert not answer.success and answer.term == 2 and member.core.role is Role.CANDIDATE


def test_a_candidate_whose_election_times_out_campaigns_again_in_a_new_term():
    """Raft, figure 2."""
    member = candidate()
    member.sent.clear()
    while member.core.role is not Role.CANDIDATE or member.core.term == 2:
        member.at(member.effects.deadline)
        if member.core.role is Role.PRE_CANDIDATE:
            member.get(C, PreVoteResponse(Term(2), Term(3), True))
        assert member.now < FAR + 2.0
    assert member.core.term == 3 and any(m.term == 3 for m in member.take(VoteRequest))


def first_stand_after_a_lost_round(dice) -> float:
    core = Core(
        A,
        timing=TIMING,
        hard_state=HardState(Term(1), None, 0.1),
        snapshot=None,
        entries=log_of(1),
        rng=dice,
        now=0.0,
    )
    core._state.policy.fitness.rank = 0  # otherwise the member would also wait for better-ranked members
    core.tick(FAR)
    assert core.role is Role.PRE_CANDIDATE
    for voter in (B, C):
        core.receive(voter, PreVoteResponse(Term(1), Term(2), False), FAR)
    return core.take_effects(FAR).deadline - FAR


def test_the_wait_after_a_lost_election_is_randomized():
    """Randomizing over one promise length keeps split votes from repeating forever."""
    waits = [first_stand_after_a_lost_round(random.Random(seed).random) for seed in range(50)]
    assert len({round(wait, 6) for wait in waits}) == len(waits)
    assert 0.0 <= min(waits) < 0.2 * TIMING.promise_s and 0.8 * TIMING.promise_s < max(waits) <= TIMING.promise_s


def test_one_follower_campaigns_first_and_wins_when_the_leader_fails():
    """Unlike in the paper, members campaign in rank order instead of at random, so that the first round
    succeeds.
    """
    table = cluster_of(A, B, C, b"d", b"e")
    first = table.with_host()
    table.run(1.0).crash(first.core.me)
    term, table.said = first.core.term, []
    host = table.with_host(1.0)
    assert host.core.term == term + 1
    stood = {said.sender for said in table.said if isinstance(said.message, VoteRequest)}
    assert stood == {host.core.me}
