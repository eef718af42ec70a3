"""A complete game with two humans and two bots, from the menu to the results, with two host crashes."""

import time

import pytest

from demo_game.replay.replay import load_untrusted
from demo_game.replay.verify import compare, verify
from tests.support.waiting import PROGRAM_DEADLINE_S
from tests.system.ui.support.games import host_of, joined_by_code, moved_from, play_once, started, wait_for_votes
from tests.system.ui.support.screen import Screen, Window


def table_from_the_menu(screen: Screen) -> Window:
    """Set up a short game with two easy bots using only mouse clicks, and return the host's window."""
    window = screen.open("Ada", "menu", "--anim", "off")
    window.sees_scene("menu")
    window.click("host")
    window.sees_scene("lobby")
    window.see(lambda f: (f["table"]["code"] and f["table"]["place"] >= 0) or None, "a code and a seat")
    window.click("map -")
    window.sees_words("Small")
    # Each click steps from the value on the screen, so it must be applied before the next.
    for rounds in ("20", "15", "10", "5"):
        window.click("rounds -")
        window.see(lambda f, wanted=rounds: wanted in [text[0] for text in f["texts"]], f"{rounds} rounds")
    for clock in ("30 s", "15 s", "No limit"):
        window.click("turn -")
        window.sees_words(clock)
    for skill in ("Hard", "Easy"):
        window.click("skill")
        window.sees_words(skill)
    for bots in (1, 2):
        window.click("bot")
        window.sees_words(f"{1 + bots} of 4 seats taken")
    return window


def play_until(windows: list[Window], done: object, deadline: float) -> None:
    """Play moves in these windows until `done()` returns true."""
    while not done():  # type: ignore[operator]
        assert time.monotonic() < deadline, [window.told() for window in windows]
        moved = [play_once(window) for window in windows]
        if not any(moved):
            time.sleep(0.05)


@pytest.mark.long
def test_full_game_survives_two_host_crashes_and_all_replays_match(screen: Screen) -> None:
    deadline = time.monotonic() + PROGRAM_DEADLINE_S
    ada = table_from_the_menu(screen)
    # A spectator votes too, so it may become the host.
    bjorn = joined_by_code(screen, "Björn", [ada])
    watcher = joined_by_code(screen, "Chloé", [ada, bjorn])
    watcher.sees_words("Spectating. All seats are taken.")
    started_by = [ada, bjorn]
    started(started_by)
    windows = {"Ada": ada, "Björn": bjorn, "Chloé": watcher}
    for kill in (1, 2):
        people = [windows["Ada"], windows["Björn"]]
        play_until(people, lambda k=kill: max(w.table["round"] for w in windows.values()) > k, deadline)
        wait_for_votes(list(windows.values()))
        host = host_of(list(windows.values()))
        killed_at = time.monotonic()
        host.kill()
        left = [window for window in windows.values() if window is not host]
        moved_from(host, left[0], killed_at)
        back = screen.open(host.name, "menu", "--anim", "off")
        back.click("rejoin")
        back.sees_scene("board")
        windows[host.name] = back
    people = [windows["Ada"], windows["Björn"]]
    play_until(people, lambda: all("over" in w.facts["overlays"] for w in windows.values()), deadline)
    games = []
    for window in windows.values():
        window.sees_words(" won")
        window.sees_words("Result confirmed by all 3 computers.")
        window.click("save")
        window.sees_words("Replay saved to")
        folder = window.folder / "hexhold" / "replays"
        games.append(load_untrusted(next(folder.glob("*.hexhold"))))
    for game in games:
        assert verify(game).is_valid, verify(game).problem
        assert not (problem := compare(games[0], game).problem), problem
        assert verify(game).is_over
    windows["Ada"].click("rematch")
    for window in windows.values():
        window.sees_scene("lobby")
