"""Each of the simulator's member-level checkers accepts legal behavior and rejects violations."""

import pytest

from failover.events import BecomeHost, QuorumLost, StopHost, Stopped
from failover.ids import Epoch, Generation, LogIndex, MemberId, Term
from failover.raft.messages import HandOver, Heartbeat, HeartbeatResponse, Release, VoteRequest, VoteResponse
from failover.state.log_records import Caller
from failover.testing.checkers import Violation
from failover.testing.simulation.member_checkers import (
    EventsInOrder,
    ExactlyOnce,
    OneHostSession,
    PromisesKept,
    SameStates,
)

ADA, BEN, EVE = (MemberId(name) for name in (b"ada", b"ben", b"eve"))


def epoch(term):
    return Epoch(Generation(b"g"), Term(term))


def test_host_sessions_do_not_overlap_and_their_epochs_increase():
    checker = OneHostSession()
    checker.begins(ADA, epoch(1))
    checker.run([(ADA, epoch(1))])
    checker.begins(BEN, epoch(3))
    checker.run([(BEN, epoch(3))])
    assert checker.tenures == 2
    with pytest.raises(Violation, match="2 hosts are active at the same instant"):
        checker.run([(ADA, epoch(1)), (BEN, epoch(3))])
    with pytest.raises(Violation, match="a second host session"):
        checker.begins(ADA, epoch(3))
    with pytest.raises(Violation, match="after a session in a later term"):
        checker.begins(ADA, epoch(2))


def heartbeat(round_):
    return Heartbeat(Term(1), round_, 1.0, LogIndex(0))


def promise(round_, seconds):
    return HeartbeatResponse(Term(1), round_, seconds, LogIndex(0))


def vote(granted=True):
    return VoteResponse(Term(2), Term(2), granted)


def promised(seconds=1.0):
    """Return a checker in which Ben has made a promise to Ada that runs from time 10.0."""
    checker = PromisesKept()
    checker.on_send(ADA, BEN, heartbeat(1), 10.0)
    checker.on_send(BEN, ADA, promise(1, seconds), 10.2)
    return checker


def test_a_member_may_vote_only_after_its_promise_expires():
    promised().on_send(BEN, EVE, vote(), 10.91)
    with pytest.raises(Violation, match="supported candidate"):
        promised().on_send(BEN, EVE, vote(), 10.89)


def test_a_member_may_not_campaign_during_its_promise():
    request = VoteRequest(Term(2), LogIndex(0), Term(0))
    promised().on_send(BEN, EVE, request, 11.0)
    with pytest.raises(Violation, match="but its promise to"):
        promised().on_send(BEN, EVE, request, 10.5)


def test_votes_delayed_by_a_disk_write_may_be_sent_after_the_leader_has_won():
    """A vote or vote request for the leader's term, or for an earlier term, can no longer elect another leader."""
    late = VoteResponse(Term(1), Term(1), granted=True)
    promised().on_send(BEN, EVE, late, 10.5)
    promised().on_send(BEN, EVE, VoteRequest(Term(1), LogIndex(0), Term(0)), 10.5)


def test_denied_votes_zero_length_promises_and_votes_by_other_members_are_allowed():
    promised().on_send(BEN, EVE, vote(granted=False), 10.5)
    promised(0.0).on_send(BEN, EVE, vote(), 10.5)
    promised().on_send(EVE, BEN, vote(), 10.5)


def test_a_release_voids_only_the_promises_for_its_own_leader_and_term():
    checker = promised()
    checker.on_send(ADA, EVE, HandOver(Term(1), Release(ADA, Term(1))), 10.3)
    checker.on_send(BEN, EVE, vote(), 10.5)
    checker = promised()
    checker.on_send(ADA, EVE, HandOver(Term(0), Release(ADA, Term(0))), 10.3)
    with pytest.raises(Violation):
        checker.on_send(BEN, EVE, vote(), 10.5)


def test_a_request_is_applied_once_and_receives_that_reply():
    checker, caller = ExactlyOnce(), Caller(ADA, 1, 7, 1)
    checker.on_apply(caller, LogIndex(5))
    checker.on_apply(caller, LogIndex(5))  # on another member
    checker.replied(caller, b"yes")
    checker.answers(ADA, 1, 7, b"yes")
    with pytest.raises(Violation, match="applied twice, at indexes 5 and 6"):
        checker.on_apply(caller, LogIndex(6))
    with pytest.raises(Violation, match="produced different replies"):
        checker.replied(caller, b"no")
    with pytest.raises(Violation, match="expected b'yes'"):
        checker.answers(ADA, 1, 7, b"no")
    with pytest.raises(Violation, match="never applied"):
        checker.answers(ADA, 2, 7, b"yes")


def test_equal_logs_give_equal_states():
    checker = SameStates()
    checker.is_at(ADA, LogIndex(3), b"x")
    checker.is_at(BEN, LogIndex(3), b"x")
    checker.is_at(BEN, LogIndex(4), b"y")
    with pytest.raises(Violation, match="after log entry 4 differs"):
        checker.is_at(ADA, LogIndex(4), b"z")


def hear(*events, epoch_now=None):
    order = EventsInOrder()
    for event in events:
        order.on_event(event, epoch_now)


def test_become_host_and_stop_host_events_alternate():
    one, two = epoch(1), epoch(2)
    hear(BecomeHost(one), QuorumLost(1, 3), StopHost(one, "x"), BecomeHost(two), StopHost(two, "x"), Stopped())
    for wrong in (
        (BecomeHost(one), BecomeHost(two)),
        (BecomeHost(two), StopHost(two, "x"), BecomeHost(one)),
        (StopHost(one, "x"),),
        (BecomeHost(one), StopHost(two, "x")),
        (BecomeHost(one), Stopped()),
        (Stopped(), QuorumLost(1, 3)),
    ):
        with pytest.raises(Violation):
            hear(*wrong)
    with pytest.raises(Violation, match="still accept calls"):
        hear(BecomeHost(one), StopHost(one, "x"), epoch_now=one)
