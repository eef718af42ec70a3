"""Runs every target's seeds and regression inputs on all platforms, and the fuzzer where atheris is available."""

from __future__ import annotations

import importlib.util
import platform
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fuzz.targets.table import DATA, TARGETS
from tests.support.tiers import long

ROOT = Path(__file__).parents[2]
SECONDS = 25
HAS_FUZZER = importlib.util.find_spec("atheris") is not None
COULD_HAVE_IT = sys.platform == "linux" and platform.machine() == "x86_64" and sys.version_info < (3, 14)


@pytest.mark.parametrize("name", TARGETS)
@pytest.mark.parametrize("length", [1.0, *long(0.5, 2.0)], ids=["whole", "truncated", "doubled"])
def test_every_seed_input_passes(name, length):
    for seed in TARGETS[name].seeds():
        TARGETS[name].run((seed + seed)[: int(length * len(seed))])


@pytest.mark.parametrize("path", sorted(DATA.iterdir()), ids=lambda path: path.name)
def test_every_regression_input_passes(path):
    TARGETS[path.name.partition("-")[0]].run(path.read_bytes())


@pytest.mark.long
def test_the_fuzzer_finds_nothing_in_a_short_time(tmp_path, require):
    if not HAS_FUZZER and not COULD_HAVE_IT:
        pytest.skip("atheris has wheels only for Linux on x86_64 and Python up to 3.13")
    require(HAS_FUZZER, "atheris is not installed")
    command = [sys.executable, "-m", "tests.fuzz", "--seconds", str(SECONDS), "--found", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("good ") == len(TARGETS)


@pytest.mark.long  # the fuzzer's search is random and limited by real time
def test_the_fuzzer_finds_a_planted_bug(tmp_path, require):
    """The bug needs a specific four-byte prefix, so the fuzzer finds it only if coverage feedback works."""
    if not HAS_FUZZER and not COULD_HAVE_IT:
        pytest.skip("atheris has wheels only for Linux on x86_64 and Python up to 3.13")
    require(HAS_FUZZER, "atheris is not installed")
    command = [
        sys.executable,
        "-m",
        "tests.fuzz",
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
