"""The cases of the rules for an answer to an inquiry."""

from itertools import product

import pytest

from failover.messages import Standing
from failover.node.recovery.forks.fork_rules import SPLIT_S, UNKNOWN_S, MeetingFacts, MeetingTimers, Side, decide
from failover.node.recovery.forks.return_rules import AnswerFacts, Step, next_step

WORDS = ("verified", "typed", "same", "outranked", "all", "asking", "running", "played", "theirs-paused")


def step(standing, words, after_s=UNKNOWN_S):
    """By default, a paused member without play has an unverified answer from another, running generation."""
    assert set(words) <= set(WORDS)
    answer = AnswerFacts(
        standing=standing,
        is_verified="verified" in words,
        is_typed="typed" in words,
        is_same_generation="same" in words,
        has_better_contact="outranked" in words,
        are_all_there="all" in words,
        answered_s=after_s,
        is_asking="asking" in words,
    )
    meeting = MeetingFacts(
        ours=Side("running" in words, "played" in words),
        theirs=Side("theirs-paused" not in words, None),
        is_safe_to_leave="played" not in words,
        no_quorum_s=None if "running" in words else after_s,
    )
    timers = decide(meeting, MeetingTimers(), 0.0).timers
    return next_step(answer, meeting, decide(meeting, timers, after_s))


@pytest.mark.parametrize(
    ("standing", "situation", "steps"),
    [
        ("MEMBER", "verified same", "CONNECT CONNECT CONNECT"),
        ("MEMBER", "verified same theirs-paused", "CONNECT CONNECT CONNECT"),
        ("MEMBER", "verified", "JOIN JOIN JOIN"),
        ("MEMBER", "verified running", "WAIT JOIN JOIN"),
        ("MEMBER", "verified typed played", "WAIT ASK ASK"),
        ("MEMBER", "verified played running", "WAIT ASK ASK"),
        ("MEMBER", "verified theirs-paused", "WAIT WAIT WAIT"),
        ("MEMBER", "verified outranked", "WAIT WAIT WAIT"),
        ("MEMBER", "typed", "WAIT ASK ASK"),
        ("MEMBER", "typed same", "WAIT ASK ASK"),
        ("MEMBER", "typed same running", "WAIT WAIT WAIT"),
        ("MEMBER", "", "WAIT REPORT_UNVERIFIED REPORT_UNVERIFIED"),
        ("MEMBER", "running", "WAIT WAIT WAIT"),
        ("MEMBER", "verified typed theirs-paused", "WAIT REPORT_PAUSE REPORT_PAUSE"),
        ("UNKNOWN", "verified", "WAIT ASK ASK"),
        ("UNKNOWN", "verified running", "WAIT WAIT ASK"),
        ("UNKNOWN", "verified running asking", "ASK ASK ASK"),
        ("UNKNOWN", "typed running", "WAIT ASK ASK"),
        ("REMOVED", "verified same played", "STOP STOP STOP"),
        ("REMOVED", "verified all", "STOP STOP STOP"),
        ("REMOVED", "verified", "REPORT_REMOVAL " * 3),
        ("REMOVED", "verified all played", "REPORT_REMOVAL " * 3),
        ("REMOVED", "typed same all", "REPORT_REMOVAL " * 3),
        ("REMOVED", "same all running", "WAIT WAIT WAIT"),
        ("REMOVED", "same all", "WAIT REPORT_REMOVAL REPORT_REMOVAL"),
        ("UNDECIDED", "verified typed same", "WAIT WAIT WAIT"),
    ],
)
def test_the_step_after_an_answer_over_time(standing, situation, steps):
    found = [step(Standing[standing], situation.split(), after_s).name for after_s in (0.0, UNKNOWN_S, SPLIT_S)]
    assert found == steps.split()


def test_nothing_changes_without_consent_unless_the_peer_is_verified_and_no_play_is_lost():
    for standing, *chosen in product(Standing, *((word, None) for word in WORDS)):
        words = set(filter(None, chosen))
        taken = step(standing, words, SPLIT_S)
        if "verified" not in words or ("played" in words and "same" not in words):
            assert taken not in (Step.CONNECT, Step.JOIN, Step.STOP)
        if standing is Standing.REMOVED:
            assert taken not in (Step.CONNECT, Step.JOIN, Step.ASK)
