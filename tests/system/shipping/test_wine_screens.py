"""The pygame and pyglet samples of docs/screens.md under Wine, with real keys and clicks.

The test checks no pixels, because no pyglet window shows its frames under Wine 8 on Xvfb.
"""

import signal
import sys

import pytest

from tests.support.readme import blocks
from tests.system.shipping.__main__ import WINDOWS
from tests.system.shipping.test_wine import display  # noqa: F401  # a fixture
from tests.system.support.program import Program
from tests.system.ui.support.ready_made import PROBED_SCREENS, ScreensWindow
from tests.system.ui.support.screen import Window
from tests.tools.wine.environment import windows_path

RULES, PYGAME, PYGLET, _ = blocks("docs/screens.md")
SAMPLES = {"pygame": PYGAME, "pyglet": PYGLET}
CAPTURE = {"pygame": "pygame.event.set_grab(True)", "pyglet": "window.set_exclusive_mouse(True)"}
IS_CAPTURED = {"pygame": "pygame.event.get_grab()", "pyglet": "window._exclusive_mouse"}
BEN = """
import sys
from rules import Dots
from failover.rooms import join_room

with join_room(Dots, sys.argv[1], name="Ben", bind="127.0.0.1") as room:
    room.ready()
    while True:
        room.poll(0.1)
        print(room.phase, room.survives_crash, flush=True)
"""


class WineWindow(ScreensWindow):
    """Runs `game.py` in `folder`. Its window is the only one beside the fixture's Notepad."""

    def __init__(self, display, folder):  # noqa: F811
        command = WINDOWS.command("python", PROBED_SCREENS, folder / "probe", folder / "game.py")
        environment = WINDOWS.environment | {"FAILOVER_ROOMS": windows_path(folder / "rooms")}
        environment["SDL_MOUSE_FOCUS_CLICKTHROUGH"] = "1"
        environment.pop("SDL_VIDEODRIVER", None)
        # Python under Wine rejects a Linux file as its output.
        through_pipe = ("sh", "-c", '"$@" 2>&1 | cat', "sh")
        program = Program(*through_pipe, *command, cwd=folder, env=environment)
        Window.__init__(self, display, program, folder, "Ada")

    @property
    def id(self):
        def find():
            return [each for each in self.display.run("wmctrl", "-l").splitlines() if "Notepad" not in each]

        return str(int(self.wait(find, "an X window")[0].split()[0], 16))


@pytest.mark.long
@pytest.mark.parametrize("toolkit", SAMPLES)
def test_a_player_hosts_and_answers_a_pause_with_the_mouse(display, tmp_path, monkeypatch, toolkit):  # noqa: F811
    setup = f"{CAPTURE[toolkit]}; print('ticket', room.ticket, flush=True)"
    report = f"print('captured', {IS_CAPTURED[toolkit]}, flush=True)"
    sample = SAMPLES[toolkit].replace(" as room:\n", f" as room:\n    {setup}\n")
    (tmp_path / "game.py").write_text(sample.replace("room.poll()", f"room.poll(); {report}"), encoding="utf-8")
    (tmp_path / "rules.py").write_text(RULES.replace("continue_after_s = 5", ""), encoding="utf-8")
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / "Ben"))

    with WineWindow(display, tmp_path) as ada:
        ada.enter_name("Ada")
        ada.click("Host a game")
        ticket = ada.process.next_line(r"ticket (\S+)")[1]
        with Program(sys.executable, "-c", BEN, ticket, cwd=tmp_path, env=display.environment()) as ben:
            ada.shows("Ben")
            ada.process.next_line("captured False")
            ada.click("Ready")
            ada.process.next_line("captured True")
            ben.next_line("playing True")
            ben.send_signal(signal.SIGSTOP)
            ada.process.next_line("captured False")
            ada.click("Continue alone")
            ada.process.next_line("captured True")
            ada.hides("Please wait")
            ada.shows("Host: Ada")
        assert ada.close() == 0
        assert "Traceback" not in ada.process.output
