"""Runs system checks on this computer, and writes a short report for the user to send to the developers.

The checks cover the clock, storage and networking. The network checks use only the loopback interface. The report
contains no names, addresses or keys, not even in the error messages that it quotes.
"""

import getpass
import importlib.metadata
import os
import platform
import re
import socket
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from itertools import pairwise
from pathlib import Path

import trio

import failover
from demo_game.showcase.figures import Figures
from demo_game.table.machine import Hexhold

Check = Callable[[], str]
"""A function that runs one check and returns its measurements as text, or raises if the check fails."""

PACKAGES = ("failover", "trio", "cryptography", "pyglet")
TIMES = 50
_SECRETS = re.compile(
    r"failover1-\S+|\b\d+(?:\.\d+){3}\b|\b[0-9a-f]*:(?:[0-9a-f]*:)+[0-9a-f]*|\b[0-9a-f]{16,}\b", re.I
)
"""Matches tickets, IPv4 and IPv6 addresses, and hexadecimal IDs and keys."""


class CheckFailed(Exception):
    """A check failed. The message gives the reason."""


def report(shows: Sequence[tuple[str, Check]]) -> tuple[str, bool]:
    """Run all checks. Return the report text and whether every check passed.

    Args:
        shows: Checks to run after the system checks, as (name, check) pairs. Each of them runs the showcase once.
    """
    checks = (("clock", clock), ("storage", storage), ("sockets, IPv4", ipv4), ("sockets, IPv6", ipv6), *shows)
    results = [run_check(name, check) for name, check in checks]
    works = all(passed for _, passed in results)
    return "\n".join((*about(), "", *(line for line, _ in results), "")), works


def run_check(name: str, check: Check) -> tuple[str, bool]:
    """Run one check. Return its line for the report and whether it passed."""
    try:
        return f"works   {name}: {check()}", True
    except Exception as error:  # every kind of failure belongs in the report
        return f"FAILS   {name}: {redact(f'{type(error).__name__}: {error}')}", False


def redact(message: str) -> str:
    """Redact user names, host names, home and temporary paths, addresses and secrets from a message."""
    private = [str(Path.home()), tempfile.gettempdir(), socket.gethostname()]
    with suppress(OSError, KeyError, ImportError):  # raised if the user name cannot be determined
        private.append(getpass.getuser())
    for each in sorted(private, key=len, reverse=True):
        if len(each) > 1:
            message = re.sub(re.escape(each), "(removed)", message, flags=re.I)
    return " ".join(_SECRETS.sub("(removed)", message).split())


def about() -> tuple[str, ...]:
    """Return the report's header lines: the operating system and the Python and package versions."""
    with closing(sqlite3.connect(":memory:")) as connection:
        source = connection.execute("SELECT sqlite_source_id()").fetchone()[0]
    database = f"SQLite {sqlite3.sqlite_version}{' by Apple' if source.endswith('aapl') else ''}"
    return (
        "Hexhold system report",
        f"system  {platform.system()} {platform.release()} ({platform.version()}), {platform.machine()}",
        f"python  {platform.python_version()}, {os.cpu_count()} processors, {database}",
        f"with    {', '.join(f'{name} {importlib.metadata.version(name)}' for name in PACKAGES)}",
    )


def clock() -> str:
    """Measure the clock's resolution and the actual duration of a 1 ms sleep in a member's event loop."""
    now = failover.Surroundings().clock
    readings = [now() for _ in range(20_000)]
    steps = [later - earlier for earlier, later in pairwise(readings) if later > earlier]

    async def sleep(_: failover.Member) -> list[float]:
        took = []
        for _number in range(TIMES):
            began = now()
            await trio.sleep(0.001)
            took.append(now() - began)
        return took

    with failover.start_member(Hexhold(), create=True, bind="127.0.0.1", relay="") as member:
        return (
            f"resolution {min(steps) * 1_000:.4f} ms; a 1 ms sleep takes {_summary(member.run(sleep).result(30))}"
        )


def storage() -> str:
    """Measure how long a small durable write takes."""
    with tempfile.TemporaryDirectory(prefix="hexhold-") as folder:
        kept = failover.SqliteStorage(Path(folder) / "game.db")
        try:
            return f"a write takes {_summary(_times(lambda: kept.set_note('tried', os.urandom(32))))}"
        finally:
            kept.close()


def ipv4() -> str:
    """Check that two members can connect over IPv4 loopback, and measure the latency."""
    return _measure_connection("127.0.0.1")


def ipv6() -> str:
    """Check that two members can connect over IPv6 loopback, and measure the latency."""
    return _measure_connection("::1")


def _measure_connection(address: str) -> str:
    with failover.start_member(Hexhold(), create=True, bind=address, relay="") as host:
        ticket, began = host.invite().result(10), time.perf_counter()
        with failover.start_member(Hexhold(), ticket=ticket, bind=address, relay="") as joiner:
            joined_s = time.perf_counter() - began
            round_trip = _summary(_times(lambda: joiner.read_barrier().result(10)))
    return f"joining takes {joined_s * 1_000:.0f} ms; a round trip to the host takes {round_trip}"


def show(run: Callable[[], Figures]) -> Check:
    """Return a check that runs the showcase and fails if the showcase finds a problem."""

    def check() -> str:
        figures = run()
        if figures.complaints:
            raise CheckFailed(f"{'; '.join(figures.complaints)} {figures.json()}")
        return figures.json()

    return check


def _times(action: Callable[[], object]) -> list[float]:
    took = []
    for _ in range(TIMES):
        began = time.perf_counter()
        action()
        took.append(time.perf_counter() - began)
    return took


def _summary(seconds: Sequence[float]) -> str:
    return f"{statistics.median(seconds) * 1_000:.2f} ms (max {max(seconds) * 1_000:.2f})"
