"""The statistics dialog: the local player's games, wins and streaks, and results by opponent type."""

from demo_game.rules.bots import Skill
from demo_game.rules.palette import AMBER, GREEN, LEAF, QUIET, RAISED, ROW, TEXT
from demo_game.window.data.played_games import PlayedGames, Statistics, statistics
from demo_game.window.drawing.page import Box, Page
from demo_game.window.screens.cards import Card
from demo_game.window.screens.screen import ScreenContext

_AGAINST = (
    (0, "humans"),
    *((skill.value, f"{skill.name.lower()} bots") for skill in Skill),
)


class StatisticsCard(Card):
    """A dialog that summarizes the local player's game history."""

    name = "statistics"
    heading = "Statistics"
    size = (720.0, 520.0)

    def __init__(self, context: ScreenContext) -> None:
        super().__init__(context)
        self._seen = statistics(PlayedGames(context.saved).games())

    def fill(self, page: Page, box: Box) -> None:
        seen = self._seen
        if not seen.games:
            text = "No statistics yet. Finish a game to see them."
            page.write(text, *box.middle, 17.0, QUIET, room=box.width, anchor="center", layer=2)
            return
        tiles = (
            ("Games played", str(seen.games), TEXT),
            ("Wins", f"{seen.wins} · {_percent(seen.wins, seen.games)}", GREEN),
            ("Win streak", f"{seen.streak} · best {seen.best_streak}", AMBER),
        )
        wide = (box.width - 2 * 14) / 3
        for number, (label, value, colour) in enumerate(tiles):
            tile = Box(box.x + number * (wide + 14), box.y, wide, 92)
            page.panel(tile, ROW, radius=8.0)
            page.write(
                value,
                tile.middle[0],
                tile.y + 36,
                25.0,
                colour,
                room=wide - 12,
                bold=True,
                anchor="center",
                layer=2,
            )
            page.write(label, tile.middle[0], tile.y + 70, 14.0, QUIET, room=wide - 12, anchor="center", layer=2)
        self._opponents(page, Box(box.x, box.y + 116, box.width, 160), seen)
        self._last(page, Box(box.x, box.bottom - 74, box.width, 74), seen)

    def _opponents(self, page: Page, box: Box, seen: Statistics) -> None:
        """Draw the win counts against human opponents and against each bot difficulty."""
        for number, (skill, label) in enumerate(_AGAINST):
            y = box.y + 18 + 38 * number
            games, wins = seen.by_skill.get(skill, (0, 0))
            page.write(f"Against {label}", box.x, y, 16.0, TEXT if games else QUIET, room=190, layer=2)
            bar = Box(box.x + 200, y - 6, box.width - 360, 12)
            page.panel(bar, RAISED, radius=6.0)
            if wins:
                page.panel(Box(bar.x, bar.y, max(12.0, bar.width * wins / games), 12), GREEN, radius=6.0, layer=2)
            text = f"{wins} of {games} won" if games else "No games"
            page.write(text, box.right, y, 15.0, QUIET, room=150, anchor="right", layer=2)

    def _last(self, page: Page, box: Box, seen: Statistics) -> None:
        """Draw the player's rank in each recent game, with the newest game on the right."""
        page.write("Your rank in recent games", box.x, box.y + 8, 14.0, QUIET, room=box.width, layer=2)
        for number, rank in enumerate(seen.last):
            spot = Box(box.x + 33 * number, box.y + 28, 27, 34)
            page.panel(spot, LEAF if rank == 1 else ROW, radius=6.0)
            page.write(str(rank), *spot.middle, 16.0, room=22, bold=rank == 1, anchor="center", layer=2)


def _percent(part: int, whole: int) -> str:
    return f"{round(100 * part / whole)}%"
