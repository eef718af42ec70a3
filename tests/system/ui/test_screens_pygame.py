"""Details of the pygame front end that need a real window."""

import textwrap
from pathlib import Path

import pygame

from tests.system.ui.support.ready_made import ScreensWindow

GAME = """
import pygame
from failover.ui import Theme
from failover.ui.pygame import Overlay, start_screen
from tests.system.ui.programs.screens_game import CountTogether

{setup}
with start_screen(CountTogether, theme=theme) as room:
    room.ready()
    overlay = Overlay(room, theme=theme, lobby=False)
    pygame.mouse.set_visible(False)
    while True:
        pygame.event.clear(pygame.KEYUP)
        overlay.filter(pygame.event.get(exclude=pygame.KEYUP))
        room.poll(0.03)
        pygame.display.get_surface().fill("white")
        overlay.draw()
        pygame.display.flip()
        print("pointer", pygame.mouse.get_visible(), flush=True)
"""


def open_game(display, folder, setup):
    (folder / "game.py").write_text(GAME.format(setup=textwrap.dedent(setup)), encoding="utf-8")
    return ScreensWindow(display, folder / "Ada", folder / "game.py")


def test_a_themed_game_that_hides_the_pointer_and_ignores_key_releases(display, tmp_path):
    font = Path(pygame.__file__).with_name(pygame.font.get_default_font())
    with open_game(display, tmp_path, f"theme = Theme(background=(1, 2, 3), font={str(font)!r})") as ada:
        ada.shows("Your name")
        assert ada.pixels().at(5, 5) == (1, 2, 3)
        ada.host("Ada")
        ada.process.next_line("pointer False")
        ada.keys("F2")
        ada.process.next_line("pointer True")
        ada.click("Copy code")
        ada.has_shown("The code is on the clipboard")
        ada.keys("F2")
        ada.process.next_line("pointer False")


def test_an_opengl_window_gets_an_explanation_instead_of_a_blank_screen(display, tmp_path):
    setup = "theme = Theme()\npygame.display.set_mode((640, 480), pygame.OPENGL)"
    with open_game(display, tmp_path, setup) as ada:
        ada.process.expect("UsageError: failover.ui.pygame needs a window .* without OPENGL")
