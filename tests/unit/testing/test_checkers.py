"""Each invariant checker accepts legal behavior and raises at the first illegal step."""

import math

import pytest

from failover.ids import LogIndex, MemberId, Term
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.raft.messages import (
    AppendResponse,
    Entry,
    HandOver,
    HeartbeatResponse,
    PreVoteRequest,
    PreVoteResponse,
    Release,
    VoteRequest,
    VoteResponse,
)
from failover.raft.timing import Timing
from failover.testing.checkers import (
    DurableOnQuorum,
    MonotonicIndexes,
    OneHistory,
    OneLeaderPerTerm,
    OneVotePerTerm,
    TwoHosts,
    Violation,
    quorum_of,
)
from tests.simulation.support.core.promise_checkers import PromisesKept
from tests.simulation.support.core.rule_checkers import (
    OrderOfMemberships,
    OwnTermCommits,
    Reads,
    Sizes,
    check_durable_before_send,
)
from tests.support.core_checkers import ElectedByQuorum, OneHost

A, B, C, D, E = (MemberId(bytes([letter])) for letter in b"abcde")
THREE = Membership(voters=frozenset({A, B, C}))
JOINT = Membership(voters=frozenset({A, D, E}), outgoing=frozenset({A, B, C}))


def test_a_quorum_is_a_majority_of_each_voter_set():
    assert quorum_of(THREE, {A, B})
    assert not quorum_of(THREE, {A, D, E})
    assert not quorum_of(Membership(voters=frozenset({A, B})), {A})
    assert quorum_of(JOINT, {A, B, D})
    assert not quorum_of(JOINT, {A, D, E})
    assert not quorum_of(JOINT, {A, B, C})


class TestOneHost:
    def test_a_new_host_may_start_after_the_old_lease_has_expired(self):
        one = OneHost()
        one.begins(A, Term(2), 1.0, 2.0)
        one.begins(B, Term(3), 2.1, 3.0)
        assert one.tenures == 2

    def test_a_new_host_may_start_after_the_old_host_has_stepped_down(self):
        one = OneHost()
        one.begins(A, Term(2), 1.0, 2.0)
        one.ends(A)
        one.begins(B, Term(3), 1.5, 3.0)

    def test_a_new_host_may_not_start_during_another_hosts_lease(self):
        one = OneHost()
        one.begins(A, Term(2), 1.0, 2.0)
        with pytest.raises(TwoHosts):
            one.begins(B, Term(3), 1.9, 3.0)

    def test_an_expired_lease_may_not_be_renewed_once_another_host_has_started(self):
        one = OneHost()
        one.begins(A, Term(2), 1.0, 2.0)
        one.begins(B, Term(3), 2.1, 3.0)
        with pytest.raises(Violation):
            one.lease_moved(A, 2.2, 4.0)

    def test_a_term_has_at_most_one_host_session(self):
        one = OneHost()
        one.begins(A, Term(2), 1.0, 2.0)
        one.ends(A)
        with pytest.raises(Violation, match="second host session"):
            one.begins(A, Term(2), 3.0, 4.0)


def test_a_term_has_one_leader():
    one = OneLeaderPerTerm()
    one.leads(A, Term(2))
    one.leads(A, Term(2))
    with pytest.raises(Violation):
        one.leads(B, Term(2))


class TestVotes:
    def test_a_member_votes_once_in_a_term(self):
        one = OneVotePerTerm()
        one.on_send(A, B, VoteResponse(Term(2), Term(2), granted=True))
        one.on_send(A, B, VoteResponse(Term(2), Term(2), granted=True))
        one.on_send(A, C, VoteResponse(Term(2), Term(2), granted=False))
        one.on_send(A, C, VoteResponse(Term(3), Term(3), granted=True))
        with pytest.raises(Violation):
            one.on_send(A, C, VoteResponse(Term(2), Term(2), granted=True))

    def test_a_leader_must_have_voted_for_itself(self):
        one = OneVotePerTerm()
        one.on_send(A, B, VoteResponse(Term(2), Term(2), granted=True))
        with pytest.raises(Violation):
            one.leads(A, Term(2))

    def test_a_leader_must_have_been_elected_by_a_quorum(self):
        one = ElectedByQuorum()
        one.on_send(B, A, VoteResponse(Term(2), Term(2), granted=True))
        one.leads(A, Term(2))
        one.is_elected(A, Term(2), THREE)
        with pytest.raises(Violation, match="without a quorum"):
            one.is_elected(A, Term(2), JOINT)


def entry(index: int, term: int, membership: Membership | None = None) -> Entry:
    return Entry(LogIndex(index), Term(term), b"%d" % index, membership)


