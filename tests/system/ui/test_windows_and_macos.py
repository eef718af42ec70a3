"""Window scaling and Cmd+Q, simulated on X11 by faking `sys.platform`, the screen's DPI and AppKit."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.waiting import DEADLINE_S
from tests.system.ui.support.screen import Display

pytestmark = pytest.mark.usefixtures("blank_windows")

PROGRAM = """
import sys, tempfile
from pathlib import Path
import pyglet
from pyglet.display.xlib import XlibScreen
from demo_game.client.config import SessionConfig
from demo_game.window.main import GameWindow, WindowOptions
from demo_game.window.data.saved import Saved

sys.platform, dots = sys.argv[1], int(sys.argv[2])
XlibScreen.get_dpi = lambda self: dots
home = Path(sys.argv[3])
place = (10, 10) if len(sys.argv) > 4 else None
opening = SessionConfig("Ada", home), ()
options = WindowOptions(lambda *_: opening, Saved(home), lambda game: None, place=place, sound=False)
window = GameWindow(options)
window.on_key_press(None, 0)
window.on_key_release(None, 0)
print(*window.get_framebuffer_size())
window.game.browser.stop()
window.close()
"""


def size_on(display: Display, home: Path, *arguments: str) -> tuple[int, ...]:
    """Return a new window's size in pixels. The window also receives a key that pyglet does not recognize."""
    environment = display.environment()
    command = [sys.executable, "-c", PROGRAM, arguments[0], arguments[1], str(home), *arguments[2:]]
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    assert done.returncode == 0, done.stderr
    return tuple(map(int, done.stdout.split()))


@pytest.mark.parametrize(
    ("arguments", "size"),
    [
        (("win32", "96"), (1280, 720)),
        (("win32", "144"), (1920, 1080)),  # 150 %
        (("darwin", "192"), (2560, 1440)),  # a Retina screen
        (("linux", "144"), (1280, 720)),
        (("win32", "144", "placed"), (1280, 720)),  # the showcase gives sizes in pixels
    ],
)
def test_window_size_follows_the_platforms_display_scaling(
    display: Display, tmp_path: Path, arguments: tuple[str, ...], size: tuple[int, int]
) -> None:
    assert size_on(display, tmp_path, *arguments) == size


QUIT = """
import os, sys
from pathlib import Path
from types import SimpleNamespace
import pyglet
from demo_game.cli import main
from demo_game.window import macos_quit

root, delegate = Path(pyglet.__file__).parent, {}

def get_class(name):
    assert f"appdelegate = {name}.alloc()" in (root / "app/cocoa.py").read_text()
    return delegate

def add_method(cls, selector, method, types):
    assert "def add_method(cls, selName, method, types)" in (root / "libs/darwin/cocoapy/runtime.py").read_text()
    cls[selector] = method

def terminate(_):  # as in AppKit, the process exits unless the delegate cancels
    if "applicationShouldTerminate:" not in delegate or delegate["applicationShouldTerminate:"](0, 0, 0):
        os._exit(99)

runtime = SimpleNamespace(get_class=get_class, add_method=add_method)
sys.modules["pyglet.libs.darwin.cocoapy"] = SimpleNamespace(runtime=runtime)
macos_quit.sys = SimpleNamespace(platform="darwin")
pyglet.clock.schedule_once(terminate, 0)
main()
"""


@pytest.mark.parametrize(
    ("arguments", "status", "message"), [("solo --no-sound", 0, ""), ("showcase --windows 1", 1, "stopped early")]
)
def test_cmd_q_shuts_down_cleanly(display: Display, tmp_path: Path, arguments, status, message) -> None:
    environment = display.environment() | {"XDG_DATA_HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
    command = [sys.executable, "-c", QUIT, *arguments.split()]
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=DEADLINE_S, check=False
    )
    assert done.returncode == status and message in done.stderr and "Traceback" not in done.stderr, done.stderr
