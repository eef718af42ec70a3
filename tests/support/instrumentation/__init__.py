"""Instruments unmodified programs, such as Hexhold and the examples in the docs, while a test runs them.

`instrument` puts this folder on `PYTHONPATH`, so that every Python child process loads `sitecustomize.py` from it.
"""

import json
import os
from collections.abc import Collection
from dataclasses import dataclass
from functools import partialmethod
from pathlib import Path
from typing import Any

import psutil

from failover import Member, Settings, Timing
from tests.support.waiting import wait_for

STATUS_FOLDER_VARIABLE = "TEST_STATUS_FOLDER"
RELAXED_VARIABLE = "TEST_RELAXED_TIMING"

RELAXED = Settings(
    timing=Timing(
        heartbeat_s=0.1,
        promise_s=2.0,
        promise_max_s=2.0,
        margin_s=0.1,
        stagger_s=0.1,
        write_stall_s=30.0,
        hand_over_s=10.0,
    )
)
"""Settings under which a busy computer does not cause a host migration.

A test that uses the default timing must tolerate a migration at any moment. One that needs the host to stay, or
to hold its lease until it hands over, uses these.
"""

relaxed_settings_init = partialmethod(Settings.__init__, timing=RELAXED.timing)


def known_commitment(member: Member[Any]) -> str | None:
    """Return the current host's exit commitment in hex, or None if this member does not know of one."""
    core = member._parts.engine._core
    if core._leader_role is not None:
        return core._state.exit_commitment.hex() if core._state.exit_commitment else None
    commitment = core._follower_role._commitment
    return commitment.digest.hex() if commitment is not None and commitment.term == core.term else None


def instrument(status_folder: Path) -> dict[str, str]:
    """Return the environment variables that instrument child processes."""
    here = Path(__file__).parent
    path = [str(here), str(here.parents[2]), *filter(None, [os.environ.get("PYTHONPATH")])]
    return {"PYTHONPATH": os.pathsep.join(path), STATUS_FOLDER_VARIABLE: str(status_folder)}


@dataclass(frozen=True)
class Report:
    """The status that a member in an instrumented process last published."""

    pid: int
    name: str
    is_host: bool
    voters: int
    failures_survived: int | None
    generation: str = ""
    would_continue: bool = False
    """Whether the member would continue by itself if its partner were lost now."""


class Observer:
    """Reads the status of the members in instrumented processes."""

    def __init__(self, status_folder: Path) -> None:
        self._folder = status_folder

    def reports(self) -> list[Report]:
        """Return the reports of the processes that are still running."""
        reports = (Report(**json.loads(path.read_bytes())) for path in self._folder.glob("*.json"))
        return [report for report in reports if _is_running(report.pid)]

    def bound_ips(self) -> set[str]:
        """Return every IP address that an instrumented process has bound a socket to."""
        return set((self._folder / "binds").read_text(encoding="utf-8").splitlines())

    def wait_for_host(self, voters: int = 3) -> Report:
        """Wait for a host whose cluster has this many voters, all of them reachable."""

        def host() -> Report | None:
            wanted = (True, voters, (voters - 1) // 2)
            return next((r for r in self.reports() if (r.is_host, r.voters, r.failures_survived) == wanted), None)

        return wait_for(host, lambda: f"a host with {voters} voters: {self.reports()}")

    def wait_for_pair(self, pids: Collection[int]) -> Report:
        """Wait until two processes share a game, and each would continue alone. Return the host's report."""

        def host() -> Report | None:
            ready = [each for each in self.reports() if each.pid in pids and each.would_continue]
            if [each.voters for each in ready] != [2, 2] or ready[0].generation != ready[1].generation:
                return None
            return next((each for each in ready if each.is_host), None)

        return wait_for(host, lambda: f"a pair in {self.reports()}")


def _is_running(pid: int) -> bool:
    try:
        if psutil.LINUX and not Path("/proc/self").exists():  # psutil finds no process while /proc is hidden
            os.kill(pid, 0)
            return True
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess, ProcessLookupError:
        return False
