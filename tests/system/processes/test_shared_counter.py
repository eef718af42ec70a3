"""The shared counter example counts, survives the loss of its host, and resumes from its storage file."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.processes.support.example_runner import Terminals

EXAMPLE = ROOT / "docs" / "examples" / "shared_counter.py"


@pytest.fixture
def script(tmp_path):
    """The example, with a shorter delay and a placeholder for the number of rounds."""
    example = EXAMPLE.read_text(encoding="utf-8")
    for slow, quick in (("range(100)", "range(ROUNDS)"), ("trio.sleep(1)", "trio.sleep(0.02)")):
        assert slow in example
        example = example.replace(slow, quick)
    path = tmp_path / "counter.py"
    path.write_text(example, encoding="utf-8")
    return path


def rounds(script: Path, number: int) -> None:
    script.write_text(script.read_text(encoding="utf-8").replace("ROUNDS", str(number)), encoding="utf-8")


def test_the_example_counts_and_resumes_where_it_stopped(tmp_path, script):
    rounds(script, 10)
    for first in (1, 11):
        command = [sys.executable, "-W", "error", str(script), str(tmp_path / "counter.db")]
        done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        assert done.returncode == 0, done.stderr
        ticket, *numbers = done.stdout.splitlines()
        numbers.remove("counter hosts")
        assert ticket.startswith("failover1-")
        assert numbers == [str(number) for number in range(first, first + 10)]


@pytest.mark.long
def test_three_counters_survive_their_host_which_then_rejoins(tmp_path, script, observer):
    rounds(script, 100_000)
    with closing(Terminals(script)) as programs:
        programs.start(str(tmp_path / "a.db"))
        ticket = programs.expect(0, "^failover1-.*")[0]
        for name in ("b.db", "c.db"):
            programs.start(str(tmp_path / name), ticket)
        for number in (0, 1, 2):
            programs.expect(number, r"^\d+$")
        survivors = programs.kill(observer.wait_for_host().pid)
        programs.skip_lines()  # only numbers that are printed after the kill show progress
        for other in survivors:
            for _ in range(50):
                programs.expect(other, r"^\d+$")
        (killed,) = {0, 1, 2} - set(survivors)
        programs.start(str(tmp_path / f"{'abc'[killed]}.db"))
        for _ in range(10):
            programs.expect(3, r"^\d+$")
    seen = [line for each in programs.running.values() for line in each.lines if line.isdecimal()]
    assert len(set(seen)) == len(seen), "a total was printed twice"
    assert len(seen) > 100
