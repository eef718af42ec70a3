"""Campaigning, voting (Raft, 5.2 and 5.4.1) and pre-vote (dissertation, 9.6).

A "symptom" cites a bug in another Raft implementation.
"""

from dataclasses import replace

import pytest

from failover.ids import LogIndex, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    VoteRequest,
    VoteResponse,
)
from failover.raft.status import Role
from tests.unit.raft.support.harness import FAR, TIMING, A, B, Bench, C, D, E, append, beat, log_of, pre_vote, vote


def pre_yes(bench: Bench, *voters) -> Bench:
    for voter in voters:
        bench.get(voter, PreVoteResponse(bench.core.term, Term(bench.core.term + 1), True))
    return bench


def yes(bench: Bench, *voters) -> Bench:
    for voter in voters:
        bench.get(voter, VoteResponse(bench.core.term, bench.core.term, True))
    return bench


def test_a_member_starts_as_a_follower():
    """Raft, 5.2."""
    assert Bench(A).core.role is Role.FOLLOWER


def test_an_election_timeout_starts_a_pre_vote_without_raising_the_term():
    """Raft, 5.2; dissertation, 9.6."""
    member = Bench(A).at(FAR)
    member.sent.clear()
    member.stand()
    assert member.core.role is Role.PRE_CANDIDATE and member.core.term == 1
    assert {to for to, m in member.sent if isinstance(m, PreVoteRequest)} == {B, C}


def test_a_candidate_requests_votes_at_once_but_wins_only_when_its_own_is_durable():
    """Raft, 5.2: "increments its current term ... votes for itself and issues RequestVote RPCs"."""
    member = Bench(A).at(FAR).stand()
    member.disk_is_slow = True
    pre_yes(member, B)
    assert (member.core.term, member.core._state.voted_for) == (2, A)
    assert {to for to, _ in member.sent if _.__class__ is VoteRequest} == {B, C}
    yes(member, B, C)
    assert member.core.role is Role.CANDIDATE
    member.finish_writes()
    assert member.core.role is Role.LEADER


def test_a_candidate_requests_votes_only_with_a_durable_log():
    """Regression test for a bug found by state-space exploration.

    A crash lost the candidate's entries and its own vote, and it campaigned in the same term again. A late vote
    for the longer log then elected it with the shorter log, which lacked a committed entry.

    Raft, figure 2.
    """
    member = Bench(A, timing=replace(TIMING, write_stall_s=FAR)).at(FAR)
    member.disk_is_slow = True
    member.get(B, append(1, (1, 1), 1)).sent.clear()
    pre_yes(member.stand(), C)
    assert member.core.role is Role.CANDIDATE and not member.take(VoteRequest)
    member.finish_writes()
    assert member.take(VoteRequest, C) == [vote(2, (2, 1))]


@pytest.mark.parametrize(("size", "needed"), [(2, 2), (3, 2), (4, 3), (5, 3)])
def test_a_majority_elects_a_leader_and_one_vote_fewer_does_not(size, needed):
    """Raft, 5.2; symptom: off by one in even-sized clusters (hashicorp/raft 163a55f)."""
    names = (A, B, C, D, E)[:size]
    member = Bench(A, log=log_of(1, membership=Membership(frozenset(names)))).at(FAR).stand()
    pre_yes(member, *names[1:needed])
    yes(member, *names[1 : needed - 1])
    assert member.core.role is Role.CANDIDATE
    yes(member, names[needed - 1])
    assert member.core.role is Role.LEADER


def test_a_new_leader_sends_heartbeats_at_once():
    """Raft, 5.2: "sends heartbeat messages to all of the other servers ... to prevent new elections"."""
    assert {to for to, m in Bench(A).win().sent if isinstance(m, Heartbeat)} == {B, C}


def test_a_vote_is_given_once_in_a_term_first_come_first_served():
    """Raft, 5.2."""
    member = Bench(B).at(FAR).get(A, vote(5)).get(C, vote(5)).get(A, vote(5))
    assert [m.granted for _, m in member.sent if isinstance(m, VoteResponse)] == [True, False, True]


