"""The cluster stays available while members close, crash and return one after another."""

import pytest

from failover.ids import LogIndex, Term
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, CommitNotice, HeartbeatResponse, PreVoteRequest
from tests.simulation.support.core.member import SimulatedMember
from tests.simulation.support.core.simulation import CoreSimulation
from tests.support.tiers import by_tier, long, long_after
from tests.unit.raft.support.harness import FAR, THREE, TIMING, A, B, Bench, C, D, beat, entry, log_of

PLAYS_ON_WITHIN_S = 5.0


def game(players: int, seed: int = 1, **options) -> CoreSimulation:
    """Return a simulated cluster of the given size, whose voters were chosen by automatic voter selection."""
    voters = players if players < 4 else 3 if players == 4 else 5
    simulation = CoreSimulation(seed, voters, learners=players - voters, **options)
    plays_on(simulation)
    simulation.run(1.0)
    return simulation


def plays_on(simulation: CoreSimulation) -> None:
    """Check that the cluster has a host and can commit its proposals."""
    simulation.run_until(lambda: simulation.host() is not None, PLAYS_ON_WITHIN_S)
    proposed = simulation.host().propose(b"on")
    simulation.run_until(
        lambda: len(simulation.one_history.committed) >= proposed.index or simulation.host() is None,
        PLAYS_ON_WITHIN_S,
    )


def close(simulation: CoreSimulation, member: SimulatedMember) -> None:
    """Close a member gracefully: hand over, give up its vote, notify the leader and exit."""
    core = member.core
    core.set_leaving(True)

    def may_go() -> bool:
        if core._leader_role is None:
            return not core._candidate_role.is_vote_needed(member.clock())
        if not core._leader_role.policy.has_successor(member.clock()):
            return True
        core.hand_over(None, member.clock())
        member.round()
        return False

    simulation.run_until(may_go, 1.5)
    core.close(member.clock())
    member.round()
    member.crash()


def up(simulation: CoreSimulation) -> list[SimulatedMember]:
    return [member for member in simulation.members.values() if member.alive]


@pytest.mark.slow
@pytest.mark.parametrize("players", long_after(8, range(1, 11)))
@pytest.mark.parametrize("who", ["host", "last", "host and last in turn"])
def test_clusters_of_every_size_stay_available_as_members_leave_one_by_one(players, who):
    simulation = game(players)
    for turn in range(players - 1):
        is_host = who == "host" or (who != "last" and turn % 2 == 0)
        others = [member for member in up(simulation) if member is not simulation.host()]
        close(simulation, simulation.host() if is_host else others[-1])
        plays_on(simulation)
    assert len(up(simulation)) == 1


@pytest.mark.parametrize("seed", by_tier(2, range(6)))
def test_the_cluster_stays_available_when_members_leave_at_the_same_time(seed):
    simulation = game(7, seed)
    leavers = up(simulation)[: 2 + seed % 3]
    for member in leavers:
        member.core.set_leaving(True)
    for member in leavers:
        close(simulation, member)
    plays_on(simulation)


@pytest.mark.slow
@pytest.mark.parametrize("players", long_after(4, range(4, 11)))
@pytest.mark.parametrize("seed", [0, *long(1, 2)])
def test_consecutive_crashes_are_survived_while_two_members_remain(players, seed):
    """Four members suffer two consecutive crashes, of the host or of any other member."""
    simulation = game(players, seed)
    while len(up(simulation)) > 2:
        victim = simulation.random.choice(up(simulation))
        victim.crash()
        simulation.run(simulation.timing.voter_grace_s + 2.0)
        if len(up(simulation)) >= 2:
            plays_on(simulation)


@pytest.mark.parametrize("who", ["host", "another voter"])
@pytest.mark.parametrize("seed", by_tier(2, range(10)))
def test_four_members_survive_a_close_and_a_crash_while_the_learner_is_lagging(who, seed):
    simulation = game(4, seed)
    membership, host = simulation.one_history.membership, simulation.host()
    simulation.members[min(membership.learners)].pause(0.25)
    simulation.run(0.1)
    close(simulation, host if who == "host" else simulation.members[min(membership.voters - {host.me})])
    plays_on(simulation)
    simulation.host().crash()
    plays_on(simulation)


def test_a_closing_member_does_not_wait_long_for_a_crashed_learner():
    simulation = game(4)
    simulation.members[min(simulation.one_history.membership.learners)].crash()
    host = simulation.host()
    began = host.clock()
    close(simulation, host)
    assert host.clock() - began < 0.45
    assert host.me not in simulation.one_history.membership.all_voters


