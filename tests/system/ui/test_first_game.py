"""A new player's first solo game: hints, results, statistics and the replay."""

import time

import pytest

from demo_game.window.screens import advice
from tests.support.waiting import PROGRAM_DEADLINE_S
from tests.system.ui.support.games import attackable, my_turn, play_once
from tests.system.ui.support.screen import Screen, Window


def played_to_the_end(window: Window) -> None:
    """Play the human's seat with a medium bot's moves until the game ends."""
    deadline = time.monotonic() + PROGRAM_DEADLINE_S
    while "over" not in window.facts["overlays"]:
        assert time.monotonic() < deadline, window.told()
        if not play_once(window):
            time.sleep(0.02)


@pytest.mark.usefixtures("blank_windows")
def test_first_game_shows_hints_then_results_statistics_and_a_replay(screen: Screen) -> None:
    options = ("--players", "2", "--map", "small", "--rounds", "3", "--bot-delay", "0.05", "--anim", "off")
    window = screen.open("Ada", "solo", *options, "--bot-skill", "easy")
    window.sees_scene("board")
    my_turn(window)
    window.sees_words(advice.CHOOSE)
    source, target = attackable(window)
    window.click_at(*window.table["spots"][source])
    window.sees_words(advice.ATTACK)
    window.click_at(*window.table["spots"][target])
    window.sees_words(advice.END)
    turn = window.table["turn"]
    window.keys("space")
    window.see(lambda f: f["table"]["turn"] > turn or None, "the end of the turn")
    my_turn(window)
    assert not {advice.CHOOSE, advice.ATTACK, advice.END} & set(window.words), "the hints are shown only once"
    played_to_the_end(window)
    headlines = ("You won!", "You placed ")
    said = window.see(lambda f: next((t[0] for t in f["texts"] if t[0].startswith(headlines)), None), "the result")
    window.click("menu")
    window.sees_scene("menu")
    window.click("statistics")
    window.sees_words("1 · 100%" if said == "You won!" else "0 · 0%")
    window.keys("Escape")
    window.click("replays")
    window.sees_words(" won")
    window.click("watch 0")
    window.sees_words("Verified")
    assert window.close() == 0
