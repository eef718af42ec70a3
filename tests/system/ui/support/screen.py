"""Runs Hexhold windows on a virtual X display, sends them mouse and keyboard input, and inspects them."""

import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.support.paths import ROOT
from tests.support.power_cut import kill_silently
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.ui.support.pixels import Pixels, read_window

TOOLS = ("Xvfb", "openbox", "xdotool", "wmctrl", "xwd")
WIDTH, HEIGHT = 2600, 1500
NO_RASTERIZING = {"LP_NO_RAST": "true"}
"""Makes Mesa's software renderer process every OpenGL call but fill no pixels, so that windows stay blank."""
_displays = itertools.count()


def missing() -> list[str]:
    """Return the required programs that are not installed."""
    return [tool for tool in TOOLS if shutil.which(tool) is None]


class Display:
    """An Xvfb server with a window manager."""

    def __init__(self) -> None:
        # Xvfb would pick the same free number in each network namespace, and all of them share /tmp/.X11-unix.
        self.name = f":{os.getpid()}{next(_displays):02}"
        self._players: list[str] = []
        read, write = os.pipe()
        self._server = subprocess.Popen(
            [
                "Xvfb",
                self.name,
                "-displayfd",
                str(write),
                "-screen",
                "0",
                f"{WIDTH}x{HEIGHT}x24",
                "-nolisten",
                "tcp",
                "-noreset",
                "-r",  # no auto-repeat: on a busy computer, one key press could last long enough to repeat
            ],
            pass_fds=(write,),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        os.close(write)
        with os.fdopen(read) as told:
            told.readline()  # Xvfb writes the display number once it accepts connections
        self._start_manager()

    def _start_manager(self) -> None:
        # Openbox answers `wmctrl -m` before it is ready, and overlooks a window that opens at that point.
        self._manager = subprocess.Popen(
            ["openbox", "--sm-disable", "--replace", "--startup", "echo ready"],
            env=self.environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        with self._manager.stdout as output:
            assert b"ready\n" in output, "the window manager did not start"

    def replace_manager(self) -> None:
        """Start a new window manager, which adopts the open windows.

        Openbox 3.6.1 can crash after a window closes whose urgency hint was set, cleared and set again in quick
        succession, as Hexhold does when turns are short.
        """
        self._manager.kill()
        self._manager.wait()
        self._start_manager()

    def environment(self) -> dict[str, str]:
        """Return the environment variables for programs that run on this display."""
        path = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(ROOT)]))
        return {**os.environ, "PYTHONPATH": path, "DISPLAY": self.name, "LP_NUM_THREADS": "1", "LC_ALL": "C.UTF-8"}

    def place_of(self, player: str) -> str:
        """Return a value for SDL_VIDEO_WINDOW_POS that keeps this player's windows apart from the others'.

        pygame would center them all, and a window that raises itself would then get another player's click.
        """
        if player not in self._players:
            self._players.append(player)
        row, column = divmod(self._players.index(player), 3)
        return f"{column * WIDTH // 3},{row % 2 * HEIGHT // 2}"

    def run(self, *command: str) -> str:
        """Run a command on this display and return its standard output, even if the command failed."""
        if self._manager.poll() is not None:
            self.replace_manager()
        done = subprocess.run(
            command, env=self.environment(), capture_output=True, text=True, check=False, timeout=DEADLINE_S
        )
        return done.stdout

    def close(self) -> None:
        """Stop the window manager and the X server."""
        for process in (self._manager, self._server):
            process.terminate()
            process.wait()


