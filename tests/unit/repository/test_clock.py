"""All timers use one monotonic clock, never the wall clock."""

import ast
import runpy
import sys
import time

import pytest

from failover.node.runtime import surroundings
from failover.node.runtime.surroundings import system_clock
from failover.service import command_supervisor
from tests.support.paths import ROOT
from tests.unit.repository.support.syntax import parse, walk

LIBRARY = ROOT / "failover"
CAN_BE_SET = {
    ("time", "time"),
    ("time", "time_ns"),
    ("time", "localtime"),
    ("datetime", "now"),
    ("datetime", "today"),
}
OUTSIDE = {
    "cli/ticket.py",
    "cli/witness_tickets.py",
    "cli/witness.py",
    "worlds/environment/clocks.py",  # recognizes the readings that a model has stored
    "rooms/saved.py",
    "ui/start_model.py",  # shows the year of a saved game that is not from this one
    "node/runtime/surroundings.py",
}
"""The files that may read the wall clock: for ticket expiry dates, file ages and the timestamps of log lines."""


def readings(source: str) -> set[tuple[str, str]]:
    """Return the (module, name) pair of every attribute access and `from` import in the source."""
    found = set()
    for node in walk(parse(source)):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            found.add((node.value.id, node.attr))
        elif isinstance(node, ast.ImportFrom):
            found |= {(node.module or "", alias.name) for alias in node.names}
    return found


def test_no_timer_uses_the_wall_clock():
    """Symptom: timers fire wildly on an NTP step (NuRaft#611, PySyncObj#99, vesoft-inc/nebula#2723)."""
    users = {
        path.relative_to(LIBRARY).as_posix()
        for path in LIBRARY.rglob("*.py")
        if readings(path.read_text(encoding="utf-8")) & CAN_BE_SET
    }
    assert users <= OUTSIDE
    assert readings("import time\nx = time.time()") & CAN_BE_SET, "the check detects a violation"
    assert readings("from time import time") & CAN_BE_SET


@pytest.mark.skipif(sys.platform != "linux", reason="CLOCK_BOOTTIME is specific to Linux")
def test_the_clock_includes_time_spent_suspended():
    """A promise must expire while a laptop sleeps, but CLOCK_MONOTONIC stops during sleep.

    Related bug: vesoft-inc/nebula#2723.
    """
    assert abs(system_clock() - time.clock_gettime(time.CLOCK_BOOTTIME)) < 1.0


def test_the_clock_is_monotonic():
    times = [system_clock() for _ in range(1000)]
    assert times == sorted(times)


@pytest.mark.parametrize("platform", ["linux", "darwin"])
def test_the_command_supervisor_reads_the_same_clock_as_the_member(monkeypatch, platform):
    """Otherwise a command could outlive its lease when the computer wakes from sleep."""
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        patch.setattr(time, "clock_gettime", lambda clock: clock, raising=False)
        for name in ("CLOCK_BOOTTIME", "CLOCK_MONOTONIC_RAW"):
            patch.setattr(time, name, name, raising=False)
        assert command_supervisor.now() == runpy.run_path(surroundings.__file__)["system_clock"]()
