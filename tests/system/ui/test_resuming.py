"""Rejoining a game in progress after a crash or a mistyped code, with real windows."""

import pytest

from demo_game.window.data.saved import Saved
from tests.support.waiting import wait_for
from tests.system.ui.support.games import hosted, joined, joined_by_code, play_on, started, wait_for_votes
from tests.system.ui.support.screen import Screen, Window

pytestmark = pytest.mark.usefixtures("blank_windows")


def type_code(window: Window, code: str) -> None:
    """Type a code into the menu, and join."""
    window.click("ticket")
    window.keys("ctrl+u")
    window.type(code)
    window.keys("Return")


def has_noted_a_game(window: Window) -> bool:
    """Return whether the player's saved games include one in progress. A window saves its table once per
    second.
    """
    return any(
        game.is_running for file in window.folder.rglob("games.json") for game in Saved(file.parent).games()
    )


@pytest.mark.long
def test_same_command_rejoins_the_game_after_a_mistyped_code_and_a_crash(screen: Screen) -> None:
    ada = hosted(screen, players=3)
    bjorn = joined_by_code(screen, "Björn", [ada])
    data = str(screen.folder / "data")
    chloe = screen.open("Chloé", "menu", "--anim", "off", "--data", data)
    chloe.sees_scene("menu")
    type_code(chloe, "AAAA-AAAA")
    chloe.sees_words("No game on this network")
    assert "AAAA-AAAA" in chloe.words
    joined(chloe, lambda: type_code(chloe, ada.see(lambda f: f["table"]["code"] or None, "a code")))
    started([ada, bjorn, chloe])
    chloe.kill()
    again = screen.open("Chloé", "menu", "--anim", "off", "--data", data)
    again.sees_scene("board")
    again.see(lambda f: f["table"]["place"] >= 0 or None, "its seat")
    assert again.table["seats"] == ada.table["seats"]
    play_on([ada, bjorn, again])


@pytest.mark.long
def test_game_in_progress_is_offered_first_even_after_another_table_was_opened(screen: Screen) -> None:
    ada = hosted(screen, players=3)
    others = [joined_by_code(screen, "Björn", [ada])]
    others.append(joined_by_code(screen, "Chloé", [ada]))
    started([ada, *others])
    wait_for_votes([ada, *others])
    wait_for(lambda: has_noted_a_game(ada), "Ada's game to be saved")
    ada.kill()
    ada = screen.open("Ada", "host")  # opens a new table by mistake
    ada.click("back")
    ada.sees_scene("board")
    ada.kill()
    ada = screen.open("Ada", "menu", "--anim", "off")
    ada.sees_words("With Björn and Chloé")
    ada.click("rejoin")
    ada.sees_scene("board")
    play_on([ada, *others])


@pytest.mark.long
def test_resuming_without_the_player_who_quit_last_offers_to_continue_alone(screen: Screen) -> None:
    data = str(screen.folder / "data")
    ada = hosted(screen, players=2)
    bjorn = screen.open("Björn", "menu", "--anim", "off", "--data", data)
    bjorn.sees_scene("menu")
    joined(bjorn, lambda: type_code(bjorn, ada.see(lambda f: f["table"]["code"] or None, "a code")))
    started([ada, bjorn])
    bjorn.close()
    ada.close()
    again = screen.open("Björn", "join", "--anim", "off", "--data", data)
    again.sees_words("Waiting for Ada to reconnect.")
    again.click("alone")
    again.sees_overlay("alone")
    again.click("continue")
    again.sees_scene("board")