def test_a_vote_survives_a_crash_with_its_term():
    """Symptoms: a vote given twice around a crash (willemt/raft#47, PySyncObj#201, #202).

    Raft, figure 2. Related bug: openraft's io_ordering.md.
    """
    member = Bench(B, disk_is_slow=True).oversleep(FAR).get(A, vote(5))
    assert not member.take(VoteResponse), "not before it is durable"
    state = member.writes[-1].hard_state
    assert state is not None and (state.term, state.voted_for) == (5, A), "in one write"
    again = Bench(B, term=state.term, voted_for=state.voted_for).oversleep(FAR).get(C, vote(5))
    assert not again.last(VoteResponse).granted


@pytest.mark.parametrize(
    ("last", "granted"),
    [((3, 2), True), ((4, 2), True), ((2, 3), True), ((2, 2), False), ((9, 1), False), ((1, 9), True)],
)
def test_only_a_log_at_least_as_up_to_date_gets_the_vote(last, granted):
    """Raft, 5.4.1: logs are compared by last term, then last index. Symptom: no candidate can win (openraft
    a48a3282).
    """
    member = Bench(B, log=log_of(1, 2, 2)).oversleep(FAR)
    assert member.get(A, pre_vote(5, last)).last(PreVoteResponse).granted is granted
    assert member.get(A, vote(5, last)).last(VoteResponse).granted is granted


def test_a_candidate_follows_a_leader_of_its_own_term():
    """Raft, 5.2."""
    member = pre_yes(Bench(A).at(FAR).stand(), B)
    member.get(C, append(member.core.term, (1, 1)))
    assert member.core.role is Role.FOLLOWER and member.core.leader == C


def test_a_candidate_is_not_stopped_by_a_leader_of_an_older_term():
    """Raft, 5.2: "if the term in the RPC is smaller ... continues in candidate state"."""
    member = pre_yes(Bench(A, term=4).at(FAR).stand(), B)
    member.get(C, append(4, (1, 1)))
    assert member.core.role is Role.CANDIDATE


@pytest.mark.parametrize("kind", [AppendResponse, HeartbeatResponse])
def test_a_leader_steps_down_on_a_response_with_a_higher_term(kind):
    """Raft, 5.1; symptom: two leaders tolerated (eBay/NuRaft#531)."""
    leader = Bench(A).lead()
    no = kind(Term(9), False, LogIndex(1)) if kind is AppendResponse else kind(Term(9), 1, 0.0, LogIndex(1))
    leader.get(B, no)
    assert leader.core.role is Role.FOLLOWER and leader.core.term == 9 and leader.stops


def test_granting_a_pre_vote_changes_no_state():
    """Symptoms: voted_for is cleared (canonical/raft#196); the election timer is reset (hashicorp/raft#609).

    Dissertation, 9.6.
    """
    member = Bench(B, term=4, voted_for=A).oversleep(FAR)
    due, writes = member.effects.deadline, len(member.writes)
    assert member.get(C, pre_vote(9)).last(PreVoteResponse).granted
    assert (member.core.term, member.core._state.voted_for, len(member.writes)) == (4, A, writes)
    assert member.effects.deadline == due


def test_pre_vote_responses_do_not_count_as_votes():
    """Symptom: pre-vote responses are counted as votes (canonical/raft#196)."""
    member = pre_yes(Bench(A).at(FAR).stand(), B)
    member.get(C, PreVoteResponse(Term(1), Term(2), True))
    assert member.core.role is Role.CANDIDATE


def test_a_leader_ignores_responses_from_an_overlapping_election_round():
    """Symptom: a new leader campaigns against itself (openraft PR #1839, 511f33c7)."""
    leader = Bench(A).lead()
    leader.get(C, PreVoteResponse(Term(1), Term(2), True), VoteResponse(Term(2), Term(2), True))
    leader.get(C, PreVoteResponse(Term(2), Term(3), True))
    assert (leader.core.role, leader.core.term) == (Role.LEADER, 2)


def test_a_member_with_an_old_term_gets_a_response_so_that_it_can_catch_up():
    """Symptom: no leader is ever elected because messages with an old term are ignored (etcd-io/etcd#8243,
    canonical/raft#279).
    """
    ahead = Bench(B, term=7).oversleep(FAR)
    answer = ahead.get(A, pre_vote(2)).last(PreVoteResponse)
    assert (answer.term, answer.request_term, answer.granted, answer.retry_after_s) == (7, 2, False, 0.0)
    behind = Bench(A).at(FAR).stand().get(B, answer)
    assert behind.core.term == 7
    behind.sent.clear()
    assert behind.stand().last(PreVoteRequest).term == 8


