"""The output, JSON file and exit status of `python -m tests.simulation`."""

import json
import sys
from collections import Counter

import pytest

from failover.raft.leader import LeaderRole
from failover.testing.checkers import TwoHosts
from tests.simulation.__main__ import main
from tests.simulation.support.core_bugs import hosts_before_own_no_op
from tests.simulation.support.levels import LEVELS, Variation
from tests.simulation.support.runs import Failure, Mixture, Run, run_seed
from tests.simulation.support.shrink import shrink
from tests.simulation.support.tally import Tally


@pytest.fixture
def command(monkeypatch):
    def run(*arguments):
        monkeypatch.setattr(sys, "argv", ["simulation", *arguments])
        return main()

    return run


def failing_seed(variation):
    return next(
        seed
        for seed in range(50)
        if (found := run_seed("core", seed, variation).failure) and found.kind == "Violation"
    )


def test_passing_runs_are_summarized(command, tmp_path, capsys):
    assert (
        command("--seeds", "3..5", "--level", "core", "--seconds", "2", "--json", str(tmp_path / "sums.json")) == 0
    )
    sums = json.loads((tmp_path / "sums.json").read_text())
    assert (sums["seeds"], sums["violations"], sums["two_hosts"], sums["failures"]) == (3, 0, 0, [])
    assert sums["simulated_seconds"] > 15
    assert sums["faults"]["proposed"] > 0
    printed = capsys.readouterr().out
    assert "3 runs, core" in printed
    assert "3 seeds in" in printed


def test_a_failure_is_printed_with_its_last_events_and_replay_command(command, tmp_path, capsys, monkeypatch):
    hosts_before_own_no_op(monkeypatch)
    path = tmp_path / "sums.json"
    options = ("--without", "pause,slow disk")
    seed = failing_seed(Variation(without=frozenset({"pause", "slow disk"})))
    assert command("--seeds", f"{seed}..{seed}", "--level", "core", *options, "--json", str(path)) == 1
    printed = capsys.readouterr().out
    replay = f'python -m tests.simulation --level core --seed {seed} --without "pause,slow disk"'
    assert f"replay: {replay} --trace" in printed
    assert f"core seed {seed}: Violation" in printed
    assert " became host in term " in printed and " committed entries applied" in printed
    assert " messages_now=((" in printed, "the last trace lines must be printed"
    sums = json.loads(path.read_text())
    assert sums["violations"] == 1
    assert sums["failures"][0]["command"] == replay
    assert command("--seed", str(seed), "--without", "pause,slow disk", "--trace") == 1
    assert capsys.readouterr().out.splitlines()[-1].startswith("Violation: ")


def test_two_hosts_are_counted(command, tmp_path, monkeypatch):
    def break_it(*_):
        raise TwoHosts("a and b host")

    monkeypatch.setattr(LeaderRole, "may_host", break_it)
    path = tmp_path / "sums.json"
    assert command("--seeds", "2", "--level", "core", "--json", str(path)) == 1
    assert json.loads(path.read_text())["two_hosts"] == 2


@pytest.mark.long
def test_shrinking_reduces_a_failing_run_and_preserves_its_failure(monkeypatch):
    hosts_before_own_no_op(monkeypatch)
    seed = failing_seed(Variation())
    usual = run_seed("core", seed, Variation())
    said = []
    smallest = shrink("core", seed, usual.failure, start=Variation(), say=said.append)
    again = run_seed("core", seed, smallest)
    assert usual.failure.is_like(again.failure)
    assert smallest.seconds is not None and smallest.seconds < 5
    assert len(smallest.without) > 10
    assert said[-1] == f"still fails with{smallest.options()}"


def test_failures_are_compared_by_type_and_wording_but_not_by_numbers():
    one = Failure("Violation", "b'a' became host in term 4 with only 0 of 51 committed entries applied")
    assert one.is_like(
        Failure("Violation", "b'c' became host in term 9 with only 2 of 10 committed entries applied")
    )
    assert not one.is_like(Failure("Violation", "b'c' committed index 9, which is durable only on [b'a']"))
    assert not one.is_like(Failure("NoProgress", one.text))
    assert not one.is_like(None)


def test_levels_get_equal_time_rather_than_equal_numbers_of_seeds():
    mixture = Mixture([LEVELS["core"], LEVELS["stack"]], range(100), 0)
    given = []
    for level, seed in mixture:
        given.append((level, seed))
        mixture.finished(Run(level, seed, 0.1 if level == "core" else 0.9, None, None, 0.0, Counter()))
    names = Counter(level for level, _ in given)
    assert 80 <= names["core"] <= 95
    assert [seed for level, seed in given if level == "stack"] == list(range(names["stack"]))


def test_without_a_range_seeds_count_up_from_the_first():
    mixture = Mixture([LEVELS["core"]], None, 7000)
    assert [seed for _, (_, seed) in zip(range(3), mixture, strict=False)] == [7000, 7001, 7002]


def test_expected_faults_that_never_occurred_are_reported():
    tally = Tally(Variation(without=frozenset({"burst"})))
    all_but_one = Counter(LEVELS["core"].must_occur) - Counter(["crashed"])
    for seed in range(200):
        assert tally.missing() == []
        tally.add(Run("core", seed, 0.1, None, None, 30.0, all_but_one))
    assert tally.missing() == ["core: crashed"]


@pytest.mark.long
def test_seeds_can_run_in_several_processes(command, tmp_path):
    path = tmp_path / "sums.json"
    assert command("--seeds", "4", "--level", "core", "--jobs", "2", "--seconds", "1", "--json", str(path)) == 0
    assert json.loads(path.read_text())["seeds"] == 4


def test_the_stack_level_can_be_selected(command, tmp_path):
    path = tmp_path / "sums.json"
    assert command("--seeds", "1", "--level", "stack", "--seconds", "1", "--json", str(path)) == 0
    assert json.loads(path.read_text())["seeds_by_level"] == {"stack": 1}


@pytest.mark.parametrize(
    "wrong",
    [["--trace"], ["--without", "luck"], ["--calm", "waves"], ["--seed", "1", "--trace", "--level", "all"]],
)
def test_invalid_options_are_rejected(command, wrong, capsys):
    with pytest.raises(SystemExit):
        command(*wrong)
    assert "error:" in capsys.readouterr().err


@pytest.mark.parametrize(("given", "levels"), [(["--seeds", "6"], list(LEVELS)), (["--seed", "2"], ["core"])])
def test_all_levels_run_by_default_unless_a_single_seed_is_given(command, capsys, given, levels):
    assert command(*given, "--seconds", "1") == 0
    printed = capsys.readouterr().out
    assert [level for level in LEVELS if f"1 runs, {level}" in printed] == levels
