"""Typing and pasting on the start screens, with real key events in other layouts than the US one."""

import sys
from pathlib import Path

import pytest

from tests.system.support import launched
from tests.system.support.program import Program
from tests.system.ui.support.launched import wait_for_board
from tests.system.ui.support.ready_made import ScreensWindow

pytestmark = pytest.mark.usefixtures("blank_windows")

GAME = Path(__file__).with_name("programs") / "screens_game.py"
CLIPBOARD_READER = "import tkinter; print(tkinter.Tk().clipboard_get())"
CLIPBOARD_OWNER = """
import pyglet
window = pyglet.window.Window(visible=False)
window.set_clipboard_text("K7QF-3MDA")
print("copied", flush=True)
pyglet.app.run(None)
"""


@pytest.fixture
def set_layout(display):
    display.run("xdotool", "key", "Shift_L")  # X resets the layout when a new keyboard sends its first key
    yield lambda *arguments: display.run("setxkbmap", *arguments)
    display.run("setxkbmap", "us", "-variant", "", "-option", "")


def test_the_pyglet_screen_accepts_dead_keys_and_composed_words(display, set_layout, tmp_path, monkeypatch):
    rules = tmp_path / "compose"
    rules.write_text('include "%L"\n<Multi_key> <w> <x> : "王小明"\n', encoding="utf-8")
    monkeypatch.setenv("XCOMPOSEFILE", str(rules))
    set_layout("us", "-variant", "intl", "-option", "compose:menu")
    with ScreensWindow(display, tmp_path / "Ada", GAME, "pyglet") as ada:
        ada.shows("Your name")
        ada.point_at(20, 20)
        ada.keys("Z", "o", "dead_diaeresis", "e", "Multi_key", "w", "x")
        ada.shows("Your name Zoë王小明 Host")


@pytest.mark.parametrize("front_end", ["pygame", "pyglet"])
def test_shortcuts_work_in_a_cyrillic_layout(display, set_layout, tmp_path, front_end):
    set_layout("ru")
    with Program(sys.executable, "-c", CLIPBOARD_OWNER, env=display.environment()) as owner:
        owner.expect("copied")
        with ScreensWindow(display, tmp_path / "Ada", GAME, front_end) as ada:
            ada.shows("Your name")
            ada.keys("Cyrillic_a", "ctrl+Cyrillic_ef", "Cyrillic_ya", "Tab", "Tab", "ctrl+Cyrillic_em", "1")
            ada.shows("Your name я Host .* K7QF-3MDA1 Join")


@pytest.mark.parametrize("hidden_toolkits", [(), ("pygame",)], ids=["pygame", "pyglet"])
def test_another_program_can_paste_what_the_launcher_has_copied(display, tmp_path, hidden_toolkits):
    with ScreensWindow(display, tmp_path / "Ada", launched.GAME / "play.py", *hidden_toolkits) as ada:
        code = ada.host("Ada")
        ada.start_match()
        wait_for_board(display, "Ada", 0)
        ada.click("Copy code")
        ada.has_shown("The code is on the clipboard")
        with Program(sys.executable, "-c", CLIPBOARD_READER, env=display.environment()) as reader:
            reader.expect(code)
