"""Both simulators under seeded random faults: bare Raft cores, and complete members with encryption and storage.

To run more seeds: `python -m tests.simulation --seeds 0..9999`.
"""

import os
import subprocess
import sys
from collections import Counter
from functools import cache

import pytest

from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.levels import LEVELS, Variation
from tests.support.paths import ROOT

SEEDS = {
    "core": (*range(6), 8, 9, 10, 14, 15, 17, 21, 22, 23),
    "stack": (1, 4, 8, 10, 13, 15, 16, 17, 27, 32),
    "forks": tuple(range(12)),
    "evenings": (0, 7, 18, 39, 5007, 5025, 6157, 7061),
    "streams": tuple(range(5)),
    "survivor": (*range(12), 10250),  # in 10250, the leader compacts faster than a learner installs a snapshot
}
"""The seeds that each have a test of their own. No test depends on which events they contain."""
SEEDS_IN_CI = {
    "core": SEEDS["core"],
    "stack": (1, 4, 10, 27),
    "forks": (1, 2, 3),
    "evenings": (7, 7061),
    "streams": (0, 1),
    "survivor": (0, 1, 2),
}
BATCH_SIZE = {"core": 300, "stack": 80, "survivor": 100, "forks": 100, "evenings": 200, "streams": 200}
"""The number of consecutive seeds in the long tier, which is enough for every kind of event to occur."""
BATCH_SECONDS = {"streams": 6.0}
"""A longer fault phase for the long tier, where the level's default gives too few host migrations."""
INCONCLUSIVE_SHARE_MAX = {
    "core": 1 / 20,
    "stack": 1 / 10,
    "survivor": 1 / 10,
    "forks": 1 / 10,
    "evenings": 1 / 10,
    "streams": 1 / 10,
}
"""The limit on the share of runs that cannot check liveness, because the healthy members lost their quorum."""


def case(level: str, *values: object, is_long: bool = False):
    """Return a parameter set. The cases of one level run in one process, to share the cache of `run`."""
    marks = [pytest.mark.long] if is_long else [pytest.mark.xdist_group(level)]
    return pytest.param(level, *values, marks=marks)


@cache
def run(level: str, seed: int, seconds: float | None = None) -> TrialResult:
    variation = Variation(seconds=seconds)
    try:
        return LEVELS[level].make(seed, variation, None).run()
    except Exception as error:
        replay = f"python -m tests.simulation --level {level} --seed {seed}{variation.options()} --trace"
        raise AssertionError(f"{error}\nreplay: {replay}") from error


@pytest.mark.parametrize(
    ("level", "seed"),
    [case(level, seed, is_long=seed not in SEEDS_IN_CI[level]) for level in LEVELS for seed in SEEDS[level]],
)
def test_invariants_hold_under_faults_and_a_healthy_quorum_recovers_afterward(level, seed):
    run(level, seed)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("level", LEVELS)
def test_a_large_batch_passes_and_contains_every_kind_of_event(level):
    results = [run(level, seed, BATCH_SECONDS.get(level)) for seed in range(BATCH_SIZE[level])]
    happened = sum((result.happened for result in results), Counter[str]())
    assert [what for what in LEVELS[level].must_occur if not happened[what]] == []
    assert sum(result.tenures for result in results) > 3 * len(results)
    assert happened["quorum moved away"] + happened["lost touch"] < INCONCLUSIVE_SHARE_MAX[level] * len(results)


@pytest.mark.xdist_group("core")
def test_the_median_election_takes_under_a_second_and_none_takes_fifteen():
    elected = sorted(run("core", seed).elected_s for seed in SEEDS["core"])
    assert elected[len(elected) // 2] < 1.0
    assert elected[-1] < 15.0


@pytest.mark.parametrize(
    ("level", "seeds"),
    [
        case("core", (4, 9, 10)),
        case("forks", (1,), is_long=True),
        case("evenings", (7,)),
        case("streams", (1,), is_long=True),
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
