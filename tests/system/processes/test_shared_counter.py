"""The shared counter example counts, survives the loss of its host, and resumes from its storage file."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.processes.support.example_runner import Programs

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


def test_three_counters_survive_their_host_which_then_rejoins(tmp_path, script, observer):
    rounds(script, 100_000)
    seen: list[int] = []

    def counts(by: int):
        def is_it(number: int, line: str) -> bool:
            if line.isdecimal():
                seen.append(int(line))
            return number == by and line.isdecimal()

        return is_it

    programs = Programs(script)
    try:
        programs.start(str(tmp_path / "a.db"))
        _, ticket = programs.wait_for(lambda number, line: line.startswith("failover1-"))
        for name in ("b.db", "c.db"):
            programs.start(str(tmp_path / name), ticket)
        for number in (0, 1, 2):
            programs.wait_for(counts(number))
        survivors = programs.kill(observer.wait_for_host().pid)
        while not programs.printed.empty():  # only numbers that are printed after the kill show progress
            counts(-1)(*programs.printed.get())
        for other in survivors:
            for _ in range(50):
                programs.wait_for(counts(other))
        (killed,) = {0, 1, 2} - set(survivors)
        programs.start(str(tmp_path / f"{'abc'[killed]}.db"))
        for _ in range(10):
            programs.wait_for(counts(3))
    finally:
        programs.close()
    assert len(set(seen)) == len(seen), "a total was printed twice"
    assert len(seen) > 100
