"""The stall detector of `python -m tests.processes.calm`."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.processes.stalls import STOLEN_S, Sleeper, Stall, stolen_here

STAT = """cpu  10 0 0 0 0 0 0 12 0 0
cpu0 5 0 0 0 0 0 0 5 0 0
cpu1 5 0 0 0 0 0 0 7 0 0
intr 1 2 3
"""


class Machine:
    def __init__(self) -> None:
        self.now, self.taken = 100.0, [0.0, 0.0]
        self.noted: list[Stall] = []
        self.sleeper = Sleeper(self.noted.append, lambda: self.now, lambda: list(self.taken))

    def sleeps(self, seconds: float = 0.005, taken: float = 0.0) -> None:
        self.now += seconds
        self.taken[1] += taken
        self.sleeper.look()


def test_a_steady_machine_has_no_stalls() -> None:
    machine = Machine()
    for _ in range(200):
        machine.sleeps(0.012, 0.0002)
    assert machine.noted == []


def test_a_sleeper_that_is_woken_late_is_noted() -> None:
    machine = Machine()
    machine.sleeps()
    machine.sleeps(0.040)
    (stall,) = machine.noted
    assert stall.was == "late" and stall.seconds == pytest.approx(0.035)


def test_time_that_the_hypervisor_takes_in_small_pieces_is_noted() -> None:
    machine = Machine()
    for _ in range(30):
        machine.sleeps(0.005, STOLEN_S / 10)
    (stall,) = machine.noted
    assert stall.was == "stolen"


def test_the_kernels_account_is_read(tmp_path: Path) -> None:
    stat = tmp_path / "stat"
    stat.write_text(STAT, encoding="ascii")
    assert stolen_here(stat) == pytest.approx([0.05, 0.07])
    assert stolen_here(tmp_path / "elsewhere") == []
