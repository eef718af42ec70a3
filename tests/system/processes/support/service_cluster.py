"""A three-member service on this computer, controlled through the `failover` command."""

import json
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from failover.cli.main import main
from tests.support.urls import open_url
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.ports import free_ports

FAILOVER = (sys.executable, "-c", "from failover.cli.main import main; main()")
MACHINES = ("ann", "ben", "cleo")


class Office:
    """Three `failover member` processes that share a cluster file, each with its own data folder."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.file = folder, str(folder / "office.toml")
        self.ports = dict(zip(MACHINES, free_ports(3), strict=True))
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.do("init", self.file, "--members", ",".join(f"127.0.0.1:{port}" for port in self.ports.values()))

    def do(self, *arguments: str) -> str:
        """Run a client command in this process, which saves starting an interpreter for each."""
        result = CliRunner().invoke(main, arguments, catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return result.stdout

    def ask(self, name: str, command: str, *arguments: str) -> str:
        return self.do(command, self.file, "--at", f"127.0.0.1:{self.ports[name] + 1}", *arguments)

    def start(self, *names: str, options: tuple[str, ...] = (), subcommand: str = "member") -> None:
        for name in names:
            place = ["--port", str(self.ports[name]), "--name", name, "--folder", str(self.folder / name)]
            with (self.folder / f"{name}.log").open("ab") as log:
                command = [*FAILOVER, subcommand, self.file, *place, *options]
                self.running[name] = subprocess.Popen(command, stderr=log, stdout=log)

    def stop(self, *names: str, by: int = signal.SIGTERM) -> None:
        for name in names:
            self.running[name].send_signal(by)
        for name in names:
            assert self.running.pop(name).wait(DEADLINE_S) == (0 if by == signal.SIGTERM else -by)

    def status(self, name: str) -> dict[str, Any] | None:
        """Return a member's status, or None while it is still starting."""
        try:
            with open_url(f"http://127.0.0.1:{self.ports[name] + 1}/status") as response:
                return json.load(response)
        except OSError:
            return None

    def until_all_are_here(self) -> str:
        """Return the host's name, once all members agree on it and the cluster would survive a failure."""

        def host() -> str | None:
            statuses = [self.status(name) for name in self.running]
            if None in statuses or len({each["host"] for each in statuses}) != 1:
                return None
            for name, status in zip(self.running, statuses, strict=True):
                names = sorted(each["name"] for each in status["members"])
                if (
                    status["host"] == status["member"]
                    and status["failures_survived"]
                    and names == sorted(MACHINES)
                ):
                    return name
            return None

        return wait_for(host, "the members to form a complete cluster")
