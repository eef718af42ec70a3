"""The cases of the rules for two generations that meet."""

from itertools import product

import pytest

from failover.node.recovery.forks.fork_rules import (
    OUTAGE_S,
    SPLIT_S,
    UNKNOWN_S,
    Comparison,
    MeetingFacts,
    MeetingTimers,
    Report,
    Side,
    decide,
    has_played,
    is_safe_to_leave,
    yields,
)
from failover.state.log_records import Ancestor, TermEnd

RUNS_IDLE = Side(has_host=True, has_played=False)
RUNS_PLAYED = Side(has_host=True, has_played=True)
RUNS_UNSURE = Side(has_host=True, has_played=None)
PAUSED_IDLE = Side(has_host=False, has_played=False)
PAUSED_PLAYED = Side(has_host=False, has_played=True)
PAUSED_UNSURE = Side(has_host=False, has_played=None)
SIDES = RUNS_IDLE, RUNS_PLAYED, RUNS_UNSURE, PAUSED_IDLE, PAUSED_PLAYED, PAUSED_UNSURE


def facts(ours, theirs, **changes):
    usual = {"is_safe_to_leave": not ours.has_played, "no_quorum_s": None if ours.has_host else 0.0}
    return MeetingFacts(ours=ours, theirs=theirs, **usual | changes)


def outcome(facts, after_s):
    first = decide(facts, MeetingTimers(), 0.0)
    decision = decide(facts, first.timers, after_s)
    return "JOINS" if decision.joins else decision.report.name


@pytest.mark.parametrize(
    ("changes", "is_safe", "played"),
    [
        ({}, True, False),
        ({"has_moves": True}, True, False),
        ({"has_play": True}, False, True),
        ({"has_play": True, "is_loss_accepted": True}, True, False),
        ({"is_final": False}, False, None),
        ({"is_current": False}, True, None),
    ],
)
def test_only_play_that_may_have_been_confirmed_needs_consent(changes, is_safe, played):
    idle = {"has_moves": False, "has_play": False, "is_loss_accepted": False, "is_final": True, "is_current": True}
    comparison = Comparison(TermEnd(1, 9), Ancestor(bytes(16), 5, ()), 5, **idle | changes)
    assert (is_safe_to_leave(comparison), has_played(comparison)) == (is_safe, played)
    assert is_safe_to_leave(comparison, is_abandoned_witness=True)
    assert has_played(comparison, is_witness=True) is None


@pytest.mark.parametrize(
    ("ours", "theirs", "changes", "outcomes"),
    [
        (PAUSED_IDLE, RUNS_PLAYED, {}, "JOINS JOINS JOINS"),
        (PAUSED_UNSURE, RUNS_IDLE, {}, "JOINS JOINS JOINS"),
        (PAUSED_IDLE, RUNS_PLAYED, {"no_quorum_s": None}, "MET MET MET"),
        (PAUSED_IDLE, PAUSED_PLAYED, {}, "MET MET MET"),
        (PAUSED_PLAYED, PAUSED_PLAYED, {}, "MET MET MET"),
        (PAUSED_PLAYED, RUNS_IDLE, {}, "MET SPLIT SPLIT"),
        (RUNS_IDLE, PAUSED_PLAYED, {}, "MET SPLIT SPLIT"),
        (RUNS_PLAYED, PAUSED_IDLE, {}, "MET MET MET"),
        (RUNS_IDLE, RUNS_PLAYED, {}, "JOINS JOINS JOINS"),
        (RUNS_IDLE, RUNS_PLAYED, {"may_join": False}, "MET MET SPLIT"),
        (RUNS_IDLE, RUNS_IDLE, {"yields": True}, "JOINS JOINS JOINS"),
        (RUNS_IDLE, RUNS_IDLE, {}, "MET MET SPLIT"),
        (RUNS_IDLE, RUNS_UNSURE, {}, "NOT_YET JOINS JOINS"),
        (RUNS_PLAYED, RUNS_IDLE, {}, "MET MET SPLIT"),
        (RUNS_PLAYED, RUNS_PLAYED, {}, "SPLIT SPLIT SPLIT"),
        (RUNS_UNSURE, RUNS_PLAYED, {}, "NOT_YET SPLIT SPLIT"),
        (PAUSED_UNSURE, RUNS_PLAYED, {"is_witness": True}, "MET MET MET"),
        (PAUSED_UNSURE, RUNS_PLAYED, {"is_witness": True, "no_quorum_s": OUTAGE_S}, "JOINS JOINS JOINS"),
    ],
)
def test_the_outcome_of_a_meeting_over_time(ours, theirs, changes, outcomes):
    meeting = facts(ours, theirs, **changes)
    assert [outcome(meeting, after_s) for after_s in (0.0, UNKNOWN_S, SPLIT_S)] == outcomes.split()


def test_no_policy_overrides_the_safety_rule():
    for ours, theirs, is_yielding, waited_s in product(SIDES, SIDES, (False, True), (0.0, 1e6)):
        unsafe = facts(ours, theirs, is_safe_to_leave=False, yields=is_yielding, no_quorum_s=waited_s)
        assert outcome(unsafe, waited_s) != "JOINS"


def test_two_sides_never_join_each_other():
    for one, other in product(SIDES, SIDES):
        outcomes = outcome(facts(one, other, yields=True), SPLIT_S), outcome(facts(other, one), SPLIT_S)
        assert outcomes != ("JOINS", "JOINS")


def test_a_member_whose_side_was_running_waits_for_its_quorum_before_it_moves():
    timers = decide(facts(RUNS_UNSURE, RUNS_PLAYED), MeetingTimers(), 0.0).timers.interrupted()
    assert not decide(facts(PAUSED_UNSURE, RUNS_PLAYED), timers, 1.0).joins
    assert decide(facts(PAUSED_UNSURE, RUNS_PLAYED, no_quorum_s=OUTAGE_S), timers, 9.0).joins


def test_a_split_outlasts_the_host_of_one_side():
    timers = decide(facts(RUNS_PLAYED, RUNS_PLAYED), MeetingTimers(), 0.0).timers
    assert decide(facts(PAUSED_PLAYED, RUNS_PLAYED), timers, 0.1).report is Report.SPLIT


def test_the_side_that_has_forked_more_often_yields():
    parent, first, second = (Ancestor(bytes([number]) * 16, 1, ()) for number in (9, 1, 2))
    assert yields([first, parent], [parent]) and not yields([parent], [first, parent])
    assert yields([first, parent], [second, parent]) != yields([second, parent], [first, parent])
