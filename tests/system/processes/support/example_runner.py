"""Runs several copies of an example program from the docs."""

import re
import sys
from pathlib import Path

from tests.support.waiting import wait_for
from tests.system.support.program import Program


class Terminals:
    """Copies of one script, numbered in starting order."""

    def __init__(self, script: Path) -> None:
        self.script = script
        self.running: dict[int, Program] = {}

    def start(self, *arguments: str) -> Program:
        program = Program(sys.executable, "-W", "error", self.script, *arguments, stderr=None)
        self.running[len(self.running)] = program
        return program

    def enter(self, name: str, code: str = "") -> str:
        """Start a program, and answer its start screen in the terminal. Return the code that it then prints."""
        program = self.start()
        program.type(name, code)
        return program.next_line(r"^Code: (\S+)")[1]

    def enter_all(self, first: str, *others: str) -> str:
        """Like `gather`, for a program with a start screen."""
        code = self.enter(first)
        for name in others:
            self.enter(name, code)
        return code

    def type(self, number: int, text: str) -> None:
        self.running[number].type(text)

    def expect(self, number: int, pattern: str, *, anywhere: bool = False) -> re.Match[str]:
        """Wait for a line after the previous match of this program, or anywhere in its output."""
        program = self.running[number]
        return program.expect(pattern) if anywhere else program.next_line(pattern)

    def expect_any(self, pattern: str) -> tuple[int, re.Match[str]]:
        """Wait for an unread line of any program that still runs. Return the program's number and the match."""

        def find() -> tuple[int, re.Match[str]] | None:
            for number, program in self.running.items():
                if program.poll() is None and (match := program.poll_line(pattern)):
                    return number, match
            return None

        return wait_for(find, lambda: f"{pattern!r} in {[each.lines[-20:] for each in self.running.values()]}")

    def skip_lines(self) -> None:
        for program in self.running.values():
            program.skip_lines()

    def kill(self, pid: int) -> list[int]:
        """Kill the program with this process id; return the numbers of the programs that still run."""
        (program,) = (each for each in self.running.values() if each.pid == pid)
        program.kill()
        return [number for number, each in self.running.items() if each.poll() is None]

    def close(self) -> None:
        for program in self.running.values():
            program.kill()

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
