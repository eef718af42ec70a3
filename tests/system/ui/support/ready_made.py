"""Runs a program that uses `failover.ui` in a window, reads its screens, and clicks and types in them."""

import re
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from tests.support.waiting import wait_for
from tests.system.support.program import Program
from tests.system.ui.support.screen import Display, Window

PROBED_SCREENS = Path(__file__).parents[1] / "programs" / "probed_screens.py"
CODE = r"[0-9A-Z]{4}(?:-[0-9A-Z]{4}){1,2}"


class Line(NamedTuple):
    """A line of text, and a point on it."""

    text: str
    x: float
    y: float
    is_clickable: bool


class ScreensWindow(Window):
    """The program's process and window. `folder` holds the player's saved games, and can be reused.

    `within` is a command prefix, such as one that enters a network namespace.
    """

    def __init__(
        self,
        display: Display,
        folder: Path,
        script: Path,
        *arguments: str,
        within: Sequence[str] = (),
        python: str = sys.executable,
    ) -> None:
        folder.mkdir(exist_ok=True)
        (folder / "probe").unlink(missing_ok=True)
        environment = display.environment() | {"FAILOVER_ROOMS": str(folder / "rooms")}
        environment["SDL_VIDEO_WINDOW_POS"] = display.place_of(folder.name)
        if script.name != "play.py":  # `launch` must set this itself
            environment["SDL_MOUSE_FOCUS_CLICKTHROUGH"] = "1"  # or SDL drops a click just after the focus
        environment.pop("SDL_VIDEODRIVER", None)
        command = (*within, python, PROBED_SCREENS, folder / "probe", script, *arguments)
        super().__init__(display, Program(*command, env=environment), folder, folder.name)

    def __enter__(self) -> ScreensWindow:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    @property
    def id(self) -> str:
        """The X window ID. It is looked up each time, because a start screen may have a window of its own."""
        search = ("xdotool", "search", "--onlyvisible", "--pid", str(self.process.pid))
        facts = self.wait(lambda: self.facts, "the first frame")
        return facts["window"] or self.wait(lambda: self.display.run(*search).strip(), "an X window")

    @property
    def lines(self) -> list[Line]:
        """What the screens show. Fails if the program has exited."""
        assert self.process.poll() is None, f"{self.name} exited: {self.process.output[-3000:]}"
        return [Line(*each) for each in self.facts.get("lines", [])]

    @property
    def text(self) -> str:
        """All lines, joined by spaces, so that a wrapped sentence can be matched."""
        return " ".join(line.text for line in self.lines)

    def wait[T](self, condition: Callable[[], T], what: str) -> T:
        """Wait until `condition` returns a true value, and return it."""
        return wait_for(condition, lambda: f"{what} in {self.name}'s window: {self.text}")

    def shows(self, pattern: str) -> re.Match[str]:
        """Wait for `pattern` anywhere in `text`."""
        return self.wait(lambda: re.search(pattern, self.text), repr(pattern))

    def has_shown(self, pattern: str) -> None:
        """Wait until the current screen has shown `pattern` at some time. Use this for notices."""
        self.wait(lambda: re.search(pattern, "\n".join(self.facts.get("history", []))), repr(pattern))

    def hides(self, pattern: str) -> None:
        """Wait until `pattern` is not in `text`."""
        self.wait(lambda: not re.search(pattern, self.text), f"no {pattern!r}")

    def click(self, target: str, index: int = 0) -> None:
        """Wait for an enabled button whose label matches this pattern, and click it."""

        def find() -> list[Line]:
            return [each for each in self.lines if re.fullmatch(target, each.text) and each.is_clickable]

        line = self.wait(lambda: find()[index:], f"the button {target!r}")[0]
        self.display.run("xdotool", "windowactivate", self.id)  # a window can have the focus and still be covered
        self.click_at(line.x, line.y)

    def start_match(self) -> None:
        """Click a lobby's button until it is gone. It moves whenever a player or a warning appears."""
        self.shows("Start the match")

        def has_started() -> bool:
            for line in self.lines:
                if line.text == "Start the match":
                    if line.is_clickable:  # an early click would keep a new button disabled
                        self.display.run("xdotool", "windowactivate", self.id)
                        self.click_at(line.x, line.y)
                    return False
            return True

        self.wait(has_started, "the match to start")

    def enter_name(self, name: str) -> None:
        """Type a name into a start screen that has remembered none."""
        self.shows("Your name")
        self.type(name)
        self.shows(f"Your name {re.escape(name)} Host")

    def host(self, name: str) -> str:
        """Create a game, and return its code."""
        self.enter_name(name)
        self.click("Host a game")
        return self.shows(f"({CODE}) Host: ")[1]

    def join(self, name: str, code: str) -> None:
        """Join a game, and wait until the overlay shows its host."""
        self.enter_name(name)
        self.keys("Return")
        self.type(code)
        self.keys("Return")
        self.shows("Host: ")