def test_three_members_survive_one_crash():
    simulation = game(3)
    simulation.host().crash()
    plays_on(simulation)


@pytest.mark.slow
def test_a_returning_member_regains_its_vote_if_that_improves_fault_tolerance():
    simulation = game(5)
    gone = [member for member in up(simulation) if member is not simulation.host()][:2]
    for member in gone:
        member.crash()
    simulation.run(4.0)
    assert len(simulation.one_history.membership.voters) == 3, "two gave up their votes: one more may crash"
    for member in gone:
        member.start()
    simulation.run(4.0)
    assert len(simulation.one_history.membership.voters) == 5
    assert not simulation.one_history.membership.is_joint


@pytest.mark.slow
def test_an_outage_shorter_than_the_grace_period_changes_nothing():
    simulation = game(4)
    before = simulation.one_history.membership
    voter = next(simulation.members[v] for v in sorted(before.voters) if v != simulation.host().me)
    for _ in range(5):
        voter.pause(1.5)
        simulation.run(3.0)
    assert simulation.one_history.membership == before


@pytest.mark.slow
def test_a_flapping_voter_is_replaced_only_once():
    simulation = game(4)
    voter = next(
        simulation.members[v]
        for v in sorted(simulation.one_history.membership.voters)
        if v != simulation.host().me
    )
    changes = []
    for _ in range(5):
        voter.pause(4.0)
        simulation.run(8.0)
        changes.append(simulation.one_history.membership)
    assert len(set(changes)) == 1 and voter.me in changes[0].learners


# --- when a closing member may exit ---


ONLY_A = Membership(frozenset((A,)), learners=frozenset((B,)))
TWO = Membership(frozenset((A, B)))


def closing(commit: int) -> Bench:
    """Return B, the closing one of two members, with the membership that demotes it in its log and this commit
    index.
    """
    joint = TWO.enter_joint((A,), (B,))
    log = [*log_of(1, membership=TWO)]
    member = Bench(B, log=log).oversleep(FAR).get(A, beat(2))
    member.core.set_leaving(True)
    entries = (entry(2, 2, membership=joint), entry(3, 2, membership=ONLY_A))
    return member.get(A, AppendEntries(Term(2), LogIndex(1), Term(1), entries, LogIndex(commit)))


def test_a_closing_member_waits_until_its_demotion_is_committed():
    """Otherwise the leader could crash before storing the change, and need the departed member's vote after a
    restart.
    """
    member = closing(commit=2)
    assert member.core._candidate_role.is_vote_needed(member.now)
    assert not member.get(A, CommitNotice(Term(2), LogIndex(3))).core._candidate_role.is_vote_needed(member.now)


def test_a_leader_hands_over_instead_of_waiting_for_its_demotion():
    assert not Bench(A).lead().core._candidate_role.is_vote_needed(0.0)


def test_the_vote_of_a_member_without_a_log_is_not_needed():
    assert not Bench(D, log=[]).core._candidate_role.is_vote_needed(0.0)


def test_a_closing_member_does_not_wait_for_a_failed_leader():
    member = closing(commit=2)
    assert not member.oversleep(FAR + TIMING.promise_max_s + 0.1).core._candidate_role.is_vote_needed(member.now)


@pytest.mark.parametrize("seed", by_tier(3, range(20)))
def test_a_member_that_crashes_while_its_only_peer_is_closing_recovers_on_restart(seed):
    """Only the closing member may know the newest membership, so it stays until the other member leads."""
    simulation = game(2, seed)
    host = simulation.host()
    other = next(member for member in up(simulation) if member is not host)
    other.core.set_leaving(True)
    simulation.run_until(lambda: host.core.log.membership.is_joint, 2.0)
    host.stall_disk(0.05)
    simulation.run(0.002 * seed)
    host.crash()
    simulation.run(0.02)
    host.start()
    close(simulation, other)
    plays_on(simulation)
    assert simulation.host() is host


# --- demoted voters ---


def test_a_demoted_voter_may_campaign_until_its_demotion_is_committed():
    """Dissertation, 4.2.2 and figure 4.6: the demoted voter may be the only member that has the entry."""
    member = closing(commit=2)
    member.core.set_leaving(False)
    member.sent.clear()
    assert member.at(FAR + 1).take(PreVoteRequest, A)
    member.get(A, CommitNotice(Term(2), LogIndex(3)))
    member.sent.clear()
    assert not member.at(FAR + 10).take(PreVoteRequest)


