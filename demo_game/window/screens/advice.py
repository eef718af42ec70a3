"""Hints shown above the board: tips for beginners, and a suggestion to give up a hopeless game."""

from dataclasses import dataclass

from demo_game.rules import prospects
from demo_game.rules.palette import AMBER, RAISED, ROW, TEXT
from demo_game.table.table import MISSED_MAX, Standing, Table
from demo_game.window.drawing import shapes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink

CHOOSE = "Click one of your highlighted territories."
ATTACK = "Now pick an amber-outlined neighbor. Hover to see your odds."
END = "End your turn to get one die per territory in your largest region."
BOT_PLAYS = "A bot is playing for you. Click the map to take over."
FEW_WIN = "A comeback is unlikely. Give up and see how it ends?"
HAS_ATTACKED, HAS_ENDED = 1, 2
"""Values of `Settings.learned`, which records the player's progress through the tips for beginners.

`HAS_ATTACKED` means that the player has made an attack, and `HAS_ENDED` that they have also ended a turn.
"""


@dataclass(frozen=True, slots=True)
class Advice:
    """A one-line hint for the player."""

    text: str
    number: int = 0
    """The step number (1 to 3) if this is one of the tips for beginners, or 0 for any other hint."""
    gives_up: bool = False
    """True if the hint includes a Give up button."""


def advice(table: Table, place: int, learned: int, *, has_chosen: bool) -> Advice | None:
    """Return the hint to show to a player, or None if no hint applies.

    Args:
        table: The current game state.
        place: The player's seat index, or -1 for a spectator.
        learned: How far the player has progressed through the hints for beginners (`Settings.learned`).
        has_chosen: True if the player has selected a territory to attack from.
    """
    if place < 0 or table.position is None or table.seats[place].standing is not Standing.PLAYING:
        return None
    if table.on_turn is not None and table.seats[place].missed >= MISSED_MAX:
        return Advice(BOT_PLAYS)
    if table.on_turn is not table.seats[place]:
        return None
    if learned < HAS_ATTACKED:
        return Advice(ATTACK, 2) if has_chosen else Advice(CHOOSE, 1)
    if learned < HAS_ENDED:
        return Advice(END, 3)
    return Advice(FEW_WIN, gives_up=True) if prospects.is_hopeless(table.position, place) else None


def draw_advice(page: Page, box: Box, given: Advice) -> None:
    """Draw a hint, centered in `box`."""
    button = 118.0 if given.gives_up else 0.0
    before = 40.0 if given.number else 20.0
    text = page.truncated(given.text, 16.0, box.width - before - button - 20)
    wide = page.frame_context.measure(text, 16.0, False) + before + button + 20
    spot = Box(box.x + (box.width - wide) / 2, box.y + 2, wide, box.height - 6)
    page.panel(spot, ROW)
    y = spot.middle[1]
    if given.number:
        page.draw(shapes.disc(spot.x + 21, y, 11.0, ink(RAISED)), 2)
        page.write(str(given.number), spot.x + 21, y, 14.0, AMBER, room=16, bold=True, anchor="center", layer=2)
    page.write(text, spot.x + before, y, 16.0, TEXT, room=wide - before - button - 8, layer=2)
    if given.gives_up:
        page.button(
            "give up", Box(spot.right - button - 4, spot.y + 5, button, spot.height - 10), "Give up (G)", size=14.0
        )
