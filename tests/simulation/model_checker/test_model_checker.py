"""A quick run of the model checker: the first states of every model, and the planted bugs with short traces.

`python -m tests.simulation.model_checker` runs the full search.
"""

import pytest

from tests.simulation.model_checker.__main__ import explore, find
from tests.simulation.model_checker.support.models import BY_NAME, MODELS
from tests.simulation.model_checker.support.planted import PLANTED
from tests.simulation.model_checker.support.traces import format_trace
from tests.support.tiers import long

STATES_MAX = 8_000
NEAR = (
    "any_exit_notice_is_believed",
    "exit_commitment_outlives_its_term",
    "late_release_notice_ends_the_current_term",
    "lease_of_95_percent",
    "release_before_the_function_stopped",
    "latest_promise_wins",
    "restart_forgets_promises",
    "votes_while_promised",
    "log_is_not_compared",
    "membership_counts_when_committed",
    "witness_hosts",
    "proof_is_inherited",
    "survivor_ignores_a_change_in_progress",
    *long("partner_is_named_after_the_decision", "proof_outlives_a_restart", "survivor_ignores_a_third_voter"),
)


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.name)
@pytest.mark.parametrize("states", [1_000, *long(STATES_MAX)])
def test_no_guarantee_is_violated_in_the_first_states(model, states):
    search, found = explore(model, states)
    assert found.broken is None, "\n".join(format_trace(search.cluster, found))
    assert found.is_complete or found.states >= states


@pytest.mark.parametrize("name", NEAR)
def test_a_planted_bug_is_found_and_its_trace_is_printed(name):
    bug = next(bug for bug in PLANTED if bug.name == name)
    with bug.active():
        search, found = find(bug, 10 * STATES_MAX)
        assert found.broken is not None
        lines = list(format_trace(search.cluster, found))
    assert lines[-1] == f"Violation: {found.broken}."
    assert sum(line[0].isdigit() for line in lines) == len(found.way)


def test_a_counterexample_is_as_short_as_possible():
    bug = next(bug for bug in PLANTED if bug.name == "restart_forgets_promises")
    _, first = find(bug, 1_000)
    assert len(first.way) == first.depth == len(first.levels)


def test_the_search_is_deterministic():
    runs = [explore(BY_NAME["release"], 1_000)[1] for _ in range(2)]
    assert runs[0].levels == runs[1].levels
