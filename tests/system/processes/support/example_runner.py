"""Runs several copies of an example program from the docs."""

from __future__ import annotations

import queue
import re
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

from tests.support.waiting import DEADLINE_S, wait_for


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


class Terminals(Programs):
    """Copies of one game. Waiting for the output of one copy never skips the lines of another."""

    def __init__(self, script: Path) -> None:
        super().__init__(script)
        self.lines: dict[int, list[str]] = defaultdict(list)
        self.read: dict[int, int] = defaultdict(int)

    def expect(self, number: int, pattern: str, *, anywhere: bool = False) -> re.Match[str]:
        """Wait for a line after the previous match of this program, or anywhere in its output."""

        def find() -> re.Match[str] | None:
            while not self.printed.empty():
                sender, line = self.printed.get()
                self.lines[sender].append(line)
            for at in range(0 if anywhere else self.read[number], len(self.lines[number])):
                if match := re.search(pattern, self.lines[number][at]):
                    self.read[number] = self.read[number] if anywhere else at + 1
                    return match
            return None

        return wait_for(find, lambda: f"{pattern!r} from program {number}: {dict(self.lines)}")

    def gather(self, *names: str) -> str:
        """Start one program per name, and return the code of their room."""
        code: list[str] = []
        for number, name in enumerate(names):
            self.start(name, *code)
            printed = self.expect(number, r"Room code: (\S*)")[1]
            code = code or [printed]
        return code[0]

    def kill_host(self, observer) -> int:
        """Kill the host, wait until the others have noticed, and return its number."""
        host = observer.wait_for_host()
        survivors = self.kill(host.pid)
        for number in survivors:
            self.expect(number, "is now the host", anywhere=True)
        return next(number for number, program in self.running.items() if program.pid == host.pid)