class TestOneHistory:
    def test_a_committed_entry_never_changes(self):
        one = OneHistory()
        one.applies(A, [entry(1, 1), entry(2, 1)])
        one.applies(B, [entry(1, 1)])
        with pytest.raises(Violation):
            one.applies(B, [entry(2, 2)])

    def test_no_index_may_be_skipped(self):
        with pytest.raises(Violation):
            OneHistory().applies(A, [entry(2, 1)])

    def test_a_leader_has_all_entries_committed_in_earlier_terms(self):
        one = OneHistory()
        one.applies(A, [entry(1, 1), entry(2, 2)])
        one.leads(B, Term(3), LogIndex(2), [entry(1, 1), entry(2, 2)])
        one.leads(B, Term(2), LogIndex(1), [entry(1, 1)])
        with pytest.raises(Violation, match="ends at index 1"):
            one.leads(B, Term(3), LogIndex(1), [entry(1, 1)])
        with pytest.raises(Violation, match="entry at index 2 that conflicts"):
            one.leads(B, Term(3), LogIndex(2), [entry(1, 1), entry(2, 1)])

    def test_a_host_has_applied_all_entries_that_earlier_hosts_committed(self):
        one = OneHistory()
        one.applies(A, [entry(1, 1), entry(2, 2)])
        one.hosts(B, Term(3), LogIndex(2))
        with pytest.raises(Violation):
            one.hosts(B, Term(3), LogIndex(1))


def test_terms_and_indexes_never_decrease_within_an_incarnation():
    only = MonotonicIndexes()
    only.observe(A, 1, Term(2), LogIndex(5), LogIndex(5))
    only.observe(A, 2, Term(2), LogIndex(1), LogIndex(1))
    with pytest.raises(Violation):
        only.observe(A, 1, Term(2), LogIndex(4), LogIndex(5))


def test_a_committed_entry_must_be_durable_on_a_quorum():
    held = DurableOnQuorum()
    held.commits(A, LogIndex(3), [THREE], [A, B])
    assert not held.is_unchecked(LogIndex(3)) and held.is_unchecked(LogIndex(4))
    with pytest.raises(Violation):
        held.commits(A, LogIndex(4), [JOINT], [A, D, E])


class TestPersistedBeforeSent:
    def test_a_vote_is_persisted_before_it_is_sent(self):
        vote = VoteResponse(Term(4), Term(4), granted=True)
        check_durable_before_send(A, B, vote, HardState(Term(4), B))
        check_durable_before_send(A, B, vote, HardState(Term(5), None))
        check_durable_before_send(A, B, VoteResponse(Term(4), Term(4), granted=False), HardState(Term(1)))
        for disk in (HardState(Term(4), None), HardState(Term(4), C), HardState(Term(3), B)):
            with pytest.raises(Violation):
                check_durable_before_send(A, B, vote, disk)

    def test_a_promise_and_its_term_are_persisted_before_it_is_sent(self):
        promise = HeartbeatResponse(Term(4), 1, 0.2, LogIndex(0))
        check_durable_before_send(A, B, promise, HardState(Term(4), None, 0.2))
        with pytest.raises(Violation, match=r"promises 0\.200 s"):
            check_durable_before_send(A, B, promise, HardState(Term(4), None, 0.1))
        with pytest.raises(Violation, match="in term 4"):
            check_durable_before_send(A, B, promise, HardState(Term(3), None, 0.2))

    def test_the_term_is_persisted_before_an_append_is_acknowledged(self):
        check_durable_before_send(A, B, AppendResponse(Term(4), False, LogIndex(1)), HardState(Term(3)))
        with pytest.raises(Violation):
            check_durable_before_send(A, B, AppendResponse(Term(4), True, LogIndex(1)), HardState(Term(3)))


def test_a_leader_commits_only_entries_of_its_own_term_directly():
    own = OwnTermCommits()
    own.leads(A, 1, Term(4), LogIndex(7), Term(3))  # committed before A became leader
    own.leads(A, 1, Term(4), LogIndex(7), Term(3))
    own.leads(A, 1, Term(4), LogIndex(9), Term(4))
    with pytest.raises(Violation):
        own.leads(A, 1, Term(4), LogIndex(10), Term(3))


class TestMemberships:
    def rules(self, *entries: Entry) -> OrderOfMemberships:
        rules = OrderOfMemberships(THREE)
        rules.applied([entry(2, 2), *entries])
        return rules

    def test_voters_change_through_a_joint_membership(self):
        rules = self.rules(entry(3, 2, JOINT), entry(4, 2, JOINT.leave_joint()))
        rules.applied([entry(3, 2, JOINT)])  # by another member
        rules.snapshot(A, SnapshotMeta(LogIndex(3), Term(2), JOINT, LogIndex(3)))

    def test_learners_are_added_and_removed_without_joint_consensus(self):
        self.rules(entry(3, 2, THREE.with_learners({D})), entry(4, 2, THREE))

    @pytest.mark.parametrize(
        "wrong",
        [
            Membership(voters=frozenset({A, B})),
            Membership(voters=frozenset({A, B}), outgoing=frozenset({A, B, C, D})),
        ],
    )
    def test_voters_cannot_change_without_a_valid_joint_membership(self, wrong):
        with pytest.raises(Violation, match="follows"):
            self.rules(entry(3, 2, wrong))

    def test_a_joint_membership_must_be_left_before_another_is_entered(self):
        with pytest.raises(Violation, match="follows"):
            self.rules(entry(3, 2, JOINT), entry(4, 2, JOINT))

    def test_a_leaders_first_entry_is_not_a_membership_change(self):
        with pytest.raises(Violation, match="first of its term"):
            self.rules(entry(3, 3, THREE.with_learners({D})))

    def test_a_snapshot_contains_the_membership_committed_at_its_index(self):
        rules = self.rules(entry(3, 2, JOINT), entry(4, 2, JOINT.leave_joint()))
        for membership, at in ((THREE, 1), (JOINT.leave_joint(), 4), (JOINT, 2)):
            with pytest.raises(Violation):
                rules.snapshot(A, SnapshotMeta(LogIndex(3), Term(2), membership, LogIndex(at)))


