"""Measures 24 guests in a room of three computers, on loopback. All guests start on the host.

The guests are copies of the real JavaScript client in one Node.js process, so the figures include its timeouts.
"""

import shutil
import signal
import statistics
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psutil

from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

GUESTS, SCREENS = 24, 3
MOVE_EVERY_S = 0.1
SETTLE_S = 2.0


def guests(bench: Bench) -> list[Row]:
    """Measure the cost of idle guests, the spread of a move, and the recovery from a failed member."""
    if shutil.which("node") is None:
        bench.say("guests: skipped, because Node.js is not installed")
        return []
    bench.say(f"guests: {GUESTS} guests on {SCREENS} computers")
    with _screens(bench) as screens:
        alone = _cpu_percent(screens, bench.sizes.idle_s)
        with _guests_of(bench, screens[0]) as phones:
            added = _cpu_percent(screens, bench.sizes.idle_s) - alone
            spreads = []
            for number in range(round(bench.sizes.paced_s / MOVE_EVERY_S)):
                spreads.append(1000 * phones.ask("spread", seat=number % GUESTS)["seconds"])
                time.sleep(MOVE_EVERY_S)
    rows = [
        Row(name="a move reaches every guest", value=statistics.median(spreads), unit="ms", goal=at_most(50)),
        Row(name="CPU that idle guests add to all members", value=added, unit="%", goal=at_most(3)),
    ]
    for label, fault, limit_ms in (("killed", signal.SIGKILL, 500), ("frozen", signal.SIGSTOP, 2500)):
        runs = [_recovery_ms(bench, fault, number) for number in range(bench.sizes.departures)]
        for who, pick in (("median guest", statistics.median), ("last guest", max)):
            name = f"member {label}, the {who} plays again"
            rows.append(
                Row(name=name, value=statistics.median(map(pick, runs)), unit="ms", goal=at_most(limit_ms))
            )
    return rows


@contextmanager
def _screens(bench: Bench) -> Iterator[list[Child]]:
    """Start the members, and yield them with the host first."""
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        screens, ticket = [], ""
        for number in range(SCREENS):
            options = {"name": f"TV{number}", "folder": str(folder), "ticket": ticket, "bind": "127.0.0.1"}
            screen = Child("tests.system.processes.programs.guest_screen", options, root=bench.root)
            screens.append(stack.enter_context(screen))
            ticket = screens[-1].ask("status")["ticket"]
        wait_for(lambda: all(each.ask("status")["failures_survived"] for each in screens))
        yield sorted(screens, key=lambda each: not each.ask("status")["is_host"])


@contextmanager
def _guests_of(bench: Bench, screen: Child) -> Iterator[Child]:
    client = bench.root / "failover/rooms/guests/web/failover.js"
    options = {"client": str(client), "url": screen.ask("status")["url"], "count": GUESTS}
    with Child("guests", options, python=("node", str(Path(__file__).with_suffix(".js")))) as phones:
        phones.ask("join")
        screen.ask("start")
        phones.ask("spread", seat=0)
        yield phones


def _cpu_percent(screens: list[Child], seconds: float) -> float:
    time.sleep(SETTLE_S)
    processes = [psutil.Process(each.pid) for each in screens]
    for process in processes:
        process.cpu_percent()
    time.sleep(seconds)
    return sum(process.cpu_percent() for process in processes)


def _recovery_ms(bench: Bench, fault: signal.Signals, number: int) -> list[float]:
    """Return the time from the fault until each guest's next move is confirmed."""
    with _screens(bench) as screens, _guests_of(bench, screens[0]) as phones:
        time.sleep(SETTLE_S + number / bench.sizes.departures)  # vary the point between two heartbeats
        failed_at = screens[0].signal(fault)
        times = phones.ask("tap")["times"]
        wait_for(lambda: screens[1].ask("status")["view"] == [2, *[1] * (GUESTS - 1)], "each tap to count once")
        return [1000 * (each - failed_at) for each in times]