def test_a_lagging_voter_grants_a_pre_vote_for_the_requested_term():
    """Symptom: no leader is elected when the voter is the one with the old term (etcd-io/etcd#8243)."""
    answer = Bench(B, term=1).oversleep(FAR).get(A, pre_vote(9)).last(PreVoteResponse)
    assert answer.granted and answer.request_term == 9


def test_a_pre_vote_from_a_voter_with_a_lower_term_counts():
    """The response carries the voter's own, lower term. Symptom: such grants are ignored (etcd-io/etcd#8243)."""
    member = Bench(A, term=7).at(FAR).stand()
    member.get(B, PreVoteResponse(Term(1), Term(8), granted=True))
    assert member.core.role is Role.CANDIDATE and member.core.term == 8


def test_a_leader_is_elected_when_the_longer_log_has_the_lower_term():
    """Symptoms: deadlock in a rolling change (etcd-io/etcd#8501), openraft#1796."""
    longer, higher = Bench(A, log=log_of(1, 1, 1)), Bench(B, log=log_of(1), term=6)
    longer.at(FAR).stand()
    higher.oversleep(longer.now)
    for _ in range(6):
        for message in longer.take(object, B):
            higher.get(A, message)
        for message in higher.take(object, A):
            longer.get(B, message)
        longer.at(longer.now + 0.1)
        higher.oversleep(longer.now)
    assert longer.core.term > 6 and longer.core.role is Role.LEADER


def test_a_member_whose_promise_expired_votes_even_if_it_still_knows_a_leader():
    """Symptom: a pre-candidate refused because the voter "has a leader" (etcd-io/etcd#8334, raft-rs#84)."""
    voter = Bench(B).oversleep(FAR).get(A, beat(2, promise=0.075)).oversleep(FAR + 0.0751)
    assert voter.core.leader == A
    assert voter.get(C, pre_vote(3)).last(PreVoteResponse).granted


def test_the_former_leaders_pre_vote_is_granted_like_any_other():
    """Symptom: 2 of 3 up and no leader (hashicorp/raft#605, #606)."""
    voter = Bench(B).oversleep(FAR).get(A, beat(2)).oversleep(FAR + 0.2)
    assert voter.get(A, pre_vote(3)).last(PreVoteResponse).granted


def test_followers_replace_a_leader_that_has_lost_its_quorum():
    """Symptom: members still in contact with a leader that has no quorum refuse to vote
    (cockroachdb/cockroach#107060, #92089).

    Here, a leader with too few responses steps down. Its heartbeats stop, so the promises to it expire.
    """
    useless = Bench(A).lead().keep_lease(0.5)
    assert useless.core.role is not Role.LEADER
    assert not useless.at(useless.now + 0.3).take(Heartbeat)


def test_a_half_connected_member_does_not_raise_the_term_of_the_others():
    """Symptom: a six-hour outage, terms bumped by half-connected members (Cloudflare, November 2020).

    Related bugs: hashicorp/raft#477; hashicorp/raft#524, #525, #526.
    """
    voter = Bench(B).oversleep(FAR).get(A, beat(2))
    for term in range(3, 30):
        voter.get(C, pre_vote(term), vote(term))
    assert voter.core.term == 2


def test_a_withheld_pre_vote_is_requested_again_after_its_retry_delay():
    member = Bench(A).at(FAR).stand()
    member.sent.clear()
    member.get(B, PreVoteResponse(Term(1), Term(2), False, retry_after_s=0.03))
    began = member.now
    while member.now < began + 0.05 and not member.take(PreVoteRequest, B):
        member.at(member.effects.deadline)
    assert member.now - began == pytest.approx(0.03)


def test_a_delayed_rejection_does_not_undo_a_later_grant():
    five = Membership(frozenset((A, B, C, D, E)))
    member = Bench(A, log=log_of(1, membership=five)).at(FAR).stand()
    pre_yes(member, B)
    member.get(B, PreVoteResponse(Term(1), Term(2), False))
    pre_yes(member, C)
    assert member.core.role is Role.CANDIDATE


