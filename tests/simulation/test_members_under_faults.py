"""Complete members under seeded random faults: the real runtime, encryption and storage code in virtual time."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from failover.testing.simulation.faults import FaultKind
from failover.testing.simulation.trial import ClusterTrial, TrialResult
from tests.support.tiers import long

ROOT = Path(__file__).parents[2]
SEEDS = (*range(11), 15, 16, 61)
"""Seeds that together cover all of `EXERCISED`. Use `python -m tests.simulation` to find new ones."""
PER_TEST = 2
SHORT_S = 8.0
"""A fault phase long enough for crashes, elections and joins. It is short because these trials run twice."""

EXERCISED = (
    *(stroke.value for stroke in FaultKind),
    "restarted",
    "asked again after a restart",
    "paused in a step",
    "answered late",
    "crashed in a step",
    "crashed while writing",
    "crashed in a job of the disk",
    "disk full",
    "elected",
    "membership changed",
    "witnessed",
    "witness led",
    "witness restored",
    "snapshot sent",
    "restored from a snapshot",
    "joining",
    "left",
    "removed",
    "lost",
    "doubled",
    "late",
    "BecomeHost",
    "HostChanged",
    "MemberJoined",
    "MemberLeft",
    "MemberConnected",
    "MemberDisconnected",
    "QuorumLost",
    "QuorumRegained",
    "Stopped",
    "stopped: handed over",
    "stopped: lease lost",
)

outcomes: dict[int, TrialResult] = {}
pytestmark = pytest.mark.xdist_group("whole members")  # run in one process to share the cached outcomes


def run(seed: int) -> TrialResult:
    if seed not in outcomes:
        try:
            outcomes[seed] = ClusterTrial(seed).run()
        except Exception as error:
            replay = f"replay: python -m tests.simulation --level stack --seed {seed} --trace"
            raise AssertionError(f"seed {seed}: {error}\n{replay}") from error
    return outcomes[seed]


@pytest.mark.parametrize("first", SEEDS[::PER_TEST])
def test_invariants_hold_under_faults_and_a_healthy_quorum_recovers_afterward(first):
    for seed in SEEDS[SEEDS.index(first) :][:PER_TEST]:
        run(seed)


def test_the_seeds_cover_all_expected_faults_and_events():
    happened = sum((run(seed).happened for seed in SEEDS), Counter[str]())
    assert [what for what in EXERCISED if not happened[what]] == []
    assert sum(run(seed).tenures for seed in SEEDS) > 3 * len(SEEDS)
    assert happened["quorum moved away"] + happened["lost touch"] < len(SEEDS) / 10


@pytest.mark.parametrize("seed", [3, 5, *long(11, 20)])  # different sizes, with and without storage files
def test_the_same_seed_gives_the_same_run_in_another_process(seed):
    """A different PYTHONHASHSEED changes the iteration order of sets of IDs, which must not affect the run."""
    script = f"""
from failover.testing.simulation.trial import ClusterTrial
print(ClusterTrial({seed}, stormy_s={SHORT_S}).run().digest)
"""
    done = subprocess.run(
        [sys.executable, "-c", script],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "4711"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout.strip() == str(ClusterTrial(seed, stormy_s=SHORT_S).run().digest)