@dataclass
class Window:
    """A Hexhold process and its window."""

    display: Display
    process: subprocess.Popen[bytes]
    folder: Path
    name: str
    _id: str = field(default="", repr=False)

    # --- inspection ---

    @property
    def facts(self) -> dict[str, Any]:
        """The probe file's description of the last frame, or an empty dict before the first frame."""
        try:
            return json.loads((self.folder / "probe").read_text(encoding="utf-8"))
        except FileNotFoundError, ValueError:
            return {}

    @property
    def table(self) -> dict[str, Any]:
        """The probe file's description of the table, or an empty dict if the window is not at a table."""
        return self.facts.get("table") or {}

    @property
    def words(self) -> list[str]:
        """All strings in the last frame."""
        return [text[0] for text in self.facts.get("texts", [])]

    def see[T](self, seen: Callable[[dict[str, Any]], T | None], what: str) -> T:
        """Wait until `seen` returns a value for the current frame, and return it. `what` describes the wait in
        errors.
        """

        def look() -> list[T]:
            if self.process.poll() is not None:
                raise AssertionError(f"{self.name} exited with status {self.process.returncode}: {self.errors()}")
            facts = self.facts
            value = seen(facts) if facts else None
            return [] if value is None or value is False else [value]  # 0 and "" are results, too

        (result,) = wait_for(look, lambda: f"{what}; {self.name}'s window shows {self.told()}")
        return result

    def sees_scene(self, scene: str) -> None:
        """Wait until the named screen is shown with no overlay."""
        self.see(lambda f: (f["scene"] == scene and not f["overlays"]) or None, f"the {scene}")

    def sees_overlay(self, name: str) -> None:
        """Wait until the named overlay is open."""
        self.see(lambda f: name in f["overlays"] or None, f"the {name} overlay")

    def sees_words(self, part: str) -> str:
        """Wait for a string on the screen that contains `part`, and return the whole string."""
        return self.see(lambda f: next((t[0] for t in f["texts"] if part in t[0]), None), repr(part))

    def told(self) -> str:
        """Describe the window's contents for a failure message."""
        facts = self.facts
        moves = (facts.get("table") or {}).get("moves")
        texts = [text[0] for text in facts.get("texts", [])]
        return f"{facts.get('scene')} {facts.get('overlays')} {texts} moves {moves} banners {facts.get('banners')}"

    def errors(self) -> str:
        """Return the last 3,000 characters of the process's output."""
        return (self.folder / "errors").read_text(encoding="utf-8", errors="replace")[-3_000:]

    def journal(self) -> list[dict[str, Any]]:
        """Return the records in the player's journal."""
        from demo_game.play import journal as records

        path = self.folder / "report"
        return list(records.read(path)) if path.exists() else []

    @property
    def title(self) -> str:
        """The window title."""
        return self.display.run("xdotool", "getwindowname", self.id).strip()

    @property
    def is_urgent(self) -> bool:
        """Whether the window's X11 urgency hint is set."""
        from pyglet.libs.x11 import xlib

        server = xlib.XOpenDisplay(self.display.name.encode())
        hints = xlib.XGetWMHints(server, int(self.id))
        urgent = bool(hints) and bool(hints.contents.flags & xlib.XUrgencyHint)
        xlib.XCloseDisplay(server)
        return urgent

    # --- input ---

    @property
    def id(self) -> str:
        """The X window ID. The window is found by its title, which ends with the player's name."""

        def find() -> str | None:
            lines = [line.split(None, 3) for line in self.display.run("wmctrl", "-l").splitlines()]
            found = [line[0] for line in lines if len(line) == 4 and line[3].endswith(f"Hexhold · {self.name}")]
            return str(int(found[-1], 16)) if found else None

        if not self._id:
            self._id = wait_for(find, lambda: f"{self.name}'s window among {self.display.run('wmctrl', '-l')!r}")
        return self._id

    def look_for_it_again(self) -> None:
        """Clear the cached window ID. Entering or leaving full screen creates a new X window."""
        self._id = ""

    def activate(self) -> None:
        """Raise the window and give it keyboard focus."""

        def has_focus() -> bool:
            # A newly opened window may steal the focus a moment later, so check the input focus as well.
            if self.display.run("xdotool", "getactivewindow").strip() == self.id == self.focused():
                return True
            self.display.run("xdotool", "windowactivate", self.id)  # `--sync` can hang if already active
            return False

        wait_for(has_focus, f"{self.name} to get keyboard focus")

    def focused(self) -> str:
        """Return the ID of the window that has keyboard focus."""
        return self.display.run("xdotool", "getwindowfocus").strip()

    def click_at(self, x: float, y: float) -> None:
        """Click at a position in window coordinates."""
        self.activate()
        self.display.run("xdotool", "mousemove", "--window", self.id, str(round(x)), str(round(y)), "click", "1")

    def point_at(self, x: float, y: float) -> None:
        """Move the pointer to a position in window coordinates."""
        self.activate()
        self.display.run("xdotool", "mousemove", "--window", self.id, str(round(x)), str(round(y)))

    def click(self, target: str) -> None:
        """Wait for the named click target to appear, and click its center."""
        box = self.see(lambda f: f["targets"].get(target), f"the click target {target!r}")
        self.click_at(box[0] + box[2] / 2, box[1] + box[3] / 2)

    def keys(self, *names: str) -> None:
        """Press the named keys in order."""
        self.activate()
        self.display.run("xdotool", "key", "--delay", "25", *names)

    def type(self, text: str) -> None:
        """Type a string."""
        self.activate()
        self.display.run("xdotool", "type", "--delay", "12", text)

    def pixels(self) -> Pixels:
        """Raise the window and capture its pixels."""
        self.activate()
        return read_window(self.id, self.display.environment())

    def screenshot(self, path: Path) -> Path:
        """Save a screenshot of the window as a PNG file."""
        return self.pixels().save(path)

    # --- shutdown ---

    def close(self) -> int:
        """Close the window through the window manager, and return the process's exit status."""
        self.display.run("wmctrl", "-i", "-c", self.id)
        return self.process.wait(timeout=DEADLINE_S)

    def kill(self) -> None:
        """Kill the process to simulate a crash."""
        self.process.kill()
        self.process.wait()

    def lose_power(self) -> None:
        """Kill the process and its watchdog, so that the other players get no exit notice."""
        kill_silently(self.process)