def test_enough_rejections_end_an_election_round_and_delay_the_next():
    member = Bench(A).at(FAR).stand()
    member.get(B, PreVoteResponse(Term(1), Term(2), False)).get(C, PreVoteResponse(Term(1), Term(2), False))
    assert member.core.role is Role.FOLLOWER
    member.sent.clear()
    assert member.now < member.effects.deadline <= member.now + 0.1


def test_unreachable_voters_grant_nothing_and_quorum_loss_is_reported():
    member = Bench(A).at(FAR)
    assert member.core.role is not Role.LEADER and member.core.term == 1
    assert member.core._candidate_role.quorum_loss


def test_votes_from_learners_and_non_members_do_not_count():
    """Symptoms: non-voters counted (openraft a10d9906, d882e743, 4d58a51e; hashicorp/raft#477)."""
    membership = Membership(frozenset((A, B, C)), learners=frozenset((D,)))
    member = Bench(A, log=log_of(1, membership=membership)).at(FAR).stand()
    pre_yes(member, D, E)
    assert member.core.role is Role.PRE_CANDIDATE
    pre_yes(member, B)
    yes(member, D, E)
    assert member.core.role is Role.CANDIDATE


def test_a_learner_never_campaigns():
    """Symptoms: etcd-io/raft db54973, tikv/raft-rs#165; openraft 39690593."""
    membership = Membership(frozenset((A, B)), learners=frozenset((C,)))
    assert not Bench(C, log=log_of(1, membership=membership)).at(FAR).take(PreVoteRequest)


def test_a_learner_grants_its_vote_when_asked():
    """Symptom: no leader is elected because a learner has not yet seen its promotion (etcd-io/raft abb533c,
    raft-rs#58).

    Dissertation, 4.1.
    """
    membership = Membership(frozenset((A, B)), learners=frozenset((C,)))
    learner = Bench(C, log=log_of(1, membership=membership)).oversleep(FAR)
    assert learner.get(A, vote(3)).last(VoteResponse).granted


def test_a_deprioritized_member_is_elected_if_no_other_member_can_be():
    """Symptom: the cluster is stuck when only a member of priority zero has the full log (NuRaft#436)."""
    member = Bench(A, log=log_of(1, 1, 1)).oversleep(FAR)
    member.core.deprioritize(FAR + 1000.0)
    member.get(C, beat(1)).stand().get(B, PreVoteResponse(Term(1), Term(2), True))
    yes(member, B)
    assert member.core.role is Role.LEADER and member.now < FAR + 0.5


def test_a_joiner_without_a_log_never_campaigns():
    """Symptom: two fresh members invite each other and wedge (NuRaft#629, #631)."""
    newcomer = Bench(C, log=[], term=0).at(FAR)
    assert not newcomer.take(PreVoteRequest) and newcomer.core.term == 0


def test_a_member_does_not_campaign_while_its_disk_is_stalled():
    """A disk counts as stalled once a write has been pending for 250 ms."""
    member = Bench(A, disk_is_slow=True).oversleep(FAR).get(B, append(2, (1, 1), 2))
    member.sent.clear()
    member.oversleep(FAR + 0.3).tick()
    assert not member.take(PreVoteRequest)
    member.finish_writes().at(FAR + 0.6)
    assert member.take(PreVoteRequest)


def test_a_single_voter_needs_its_own_vote_to_be_durable():
    """Symptom: a write completion from an older term is counted as the vote (openraft#1960)."""
    lone = Bench(A, log=log_of(1, membership=Membership(frozenset((A,)))), disk_is_slow=True).at(0.15)
    assert lone.core.role is Role.CANDIDATE
    lone.finish_writes()
    assert lone.core.role is Role.LEADER and not lone.hosted
    lone.finish_writes()
    assert lone.hosted == [2]


def test_completing_an_earlier_write_does_not_make_the_candidates_vote_durable():
    """Symptom: a write completion from an older term is counted (openraft#1960). Here that write holds a leader's
    entries.
    """
    member = Bench(A, disk_is_slow=True).oversleep(FAR).get(B, append(1, (1, 1), 1))
    earlier = member.writes[-1].number
    pre_yes(member.stand(), B)
    yes(member, B)
    assert member.finish_writes(earlier).core.role is Role.CANDIDATE
    assert member.finish_writes().core.role is Role.LEADER


def test_a_restarted_member_campaigns_promptly():
    """Symptom: a long first timer hangs the cluster (openraft 228077a6)."""
    member = Bench(A, ceiling=0.1).at(0.15)
    assert member.take(PreVoteRequest)


