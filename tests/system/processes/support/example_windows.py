"""Opens the window examples on a virtual X display, reads what they show, and sends them clicks and keys."""

import json
import re
from pathlib import Path
from typing import NamedTuple

from tests.support.waiting import wait_for
from tests.system.ui.support.ready_made import ScreensWindow
from tests.system.ui.support.screen import Display

PROGRAMS = Path(__file__).parents[1] / "programs"


class Item(NamedTuple):
    """A label. The y axis points down, as in X11."""

    text: str
    x: float
    y: float


class ExampleWindow(ScreensWindow):
    """An example's process and its window. The last part of `folder` is the player's name."""

    def return_with(self, code: str) -> None:
        """Enter a code into a start screen that remembers the name."""
        self.shows(f"Your name {self.name} ")
        self.type(code)
        self.keys("Return")
        self.shows("Host: |No host")

    def continue_saved_game(self) -> None:
        """Click on the newest saved game of the start screen."""
        self.click("Continue with .*")
        self.shows("Host: |No host")


class PygletWindow(ExampleWindow):
    """Also reads the labels that a pyglet example draws itself."""

    def __init__(self, display: Display, folder: Path, script: Path) -> None:
        super().__init__(display, folder, PROGRAMS / "probed_window.py", str(script))

    @property
    def items(self) -> list[Item]:
        """The example's labels, from top to bottom. Fails if the program has exited."""
        assert self.process.poll() is None, f"{self.name} exited: {self.process.output[-3000:]}"
        frame = next((line for line in reversed(self.process.lines) if line.startswith("[")), "[]")
        return sorted((Item(*each) for each in json.loads(frame)), key=lambda item: (item.y, item.x))

    def labels(self, pattern: str) -> list[Item]:
        """Return the labels whose whole text matches `pattern`."""
        return [item for item in self.items if item.text and re.fullmatch(pattern, item.text)]

    def shows_label(self, pattern: str) -> Item:
        """Wait for a label whose whole text matches `pattern`."""
        return wait_for(
            lambda: self.labels(pattern),
            lambda: f"{pattern!r} in {self.name}'s window: {[each.text for each in self.items]} {self.text}",
        )[0]

    def click_label(self, target: str) -> None:
        """Wait for a label with this text, and click it."""
        label = self.shows_label(re.escape(target))
        self.click_at(label.x, label.y)
