"""Two terminal players on real processes, whose copies of the game meet after `alone`."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from demo_game.play import journal
from demo_game.table.commands import Chat, Join, Surrender, decode_order_untrusted
from tests.support.waiting import DEADLINE_S, wait_for


class Terminal:
    """One player's process, which can be restarted on the same data folder."""

    def __init__(self, folder: Path, name: str) -> None:
        self._name, self._data = name, folder / name
        self._output, self._journal = folder / f"{name}.txt", folder / f"{name}.jsonl"
        self.process: subprocess.Popen[str] | None = None

    def start(self, *arguments: str) -> None:
        options = ["--terminal", "--name", self._name, "--data", str(self._data), "--bind", "127.0.0.1"]
        with self._output.open("w") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "demo_game", *arguments, *options, "--report", str(self._journal)],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=subprocess.STDOUT,
                env=os.environ | {"PYTHONUTF8": "1"},
                text=True,
            )

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process.stdin.close()

    def type(self, *lines: str) -> None:
        print(*lines, sep="\n", file=self.process.stdin, flush=True)

    @property
    def output(self) -> str:
        return self._output.read_text(encoding="utf-8", errors="replace")

    def sees(self, pattern: str) -> re.Match[str]:
        return wait_for(lambda: re.search(pattern, self.output), lambda: f"{pattern!r} in {self.output[-3_000:]}")

    def applies(self, command: object) -> None:
        """Wait until this player's member has applied and accepted `command`."""

        def is_applied() -> bool:
            records = (each for each in journal.read(self._journal) if each["kind"] == "applied")
            orders = (bytes.fromhex(each["order"]) for each in records if each["reply"].startswith("01"))
            return any(decode_order_untrusted(order).command == command for order in orders)

        wait_for(is_applied, lambda: f"{command} after {self.output[-3_000:]}")

    def continue_alone(self) -> None:
        self.sees("type  alone  to continue")
        self.type("alone anyway")
        self.sees("You are continuing alone")


@pytest.fixture
def players(tmp_path, observer):
    """Ada and Ben in a match. Ben has crashed, and Ada has continued alone and surrendered, which is a move."""
    ada, ben = Terminal(tmp_path, "Ada"), Terminal(tmp_path, "Ben")
    try:
        ada.start("host", "--players", "2", "--map", "small")
        ben.start("join", ada.sees(r"(failover1-\w+)\s")[1])
        ada.applies(Join("Ben"))
        ben.type("ready", "say ready")
        ada.applies(Chat("ready"))
        ada.type("ready", "start")
        for player in (ada, ben):
            player.sees("(?i)round 1")
        observer.wait_for_host(voters=2)
        ben.kill()
        ada.continue_alone()
        ada.type("surrender")
        ada.applies(Surrender())
        yield ada, ben
    finally:
        ada.kill()
        ben.kill()


def test_both_sides_of_a_split_are_told_and_one_gives_up_its_game(players):
    ada, ben = players
    ada.kill()
    ben.start("join")
    ben.continue_alone()
    ben.type("surrender")
    ben.applies(Surrender())
    ada.start("host")
    ada.sees("The game has split: Ben")
    ben.sees("The game has split: Ada")

    ben.type("rejoin", "say typed during the switch")
    kept = Path(ben.sees(r"1 move was discarded and saved in (.+)\n")[1])
    assert len(kept.read_text().splitlines()) == 1
    ada.applies(Chat("typed during the switch"))
    ada.sees("no longer split")
    ben.type("quit")
    assert ben.process.wait(DEADLINE_S) == 0


def test_a_returning_player_rejoins_without_a_question(players):
    ada, ben = players
    ben.start("join")
    ben.sees("You joined the other game. No moves were lost.")
    ben.type("say back in my seat")
    ada.applies(Chat("back in my seat"))
    assert "split" not in ada.output + ben.output
