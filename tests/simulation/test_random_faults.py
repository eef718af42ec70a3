"""Both simulators under seeded random faults: bare Raft cores, and complete members with encryption and storage.

To run more seeds: `python -m tests.simulation --seeds 0..9999`.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path

import pytest

from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.core.trial import Trial
from tests.simulation.support.levels import LEVELS, Variation

ROOT = Path(__file__).parents[2]
SEEDS = {
    "core": (*range(6), 8, 9, 10, 14, 15, 17, 21, 22, 23),
    "stack": (1, 4, 8, 10, 13, 15, 16, 17, 27, 32),
    "forks": tuple(range(12)),
    "survivor": (*range(12), 10250),  # in 10250, the leader compacts faster than a learner installs a snapshot
}
"""Quick seeds that together cover all expected events. Use `python -m tests.simulation` to find others."""
LONG_SEEDS = {
    "core": (6, 7, 11, 12, 13, 16, 18, 19, 20, 113, 221),
    "stack": (0, 2, 3, 5, 6, 7, 9, 30, 61),
    "survivor": tuple(range(12, 40)),
    "forks": tuple(range(12, 100)),
}
ALSO_EXPECTED = {
    "core": ("witness led", "fitness changed", "snapshot kept", "stopped: higher term"),
    "stack": (
        "asked again after a restart", "witnessed", "witness led", "witness restored", "MemberConnected",
        "MemberDisconnected",
    ),
    "survivor": (),
    "forks": (),
}  # fmt: skip
"""Events that `SEEDS` must cover in addition to `Level.must_occur`."""
INCONCLUSIVE_SHARE_MAX = {"core": 1 / 20, "stack": 1 / 10, "survivor": 1 / 10, "forks": 1 / 10}
"""The limit on the share of runs that cannot check liveness, because the healthy members lost their quorum."""


def case(level: str, *values: object, is_long: bool = False):
    """Return a parameter set. The cases of one level run in one process, to share the cache of `run`."""
    marks = [pytest.mark.long] if is_long else [pytest.mark.xdist_group(level)]
    return pytest.param(level, *values, marks=marks)


@cache
def run(level: str, seed: int) -> TrialResult:
    try:
        return LEVELS[level].make(seed, Variation(), None).run()
    except Exception as error:
        replay = f"python -m tests.simulation --level {level} --seed {seed} --trace"
        raise AssertionError(f"{error}\nreplay: {replay}") from error


@pytest.mark.parametrize(
    ("level", "seed"),
    [
        *(case(level, seed) for level in LEVELS for seed in SEEDS[level]),
        *(case(level, seed, is_long=True) for level in LEVELS for seed in LONG_SEEDS[level]),
    ],
)
def test_invariants_hold_under_faults_and_a_healthy_quorum_recovers_afterward(level, seed):
    run(level, seed)


@pytest.mark.parametrize("level", [case(level) for level in LEVELS])
def test_the_seeds_cover_all_expected_faults_and_events(level):
    results = [run(level, seed) for seed in SEEDS[level]]
    happened = sum((result.happened for result in results), Counter[str]())
    assert [what for what in (*LEVELS[level].must_occur, *ALSO_EXPECTED[level]) if not happened[what]] == []
    assert sum(result.tenures for result in results) > 3 * len(results)
    assert happened["quorum moved away"] + happened["lost touch"] < INCONCLUSIVE_SHARE_MAX[level] * len(results)


def test_the_core_seeds_cover_the_slowest_and_fastest_clock_rates():
    rates = {member.rate for seed in SEEDS["core"] for member in Trial(seed).simulation.members.values()}
    assert {0.91, 1.09} <= rates


@pytest.mark.xdist_group("core")
def test_the_median_election_takes_under_a_second_and_none_takes_fifteen():
    elected = sorted(run("core", seed).elected_s for seed in SEEDS["core"])
    assert elected[len(elected) // 2] < 1.0
    assert elected[-1] < 15.0


@pytest.mark.parametrize(
    ("level", "seeds"),
    [
        case("core", (4, 9, 10)),
        case("forks", (1,)),
        case("stack", (27,)),  # has storage files
        *(case("stack", (seed,), is_long=True) for seed in (3, 5, 11, 16, 20)),
    ],
    ids=str,
)
def test_the_same_seed_gives_the_same_run_in_another_process(level, seeds):
    """A different PYTHONHASHSEED changes the iteration order of sets of IDs, which must not affect the run."""
    script = f"""
from tests.simulation.support.levels import LEVELS, Variation
print([LEVELS[{level!r}].make(seed, Variation(), None).run().digest for seed in {seeds}])
"""
    done = subprocess.run(
        [sys.executable, "-c", script],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "4711"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout.strip() == str([run(level, seed).digest for seed in seeds])
