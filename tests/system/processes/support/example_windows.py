"""Opens the pyglet examples on a virtual X display, reads what they show, and sends them clicks and keys."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, TypeVar

from tests.support.waiting import wait_for
from tests.system.support.program import Program
from tests.system.ui.support.screen import Display, Window

T = TypeVar("T")

PROBED_WINDOW = Path(__file__).parents[1] / "programs" / "probed_window.py"


class Item(NamedTuple):
    """A label. The y axis points down, as in X11."""

    text: str
    x: float
    y: float


class ExampleWindow(Window):
    """An example's process and its window, whose title must end with the player's name."""

    def __init__(self, display: Display, folder: Path, script: Path, name: str, *arguments: str) -> None:
        folder.mkdir()
        with (folder / "errors").open("wb") as errors:
            command = (sys.executable, PROBED_WINDOW, script, name, *arguments)
            process = Program(*command, env=display.environment(), stdin=subprocess.DEVNULL, stderr=errors)
        super().__init__(display, process, folder, name)

    @property
    def id(self) -> str:
        """The X window ID."""
        search = ("xdotool", "search", "--onlyvisible", "--name", f": {self.name}$")
        self._id = self._id or wait_for(lambda: self.display.run(*search).strip(), f"{self.name}'s window")
        return self._id

    @property
    def items(self) -> list[Item]:
        """What the window shows, from top to bottom. Fails if the program has exited."""
        assert self.process.poll() is None, f"{self.name} exited: {self.errors()}"
        frame = next((line for line in reversed(self.process.lines) if line.startswith("[")), "[]")
        return sorted((Item(*each) for each in json.loads(frame)), key=lambda item: (item.y, item.x))

    def labels(self, pattern: str) -> list[Item]:
        """Return the labels whose whole text matches `pattern`."""
        return [item for item in self.items if item.text and re.fullmatch(pattern, item.text)]

    def wait(self, condition: Callable[[], T], what: str) -> T:
        """Wait until `condition` returns a true value, and return it."""
        return wait_for(condition, lambda: f"{what} in {self.name}'s window: {[each.text for each in self.items]}")

    def shows(self, pattern: str) -> Item:
        """Wait for a label whose whole text matches `pattern`."""
        return self.wait(lambda: self.labels(pattern), repr(pattern))[0]

    def click(self, target: str) -> None:
        """Wait for a label with this text, and click it."""
        label = self.shows(re.escape(target))
        self.click_at(label.x, label.y)

    def room_code(self) -> str:
        """Wait for the room's code to appear, and return it."""
        return self.shows(r"Room code: \S+").text.split()[-1]
