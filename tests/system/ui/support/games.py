"""Hosts, joins and plays games in real windows."""

import time
from collections.abc import Callable
from itertools import dropwhile
from operator import itemgetter
from typing import Any

from demo_game.rules import rules
from demo_game.rules.bots import Skill, decide
from demo_game.table.agreement import BROADCAST_INTERVAL_S
from demo_game.table.machine import DIGEST_EVERY
from tests.support.waiting import wait_for
from tests.system.ui.support.screen import Screen, Window
from tests.unit.demo_game.support.positions import parse_position

QUICK = ("--map", "small", "--turn", "0", "--anim", "off")


def hosted(screen: Screen, *options: str, players: int = 3) -> Window:
    """Host a game, and return its window once the lobby shows a short code and a ticket."""
    window = screen.open("Ada", "host", "--players", str(players), *QUICK, *options)
    window.sees_scene("lobby")
    window.see(lambda f: (f["table"]["code"] and f["table"]["ticket"]) or None, "a code and a ticket")
    return window


def joined_by_code(screen: Screen, name: str, windows: list[Window], *options: str) -> Window:
    """Open a window and join by typing the first window's short code, which works whichever member is the host."""
    window = screen.open(name, "menu", "--anim", "off", *options)

    def type_code() -> None:
        code = windows[0].see(lambda f: f["table"]["code"] or None, "a code")
        window.click("ticket")
        window.keys("ctrl+u")
        window.type(code.lower().replace("-", " "))
        window.keys("Return")

    joined(window, type_code)
    return window


def joined(window: Window, try_it: Callable[[], None]) -> None:
    """Join from the menu with `try_it`. Retry on failure, since a host migration may interrupt the attempt."""
    for _ in range(4):
        window.sees_scene("menu")
        try_it()
        window.see(lambda f: f["scene"] != "menu" or None, "the join to start")
        if (
            window.see(lambda f: f["scene"] if f["scene"] != "opening" else None, "the result of the join")
            != "menu"
        ):
            return
    raise AssertionError(f"{window.name} could not join: {window.told()}")


def started(windows: list[Window]) -> None:
    """Mark all players as ready, and start the game from the first window."""
    for window in windows:
        window.see(lambda f: f["table"]["place"] >= 0 or None, "its seat")
        window.keys("r")
        window.sees_words("You are ready")
    first = windows[0]
    first.see(lambda f: "start" in f["targets"] or None, "all players to be ready")
    first.click("start")
    for window in windows:
        window.sees_scene("board")


def wait_for_votes(windows: list[Window]) -> None:
    """Wait until every window sees all members as voters, up to three, and the game would survive a crash."""
    for window in windows:
        window.see(
            lambda f: f["table"]["votes"] >= min(len(windows), 3) and f["table"]["survives_crash"], "all voters"
        )


def game_of(screen: Screen, *names: str, options: tuple[str, ...] = ()) -> list[Window]:
    """Start a game between Ada, who creates it, and the named players, and return their windows."""
    host = hosted(screen, *options, players=1 + len(names))
    windows = [host]
    for name in names:
        windows.append(joined_by_code(screen, name, windows, *options))
    started(windows)
    wait_for_votes(windows)
    return windows


def host_of(windows: list[Window]) -> Window:
    """Return the host's window once all windows agree on the term for a while. Load can cause extra migrations."""

    def settled() -> Window | None:
        seen = []
        for _ in range(5):
            tables = [(window, window.table) for window in windows]
            seen.append(([w for w, table in tables if table["is_host"]], {table["term"] for _, table in tables}))
            time.sleep(0.06)
        (first, terms), agreed = seen[0], all(each == seen[0] for each in seen)
        return first[0] if agreed and len(first) == len(terms) == 1 else None

    return wait_for(settled, lambda: f"a stable host: {[window.told() for window in windows]}")


def turn_of(windows: list[Window]) -> Window:
    """Return the window of the player whose turn it is."""

    def on_turn() -> Window | None:
        tables = [(window, window.table) for window in windows]
        newest = max((table for _, table in tables), key=lambda t: (t["turn"], t["step"]))
        return next((w for w, t in tables if t["turn"] == newest["turn"] and t["place"] == t["seat"]), None)

    return wait_for(on_turn, "the turn of one of these players")


