"""Runs the shared counter example on three members, each on Windows or Linux, and kills the host."""

import queue
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from failover.net.tickets import PREFIX as TICKET_PREFIX
from tests.support.paths import ROOT
from tests.tools.wine.environment import NOISE, Windows

Platform = Literal["Windows", "Linux"]

TIMEOUT_S = 180.0
"""For each step. Only a failing run waits this long."""
_MEMBER = Path(__file__).with_name("counter_member.py")


class ScenarioFailed(Exception):
    """The cluster did not behave as expected."""


@dataclass
class _Member:
    """One process and what it has printed. A restarted member is a new object with the same storage file."""

    storage: str
    platform: Platform
    process: subprocess.Popen[bytes]
    ticket: str = ""
    is_host: bool = False
    failures_survived: int = 0
    knows_commitment: bool = False
    causes: list[str] = field(default_factory=list)
    totals: list[int] = field(default_factory=list)

    def __str__(self) -> str:
        return f"{self.storage} on {self.platform}"

    def kill(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()
        self.process.wait(TIMEOUT_S)


class _Cluster:
    def __init__(self, windows: Windows, folder: Path) -> None:
        self._windows = windows
        self._folder = folder
        self._lines: queue.Queue[tuple[_Member, str]] = queue.Queue()
        self.members: list[_Member] = []

    def start(self, storage: str, platform: Platform, *ticket: str) -> _Member:
        arguments = ("counter.py", storage, *ticket)
        if platform == "Windows":
            command, environment = self._windows.command("python", _MEMBER, *arguments), self._windows.environment
        else:
            command, environment = [sys.executable, str(_MEMBER), *arguments], None
        pipe = subprocess.PIPE
        process = subprocess.Popen(
            command, cwd=self._folder, env=environment, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT
        )
        member = _Member(storage, platform, process)
        self.members.append(member)
        threading.Thread(target=self._read, args=(member,), daemon=True).start()
        return member

    def wait_until(self, description: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not condition():
            if time.monotonic() > deadline:
                raise ScenarioFailed(f"timed out waiting until {description}")
            try:
                self._record(*self._lines.get(timeout=1))
            except queue.Empty:
                continue

    def _read(self, member: _Member) -> None:
        assert member.process.stdout is not None
        with member.process.stdout as output:
            for line in output:
                if not NOISE.match(line):
                    self._lines.put((member, line.decode(errors="replace").strip()))

    def _record(self, member: _Member, line: str) -> None:
        if line.isdecimal():
            member.totals.append(int(line))
        elif status := re.fullmatch(r"status (host|follower) (\d+) (True|False)", line):
            member.is_host, member.failures_survived = status[1] == "host", int(status[2])
            member.knows_commitment = status[3] == "True"
        elif line.startswith("cause "):
            member.causes.append(line.removeprefix("cause "))
        elif line.startswith(TICKET_PREFIX):
            member.ticket = line
        else:
            print(f"{member}: {line}", flush=True)


def _counter_program() -> str:
    """Return the example, changed to keep counting however slowly the members start."""
    source = (ROOT / "docs" / "examples" / "shared_counter.py").read_text(encoding="utf-8")
    source = source.replace("game.member.poll()", "[]")  # counter_member.py needs every event
    return source.replace("range(100)", "range(100_000)")


def run(windows: Windows, platforms: Sequence[Platform]) -> None:
    """Start a member on each platform, creating the cluster on the first. Kill the host, then restart it."""
    with tempfile.TemporaryDirectory(prefix="failover-wine-") as folder:
        Path(folder, "counter.py").write_text(_counter_program(), encoding="utf-8")
        cluster = _Cluster(windows, Path(folder))
        try:
            _kill_host(cluster, platforms)
        finally:
            for member in cluster.members:
                member.kill()


def _kill_host(cluster: _Cluster, platforms: Sequence[Platform]) -> None:
    members = cluster.members
    founder = cluster.start("a.db", platforms[0])
    cluster.wait_until("the founder prints a ticket", lambda: founder.ticket)
    for storage, platform in zip(("b.db", "c.db"), platforms[1:], strict=True):
        cluster.start(storage, platform, founder.ticket)
    cluster.wait_until(
        "all three members count and vote",
        lambda: all(m.totals for m in members) and [m.failures_survived for m in members if m.is_host] == [1],
    )

    cluster.wait_until("the host has a watchdog", lambda: all(m.is_host or m.knows_commitment for m in members))

    host = next(member for member in members if member.is_host)
    survivors = [member for member in members if member is not host]
    for member in survivors:
        member.causes.clear()
    host.kill()
    cluster.wait_until("a survivor takes over", lambda: any(member.is_host for member in survivors))
    successor = next(member for member in survivors if member.is_host)
    before = max(total for member in members for total in member.totals)
    cluster.wait_until("the survivors keep counting", lambda: all(m.totals[-1] > before + 2 for m in survivors))

    cluster.wait_until("the successor reports the failover", lambda: successor.causes)
    if "crashed" not in successor.causes:
        raise ScenarioFailed(f"the exit notice of {host} did not arrive: the causes were {successor.causes}")

    restarted = cluster.start(host.storage, host.platform)
    cluster.wait_until("the restarted member counts", lambda: restarted.totals)
    # Each member prints in ascending order, so every total below `last` has been read once all have passed it.
    last = restarted.totals[0]
    cluster.wait_until("the survivors catch up", lambda: all(member.totals[-1] > last for member in survivors))

    totals = sorted(total for member in members for total in member.totals if total <= last)
    if len(set(totals)) != len(totals):
        raise ScenarioFailed(f"a total was printed twice, so a committed update was lost: {totals}")
    # The host may have been killed between committing one update and printing its result.
    if last - len(totals) > 1:
        raise ScenarioFailed(f"totals were skipped, so an update was applied twice: {totals}")
    print(f"Killed {host}; {successor} took over. Counted to {last} with no update lost or repeated.")
