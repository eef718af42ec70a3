"""Runs several copies of an example program from the docs."""

from __future__ import annotations

import queue
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

from tests.support.waiting import DEADLINE_S


class Programs:
    """Copies of one script, numbered in starting order. `printed` queues their output as (number, line)."""

    def __init__(self, script: Path) -> None:
        self.script = script
        self.running: dict[int, subprocess.Popen[str]] = {}
        self.printed: queue.Queue[tuple[int, str]] = queue.Queue()

    def start(self, *arguments: str) -> None:
        command = [sys.executable, "-W", "error", str(self.script), *arguments]
        number = len(self.running)
        pipe = subprocess.PIPE
        program = self.running[number] = subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True)
        threading.Thread(target=self._read, args=(number, program), daemon=True).start()

    def type(self, number: int, text: str) -> None:
        """Write a line to a program's standard input."""
        stdin = self.running[number].stdin
        assert stdin is not None
        stdin.write(f"{text}\n")
        stdin.flush()

    def _read(self, number: int, program: subprocess.Popen[str]) -> None:
        with program.stdout:
            for line in program.stdout:
                self.printed.put((number, line.strip()))

    def wait_for(self, condition: Callable[[int, str], bool]) -> tuple[int, str]:
        until = time.monotonic() + DEADLINE_S
        while True:
            assert time.monotonic() < until, "timed out waiting for a matching line"
            number, line = self.printed.get(timeout=max(0.01, until - time.monotonic()))
            if condition(number, line):
                return number, line

    def kill(self, pid: int) -> list[int]:
        """Kill the program with this process id; return the numbers of the programs that still run."""
        (program,) = (each for each in self.running.values() if each.pid == pid)
        program.kill()
        program.wait()
        return [number for number, each in self.running.items() if each.poll() is None]

    def close(self) -> None:
        for program in self.running.values():
            program.kill()
            program.wait()
            if program.stdin is not None:
                program.stdin.close()
