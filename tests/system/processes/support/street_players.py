"""Runs the game in docs/examples/street in any of its languages, each copy with its own sidecar.

Each player is a bot that prints the number of every step it makes.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.browser.support.webdriver import Browser, open_browser
from tests.system.processes.support.sidecars import Sidecar, game_environment
from tests.system.shipping import godot4
from tests.system.support.program import Program

GAMES, CLIENTS = ROOT / "docs/examples/street", ROOT / "failover/sidecar/clients"
COMMANDS = {
    "python": (sys.executable, "street.py"),
    "node": ("node", "street.js"),
    "csharp": ("mono", "Street.exe"),
    "godot3": ("stdbuf", "-oL", "godot3-server", "--path", "godot3"),
    "godot4": ("stdbuf", "-oL", godot4.EDITOR, "--headless", "--max-fps", "60", "--path", "godot4", "--"),
}
NAMES = ("ada", "ben", "cyn")


class Player:
    """One copy of the game, observed through its output."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_killed = False

    def lines(self) -> list[str]:
        """Return all lines printed so far."""
        raise NotImplementedError

    def ticket(self) -> str:
        """Return a ticket with which the other players can join."""
        return self.wait_for(r"ticket: (\S+)")[1]

    def kill(self) -> None:
        """Kill the game and its sidecar together, as if the computer had crashed."""
        raise NotImplementedError

    def wait_for(self, pattern: str, since: int = 0) -> re.Match[str]:
        """Wait for a line that matches `pattern`, starting at line `since`."""
        return self.wait(
            lambda: next(filter(None, (re.fullmatch(pattern, each) for each in self.lines()[since:])), None)
        )

    def walk_on(self, steps: int = 5) -> None:
        """Wait until the player has made `steps` more steps."""
        wanted = len(self.steps()) + steps
        self.wait(lambda: len(self.steps()) >= wanted)

    def wait(self, condition: Callable[[], Any]) -> Any:
        """Wait until `condition` returns a true value, and return that value."""
        return wait_for(condition, lambda: f"{self.name}, whose last lines are {self.lines()[-5:]}")

    def steps(self) -> list[int]:
        """Return the numbers of the acknowledged steps."""
        return [int(match[1]) for match in (re.match(r"step (\d+),", line) for line in self.lines()) if match]


class NativeGame(Player):
    """A game process that starts its own sidecar."""

    def __init__(self, folder: Path, language: str, name: str, *arguments: str) -> None:
        super().__init__(name)
        command = [*COMMANDS[language], *arguments, f"--name={name}", f"--storage={folder / name}.db", "--bot"]
        self._process = Program(*command, cwd=folder, env=game_environment(), stderr=None, start_new_session=True)

    def lines(self) -> list[str]:
        return self._process.lines

    def kill(self) -> None:
        self.is_killed = True
        # Godot starts its sidecar in a session of its own, where it would survive and hand over.
        for group in (*_children(self._process.pid), self._process.pid):
            with suppress(ProcessLookupError):
                os.killpg(group, signal.SIGKILL)
        self._process.kill()


def _children(pid: int) -> list[int]:
    found = subprocess.run(("pgrep", "-P", str(pid)), capture_output=True, text=True, check=False)
    return [int(child) for child in found.stdout.split()]


class Page(Player):
    """The game's web page in a browser frame, connected to a separately started sidecar."""

    def __init__(self, browser: Browser, folder: Path, name: str, *arguments: str) -> None:
        super().__init__(name)
        self._browser, self._frame = browser, NAMES.index(name)
        self._sidecar = Sidecar("--name", name, "--storage", str(folder / f"{name}.db"), *arguments)
        port, token = self._sidecar.said["port"], self._sidecar.said["token"]
        url = f"/street.html?{port}#{urlencode({'port': port, 'token': token, 'bot': 1})}"
        browser.run("frames[arguments[0]].location = arguments[1]", self._frame, url)
        self.wait(lambda: self._run(f"location.search === '?{port}' && typeof game === 'object' && game.name"))

    def _run(self, script: str) -> Any:
        return self._browser.run("return frames[arguments[0]].eval(arguments[1])", self._frame, script)

    def lines(self) -> list[str]:
        return self._run("game.lines ?? []")

    def ticket(self) -> str:
        return self._run("game.ask('invite', {uses: 8})")

    def kill(self) -> None:
        """Kill the sidecar, and wait until the page has noticed the disconnect."""
        self.is_killed = True
        self._sidecar.close()
        self.wait(lambda: not self._run("game.isConnected"))


class _Quiet(SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        """Suppress the request log."""


@contextmanager
def _pages(folder: Path) -> Iterator[Browser]:
    """Serve `folder` over HTTP, and yield a browser that has one frame for each player."""
    frames = "<iframe width=300 height=500></iframe>" * len(NAMES)
    (folder / "frames.html").write_text(f"<!doctype html>{frames}", encoding="utf-8")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Quiet, directory=str(folder))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            with open_browser() as browser:
                browser.open(f"http://127.0.0.1:{server.server_port}/frames.html")
                yield browser
        finally:
            server.shutdown()


@contextmanager
def street(folder: Path, languages: dict[str, str]) -> Iterator[Callable[..., Player]]:
    """Yield a function that starts a player by name. All players are killed at the end of the block."""
    shutil.copytree(GAMES, folder, dirs_exist_ok=True)
    for place in (folder, folder / "godot3", folder / "godot4"):
        shutil.copytree(CLIENTS, place, dirs_exist_ok=True)
    if "csharp" in languages.values():
        subprocess.run(("mcs", "Street.cs", "FailoverClient.cs"), cwd=folder, check=True)
    running: list[Player] = []

    def start(name: str, *arguments: str) -> Player:
        language = languages[name]
        running.append(
            Page(browser, folder, name, *arguments)
            if language == "page"
            else NativeGame(folder, language, name, *arguments)
        )
        return running[-1]

    with _pages(folder) if "page" in languages.values() else nullcontext() as browser:
        try:
            yield start
        finally:
            for player in running:
                if not player.is_killed:
                    player.kill()
