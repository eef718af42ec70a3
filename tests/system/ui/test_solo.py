"""Solo games in a real window: mouse and keyboard input, attention requests, resizing and map colors."""

import time

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.ui.support.games import attackable, my_turn
from tests.system.ui.support.screen import HEIGHT, WIDTH, Screen, Window
from tests.unit.demo_game.support.positions import parse_position


def at_the_board(screen: Screen, *options: str) -> Window:
    """Start a solo game on the small map, and return its window once it is the player's turn."""
    window = screen.open(
        "Ada",
        "solo",
        "--players",
        "2",
        "--map",
        "small",
        "--turn",
        "0",
        "--bot-delay",
        "0.05",
        "--anim",
        "off",
        *options,
    )
    window.sees_scene("board")
    my_turn(window)
    return window


def move_cursor(window: Window, key: str) -> int:
    """Press a key and wait until the cursor is on another territory; return that."""
    before = window.table["cursor"]
    window.keys(key)
    window.see(lambda f: f["table"]["cursor"] != before or None, f"the cursor elsewhere after {key}")
    return window.table["cursor"]


def attack_by_key(window: Window, target: int) -> bool:
    """Attack the territory under the cursor, wait for the UI to settle, and return whether `target` is selected.

    The new position and the attack's reply can arrive in either order, and both affect the selection.
    """
    from demo_game.rules import rules

    step = window.table["step"]
    window.keys("Return")
    table = window.see(lambda f: f["table"] if f["table"]["step"] > step else None, "the attack")
    goes_on = any(attack.source == target for attack in rules.attacks(parse_position(table["position"])))
    chosen = target if goes_on else -1
    window.see(lambda f: f["table"]["chosen"] == chosen and not f["table"]["pending"], f"{chosen} chosen")
    return goes_on


def test_solo_game_can_be_played_with_the_mouse(screen: Screen) -> None:
    window = at_the_board(screen)
    source, target = attackable(window)
    step = window.table["step"]
    window.click_at(*window.table["spots"][source])
    window.see(lambda f: f["table"]["chosen"] == source or None, "the selection")
    window.point_at(*window.table["spots"][target])
    odds = window.sees_words("%")
    assert 1 <= int(odds.strip("<>%")) <= 100
    window.click_at(*window.table["spots"][target])
    window.see(lambda f: f["table"]["step"] > step or None, "the attack")
    turn = window.table["turn"]
    window.click("end turn")
    window.see(lambda f: f["table"]["turn"] > turn or None, "the end of the turn")
    my_turn(window)
    mine = [t for t, owner in enumerate(window.table["owners"]) if owner == window.table["place"]]
    lonely = next((t for t in mine if window.table["dice"][t] == 1), None)
    if lonely is not None:
        window.click_at(*window.table["spots"][lonely])
        window.sees_words("at least two dice")
    assert window.close() == 0


def test_solo_game_can_be_played_with_the_keyboard(screen: Screen) -> None:
    window = screen.open("Ada", "menu", "--anim", "off")
    window.sees_scene("menu")
    for _ in range(20):
        if (focus := window.facts["focus"]) == "solo":
            break
        window.keys("Tab")
        window.see(lambda f, before=focus: f["focus"] != before or None, "the focus to move")
    assert window.facts["focus"] == "solo"
    for bots in ("2", "1"):  # reduce to one bot; the button follows "solo" in tab order
        window.keys("Tab")
        window.see(lambda f: f["focus"] == "bots -" or None, "the choice of bots")
        window.keys("Return")
        window.sees_words(bots)
        window.keys("shift+Tab")
        window.see(lambda f: f["focus"] == "solo" or None, "the focus back on the button")
    window.keys("Return")
    window.sees_scene("board")
    my_turn(window)
    first = move_cursor(window, "Tab")
    across = [x for x, _ in window.table["spots"]]
    is_in_left_half = across[first] < (min(across) + max(across)) / 2  # at the map's edge an arrow does nothing
    second = move_cursor(window, "Right" if is_in_left_half else "Left")
    assert (across[second] > across[first]) == is_in_left_half
    cursor = move_cursor(window, "Tab")
    assert window.table["owners"][cursor] == window.table["place"]
    for key, chosen in (("Return", cursor), ("Escape", -1), ("Return", cursor)):
        window.keys(key)
        window.see(lambda f, chosen=chosen: f["table"]["chosen"] == chosen or None, f"{chosen} chosen by {key}")
    if attack_by_key(window, move_cursor(window, "Tab")):  # with nothing selected, Escape would pause
        window.keys("Escape")
    window.see(lambda f: f["table"]["chosen"] < 0 or None, "an empty selection")
    for key, card in (("F1", "rules"), ("F2", "network")):
        window.keys(key)
        window.sees_overlay(card)
        window.keys(key)
        window.sees_scene("board")
    window.keys("t")
    window.see(lambda f: f["focus"] == "chat" or None, "the chat field")
    window.type("well met")
    window.keys("Return")
    window.sees_words("Ada: well met")
    turn = window.table["turn"]
    window.keys("space")
    window.see(lambda f: f["table"]["turn"] > turn or None, "the end of the turn")
    window.keys("m")
    window.see(lambda f: any(t[0] in ("Sound on.", "Sound off.") for t in f["texts"]), "the sound toast")
    window.keys("a")
    window.sees_words("Animations:")
    window.keys("F12")
    window.sees_words("Screenshot saved to")
    assert [path.suffix for path in (window.folder / "hexhold" / "screenshots").iterdir()] == [".png"]
    window.keys("Escape")
    window.sees_overlay("pause")
    window.keys("Escape")
    window.sees_scene("board")
    assert window.close() == 0


