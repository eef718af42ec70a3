"""Exit notices and resignations void promises at once, and nothing else does."""

from hashlib import sha256

import pytest

from failover.ids import LogIndex, Term
from failover.raft.membership import Membership
from failover.raft.messages import (
    ExitCommitment,
    Heartbeat,
    HeartbeatResponse,
    PreVoteResponse,
    ReleaseNotice,
    VoteResponse,
)
from failover.raft.status import Role
from failover.raft.timing import Timing
from tests.unit.raft.support.cluster import Cluster, cluster_of
from tests.unit.raft.support.harness import A, B, Bench, C, D, E, beat, log_of, pre_vote

DEFAULT = Timing()
SECRET = bytes(range(32))
DIGEST = sha256(SECRET).digest()


def hosted_by_a(*names, delay_s=0.001):
    cluster = cluster_of(*names, timing=DEFAULT)
    cluster.delay_s = delay_s
    cluster[A].core.set_exit_commitment(DIGEST)
    assert cluster.with_host().me == A
    return cluster.run(3.0)


def notify(member, secret=SECRET):
    is_valid = member.core.receive_exit_notice(secret, member.now)
    member.round()
    return is_valid


def time_to_host(cluster):
    began = cluster.now
    cluster.with_host()
    return cluster.now - began


@pytest.mark.parametrize("delay_s", [0.001, 0.03, 0.2])
@pytest.mark.parametrize("names", [(A, B, C), (A, B, C, D, E)], ids=len)
def test_after_an_exit_notice_there_is_a_host_within_two_round_trips(names, delay_s):
    cluster = hosted_by_a(*names, delay_s=delay_s)
    cluster.crash(A)
    assert all(notify(cluster[name]) for name in names[1:])
    assert time_to_host(cluster) == pytest.approx(4 * delay_s)
    assert (cluster.host.me, cluster.host.core.term) == (B, 3)


def test_a_notice_that_reaches_only_one_member_is_forwarded():
    cluster = hosted_by_a(A, B, C, D, E)
    cluster.crash(A)
    notify(cluster[E])
    assert time_to_host(cluster) < 0.01
    assert all(cluster[name].core._state.crashed_term == 2 for name in (B, C, D, E))


def test_a_member_without_notice_support_votes_for_the_first_candidate():
    """The vote request carries the release, in a form that members of older versions understand."""
    cluster = hosted_by_a(A, B, C)
    cluster.crash(A)
    notify(cluster[B])
    cluster[B].sent = [(to, message) for to, message in cluster[B].sent if not isinstance(message, ReleaseNotice)]
    assert time_to_host(cluster) < 0.01


def test_if_the_first_candidate_lacks_an_entry_the_next_one_wins_promptly():
    cluster = hosted_by_a(A, B, C)
    cluster.cut.add((A, B))
    committed = cluster[A].propose()
    cluster.run(0.01).crash(A)
    notify(cluster[B])
    assert time_to_host(cluster) < 0.05
    assert cluster.host.me == C and committed in cluster.host.applied


def test_a_forged_notice_changes_nothing():
    cluster = hosted_by_a(A, B, C)
    assert not any(notify(cluster[name], forged) for name in (A, B, C) for forged in (bytes(32), DIGEST))
    assert cluster.run(2.0).host.core.term == 2


def test_a_notice_that_is_replayed_after_a_restart_does_not_depose_the_new_process():
    cluster = hosted_by_a(A, B, C)
    cluster.crash(A)
    notify(cluster[B])
    cluster.with_host()
    cluster.restart(A)
    assert cluster.run(2.0)[B].core.hand_over(A, cluster.now)
    term = cluster.run(1.0)[A].core.host_term
    assert term is not None and not notify(cluster[B]) and not notify(cluster[C])
    cluster[B].get(C, ReleaseNotice(Term(2), crashed=True))
    assert cluster.run(2.0)[A].core.host_term == term


def test_a_heartbeat_delayed_past_the_exit_notice_renews_no_promise():
    member = Bench(C, timing=DEFAULT).get(A, beat(2), ExitCommitment(Term(2), DIGEST))
    assert notify(member)
    member.sent.clear()
    assert not member.get(A, beat(2, 2)).take(HeartbeatResponse)
    assert member.get(B, pre_vote(3)).last(PreVoteResponse).granted


def test_a_duplicate_is_not_forwarded_again():
    member = Bench(C, timing=DEFAULT).get(A, beat(2), ExitCommitment(Term(2), DIGEST))
    assert notify(member) and len(member.take(ReleaseNotice)) == 1
    assert notify(member) and not member.get(B, ReleaseNotice(Term(2), crashed=True)).take(ReleaseNotice)


def test_only_the_leader_can_commit_to_a_secret():
    assert not notify(Bench(C).get(A, beat(2)).get(B, ExitCommitment(Term(2), DIGEST)))


