"""Opens the party game's shared screen on a virtual X display."""

import re
import subprocess
import sys
from pathlib import Path

from tests.system.ui.support.screen import Screen, Window

PROGRAM = Path(__file__).parents[1] / "programs" / "party_screen.py"


def open_party(screen: Screen, name: str, port: int, *arguments: str) -> Window:
    """Run `demo-game party` with `arguments`. `name` identifies the window in the test."""
    folder = screen.folder / name
    folder.mkdir()
    title = f"Hexhold · {name}"  # as `Window.id` expects
    with (folder / "errors").open("wb") as errors:
        process = subprocess.Popen(
            [sys.executable, PROGRAM, folder / "probe", title, str(port), *arguments],
            env=screen.display.environment() | {"DBUS_SESSION_BUS_ADDRESS": "unix:path=/nonexistent"},
            stdin=subprocess.DEVNULL,
            stdout=errors,
            stderr=errors,
        )
    screen.windows.append(Window(screen.display, process, folder, name))
    return screen.windows[-1]


def address(window: Window) -> str:
    """Wait for the address that the window shows to phones, and return it as a URL."""
    pattern = re.compile(r"\S+:\d+/\w+")
    return "http://" + window.see(lambda _: next(filter(pattern.fullmatch, window.words), None), "an address")