def test_a_voter_with_a_stalled_disk_asks_the_candidate_to_retry_later():
    """Otherwise the voter would be asked, term after term, for a vote that it cannot store in time."""
    voter = Bench(B, disk_is_slow=True, now=FAR).get(A, append(1, (1, 1), 1)).oversleep(FAR + 1)
    answer = voter.get(C, pre_vote(2)).last(PreVoteResponse)
    assert not answer.granted and answer.retry_after_s > 0
    assert voter.finish_writes().get(C, pre_vote(2)).last(PreVoteResponse).granted


def test_late_votes_lengthen_the_next_election_round():
    """Otherwise no candidate could ever win if disk writes take longer than an election round."""
    candidate = Bench(A)
    lasted = []
    for _ in range(3):
        candidate.at(candidate.now + 10).sent.clear()
        pre_yes(candidate.stand(), B)
        began, term = candidate.now, candidate.core.term
        while candidate.core.role is Role.CANDIDATE:
            candidate.at(candidate.effects.deadline)
        lasted.append(candidate.now - began)
        assert candidate.core.term == term
    assert lasted == pytest.approx([0.25, 0.5, 1.0])
    yes(pre_yes(candidate.at(candidate.now + 10).stand(), B), B)
    assert candidate.core.role is Role.LEADER


@pytest.mark.parametrize(("me", "yields"), [(A, False), (B, True)])
def test_a_candidate_waiting_for_a_promise_to_expire_yields_to_a_better_rank(me, yields):
    """The other member may campaign as soon as its promise expires, so a retry at that moment would split the
    vote.
    """
    membership = Membership(frozenset((A, B)))
    other = B if me == A else A
    member = Bench(me, log=log_of(1, membership=membership)).oversleep(FAR).tick()
    asked = member.now
    assert member.take(PreVoteRequest)
    member.get(other, PreVoteResponse(Term(1), Term(2), False, 0.030))
    member.at(asked + 0.031)
    assert bool(member.take(PreVoteRequest)) is not yields
    member.at(asked + 0.031 + TIMING.stagger_s)
    assert bool(member.take(PreVoteRequest)) is yields


def test_competing_candidates_are_separated_by_different_timeouts():
    """Symptom: election timers run in lockstep (openraft 5e15946d). Here, both rank and randomness separate
    them.

    Compare Raft, 5.2.
    """
    dues = set()
    for me in (A, B, C):
        member = Bench(me).at(FAR).get(A if me != A else B, beat(2))
        dues.add(round(member.effects.deadline - member.now, 6))
    assert len(dues) >= 2


def test_a_competing_candidate_adopts_a_higher_term():
    """Raft, 5.1."""
    member = pre_yes(Bench(A).at(FAR).stand(), B)
    member.get(C, vote(5))
    assert member.core.role is Role.FOLLOWER and member.core._state.voted_for == C


def test_a_late_self_vote_after_a_lost_election_is_ignored():
    member = Bench(A).at(FAR).stand()
    member.disk_is_slow = True
    pre_yes(member, B)
    number = member.writes[-1].number
    member.get(C, append(3, (1, 1)))
    member.finish_writes(number)
    assert member.core.role is Role.FOLLOWER and member.core.term == 3


def test_a_leader_appends_a_no_op_and_counts_replicas_only_for_its_own_term():
    """Raft, 5.4.2, figure 8; symptoms: bakwc/PySyncObj#110, #169, logcabin#44."""
    leader = Bench(A, log=log_of(1, 2, 2), term=3).win()
    assert leader.terms == [1, 2, 2, 4]
    leader.get(B, AppendResponse(Term(4), True, LogIndex(3)))
    leader.get(C, AppendResponse(Term(4), True, LogIndex(3)))
    assert leader.core.commit_index == 0
    leader.get(B, AppendResponse(Term(4), True, LogIndex(4)))
    assert leader.core.commit_index == 4


def test_a_leader_counts_only_the_durable_part_of_its_own_log():
    """Raft dissertation, 10.2.1; symptom: the leader's own unsynced entries counted."""
    leader = Bench(A).lead()
    leader.disk_is_slow = True
    proposed = leader.propose()
    leader.answer_appends(B)
    assert leader.core.commit_index < proposed.index
    leader.finish_writes()
    assert leader.core.commit_index == proposed.index


