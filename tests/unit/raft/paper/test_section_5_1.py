"""Section 5.1 of the Raft paper: roles and terms."""

import pytest

from failover.ids import LogIndex, Term
from failover.raft.messages import (
    AppendEntries,
    AppendResponse,
    CommitNotice,
    HandOver,
    HeartbeatResponse,
    InstallSnapshot,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    VoteRequest,
    VoteResponse,
)
from failover.raft.status import Role
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import FAR, THREE, A, B, Bench, C, D, E, append, beat, vote


def candidate() -> Bench:
    member = Bench(A).at(FAR).stand()
    return member.get(B, PreVoteResponse(Term(1), Term(2), True))


ROLES = {
    Role.FOLLOWER: lambda: Bench(A).oversleep(FAR),
    Role.PRE_CANDIDATE: lambda: Bench(A).at(FAR).stand(),
    Role.CANDIDATE: candidate,
    Role.LEADER: lambda: Bench(A).lead(),
}


def test_normally_one_leads_and_all_others_follow():
    table = cluster_of(A, B, C, D, E)
    table.with_host()
    table.run(1.0)
    roles = sorted(bench.core.role.value for bench in table.benches.values())
    assert roles == ["follower"] * 4 + ["leader"]
    assert len({bench.core.term for bench in table.benches.values()}) == 1


def test_a_follower_only_responds_to_requests():
    """This holds for as long as the follower is in contact with a leader."""
    member = Bench(B).oversleep(FAR)
    for n in range(20):
        member.get(A, beat(2, n, promise=0.075))
        member.sent.clear()
        member.at(member.now + 0.05)
        assert not member.sent


def test_a_follower_rejects_proposals_and_knows_the_leader():
    """The layer above the core uses this to redirect clients to the leader."""
    member = Bench(B).oversleep(FAR).get(A, beat(2))
    assert member.propose() is None and member.core.log.last_index == 1
    assert member.core.leader == A


def test_terms_are_consecutive_and_each_begins_with_an_election():
    member = Bench(A)
    for _ in range(3):
        before = member.core.term
        member.win()
        assert member.core.term == before + 1
        member.at(member.now + 1.0)


def test_a_split_vote_is_followed_quickly_by_an_election_in_the_next_term():
    """A and B campaign at once and each gets one of the other two votes, so neither has three out of four."""
    table = cluster_of(A, B, C, D)
    for one, other, choice in ((A, B, C), (B, A, D)):
        table[one].at(FAR).stand()
        for voter in (C, D):
            table[one].get(voter, PreVoteResponse(Term(1), Term(2), True))
        assert table[one].core.role is Role.CANDIDATE
        table[choice].oversleep(FAR).get(one, vote(2))
        assert table[choice].core._state.voted_for == one != other
    table.now = max(bench.now for bench in table.benches.values())
    host = table.with_host(1.0)
    assert host.core.term == 3
    assert all(bench.core.term == 3 for bench in table.benches.values())


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize(
    "message",
    [
        append(9, (1, 1)),
        beat(9),
        CommitNotice(Term(9), LogIndex(0)),
        InstallSnapshot(Term(9), LogIndex(50), Term(8), THREE, LogIndex(1), 0),
        AppendResponse(Term(9), False, LogIndex(1)),
        HeartbeatResponse(Term(9), 1, 0.0, LogIndex(1)),
        PreVoteResponse(Term(9), Term(2), False),
        VoteResponse(Term(9), Term(2), False),
    ],
    ids=lambda message: type(message).__name__,
)
def test_a_higher_term_turns_a_member_in_any_role_into_a_follower(role, message):
    """Every message carries a term. A member with a lower term adopts the higher one immediately and stores it.

    Raft, figure 2.
    """
    member = ROLES[role]()
    assert member.core.role is role
    member.get(B, message)
    assert (member.core.term, member.core.role) == (9, Role.FOLLOWER)
    stored = member.writes[-1].hard_state
    assert stored is not None and stored.term == 9


@pytest.mark.parametrize("role", [role for role in ROLES if role is not Role.LEADER])
def test_the_higher_term_of_a_vote_request_is_adopted_by_members_free_to_vote(role):
    """A member with an active promise or lease ignores the term; see section 6 on disruptive servers."""
    member = ROLES[role]().get(B, vote(9))
    assert (member.core.term, member.core.role) == (9, Role.FOLLOWER)


@pytest.mark.parametrize(
    "message",
    [
        append(4, (1, 1), 4, commit=2),
        beat(4, commit=1),
        vote(4),
        InstallSnapshot(Term(4), LogIndex(50), Term(3), THREE, LogIndex(1), 0),
        CommitNotice(Term(4), LogIndex(1)),
        HandOver(Term(4), Release(A, Term(4))),
    ],
    ids=lambda message: type(message).__name__,
)
def test_a_request_with_an_old_term_is_rejected_and_changes_nothing(message):
    member = Bench(B, term=5).oversleep(FAR)
    due = member.effects.deadline
    member.get(A, message)
    core = member.core
    assert (core.term, core.role, core.leader, core._state.voted_for) == (5, Role.FOLLOWER, None, None)
    assert (core.log.last_index, core.commit_index, core._state.installing) == (1, 0, None)
    assert core._state.promise.until() <= FAR and member.effects.deadline == due
    answers = [m for _, m in member.sent if isinstance(m, AppendResponse | HeartbeatResponse | VoteResponse)]
    assert all(m.term == 5 for m in answers)
    assert bool(answers) == (not isinstance(message, CommitNotice | HandOver)), "these two are not answered, ever"


def test_a_response_with_an_old_term_is_ignored():
    leader = Bench(A, term=6).win()
    assert leader.core.term == 7
    leader.get(B, AppendResponse(Term(6), True, leader.core.log.last_index))
    leader.get(C, AppendResponse(Term(6), True, leader.core.log.last_index))
    assert leader.core.commit_index == 0 and leader.core.role is Role.LEADER


def test_unanswered_requests_are_retransmitted():
    """This applies to pre-votes, votes and appends. Members that have responded are not asked again."""
    member = Bench(A).at(FAR).stand()
    asked = [to for to, m in member.at(member.now + 0.06).sent if isinstance(m, PreVoteRequest)]
    assert asked.count(B) >= 2 and asked.count(C) >= 2
    member.stand().get(B, PreVoteResponse(Term(1), Term(2), True))
    member.sent.clear()
    member.at(member.now + 0.05)
    assert len(member.take(VoteRequest, C)) >= 2
    leader = Bench(A).win()
    leader.get(B, AppendResponse(leader.core.term, True, leader.core.log.last_index))
    leader.sent.clear()
    leader.at(leader.now + 0.07)
    sent = [to for to, m in leader.sent if isinstance(m, AppendEntries)]
    assert sent.count(C) >= 1 and sent.count(B) == 0


def test_requests_are_sent_to_all_members_in_parallel():
    """No request waits for the response to another."""
    member = Bench(A).at(FAR)
    member.sent.clear()
    member.stand()
    assert [to for to, m in member.sent if isinstance(m, PreVoteRequest)][:2] == [B, C]
    leader = Bench(A).lead()
    leader.sent.clear()
    leader.propose()
    assert [to for to, m in leader.sent if isinstance(m, AppendEntries)] == [B, C]