class Screen:
    """Launches game windows, and kills any that remain when it is closed."""

    def __init__(self, display: Display, folder: Path) -> None:
        self.display, self.folder = display, folder
        self.windows: list[Window] = []

    def open(self, name: str, *arguments: str, size: str = "960x540", within: Sequence[str] = ()) -> Window:
        """Launch `demo-game` with `arguments` and a separate home folder for the player `name`.

        Reusing a name reuses that player's home folder and data. `within` is a command prefix, such as one that
        enters a network namespace.
        """
        folder = self.folder / name
        folder.mkdir(exist_ok=True)
        (folder / "probe").unlink(missing_ok=True)
        place = self._place(size)
        command = arguments or ("menu",)
        files = ("--probe", folder / "probe", "--report", folder / "report", "--log", folder / "log")
        options = ("--name", name, "--size", size, "--place", f"{place[0]},{place[1]}", "--no-sound", *files)
        with (folder / "errors").open("ab") as errors:
            process = subprocess.Popen(
                [*within, sys.executable, "-m", "demo_game", *map(str, (command[0], *options, *command[1:]))],
                cwd=folder,
                env={**self.display.environment(), "XDG_DATA_HOME": str(folder)},
                stdin=subprocess.DEVNULL,
                stdout=errors,
                stderr=errors,
            )
        window = Window(self.display, process, folder, name)
        self.windows = [each for each in self.windows if each.name != name] + [window]
        return window

    def _place(self, size: str) -> tuple[int, int]:
        """Return the next position in a grid, so that windows do not overlap."""
        width, height = map(int, size.split("x"))
        taken = len([each for each in self.windows if each.process.poll() is None])
        columns = max(1, WIDTH // (width + 10))
        return taken % columns * (width + 10), taken // columns * (height + 40) % max(1, HEIGHT - height)

    def close(self) -> None:
        """Kill all processes that are still running."""
        for window in self.windows:
            if window.process.poll() is None:
                window.process.send_signal(signal.SIGCONT)
                window.process.kill()
                window.process.wait()


@contextmanager
def screen(folder: Path) -> Iterator[Screen]:
    """Yield a `Screen` on a new X server."""
    display = Display()
    shown = Screen(display, folder)
    try:
        yield shown
    finally:
        shown.close()
        display.close()