def test_the_followers_alone_can_commit_while_the_leaders_disk_is_slow():
    """Dissertation, 10.2.1."""
    leader = Bench(A).lead()
    leader.disk_is_slow = True
    proposed = leader.propose()
    leader.answer_appends(B, C)
    assert leader.core.commit_index == proposed.index


def test_an_isolated_member_keeps_its_term():
    member = Bench(A).at(60.0)
    assert member.core.term == 1


def test_retried_pre_votes_do_not_flood():
    member = Bench(A).at(FAR)
    member.sent.clear()
    member.at(FAR + 10.0)
    assert len(member.take(PreVoteRequest)) < 10.0 * 2 * 60


def test_a_removed_member_with_a_higher_term_cannot_depose_the_leader():
    """Symptom: a non-voter with a higher term keeps forcing leaders to step down (hashicorp/raft#524 to #526)."""
    leader = Bench(A).lead()
    leader.get(D, pre_vote(99), vote(99))
    assert leader.core.role is Role.LEADER and leader.core.term == 2 and not leader.stops


def test_a_voter_cut_off_from_the_leader_does_not_depose_it():
    """Symptom: the leader is cut off from one voter that the other members can still reach
    (cockroachdb/cockroach#92089).
    """
    leader = Bench(A).lead().keep_lease(0.3, B)
    leader.get(C, pre_vote(3), vote(3))
    assert leader.core.role is Role.LEADER and not leader.keep_lease(0.5, B).stops


def test_a_vote_is_stored_even_if_the_term_is_unchanged():
    """Symptom: a member votes twice across a crash (willemt/raft#47). Here, the vote is the only state that
    changes.

    Raft, figure 2.
    """
    member = Bench(B, term=5, disk_is_slow=True).oversleep(FAR).get(A, vote(5))
    assert not member.take(VoteResponse)
    state = member.writes[-1].hard_state
    assert state is not None and (state.term, state.voted_for) == (5, A)


def test_a_split_vote_ends_without_waiting_for_a_crashed_voter():
    """Two of three members campaign at once while the third is down. Waiting for it would cost 250 ms each
    time.
    """
    member = pre_yes(Bench(A).at(FAR).stand(), B)
    assert member.core.role is Role.CANDIDATE
    member.get(B, VoteResponse(member.core.term, member.core.term, False))
    member.at(member.now + 0.021)
    assert member.core.role is not Role.CANDIDATE


def test_an_election_continues_while_responsive_voters_can_still_decide_it():
    """C did not respond to the pre-vote. D and E did, so their votes may only be delayed by slow disks."""
    five = Membership(frozenset((A, B, C, D, E)))
    member = pre_yes(Bench(A, log=log_of(1, membership=five)).at(FAR).stand(), B, D)
    assert member.core.role is Role.CANDIDATE
    member.get(E, PreVoteResponse(Term(1), member.core.term, True))  # too late to count, but shows that E is alive
    member.get(B, VoteResponse(member.core.term, member.core.term, False))
    member.at(member.now + 0.1)
    assert member.core.role is Role.CANDIDATE


# --- high latency ---


def expiry(bench: Bench) -> float:
    """Start a campaign, and measure how long the pre-vote round lasts without any response."""
    began = bench.stand().now
    while bench.core.role is Role.PRE_CANDIDATE:
        bench.at(bench.effects.deadline)
    return bench.now - began


def test_late_responses_lengthen_the_next_pre_vote_round():
    """Otherwise there would never be a host if the round-trip time exceeds the promise length of a LAN."""
    bench = Bench(A, now=FAR)
    assert expiry(bench) == pytest.approx(TIMING.promise_s)
    refusal = PreVoteResponse(bench.core.term, Term(bench.core.term + 1), False, 0.05)
    bench.get(B, refusal).sent.clear()
    assert expiry(bench) == pytest.approx(2 * TIMING.promise_s)


def test_election_rounds_are_short_again_once_there_is_a_leader():
    """The late responses may have been caused by a temporary partition or pause."""
    bench = Bench(A, now=FAR)
    expiry(bench)
    bench.get(B, PreVoteResponse(bench.core.term, Term(bench.core.term + 1), False, 0.05))
    bench.get(B, beat(2)).sent.clear()
    assert expiry(bench) == pytest.approx(TIMING.promise_s)
