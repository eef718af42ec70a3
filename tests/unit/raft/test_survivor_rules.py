"""The survivor of two voters, as leader. The model checker checks the rules in every order of events."""

from hashlib import sha256

from failover.raft.core import Core
from failover.raft.effects import HardState
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Entry,
    HeartbeatResponse,
    PeerCommitment,
    PreVoteResponse,
    VoteResponse,
)
from failover.raft.status import Role
from failover.raft.survivor import UNANSWERED_MAX
from failover.raft.timing import Timing

A, B, NOW, SECRET = b"A", b"B", 10.0, b"secret"


def leader_of_two():
    core = Core(
        A,
        timing=Timing(),
        hard_state=HardState(1),
        snapshot=None,
        entries=[Entry(1, 1, b"", Membership(frozenset({A, B})))],
        rng=lambda: 0.0,
        now=0.0,
        survivor_incarnation=1,
    )
    core.tick(NOW)
    for message in (
        PreVoteResponse(1, 2, True),
        VoteResponse(2, 2, True),
        HeartbeatResponse(2, 1, 0.8, 2),
        AppendResponse(2, True, 2),
    ):
        core.receive(B, message, NOW)
        if (write := core.take_effects(NOW).write) is not None:
            core.on_stored(write.number, NOW)
    core.on_applied(2, NOW)
    assert core.take_effects(NOW).become_host == 2
    return core


def test_the_leader_commits_nothing_alone_until_its_decision_is_stored():
    """Compare Raft, 6."""
    core = leader_of_two()
    core.receive(B, PeerCommitment(2, 1, sha256(SECRET).digest(), 1), NOW)
    core.propose(b"move", NOW)
    move = core.take_effects(NOW).write
    assert core.receive_exit_notice(SECRET, NOW)
    decision = core.take_effects(NOW).write
    assert decision.entries[0].membership == Membership(frozenset({A}), learners=frozenset({B}))
    core.on_stored(move.number, NOW)
    assert core.commit_index == 2
    core.on_stored(decision.number, NOW)
    assert (core.commit_index, core.host_term) == (4, 2)


def test_a_handshake_with_a_later_process_discards_the_proof():
    """Compare Raft, 6."""
    core = leader_of_two()
    core.receive(B, PeerCommitment(2, 1, sha256(SECRET).digest(), 1), NOW)
    core.on_member_restarted(B, 2)
    core.receive(B, PeerCommitment(2, 1, sha256(SECRET).digest(), 1), NOW)
    assert not core.receive_exit_notice(SECRET, NOW)
    assert core.log.membership.voters == {A, B}


def commitments_sent_during(core, heartbeats):
    sent = []
    for number in range(1, heartbeats + 1):
        core.receive(B, HeartbeatResponse(2, 1, 0.8, 2), NOW)
        if any(isinstance(message, PeerCommitment) for _, message in core.take_effects(NOW).messages_now):
            sent.append(number)
    return sent


def test_a_commitment_is_repeated_with_backoff_and_only_briefly_for_a_peer_without_the_feature():
    core = leader_of_two()
    assert max(commitments_sent_during(core, 100)) <= UNANSWERED_MAX
    core.receive(B, PeerCommitment(2, 1, b"", 0), NOW)
    core.take_effects(NOW)
    assert commitments_sent_during(core, 100) == [1, 2, 4, 8, 16, 32, 64]


def test_a_leader_whose_successor_crashes_during_a_hand_over_continues_in_a_new_term():
    core = leader_of_two()
    core.receive(B, PeerCommitment(2, 1, sha256(SECRET).digest(), 1), NOW)
    core.hand_over(B, NOW)
    assert core.take_effects(NOW).stop_host is not None
    core.on_host_stopped(NOW)
    assert core.receive_exit_notice(SECRET, NOW)
    assert core.role is not Role.LEADER

    for now in (NOW + 1, NOW + 2, NOW + 3):
        core.tick(now)
        while (write := core.take_effects(now).write) is not None:
            core.on_stored(write.number, now)
    assert (core.role, core.log.membership.voters) == (Role.LEADER, {A})
    assert core.term > 2
