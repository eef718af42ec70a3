"""Runs `failover witness` as a subprocess and collects its output."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for

COMMAND = [sys.executable, "-c", "from failover.cli.main import main; main()", "witness"]


class WitnessProcess:
    """A witness process, killed at the end of the `with` block. Tickets are secrets, so they are piped in."""

    def __init__(self, folder: Path, *arguments: str, tickets: tuple[str, ...] = (), **environment: str) -> None:
        self.folder = folder
        self.lines: list[str] = []
        self._process = subprocess.Popen(
            [*COMMAND, "--folder", str(folder), "--bind", "127.0.0.1", "--tickets-from", "-", *arguments],
            cwd=ROOT,
            env={**os.environ, **environment},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            bufsize=1,
        )
        assert self._process.stdin is not None
        self._process.stdin.write("".join(f"{ticket}\n" for ticket in tickets))
        self._process.stdin.close()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    @property
    def pid(self) -> int:
        """The process id."""
        return self._process.pid

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.lines.append(line.rstrip("\n"))

    def wait_for(self, text: str) -> None:
        """Wait for a line of output that contains `text`."""
        wait_for(lambda: any(text in line for line in self.lines), lambda: f"{text!r} in {self.lines}")

    def kill(self) -> None:
        """Kill the process with SIGKILL and wait for it to exit."""
        self._process.kill()
        self.wait_for_end()

    def terminate(self) -> int:
        """Send SIGTERM, as a service manager does, and return the exit status."""
        self._process.terminate()
        return self.wait_for_end()

    def wait_for_end(self) -> int:
        """Wait for the process to exit and return its exit status."""
        status = self._process.wait(DEADLINE_S)
        self._reader.join(DEADLINE_S)
        return status

    def __enter__(self) -> WitnessProcess:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self.wait_for_end()
        assert self._process.stdout is not None
        self._process.stdout.close()
