"""Resumable games: the green buttons at the top of the menu, and a dialog that lists them all."""

import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from demo_game.play.host_change_text import list_names
from demo_game.rules.palette import LEAF, QUIET, WHITE
from demo_game.window.data import texts
from demo_game.window.data.saved import Saved, SavedGame
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import mixed
from demo_game.window.screens.cards import Card
from demo_game.window.screens.screen import ScreenContext

SHOWN = 3
"""Maximum number of resume buttons at the top of the menu."""
GAP = 16.0
SMALL = 13.0
ROWS = 10
"""Number of rows in each of the two columns of the saved games dialog."""


def running_games(saved: Saved) -> list[SavedGame]:
    """Return the saved games that the menu offers to resume.

    A game is offered if it is in progress, or if it has other human players.
    """
    return [game for game in saved.games() if game.is_running or game.people]


def rejoin(context: ScreenContext, game: SavedGame) -> None:
    """Rejoin a saved game."""
    context.open_table(folder=Path(game.folder), solo=game.solo)


def _with_whom(page: Page, game: SavedGame, size: float, room: float) -> str:
    """Return a phrase such as "With Ada and 2 more", omitting or shortening names to fit the width `room`."""
    if not game.people:
        return "Against bots"
    for count in range(len(game.people), 0, -1):
        names = list(game.people[:count])
        if count < len(game.people):
            names.append(f"{len(game.people) - count} more")
        text = f"With {list_names(names)}"
        if page.frame_context.measure(text, size, False) <= room:
            return text
    more = f" and {len(game.people) - 1} more" if len(game.people) > 1 else ""
    return page.format_to_fit(f"With {{}}{more}", game.people[:1], size, room)


def _when(game: SavedGame) -> str:
    return texts.ago(time.time() - game.at)


def rejoin_button(page: Page, name: str, box: Box, game: SavedGame) -> None:
    """Draw a button that rejoins a saved game."""
    when = f" · {_when(game)}"
    room = box.width - 24 - page.frame_context.measure(when, SMALL, False)
    text = f"Rejoin your {'game' if game.is_running else 'table'} ({game.words})"
    page.button(name, box, text, _with_whom(page, game, SMALL, room) + when, kind="main")


def strip(page: Page, box: Box, games: list[SavedGame]) -> None:
    """Draw a row of buttons that resume saved games.

    The first button's action is named `rejoin`, and the following ones are named `rejoin 1`, `rejoin 2` and so on.
    """
    shown = games if len(games) <= SHOWN else games[: SHOWN - 1]
    count = min(len(games), SHOWN)
    # If there are exactly two buttons, choose the gap so that they line up with the two menu panels below them.
    gap = 40.0 if count == 2 else GAP
    wide = (box.width - gap * (count - 1)) / count
    for number, game in enumerate(shown):
        spot = Box(box.x + number * (wide + gap), box.y, wide, box.height)
        rejoin_button(page, f"rejoin {number}" if number else "rejoin", spot, game)
    if len(shown) < len(games):
        spot = Box(box.right - wide, box.y, wide, box.height)
        page.button("all games", spot, f"{len(games) - len(shown)} more", "Show all saved games", kind="main")


class RunningGames(Card):
    """A dialog that lists all resumable games and lets the player rejoin or remove each one."""

    name = "running games"
    heading = "Saved games"
    size = (1120.0, 660.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self._games = running_games(context.saved)
        self._first = 0

    def fill(self, page: Page, box: Box) -> None:
        wide, high = (box.width - GAP) / 2, (box.height - 30) / ROWS
        if self._first >= len(self._games):
            self._first = 0
        for number, game in enumerate(self._games[self._first : self._first + 2 * ROWS], self._first):
            column, row = divmod(number - self._first, ROWS)
            spot = Box(box.x + column * (wide + GAP), box.y + row * high, wide - 52, high - 6)
            lit = page.target(f"rejoin {number}", spot)
            page.panel(spot, mixed(LEAF, WHITE, 14) if lit else LEAF, radius=8.0)
            y = spot.middle[1]
            used = page.write(game.words.capitalize(), spot.x + 14, y, 16.0, WHITE, room=110, bold=True, layer=2)
            when = page.write(_when(game), spot.right - 14, y, SMALL, WHITE, room=110, anchor="right", layer=2)
            room = spot.width - 28 - used - when - 28
            people = _with_whom(page, game, 15.0, room)
            page.write(people, spot.x + 28 + used, y, 15.0, WHITE, room=room, layer=2)
            page.button(f"forget {number}", Box(spot.right + 8, spot.y, 44, spot.height), "×", size=20.0)
        text = "× removes a game from this list."
        page.write(text, box.x, box.bottom - 8, 14.0, QUIET, room=box.width - 180, layer=2)
        if len(self._games) > 2 * ROWS:
            left = len(self._games) - self._first - 2 * ROWS
            spot = Box(box.right - 160, box.bottom - 28, 160, 32)
            page.button("more", spot, f"{left} more" if left > 0 else "First page", size=15.0)

    def act(self, name: str) -> None:
        match name.split(" "):
            case ["rejoin", number]:
                rejoin(self.context, self._games[int(number)])
            case ["forget", number]:
                game = self._games[int(number)]
                self.context.open_overlay(RemoveGame(self.context, game, partial(self._forget, game)))
            case ["more"]:
                self._first += 2 * ROWS
            case _:
                super().act(name)

    def _forget(self, game: SavedGame) -> None:
        self.context.saved.forget(Path(game.folder))
        self._games = running_games(self.context.saved)


class RemoveGame(Card):
    """Asks the player to confirm removing a saved game from the list."""

    name = "remove game"
    heading = "Remove this game?"
    size = (600.0, 300.0)

    def __init__(self, context: ScreenContext, game: SavedGame, remove: Callable[[], None]) -> None:
        super().__init__(context)
        self.first_focus = "keep"
        self._game = game
        self._remove = remove

    def fill(self, page: Page, box: Box) -> None:
        text = "The menu will no longer offer it."
        if self._game.people:
            text += " If you quit last, the others can continue only without the moves that they have missed."
        page.paragraph(text, Box(box.x, box.y, box.width, 90))
        middle = box.bottom - 52
        page.button("keep", Box(box.x, middle, 250, 54), "Keep it", kind="main")
        page.button("remove", Box(box.right - 250, middle, 250, 54), "Remove", kind="danger")

    def act(self, name: str) -> None:
        if name == "remove":
            self._remove()
        self.context.back()