@pytest.mark.usefixtures("blank_windows")
def test_background_window_requests_attention_on_the_players_turn(screen: Screen) -> None:
    window = at_the_board(screen, "--bot-delay", "1.5")
    wait_for(lambda: window.title == "Your turn · Hexhold · Ada", lambda: f"a title other than {window.title}")
    assert not window.is_urgent, "it is in front"
    other = screen.open("Björn", "menu")
    other.sees_scene("menu")
    other.activate()
    turn = window.table["turn"]
    window.click("end turn")
    other.activate()
    window.see(lambda f: f["table"]["turn"] > turn or None, "the end of the turn")
    my_turn(window)
    wait_for(lambda: window.is_urgent, "the window to request attention")
    assert window.title.startswith("Your turn")
    window.activate()
    wait_for(lambda: not window.is_urgent, "the window to stop requesting attention")


def test_window_can_be_resized_and_switched_to_full_screen(screen: Screen) -> None:
    window = at_the_board(screen)
    for width, height in ((1100, 900), (1500, 560), (960, 540)):
        window.display.run("xdotool", "windowsize", "--sync", window.id, str(width), str(height))
        window.see(lambda f: f["size"] == [width, height] or None, f"{width}x{height}")  # noqa: B023
        shot = window.pixels()
        assert (shot.width, shot.height) == (width, height)
        x, y = window.table["spots"][0]
        assert 0 < x < width and 0 < y < height
    window.keys("F11")
    window.look_for_it_again()
    window.see(lambda f: f["size"] == [WIDTH, HEIGHT] or None, "the full screen")
    source, _ = attackable(window)
    window.click_at(*window.table["spots"][source])
    window.see(lambda f: f["table"]["chosen"] == source or None, "the selection")
    window.keys("F11")
    window.look_for_it_again()
    window.see(lambda f: f["size"] == [960, 540] or None, "its size as before")
    assert window.close() == 0


@pytest.mark.parametrize("size", ["960x540", *long("1280x720", "1600x900")])
def test_every_territory_is_drawn_in_its_owners_color(screen: Screen, size: str) -> None:
    from collections import Counter

    from demo_game.rules.palette import BACKGROUND, SEATS
    from demo_game.window.drawing.shapes import mixed
    from demo_game.window.screens.map_view import DIM_PERCENT

    window = screen.open(
        "Ada", "solo", "--players", "8", "--turn", "0", "--bot-delay", "30", "--anim", "off", size=size
    )
    window.sees_scene("board")
    window.display.run("xdotool", "mousemove", "0", "1400")
    window.see(lambda f: (f["table"]["owners"] and f["frame"] > 3) or None, "the map")
    time.sleep(0.3)
    shot, table = window.pixels(), window.table
    assert f"{shot.width}x{shot.height}" == size
    shades = {}
    for seat in range(8):
        colour = SEATS[table["colours"][seat]]
        shades[colour] = shades[mixed(colour, BACKGROUND, DIM_PERCENT)] = seat
    right = 0
    for territory, owner in enumerate(table["owners"]):
        points = [(x, y) for t, x, y in table["hexes"] if t == territory]
        commonest, _ = Counter(shot.at(x, y) for x, y in points).most_common(1)[0]
        nearest = min(shades, key=lambda c: sum((a - b) ** 2 for a, b in zip(c, commonest, strict=True)))
        off = sum(abs(a - b) for a, b in zip(nearest, commonest, strict=True))
        right += shades[nearest] == owner and off <= 24
    assert right == len(table["owners"]) == 40
