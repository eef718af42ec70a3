"""The Raft core under seeded random faults. To run more seeds: `python -m tests.simulation --seeds 0..9999`."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from failover.raft.timing import Timing
from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.core.simulation import CoreSimulation, Faults
from tests.simulation.support.core.trial import Trial

ROOT = Path(__file__).parents[2]
SEEDS = range(24)
PER_TEST = 8
RARE_SEEDS = (113, 221)
"""Seeds in which a higher term deposes a host, which happens in only about one run in a hundred."""

EXERCISED = (
    "proposed",
    "crashed",
    "restarted",
    "host crashed",
    "host cut off",
    "all others restarted",
    "everybody crashed",
    "paused",
    "host paused",
    "partitioned",
    "cut one way",
    "link cut",
    "disk stalled",
    "lost",
    "doubled",
    "late",
    "hand-over begun",
    "membership changed",
    "witness led",
    "fitness changed",
    "snapshot taken",
    "snapshot installed",
    "snapshot kept",
    "snapshot transfer failed",
    "stopped: handed over",
    "stopped: lease lost",
    "stopped: higher term",
    "stopped: closed",
    "read answered",
    "reached one and crashed",
    "crashed after a vote",
    "crashed after an answer",
    "entries lost",
    "sick: dead",
    "sick: mute",
    "sick: deaf",
    "sick: cut off",
    "sick: reaches one",
)

outcomes: dict[int, TrialResult] = {}
pytestmark = pytest.mark.xdist_group("core")  # run in one process to share the cached outcomes


def run(seed: int) -> TrialResult:
    if seed not in outcomes:
        try:
            outcomes[seed] = Trial(seed).run()
        except Exception as error:
            raise AssertionError(f"{error}\nreplay: python -m tests.simulation --seed {seed} --trace") from error
    return outcomes[seed]


@pytest.mark.parametrize("first", SEEDS[::PER_TEST])
def test_invariants_hold_under_faults_and_a_healthy_quorum_recovers_afterward(first):
    for seed in range(first, first + PER_TEST):
        run(seed)


def test_the_seeds_cover_all_expected_faults_and_events():
    happened = sum((run(seed).happened for seed in (*SEEDS, *RARE_SEEDS)), Counter[str]())
    assert [what for what in EXERCISED if not happened[what]] == []
    assert sum(run(seed).tenures for seed in SEEDS) > 3 * len(SEEDS)
    assert happened["quorum moved away"] < len(SEEDS) / 20


def test_the_seeds_cover_the_slowest_and_fastest_clock_rates():
    rates = {member.rate for seed in range(10) for member in Trial(seed).simulation.members.values()}
    assert {0.91, 1.09} <= rates


def test_the_median_election_takes_under_a_second_and_none_takes_fifteen():
    elected = sorted(run(seed).elected_s for seed in SEEDS)
    assert elected[len(elected) // 2] < 1.0
    assert elected[-1] < 15.0


@pytest.mark.parametrize("voters", [2, 3, 5])
def test_distant_members_elect_a_stable_host_even_with_lan_timings(voters):
    """With LAN timings and round trips of up to 400 ms, a round can time out before its responses arrive."""
    far = CoreSimulation(1, voters, timing=Timing(), faults=Faults(delay_s=(0.15, 0.2)))
    far.run(30)
    host = far.host()
    assert host is not None
    far.run(10)
    assert far.host() is host


def test_uniformly_slow_disks_do_not_cause_repeated_host_migrations():
    """Each leader sees that its own disk is slow, but a successor's disk would be no faster."""
    committed = 0
    for seed in range(4):
        slow = CoreSimulation(seed, 3, timing=Timing(), faults=Faults(disk_s=(0.1, 0.3)))
        for tenth in range(400):
            slow.run(0.1)
            if (host := slow.host()) is not None:
                host.propose(b"%d" % tenth)
        assert slow.happened["stopped: handed over"] <= 6
        committed += len(slow.one_history.committed)
    assert committed > 4 * 250


def test_the_same_seed_gives_the_same_run_in_another_process():
    """A different PYTHONHASHSEED changes the iteration order of sets of IDs, which must not affect the run."""
    script = """
from tests.simulation.support.core.trial import Trial
print([Trial(seed).run().digest for seed in (1, 4, 10)])
"""
    done = subprocess.run(
        [sys.executable, "-c", script],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "4711"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout.strip() == str([run(seed).digest for seed in (1, 4, 10)])
