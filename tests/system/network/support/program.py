"""Runs a Python program in a network namespace, as a player would in a terminal."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.processes.support.sidecars import game_environment


class Program:
    """A Python program whose output is collected in a file."""

    def __init__(self, prefix, output: Path, arguments, environment) -> None:
        self._output = output
        with output.open("w") as file:
            self.process = subprocess.Popen(
                [*prefix, sys.executable, "-u", *arguments],
                cwd=ROOT,
                env=game_environment() | {"COLUMNS": "200"} | environment,
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=file,
                text=True,
            )

    @property
    def output(self) -> str:
        return self._output.read_text(errors="replace")

    def expect(self, pattern: str, since: int = 0) -> re.Match[str]:
        return wait_for(
            lambda: re.search(pattern, self.output[since:]), lambda: f"{pattern!r} in {self.output[-2000:]}"
        )

    def type(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