def test_a_read_reflects_everything_completed_before_it():
    Reads().answered(A, LogIndex(5), 5)
    with pytest.raises(Violation):
        Reads().answered(A, LogIndex(5), 6)


class TestPromises:
    """At true time 10, member A promises one second to B, the leader of term 2. A's clock is accurate."""

    def kept(self) -> PromisesKept:
        kept = PromisesKept()
        self.decides(kept, A, B, HeartbeatResponse(Term(2), 1, 1.0, LogIndex(0)), 10.0)
        return kept

    def decides(self, kept, member, to, message, now, life=1):
        kept.decides(member, life, to, message, now, lambda seconds: now + seconds)

    HELP = (
        PreVoteRequest(Term(3), LogIndex(0), Term(0)),
        PreVoteResponse(Term(2), Term(3), granted=True),
        VoteRequest(Term(3), LogIndex(0), Term(0)),
        VoteResponse(Term(3), Term(3), granted=True),
    )

    @pytest.mark.parametrize("message", HELP, ids=lambda message: type(message).__name__)
    def test_a_member_supports_no_candidate_until_its_promise_expires(self, message):
        with pytest.raises(Violation, match="promised to"):
            self.decides(self.kept(), A, C, message, 10.99)
        self.decides(self.kept(), A, C, message, 11.01)
        self.decides(self.kept(), C, A, message, 10.5)  # C has made no promise

    @pytest.mark.parametrize("message", HELP, ids=lambda message: type(message).__name__)
    def test_a_release_voids_only_the_promises_for_its_own_leader_and_term(self, message):
        kept = self.kept()
        self.decides(kept, B, C, HandOver(Term(2), Release(B, Term(2))), 10.1)
        self.decides(kept, A, C, message, 10.2)
        kept = self.kept()
        self.decides(kept, B, C, HandOver(Term(1), Release(B, Term(1))), 10.1)
        with pytest.raises(Violation, match="promised to"):
            self.decides(kept, A, C, message, 10.2)

    def test_denying_a_vote_does_not_break_a_promise(self):
        self.decides(self.kept(), A, C, VoteResponse(Term(3), Term(3), granted=False), 10.5)
        self.decides(self.kept(), A, C, PreVoteResponse(Term(3), Term(3), granted=False), 10.5)

    def test_a_promise_survives_a_restart(self):
        kept = self.kept()
        with pytest.raises(Violation):
            self.decides(kept, A, C, self.HELP[3], 10.9, life=2)
        self.decides(kept, A, C, self.HELP[3], 10.92, life=2)  # on a fast clock, the promise may have expired

    def test_campaigning_with_a_release_that_was_never_issued_is_a_violation(self):
        request = VoteRequest(Term(3), LogIndex(0), Term(0), Release(B, Term(2)))
        with pytest.raises(Violation, match="never given"):
            self.decides(self.kept(), A, C, request, 10.5)

    def test_a_lease_must_not_outlast_the_promises_of_a_quorum(self):
        kept, lives = self.kept(), dict.fromkeys((A, B, C), 1)
        kept.leases(B, Term(2), 11.0, THREE, lives)
        for term, ends in ((2, 11.1), (3, 10.5), (2, math.inf)):
            with pytest.raises(Violation, match="by the word of"):
                kept.leases(B, Term(term), ends, THREE, lives)
        kept.leases(B, Term(2), math.inf, Membership(voters=frozenset({B})), lives)


class Lease:
    """A stub that has the name of a class in the Raft core, so that `Sizes` applies that class's limits."""

    def __init__(self, size: int) -> None:
        self._sent = dict.fromkeys(range(size))
        self._backed_until = dict.fromkeys(range(size))


def test_the_size_of_in_memory_collections_is_bounded():
    sizes = Sizes(Timing(), members_max=3)
    sizes.look_at(A, Lease(20))
    assert sizes.largest == {"Lease._sent": 20, "Lease._backed_until": 20}
    with pytest.raises(Violation, match=r"keeps 21 in Lease\._backed_until"):
        sizes.look_at(A, Lease(21))
