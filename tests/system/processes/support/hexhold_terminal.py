"""Plays Hexhold in a terminal, in a process of its own."""

import os
import re
import sys
from pathlib import Path

from demo_game.play import journal
from demo_game.table.commands import decode_order_untrusted
from tests.support.power_cut import kill_silently
from tests.support.waiting import wait_for
from tests.system.support.program import Program


class Terminal:
    """One player's process, which can be restarted on the same data folder."""

    def __init__(self, folder: Path, name: str) -> None:
        self._name, self._data = name, folder / name
        self._journal = folder / f"{name}.jsonl"
        self.process: Program | None = None

    def start(self, *arguments: str) -> None:
        options = ["--terminal", "--name", self._name, "--data", str(self._data), "--bind", "127.0.0.1"]
        command = (sys.executable, "-m", "demo_game", *arguments, *options, "--report", self._journal)
        self.process = Program(*command, env=os.environ | {"PYTHONUTF8": "1"})

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()

    def lose_power(self) -> None:
        kill_silently(self.process)

    def type(self, *lines: str) -> None:
        self.process.type(*lines)

    def sees(self, pattern: str) -> re.Match[str]:
        return self.process.expect(pattern)

    def applies(self, command: object) -> None:
        """Wait until this player's member has applied and accepted `command`."""

        def is_applied() -> bool:
            records = (each for each in journal.read(self._journal) if each["kind"] == "applied")
            orders = (bytes.fromhex(each["order"]) for each in records if each["reply"].startswith("01"))
            return any(decode_order_untrusted(order).command == command for order in orders)

        wait_for(is_applied, lambda: f"{command} after {self.process.output[-3_000:]}")

    def continue_alone(self) -> None:
        self.sees("Waiting for .* to reconnect")
        self.type("wait")
        self.sees("type  alone  to continue")
        self.type("alone anyway")
        self.sees("You are continuing alone")
