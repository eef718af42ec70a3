"""Runs every target's seeds and regression inputs on all platforms, and the fuzzer where atheris is available."""

import importlib.util
import subprocess
import sys

import pytest

from tests.simulation.fuzz.targets.table import DATA, TARGETS
from tests.support.paths import ROOT
from tests.support.tiers import long

SECONDS = 25
HAS_FUZZER = importlib.util.find_spec("atheris") is not None


@pytest.mark.parametrize("name", TARGETS)
@pytest.mark.parametrize("length", [1.0, *long(0.5, 2.0)], ids=["whole", "truncated", "doubled"])
def test_every_seed_input_passes(name, length):
    for seed in TARGETS[name].seeds():
        TARGETS[name].run((seed + seed)[: int(length * len(seed))])


@pytest.mark.parametrize("path", sorted(DATA.iterdir()), ids=lambda path: path.name)
def test_every_regression_input_passes(path):
    TARGETS[path.name.partition("-")[0]].run(path.read_bytes())


@pytest.mark.long
@pytest.mark.only_on("x86_64", reason="atheris has no wheels for other processors")
def test_the_fuzzer_finds_nothing_in_a_short_time(tmp_path, require):
    require(HAS_FUZZER, "needs atheris, which has wheels for Linux and Python 3.14")
    command = [sys.executable, "-m", "tests.simulation.fuzz", "--seconds", str(SECONDS), "--found", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("good ") == len(TARGETS)


@pytest.mark.long  # the fuzzer's search is random and limited by real time
@pytest.mark.only_on("x86_64", reason="atheris has no wheels for other processors")
def test_the_fuzzer_finds_a_planted_bug(tmp_path, require):
    """The bug needs a specific four-byte prefix, so the fuzzer finds it only if coverage feedback works."""
    require(HAS_FUZZER, "needs atheris, which has wheels for Linux and Python 3.14")
    command = [
        sys.executable,
        "-m",
        "tests.simulation.fuzz",
        "--target",
        "planted",
        "--seconds",
        "30",
        "--found",
        str(tmp_path),
    ]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    assert list(tmp_path.glob("planted-crash-*")), done.stderr