def test_the_commitment_is_sent_a_few_times_and_again_to_a_restarted_member():
    cluster = hosted_by_a(A, B, C)
    cluster.said.clear()
    assert not any(isinstance(each.message, ExitCommitment) for each in cluster.run(1.0).said)
    cluster.restart(B)
    cluster.run(0.3).crash(A)
    assert notify(cluster[B]), "the restarted member knows the commitment"
    assert time_to_host(cluster) < 0.01, "and need not wait out the promises that it has forgotten"


def test_a_resigning_leader_releases_all_promises_once_its_server_function_stops():
    cluster = hosted_by_a(A, B, C)
    cluster[A].host_is_slow = True
    cluster[A].core.resign(cluster.now)
    cluster[A].round()
    assert cluster.run(0.3).host is None
    cluster[A].host_stopped()
    assert time_to_host(cluster) < 0.01
    assert cluster.host.me == B and cluster[C].core._state.crashed_term == 0


def test_the_candidate_waits_for_the_vote_of_a_distant_leader_that_resigned():
    cluster = hosted_by_a(A, B, delay_s=0.05)
    cluster[A].core.resign(cluster.now, campaign_after_s=9.0)
    cluster[A].round()
    cluster.until(lambda: cluster.host or cluster[B].core._candidate_role.quorum_loss)
    assert cluster[B].core.host_term == 3


@pytest.mark.parametrize("delay_s", [0.02, 0.05, 0.2])
def test_an_unresponsive_leader_is_replaced_without_a_split_vote_on_a_slow_link(delay_s):
    cluster = hosted_by_a(A, B, C, delay_s=delay_s)
    term = cluster[A].core.term
    cluster.crash(A)
    assert cluster.with_host().core.term == term + 1


def test_a_candidate_that_cannot_win_delays_the_others_only_once():
    member = Bench(B, timing=DEFAULT).stand()
    assert member.get(A, pre_vote(2)).core._candidate_role.election is None
    for _ in range(20):
        member.get(A, pre_vote(2)).at(member.now + 0.05)
    assert member.core._candidate_role.election is not None


# --- closing ---

PAIR = Membership(frozenset((A,)), learners=frozenset((B,)))


def test_a_closing_learner_is_dismissed_only_if_no_promotion_is_in_flight():
    promoted = 0
    for closes_at in range(40, 120, 2):
        cluster = Cluster(*(Bench(name, log=log_of(1, membership=PAIR), timing=DEFAULT) for name in (A, B)))
        cluster.delay_s = 0.03
        guest = cluster.run(closes_at / 100)[B]
        guest.core.set_leaving(True)
        had_vote = guest.core._candidate_role.has_vote()
        guest.core._follower_role.announce_closing()
        guest.round()
        cluster.until(lambda guest=guest: guest.core._follower_role.is_dismissed).crash(B)
        promoted += not had_vote and guest.core.log.membership_index > 1
        assert not cluster.run(2.0)[A].stops and cluster[A].core.log.membership == PAIR
    assert promoted, "in some of the runs, the promotion and the goodbye must cross"


def test_a_delayed_response_does_not_undo_a_closing_announcement():
    leader = Bench(A, log=log_of(1, membership=PAIR), timing=DEFAULT).at(0.2).answer_appends(B)
    earlier = leader.last(Heartbeat)
    leader.get(B, HeartbeatResponse(earlier.term, 0, 0.0, LogIndex(2), is_leaving=True))
    leader.get(B, HeartbeatResponse(earlier.term, earlier.round, 0.8, LogIndex(2)))
    assert B in leader.core.status(leader.now).closing


def test_responses_to_earlier_heartbeats_do_not_acknowledge_a_new_commitment():
    leader = Bench(A, timing=DEFAULT).lead()
    leader.core.set_exit_commitment(DIGEST)
    leader.answer_heartbeats(B, B, B).sent.clear()
    assert leader.at(leader.now + 2 * DEFAULT.heartbeat_s).take(ExitCommitment, B)


def test_responses_to_earlier_heartbeats_do_not_acknowledge_for_a_restarted_member():
    leader = Bench(A, timing=DEFAULT)
    leader.core.set_exit_commitment(DIGEST)
    leader.lead().core.on_member_restarted(B)
    leader.answer_heartbeats(B, B, B).sent.clear()
    assert leader.at(leader.now + 2 * DEFAULT.heartbeat_s).take(ExitCommitment, B)


def test_a_release_notice_does_not_restart_a_vote_in_progress():
    candidate = Bench(A).stand().get(B, PreVoteResponse(Term(1), Term(2), granted=True))
    candidate.get(C, ReleaseNotice(Term(2), crashed=True))
    candidate.get(B, VoteResponse(Term(2), Term(2), granted=True))
    assert (candidate.core.role, candidate.core.term) == (Role.LEADER, 2)
