"""Extracts the game from docs/low-level/tutorial.md and plays each of its programs in three terminals."""

import importlib
import os
import random
import re
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from failover.testing import Command, check_deterministic
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

PAGE = ROOT / "docs" / "low-level" / "tutorial.md"
PROGRAMS = ("tag_trio.py", "tag_loop.py")
PLAYERS = ("ada", "ben", "cyn")
STREET = re.compile(r"[a-z*.]{24}((?:  \S+ \d+)+)(  \(host\))?")
HOSTS = re.compile(r"(\S+) hosts: (\d+) ms of silence \+ (\d+) ms of election")
STEP = re.compile(r"step (\d+)")
REFUSED = re.compile(r"no: (that cell is occupied|\d\.\d s to wait)")
GREETING = "type a or d, and Enter"
WARNING = re.compile(r"WARNING: (?P<reachable>\d) of \d reachable")
TICKET = re.compile(r"ticket: (failover1-[a-z2-7]+)")


def save_example(folder: Path) -> None:
    """Save the page's code blocks under the names that the page gives them."""
    blocks = re.findall(r"`(\w+\.py)`:\n\n```python\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)
    assert [name for name, _ in blocks] == ["tag.py", *PROGRAMS]
    for name, code in blocks:
        (folder / name).write_text(code, encoding="utf-8")


class Terminal(Program):
    """One player's program."""

    def __init__(self, script: Path, *arguments: str) -> None:
        super().__init__(sys.executable, "-u", "-W", "error", script, *arguments)
        self.typed = 0

    @property
    def answers(self) -> list[str]:
        return [line for line in self.lines if STEP.fullmatch(line) or REFUSED.fullmatch(line)]

    def press(self, key: str) -> None:
        """Send a game key, to which the program responds with one line."""
        self.type(key)
        self.typed += 1

    def wait_for(self, what: str, found: Callable[[], object]) -> object:
        return wait_for(found, lambda: f"{what}; the program printed:\n{self.output}")

    def wait_for_line(self, pattern: re.Pattern[str], since: int = 0) -> re.Match[str]:
        return self.wait_for(
            pattern.pattern, lambda: next(filter(None, map(pattern.fullmatch, self.lines[since:])), None)
        )

    def wait_for_answers(self) -> None:
        self.wait_for("answer", lambda: len(self.answers) == self.typed)

    def steps(self) -> list[int]:
        """Return the step numbers that were acknowledged to this player."""
        return [int(match[1]) for match in map(STEP.fullmatch, self.answers) if match]

    def street(self) -> tuple[dict[str, int], bool]:
        """Return the step count of each player and whether this program is the host, as last printed."""
        streets = [match for match in map(STREET.fullmatch, self.lines) if match]
        if not streets:
            return {}, False
        counts = dict(each.split(" ") for each in streets[-1][1].strip().split("  "))
        return {name: int(count) for name, count in counts.items()}, streets[-1][2] is not None

    def strange(self) -> list[str]:
        """Return the lines that the page does not document, such as a traceback."""
        told = (STREET, HOSTS, STEP, REFUSED, WARNING, TICKET)
        return [text for text in self.lines if text != GREETING and not any(each.fullmatch(text) for each in told)]


class Table:
    """The terminals of one game, keyed by player name."""

    def __init__(self, script: Path, dice: random.Random) -> None:
        self.script, self.dice = script, dice
        self.playing: dict[str, Terminal] = {}
        self.started: list[Terminal] = []

    def start(self, name: str, *arguments: str) -> Terminal:
        terminal = self.playing[name] = Terminal(self.script, str(self.script.with_name(f"{name}.db")), *arguments)
        self.started.append(terminal)
        return terminal

    def kill(self, name: str) -> Terminal:
        """Kill a player's program while every player has a key press in flight."""
        for terminal in self.playing.values():
            terminal.press(self.dice.choice("ad"))
        killed = self.playing.pop(name)
        killed.kill()
        return killed

    def play(self, steps: int) -> None:
        """Press keys for each player in turn until all have made at least `steps` more steps."""
        wanted = {terminal: len(terminal.steps()) + steps for terminal in self.playing.values()}
        until = time.monotonic() + DEADLINE_S
        while any(len(terminal.steps()) < count for terminal, count in wanted.items()):
            assert time.monotonic() < until, "\n\n".join(terminal.output for terminal in wanted)
            for terminal in wanted:
                terminal.press(self.dice.choice("ad"))
                terminal.wait_for_answers()

    def host(self) -> str:
        """Wait until exactly one program reports that it is the host, and return its player's name."""

        def hosts() -> list[str]:
            return [name for name, terminal in self.playing.items() if terminal.street()[1]]

        first, *_ = self.playing.values()
        first.wait_for("single host", lambda: len(hosts()) == 1)
        return hosts()[0]

    def wait_until_all_know(self, counts: dict[str, int]) -> None:
        for terminal in self.playing.values():
            terminal.wait_for(
                f"street with {counts}", lambda seen=terminal: counts.items() <= seen.street()[0].items()
            )

    def wait_for_monster(self, steps: int) -> None:
        """Wait until every player has seen the monster, which the host moves, make this many more steps."""
        wanted = max(terminal.street()[0].get("*", 0) for terminal in self.playing.values()) + steps
        for terminal in self.playing.values():
            terminal.wait_for("the monster to move", lambda seen=terminal: seen.street()[0].get("*", 0) >= wanted)

    def close(self) -> None:
        for terminal in self.started:
            terminal.kill()


@pytest.fixture(params=[0, 1], ids=["trio", "loop"])
def table(request, tmp_path, relaxed_timing):
    save_example(tmp_path)
    table = Table(tmp_path / PROGRAMS[request.param], random.Random(request.param))
    yield table
    table.close()


def test_the_game_continues_when_the_host_is_killed_and_the_old_host_rejoins(table, observer):
    ticket = table.start("ada").wait_for_line(TICKET)[1]
    table.start("ben", ticket)
    table.start("cyn", "-").type(ticket)
    table.wait_until_all_know(dict.fromkeys(PLAYERS, 0))
    table.play(4)
    table.wait_for_monster(1)
    observer.wait_for_host()

    host = table.host()
    seen = {name: len(terminal.lines) for name, terminal in table.playing.items()}
    killed = table.kill(host)
    for name, terminal in table.playing.items():
        following, silence_ms, election_ms = terminal.wait_for_line(HOSTS, seen[name]).groups()
        assert following in table.playing
        assert int(silence_ms) + int(election_ms) > 0
        terminal.wait_for_answers()
    table.play(3)
    table.wait_for_monster(1)
    assert table.host() != host

    again = table.start(host)
    again.wait_for("street with all", lambda: again.street()[0].keys() == {"*", *PLAYERS})
    table.play(3)
    made = {name: terminal.steps() for name, terminal in table.playing.items()}
    before, after = killed.steps(), made[host]
    assert after[0] - len(before) in (1, 2), "the in-flight step must be applied at most once"
    made[host] = [*before, *range(len(before) + 1, after[0]), *after]
    for numbers in made.values():
        assert numbers == [*range(1, len(numbers) + 1)], "a step was lost or applied twice"
    table.wait_until_all_know({name: len(numbers) for name, numbers in made.items()})
    assert [terminal.strange() for terminal in table.started] == [[]] * 4


@pytest.mark.long
def test_the_last_player_is_warned_of_quorum_loss_and_can_exit_cleanly(table, observer):
    ticket = table.start("ada").wait_for_line(TICKET)[1]
    table.start("ben", ticket)
    table.start("cyn", ticket)
    table.wait_until_all_know(dict.fromkeys(PLAYERS, 0))
    observer.wait_for_host()
    ben, cyn = table.playing["ben"], table.playing["cyn"]
    table.playing["ada"].kill()
    ben.kill()
    assert cyn.wait_for_line(WARNING)["reachable"] == "1"
    assert cyn.finish() == 0
    assert cyn.strange() == []


@pytest.mark.long
def test_the_two_programs_can_join_the_same_game(table):
    ticket = table.start("ada").wait_for_line(TICKET)[1]
    (other,) = set(PROGRAMS) - {table.script.name}
    table.script = table.script.with_name(other)
    table.start("ben", ticket)
    table.wait_until_all_know({"ada": 0, "ben": 0})
    table.play(2)
    table.wait_until_all_know({name: len(terminal.steps()) for name, terminal in table.playing.items()})
    assert [terminal.strange() for terminal in table.started] == [[], []]


def test_the_state_machine_is_deterministic_and_survives_snapshots(tmp_path, monkeypatch):
    save_example(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    rng = random.Random(0)
    bodies = [b"a", b"d", b"a", b"d", b"+ada", b"+", b"+\xff", b""]
    commands = [Command(body=rng.choice(bodies), sender=rng.choice([0, 1, None])) for _ in range(200)]
    check_deterministic(importlib.import_module("tag").Tag, commands)
