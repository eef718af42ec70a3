"""The list of all saved games, in real windows."""

from pathlib import Path

import pytest

from tests.support.tiers import long
from tests.system.ui.support.ready_made import ScreensWindow

GAME = Path(__file__).parent / "programs" / "screens_game.py"


@pytest.mark.parametrize("front_end", ["pygame", *long("pyglet")])
def test_a_saved_game_is_deleted_after_a_question(display, tmp_path, front_end):
    with ScreensWindow(display, tmp_path / "Ada", GAME, front_end) as ada:
        ada.host("Ada")
    with ScreensWindow(display, tmp_path / "Ada", GAME, front_end) as ada:
        ada.click("All saved games")
        ada.click("Delete")
        ada.shows("Delete the game of Ada .* No other player needs this copy")
        ada.click("Delete it")
        ada.shows("There are no saved games")
        ada.click("Back")
        ada.shows("Host a game")
    assert list(tmp_path.rglob("*.db")) == []