def moved_from(host: Window, seen_by: Window, since: float) -> tuple[str, float, str]:
    """Wait until `seen_by` reports a migration away from `host`, and has drawn its banner in full.

    Returns the new host's name, the gap in milliseconds and the cause. Only migrations after `since`, a
    `time.monotonic` value, count.
    """

    def announced(facts: dict[str, Any]) -> list[list[Any]] | None:
        moves = [move for move in facts["table"]["moves"] if move[6] > since]
        moves = list(dropwhile(lambda move: move[0] != host.name, moves))
        # Under heavy load, the host may migrate again before the first new host has committed a command.
        if not moves or not moves[-1][5]:
            return None
        source, target, gap_ms, cause, *_, was_away = moves[-1]
        role = "the host again" if source == target else "now the host"
        subject = "You are" if target == seen_by.name else f"{target} is"
        duration = "" if was_away else f" ({gap_ms:.0f} ms)"
        words = f"{subject} {role}{duration}. No dice were rerolled."
        if source != target:
            verb = "became unreachable" if cause == "silent" else cause
            words = f"{'You' if source == seen_by.name else source} {verb}. {words}"
        return moves if words in [text for at, text in facts["banners"] if at > since] else None

    moves = seen_by.see(announced, f"the banner for a migration away from {host.name}")
    assert all(before == after for *_, before, after, _, _ in moves if after), f"the dice changed: {moves}"
    _, target, gap_ms, cause, *_ = moves[0]
    return target, gap_ms, cause


def end_turn(window: Window, windows: list[Window]) -> None:
    """End the turn with the space bar, and wait until all windows show the next turn."""
    turn = window.table["turn"]
    window.keys("space")
    for other in windows:
        other.see(lambda f: f["table"]["turn"] > turn or None, "the end of that turn")


def play_on(windows: list[Window]) -> None:
    """End as many turns as there are windows, to show that the game continues."""
    for _ in windows:
        end_turn(turn_of(windows), windows)


def play_until_digests_match(windows: list[Window], headless: int = 0) -> None:
    """End turns until every window reports that all states match, including those of `headless` players.

    The state is hashed only at every `DIGEST_EVERY`-th log entry, so an idle game may have no digest to compare.
    """
    everyone = [len(windows) + headless] * 2
    for _ in range(3 * DIGEST_EVERY):
        if all(window.table["agreement"][1:] == everyone for window in windows):
            return
        end_turn(turn_of(windows), windows)
        time.sleep(BROADCAST_INTERVAL_S)
    for window in windows:
        window.see(lambda f: f["table"]["agreement"][1:] == everyone or None, "matching digests")


def my_turn(window: Window) -> int:
    """Wait for the player's turn; return its number."""

    def turn(facts: dict[str, Any]) -> int | None:
        table = facts["table"]
        return table["turn"] if table["seat"] == table["place"] else None

    return window.see(turn, "its own turn")


def attackable(window: Window) -> tuple[int, int]:
    """Return the source and target of the attack with the largest dice advantage."""
    table = window.table
    position = parse_position(table["position"])
    best = max(rules.attacks(position), key=lambda a: position.dice[a.source] - position.dice[a.target])
    return best.source, best.target


def play_once(window: Window) -> bool:
    """Make one move with the mouse and keyboard if it is this player's turn, and return whether it was."""
    facts = window.facts
    table = facts["table"]
    if table["phase"] != "PLAY" or table["seat"] != table["place"] or facts["overlays"]:
        return False
    position = parse_position(table["position"])
    move = decide(position, Skill.MEDIUM)
    if isinstance(move, rules.EndTurn):
        window.keys("space")
    else:
        if table["chosen"] != move.source:
            window.click_at(*table["spots"][move.source])
        window.click_at(*table["spots"][move.target])
    deadline = time.monotonic() + 1.0
    before = (table["turn"], table["step"])
    while time.monotonic() < deadline and itemgetter("turn", "step")(window.table) == before:
        time.sleep(0.02)
    return True
