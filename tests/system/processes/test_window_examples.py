"""Plays chess and the card game in real windows, with real clicks and keys.

Set SCREENSHOTS to a folder to get a picture of each screen. Otherwise chess stays blank, to save CPU time.
"""

import importlib.util
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.processes.support.example_windows import PROGRAMS, ExampleWindow, PygletWindow
from tests.system.ui.support.screen import NO_RASTERIZING, Display, missing

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

EXAMPLES = ROOT / "docs" / "examples"
SCREENSHOTS = os.environ.get("SCREENSHOTS")


@pytest.fixture
def open_window(require, tmp_path, monkeypatch):
    require(not missing(), f"needs {', '.join(missing())}")
    for name, value in ({} if SCREENSHOTS else NO_RASTERIZING).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("SDL_FRAMEBUFFER_ACCELERATION", "0")  # software OpenGL would only be slower
    monkeypatch.setenv("SDL_MOUSE_FOCUS_CLICKTHROUGH", "1")  # or SDL drops a click just after the focus
    monkeypatch.setenv("SDL_AUDIODRIVER", "dummy")
    display, windows = Display(), []

    def start(kind: type[ExampleWindow], name: str, *command: Path) -> ExampleWindow:
        windows.append(kind(display, tmp_path / name, *command))
        windows[-1].shows("Your name")  # a window that opened later would take the keyboard from another
        return windows[-1]

    yield start
    for window in windows:
        window.kill()
    display.close()
    assert [window.process.output for window in windows if "Traceback" in window.process.output] == []


def photograph(window: ExampleWindow, name: str) -> None:
    if SCREENSHOTS:
        window.screenshot(Path(SCREENSHOTS) / f"{name}.png")


def click_squares(window: PygletWindow, uci: str) -> None:
    window.shows_label("Your move.")
    for file, rank in (uci[:2], uci[2:]):
        window.click_at(window.shows_label(file).x, window.shows_label(rank).y)


def play(white: PygletWindow, black: PygletWindow, **moves: str) -> None:
    """Play moves such as `Nf3="g1f3"`, starting with White."""
    for index, (san, uci) in enumerate(moves.items()):
        window = (white, black)[index % 2]
        click_squares(window, uci)
        window.shows_label(san)


def clocks(window: PygletWindow) -> list[str]:
    return [label.text for label in window.labels(r"\d+:\d\d")]


@pytest.mark.long
def test_chess_survives_a_killed_host_and_is_adjourned_during_a_rematch(open_window, observer, require):
    require(importlib.util.find_spec("chess") is not None, "needs python-chess")
    require(importlib.util.find_spec("pyglet") is not None, "needs pyglet")

    def open_chess(name):
        return open_window(PygletWindow, name, EXAMPLES / "chess" / "window.py")

    ada, ben, cyn = map(open_chess, ("Ada", "Ben", "Cyn"))
    code = ada.host("Ada")
    cyn.join("Cyn", code)
    cyn.click_label("Watch")
    cyn.shows_label("Take a seat")
    ben.join("Ben", code)
    ada.shows_label("Watching: Cyn")
    ada.click_label("30+20")
    ada.click_label("Black")
    ben.shows_label("White: Ben")
    ben.click_label("Ready")
    ada.shows_label("ready")
    photograph(ada, "chess-lobby")
    ada.click_label("Ready")
    play(ben, ada, e4="e2e4", d5="d7d5", exd5="e4d5", c6="c7c6")

    assert observer.wait_for_host().name == "Ada"
    ada.kill()
    cyn.shows_label("Adjourned.*")
    photograph(cyn, "chess-spectator")
    ada = open_chess("Ada")
    ada.continue_saved_game()
    ada.shows_label("Ben to move.")
    play(ben, ada, dxc6="d5c6", Nf6="g8f6", cxb7="c6b7", e5="e7e5")
    click_squares(ben, "b7a8")
    ben.shows_label("Promote to")
    photograph(ben, "chess-promotion")
    ben.click_label("Knight")
    cyn.shows_label("bxa8=N")
    ben.click_label("Offer a draw")
    ada.shows_label("Accept draw")
    ada.has_shown("Ben offers a draw")
    photograph(ada, "chess-offer")
    ada.click_label("Decline")
    ben.shows_label("Offer a draw")
    ada.click_label("Resign")
    cyn.shows_label("Ben wins by resignation.")
    photograph(cyn, "chess-over-spectator")

    ben.click_label("Watch")
    cyn.shows_label(r"Black: \(waiting\)")
    cyn.click_label("Take a seat")
    ada.shows_label("Black: Cyn")
    cyn.click_label("Leave")
    assert cyn.process.wait(DEADLINE_S) == 0
    ben.shows_label(r"Black: \(waiting\)")
    ben.click_label("Take a seat")
    ben.click_label("Rematch")
    ada.shows_label("ready")
    photograph(ada, "chess-over")
    ada.click_label("Rematch")
    play(ada, ben, f3="f2f3", e5="e7e5", g4="g2g4")

    assert ada.close() == 0
    ben.shows_label("Adjourned.*")
    before = clocks(ben)
    ben.click_label("Adjourn")
    assert ben.process.wait(DEADLINE_S) == 0
    ben = open_chess("Ben")
    ben.return_with(code)
    ben.shows_label("Adjourned.*")
    ben.wait(lambda: clocks(ben) == before, f"the clocks {before}")
    ben.shows_label(r"Ben \(1\)")
    ada = open_chess("Ada")
    ada.continue_saved_game()
    ada.shows_label("Ben to move.")
    click_squares(ben, "d8h4")
    ada.shows_label("Ben wins by checkmate.")
    ada.shows_label(r"Ben \(2\)")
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


@pytest.mark.long
def test_the_card_game_finishes_and_has_a_rematch_after_its_host_is_killed(open_window, observer, require):
    require(importlib.util.find_spec("pygame") is not None, "needs pygame-ce")

    def open_cards(name):
        return open_window(ExampleWindow, name, PROGRAMS / "automatic_cards.py", EXAMPLES / "cards" / "window.py")

    players = {name: open_cards(name) for name in ("Ada", "Ben", "Cyn")}
    ada, ben, cyn = players.values()
    code = ada.host("Ada")
    ben.join("Ben", code)
    cyn.join("Cyn", code)
    ada.click("Add a bot")
    cyn.process.next_line("Bot joined")
    for player in players.values():
        player.shows("Bot Bot")  # this row moves the buttons
    photograph(ada, "cards-lobby")
    for player in players.values():
        player.click("Ready")
    cyn.process.next_line("The match has started")

    killed = observer.wait_for_host().name
    players.pop(killed).kill()
    for player in players.values():
        player.process.expect("is now the host")
    witness = next(iter(players.values()))
    witness.process.expect(f"{killed} disconnected")
    photograph(witness, "cards-match")
    returned = players[killed] = open_cards(killed)
    returned.return_with(code)
    witness.process.expect(f"{killed} reconnected")

    for player in players.values():
        player.process.type("autoplay")
    for player in players.values():
        player.process.next_line("The match is over")
        player.shows("Play again")
        photograph(player, "cards-over")
        player.click("Play again")
    returned.process.next_line("The match has started")
