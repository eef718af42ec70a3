"""Plays the pyglet examples in real windows, with real clicks and keys.

Set SCREENSHOTS to a folder to get a picture of each screen. Otherwise the windows stay blank, to save CPU time.
"""

from __future__ import annotations

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.processes.support.example_windows import ExampleWindow
from tests.system.ui.support.screen import NO_RASTERIZING, Display, missing

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

EXAMPLES = ROOT / "docs" / "examples"
SCREENSHOTS = os.environ.get("SCREENSHOTS")


@pytest.fixture
def open_window(require, tmp_path, monkeypatch):
    require(importlib.util.find_spec("pyglet") is not None, "needs pyglet")
    require(not missing(), f"needs {', '.join(missing())}")
    for name, value in ({} if SCREENSHOTS else NO_RASTERIZING).items():
        monkeypatch.setenv(name, value)
    display, windows = Display(), []

    def start(example: Path, *arguments: str) -> ExampleWindow:
        folder = tmp_path / f"window{len(windows)}"
        windows.append(ExampleWindow(display, folder, example / "window.py", *arguments))
        return windows[-1]

    yield start
    for window in windows:
        window.kill()
    display.close()
    assert [window.errors() for window in windows if "Traceback" in window.errors()] == []


def photograph(window: ExampleWindow, name: str) -> None:
    if SCREENSHOTS:
        window.screenshot(Path(SCREENSHOTS) / f"{name}.png")


def click_squares(window: ExampleWindow, uci: str) -> None:
    window.shows("Your move.")
    for file, rank in (uci[:2], uci[2:]):
        window.click_at(window.shows(file).x, window.shows(rank).y)


def play(white: ExampleWindow, black: ExampleWindow, **moves: str) -> None:
    """Play moves such as `Nf3="g1f3"`, starting with White."""
    for index, (san, uci) in enumerate(moves.items()):
        window = (white, black)[index % 2]
        click_squares(window, uci)
        window.shows(san)


def clocks(window: ExampleWindow) -> list[str]:
    return [label.text for label in window.labels(r"\d+:\d\d")]


@pytest.mark.long
def test_chess_survives_a_killed_host_and_is_adjourned_during_a_rematch(open_window, observer, require):
    require(importlib.util.find_spec("chess") is not None, "needs python-chess")
    chess = EXAMPLES / "chess"
    ada = open_window(chess, "Ada")
    code = ada.room_code()
    ben, cyn = open_window(chess, "Ben", code), open_window(chess, "Cyn", code, "--watch")
    ben.room_code()
    ada.shows("Watching: Cyn")
    cyn.shows("Take a seat")
    ada.click("30+20")
    ada.click("Black")
    ben.shows("White: Ben")
    ben.click("Ready")
    ada.shows("ready")
    photograph(ada, "chess-lobby")
    ada.click("Ready")
    play(ben, ada, e4="e2e4", d5="d7d5", exd5="e4d5", c6="c7c6")

    assert observer.wait_for_host().name == "Ada"
    ada.kill()
    cyn.shows("Adjourned.*")
    photograph(cyn, "chess-spectator")
    ada = open_window(chess, "Ada")
    ada.shows("Ben to move.")
    play(ben, ada, dxc6="d5c6", Nf6="g8f6", cxb7="c6b7", e5="e7e5")
    click_squares(ben, "b7a8")
    ben.shows("Promote to")
    photograph(ben, "chess-promotion")
    ben.click("Knight")
    cyn.shows("bxa8=N")
    ben.click("Offer a draw")
    ada.shows("Accept draw")
    photograph(ada, "chess-offer")
    ada.click("Decline")
    ben.shows("Offer a draw")
    ada.click("Resign")
    cyn.shows("Ben wins by resignation.")
    photograph(cyn, "chess-over-spectator")

    ben.click("Watch")
    cyn.shows(r"Black: \(waiting\)")
    cyn.click("Take a seat")
    ada.shows("Black: Cyn")
    cyn.click("Leave")
    assert cyn.process.wait(DEADLINE_S) == 0
    ben.shows(r"Black: \(waiting\)")
    ben.click("Take a seat")
    ben.click("Rematch")
    ada.shows("ready")
    photograph(ada, "chess-over")
    ada.click("Rematch")
    play(ada, ben, f3="f2f3", e5="e7e5", g4="g2g4")

    assert ada.close() == 0
    ben.shows("Adjourned.*")
    before = clocks(ben)
    ben.click("Adjourn")
    assert ben.process.wait(DEADLINE_S) == 0
    ben = open_window(chess, "Ben", code)
    ben.shows("Adjourned.*")
    ben.wait(lambda: clocks(ben) == before, f"the clocks {before}")
    ben.shows(r"Ben \(1\)")
    ada = open_window(chess, "Ada")
    ada.shows("Ben to move.")
    click_squares(ben, "d8h4")
    ada.shows("Ben wins by checkmate.")
    ada.shows(r"Ben \(2\)")
    photograph(ada, "chess-checkmate")


def test_chess_names_the_package_that_it_needs():
    hide = "import runpy, sys; sys.modules['chess'] = None; runpy.run_path('window.py')"
    done = subprocess.run(
        [sys.executable, "-c", hide],
        cwd=EXAMPLES / "chess",
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
        check=False,
    )
    assert (done.returncode, done.stderr) == (1, "This example needs python-chess: pip install chess\n")
