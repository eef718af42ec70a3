"""Players of `screens_game.py` who use only the mouse and the keyboard, in a game's window or in xterm."""

import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import psutil

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program
from tests.system.ui.support.ready_made import CODE, ScreensWindow
from tests.system.ui.support.screen import Display, Window

GAME = ROOT / "tests" / "system" / "ui" / "programs" / "screens_game.py"


def _last(pattern: str, text: str) -> str:
    return ["", *re.findall(pattern, text)][-1]


class WindowPlayer(ScreensWindow):
    """A player in pygame, pyglet or arcade."""

    def __init__(self, display: Display, folder: Path, front_end: str, within: Sequence[str], python: str) -> None:
        super().__init__(display, folder, GAME, front_end, within=within, python=python)

    def reported(self, name: str) -> str:
        """Return the latest value that the game has printed under this name."""
        return _last(rf"{name} (\d+)", self.process.output)

    @property
    def host_name(self) -> str:
        return _last(r"Host: (\w+)", self.text)

    def mistype_then_join(self, name: str, code: str) -> None:
        self.enter_name(name)
        self.keys("Tab", "Tab")
        self.type(code[:-2] + ("1" if code[-2] != "1" else "2") + code[-1])
        self.click("Join")
        self.shows("No game on this network .* Check it")
        self.keys("Left", "BackSpace")
        self.type(code[-2].lower())
        self.keys("Return")
        self.shows("Host: ")

    def ready(self) -> None:
        self.click("Ready")

    def add(self) -> None:
        self.keys("space")

    def play_on_blindly(self) -> None:
        """Press the keys that could answer a dialog, and check that all of them reach the game."""
        seen = len(self.process.output)
        self.keys("Tab", "Return", "Down", "Return", "1", "a", "c", "w")
        keys = ["tab", "return", "down", "return", "1", "a", "c", "w"]
        self.wait(lambda: re.findall(r"key (\w+)", self.process.output[seen:]) == keys, "the game's keys")

    def choose(self, name: str, label: str) -> None:
        self.click(label)

    def choose_last_by_keyboard(self, name: str, label: str) -> None:
        self.keys("F2")
        self.shows("Tab selects")
        self.wait(lambda: any(each.text == label and each.is_clickable for each in self.lines), label)
        self.keys("shift+Tab", "Return")

    def kick_last(self, name: str) -> None:
        self.keys("F2")
        self.shows(rf"Ping \d+ ms Fitness \d+ {name}")
        self.click("Kick", index=1)
        self.shows(f"{name} is removed for good")
        self.click("Kick")

    def acknowledge_kick(self) -> None:
        self.click("Quit")
        assert self.process.wait(DEADLINE_S) == 0

    def quit(self) -> None:
        assert self.close() == 0
        assert "Traceback" not in self.process.output

    def resume(self, name: str) -> None:
        self.shows(f"Your name {name} ")
        self.click("Continue with .*")
        self.hides("Your name")

    def crash(self) -> None:
        self.kill()


class TerminalPlayer(Window):
    """A player in xterm. `script` records what the terminal shows."""

    def __init__(self, display: Display, folder: Path, front_end: str, within: Sequence[str], python: str) -> None:
        folder.mkdir(exist_ok=True)
        self._log = folder / "terminal"
        self._log.write_text("")
        game = f"exec {shlex.join([*within, python, str(GAME), front_end])}"
        environment = display.environment() | {"FAILOVER_ROOMS": str(folder / "rooms"), "SHELL": "/bin/sh"}
        process = Program("xterm", "-u8", "-e", "script", "-qfc", game, self._log, env=environment)
        super().__init__(display, process, folder, folder.name)

    def __enter__(self) -> TerminalPlayer:
        return self

    def __exit__(self, *_: object) -> None:
        self.crash()

    @property
    def id(self) -> str:
        search = ("xdotool", "search", "--onlyvisible", "--pid", str(self.process.pid))
        self._id = self._id or wait_for(lambda: self.display.run(*search).strip(), f"{self.name}'s window")
        return self._id

    @property
    def text(self) -> str:
        return self._log.read_text(encoding="utf-8", errors="replace")

    def reported(self, name: str) -> str:
        return _last(rf"{name} (\d+)", self.text)

    @property
    def host_name(self) -> str:
        return _last(r"(\w+) is (?:now )?the host", self.text)

    def wait(self, condition, what: str):
        return wait_for(condition, lambda: f"{what} in {self.name}'s terminal: {self.text[-3000:]}")

    def shows(self, pattern: str) -> re.Match[str]:
        return self.wait(lambda: re.search(pattern, self.text), repr(pattern))

    has_shown = shows

    def answer(self, question: str, line: str) -> None:
        self.shows(question)
        self.type(f"{line}\n")

    def host(self, name: str) -> str:
        self.answer("Your name", name)
        self.answer("Enter a code", "")
        return self.shows(f"Code: ({CODE})")[1]

    def join(self, name: str, code: str) -> None:
        self.answer("Your name", name)
        self.answer("Enter a code", code)
        self.shows("is the host")

    def mistype_then_join(self, name: str, code: str) -> None:
        self.answer("Your name", name)
        self.answer("Enter a code", code[:-1] + ("1" if code[-1] != "1" else "2"))
        self.answer("No game on this network .* Check it", code.lower())
        self.shows("is the host")

    def ready(self) -> None:
        self.answer("Type /ready", "/ready")

    def add(self) -> None:
        self.type("add\n")

    def play_on_blindly(self) -> None:
        self.type("alone\n")
        self.shows("line alone")

    def choose(self, name: str, label: str) -> None:
        self.answer(f"Type /{name}: {label}", f"/{name}")

    choose_last_by_keyboard = choose

    def kick_last(self, name: str) -> None:
        def is_measured() -> bool:  # a player who has just returned has no fitness yet
            self.type("/players\n")
            return bool(re.search(rf"{name}: .*ping \d+ ms, fitness \d+", self.text))

        self.wait(is_measured, f"{name}'s ping and fitness")
        self.type(f"/kick {name}\n")

    def acknowledge_kick(self) -> None:
        self.process.wait(DEADLINE_S)

    def quit(self) -> None:
        self.keys("ctrl+d")
        self.process.wait(DEADLINE_S)
        assert "Traceback" not in self.text

    def resume(self, name: str) -> None:
        self.answer(rf"Your name \[{name}\]", "")
        self.answer(f"Press Enter to continue as {name} with", "")
        self.shows("Code: ")

    def crash(self) -> None:
        if self.process.poll() is None:
            with suppress(psutil.NoSuchProcess):
                for script in psutil.Process(self.process.pid).children():
                    for game in script.children():
                        game.kill()
        self.kill()


def open_player(
    display: Display, folder: Path, front_end: str, within: Sequence[str], python: str = sys.executable
) -> WindowPlayer | TerminalPlayer:
    """Start the game. The folder's name is that of the player."""
    kind = TerminalPlayer if front_end == "terminal" else WindowPlayer
    return kind(display, folder, front_end, within, python)
