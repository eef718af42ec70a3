"""Tests that `LeaseClock` detects a paused virtual machine, but does not mistake a preempted thread for one."""

import itertools
import math
import os

import pytest

from failover.node.runtime.lease_clock import BATCH_S, JUMP_S, LeaseClock


class Machine:
    """A monotonic clock and a wall clock that agree. The thread is preempted once, after `waits_after` reads."""

    def __init__(self, waits_after: int) -> None:
        self.now = 0.0
        self.paused_s = 0.0
        self._looks_left = waits_after

    def look(self) -> float:
        """Return the monotonic time, and then simulate the preemption if it is due."""
        now = self.now
        self._looks_left -= 1
        if self._looks_left == 0:
            self.now += 3 * JUMP_S
        return now

    def calendar(self) -> float:
        """Return the wall clock time, which includes pauses."""
        return self.look() + self.paused_s


@pytest.mark.parametrize("waits_after", range(1, 13))
def test_preemption_between_two_clock_reads_is_not_a_pause(waits_after: int) -> None:
    machine = Machine(waits_after)
    clock = LeaseClock(machine.look, machine.calendar, os.getpid())
    for _ in range(4):
        assert clock() < math.inf
        clock.calibrate()
    machine.paused_s = 2 * JUMP_S
    assert clock() == math.inf


@pytest.mark.parametrize("jumps_after", range(1, 8))
def test_a_pause_during_calibration_is_noticed(jumps_after: int) -> None:
    machine, readings = Machine(waits_after=0), itertools.count()

    def calendar() -> float:
        return machine.calendar() + 2 * JUMP_S * (next(readings) >= jumps_after)

    clock = LeaseClock(machine.look, calendar, os.getpid())
    for _ in range(8):
        clock.calibrate()
    assert clock() == math.inf


def test_a_lease_is_invalid_in_a_forked_process() -> None:
    machine = Machine(waits_after=0)
    assert LeaseClock(machine.look, machine.calendar, os.getpid() + 1)() == math.inf


def test_a_batch_notices_a_pause_within_its_short_window() -> None:
    machine = Machine(waits_after=0)
    clock = LeaseClock(machine.look, machine.calendar, os.getpid())
    assert clock.read_for_batch() == 0.0
    machine.paused_s, machine.now = 2 * JUMP_S, BATCH_S
    assert clock.read_for_batch() == clock.read_for_batch() == math.inf