def test_a_demoted_voter_is_elected_if_the_sole_new_voter_lost_the_change_in_a_crash():
    """Found by simulation: {a, b, c} becomes {c}, and c crashes before the entry is on its disk.

    Then a and b have the longer log but no vote, and c has a vote but the shorter log, so no member could be
    elected.
    """
    joint = THREE.enter_joint((C,), (A, B))
    alone = Membership(frozenset((C,)), learners=frozenset((A, B)))
    knows = Bench(A, log=[*log_of(1), entry(2, 1, membership=joint), entry(3, 1, membership=alone)])
    knows.core._state.commit(LogIndex(2))
    knows.win((C,))
    assert knows.core._leader_role is not None and not knows.hosted, "it leads, and does not host"
    knows.answer_heartbeats(B, C).answer_appends(B, C)
    assert not knows.hosted
    knows.keep_lease(0.3, B, C)
    assert knows.core._leader_role is None or knows.core._leader_role.transfer.target == C


def test_a_demoted_voter_campaigns_after_a_restart_if_its_successor_lost_the_change():
    """Found by simulation: {a, b} becomes {b}, b crashes before the entry is on its disk, and a crashes too.

    According to its shorter log, b needs the vote of a. According to its longer log, a has no vote. Neither knows
    the commit index anymore.
    """
    joint, alone = TWO.enter_joint((B,), (A,)), Membership(frozenset((B,)), learners=frozenset((A,)))
    log = [*log_of(1, membership=TWO), entry(2, 1, membership=joint), entry(3, 1, membership=alone)]
    knows = Bench(A, log=log, ceiling=0.8)
    assert knows.core.commit_index == 0
    knows.win((B,))
    assert knows.core._leader_role is not None
    knows.answer_heartbeats(B).answer_appends(B)
    assert knows.core.commit_index >= 3
    knows.keep_lease(0.3, B)
    assert knows.core._leader_role is None or knows.core._leader_role.transfer.target == B


def test_a_member_demoted_long_ago_does_not_campaign_after_a_restart():
    joint, alone = TWO.enter_joint((B,), (A,)), Membership(frozenset((B,)), learners=frozenset((A,)))
    later = alone.with_learners((A, C))
    log = [*log_of(1, membership=TWO), entry(2, 1, membership=joint)]
    log += [entry(3, 1, membership=alone), entry(4, 1, membership=later)]
    assert not Bench(A, log=log).at(FAR).take(PreVoteRequest)


def test_a_leader_without_a_vote_hands_over():
    """Related bugs: etcd-io/raft#79, #83, 72d62a1."""
    leader = Bench(A).lead()
    learner = Membership(frozenset((B, C)), learners=frozenset((A,)))
    leader.core._leader_role._append(b"", THREE.enter_joint((B, C), (A,)))
    leader.round().answer_appends(B, C).answer_appends(B, C)
    leader.keep_lease(0.3, B, C)
    assert leader.core.log.membership == learner and leader.stops


# --- promotion ---


def test_a_learner_that_needed_only_a_snapshot_is_promoted():
    """Symptom: promotion is considered only on append responses (rabbitmq/ra#584)."""
    membership = Membership(frozenset((A, B)), learners=frozenset((D,)))
    leader = Bench(A, log=log_of(1, membership=membership)).lead((B,))
    last = leader.core.log.last_index
    progress = leader.core._leader_role.replication.progress[D]
    progress.begin_snapshot(last, leader.core.term, leader.now)
    leader.get(D, HeartbeatResponse(leader.core.term, 1, 0.075, last))
    leader.get(D, AppendResponse(leader.core.term, True, last))
    leader.keep_lease(1.0, B, D)
    assert D in leader.core.log.membership.all_voters, "nothing was appended since"


def test_a_learner_that_closes_is_not_promoted_after_it_is_gone():
    membership = Membership(frozenset((A, B)), learners=frozenset((D,)))
    leader = Bench(A, log=log_of(1, membership=membership)).lead((B,))
    leader.get(D, AppendResponse(leader.core.term, True, leader.core.log.last_index))
    leader.keep_lease(0.3, B, D)
    leader.keep_lease(2.0, B)
    assert leader.core.log.membership == membership
