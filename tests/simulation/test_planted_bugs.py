"""The checkers must detect every planted bug. `python -m tests.simulation --planted` prints a table."""

import re

import pytest

from failover.raft.core import Core
from failover.testing import FaultKind, Faults, Violation
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.core.plan import KINDS, Plan
from tests.simulation.support.core.trial import Trial
from tests.simulation.support.core_bugs import CORE_BUGS
from tests.simulation.support.planted import STACK, Bug, look_for
from tests.simulation.support.stack_bugs import STACK_BUGS, uncommitted_state_is_adopted
from tests.simulation.support.streams.trial import StreamTrial
from tests.support.tiers import long


@pytest.mark.parametrize(
    "bug", [*CORE_BUGS, *STACK_BUGS], ids=lambda bug: f"{STACK if bug in STACK_BUGS else 'core'}-{bug.name}"
)
def test_a_planted_bug_is_found(bug):
    assert look_for(bug).how is not None, f"the bug was not detected within {bug.seeds_max} seeds"


def test_a_planted_bug_that_adopts_an_uncommitted_move_is_found_as_a_repeated_move(monkeypatch):
    """The same bug also loses events and repeats timers, so this skips the seeds in which it does that first."""
    uncommitted_state_is_adopted(monkeypatch)
    kinds = frozenset({FaultKind.CRASH_HOST, FaultKind.RESTART})
    faults = Faults(every_s=0.2, kinds=kinds, link=Link(delay_s=(0.02, 0.04), loss=0.25), sqlite_fraction=0.0)
    for seed in (*range(4, 40), *range(4)):  # the search starts at a seed that exposes the bug
        try:
            StreamTrial(seed, faults, seconds=10, members=3, events="rare events", move_probability=1.0).run()
        except Violation as violation:
            if re.match(r"a call took effect twice: step \d+ \(move", str(violation)):
                return
    pytest.fail("no seed repeated a move")


BY_EFFECT = (
    "lease_outlasts_promise",
    "lease_is_counted_from_the_answer",
    "restart_forgets_promises",
    "votes_while_promised",
    "vote_is_not_stored",
    "votes_are_counted_per_answer",
    "pre_votes_count_as_votes",
    "logs_are_compared_by_index_alone",
    "old_terms_are_committed_by_counting",
)


@pytest.mark.long
@pytest.mark.parametrize("name", BY_EFFECT)
def test_a_planted_bug_causes_a_real_violation_when_the_rule_checkers_are_off(name):
    """The bug must lead to two hosts, two leaders in one term, or a lost committed entry."""
    (bug,) = (bug for bug in CORE_BUGS if bug.name == name)
    found = look_for(bug, by_effect=True)
    assert found.how is not None, f"the bug was not detected within {bug.seeds_max} seeds"


def test_every_kind_of_run_has_a_planted_bug():
    assert {bug.kind for bug in CORE_BUGS} == {"ordinary", *(kind for kind, _ in KINDS)}


def test_a_planted_bug_is_removed_after_the_search(monkeypatch):
    """Otherwise, all later tests would run with the bug."""
    monkeypatch.setattr(Bug, "run", lambda bug, seed: None)
    before = {name: getattr(Core, name) for name in dir(Core)}
    for bug in CORE_BUGS:
        look_for(bug)
    assert {name: getattr(Core, name) for name in dir(Core)} == before


COVERED_KINDS = {"ordinary", *(Plan.draw(seed).kind for seed in range(6))}
"""Kinds of run that test_random_faults.py already runs without a planted bug in CI."""


@pytest.mark.parametrize(
    "kind", [*(kind for kind, _ in KINDS if kind not in COVERED_KINDS), *long(*sorted(COVERED_KINDS))]
)
@pytest.mark.parametrize("seed", [0, *long(1, 2)])
def test_runs_without_a_planted_bug_pass(kind, seed):
    Trial(seed, plan=Plan.draw(seed, kind)).run()
