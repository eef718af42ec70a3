"""The help dialog: an illustrated attack, a summary of the rules and the keyboard shortcuts."""

from demo_game.rules.land import Land, Size
from demo_game.rules.palette import AMBER, CARD, GREEN, QUIET, ROW, SEATS, TEXT
from demo_game.window.drawing import glyphs, hexes
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.shapes import ink, rounded
from demo_game.window.screens.cards import Card
from demo_game.window.screens.map_view import label

_RULES = (
    "When you end your turn, you get one die per territory in your largest connected region. They are "
    "placed at random, up to eight per territory, and any extras are saved for later.",
    "The last player standing wins. At the round limit, the most territories wins.",
    "Your turn ends when the clock runs out. Miss two turns, and a bot plays for you until you click. "
    "Solo games have no time limit.",
    "If the host (marked with a crown) leaves, another player takes over in moments, with the same board "
    "and dice. If you disconnect, rejoin from the menu.",
)
_KEYS = (
    ("Arrows", "Move between territories"),
    ("Tab", "Next attacker or target"),
    ("Enter", "Select or attack"),
    ("Space", "End turn"),
    ("Esc / G", "Deselect, menu / give up"),
    ("T", "Chat"),
    ("M / A", "Sound / animation speed"),
    ("F1 / F2", "Help / network"),
    ("F11 / F12", "Full screen / screenshot"),
)
_GRID = Size("picture", 7, 4, 2)
_CELLS = (
    *(0, 0, 0, 1, 1, 1, -1),
    *(0, 0, 0, 1, 1, 1, -1),
    *(0, 0, 0, 0, 1, 1, 1),
    *(-1, 0, 0, 1, 1, 1, -1),
)
_EXAMPLE_MAP = Land(_GRID, _CELLS, ((1,), (0,)), (8, 11))
"""The example map: two adjacent territories, with the player's on the left."""
_MINE, _FOE = 0, 2
_OURS, _THEIRS = (5, 3, 6, 2), (4, 3)
_STEPS = (
    "Select a territory with two or more dice, then a neighbor.",
    "Both sides roll. The higher total wins; ties go to the defender.",
    "Win, and all but one of your dice move in. Lose, and you keep one.",
)


class Rules(Card):
    """A dialog that explains the rules and keyboard shortcuts."""

    name = "rules"
    heading = "How to play"
    size = (1140.0, 590.0)

    def fill(self, page: Page, box: Box) -> None:
        wide = 224.0
        for number, text in enumerate(_STEPS):
            frame = Box(box.x + number * (wide + 14), box.y, wide, 128)
            page.panel(frame, ROW, radius=8.0)
            (self._aim, self._roll, self._move_in)[number](page, frame.inset(14, 10))
            page.paragraph(text, Box(frame.x + 4, frame.bottom + 8, wide - 8, 70), 14.0, QUIET, layer=2)
        y = box.y + 218
        for rule in _RULES:
            page.draw(rounded(box.x, y + 8, 6, 6, 3, ink(AMBER)), 2)
            y = page.paragraph(rule, Box(box.x + 18, y, 3 * wide + 10, 90), 15.5, layer=2) + 9
        x = box.x + 3 * wide + 62
        for number, (key, meaning) in enumerate(_KEYS):
            middle = box.y + 16 + 42 * number
            page.panel(Box(x, middle - 16, 92, 32), ROW, radius=7.0)
            page.write(key, x + 46, middle, 14.0, room=88, bold=True, anchor="center", layer=3)
            page.paragraph(meaning, Box(x + 104, middle - 10, box.right - x - 104, 42), 14.0, QUIET, layer=2)

    def _map(self, page: Page, box: Box, owner: int, dice: tuple[int, int]) -> hexes.MapLayout:
        """Draw the example map, which has two territories.

        The left territory always has the player's color. `owner` is the index of the right territory's seat color.
        """
        chart = hexes.chart(_EXAMPLE_MAP, box)
        for territory, colour in enumerate((_MINE, owner)):
            page.draw(hexes.ground(chart, territory, SEATS[colour]), 2)
            page.draw(hexes.outline(chart, territory, 2.0, ink(CARD)), 3)
            label(page, chart, territory, colour, dice[territory])
        return chart

    def _aim(self, page: Page, box: Box) -> None:
        chart = self._map(page, box, _FOE, (len(_OURS), len(_THEIRS)))
        page.draw(hexes.outline(chart, 1, 2.2, ink(AMBER)), 4)
        page.draw(hexes.outline(chart, 0, 3.4, ink((255, 255, 255))), 5)

    def _roll(self, page: Page, box: Box) -> None:
        for dice, colour, top, warm in ((_OURS, _MINE, box.y + 4, False), (_THEIRS, _FOE, box.y + 60, True)):
            page.draw(glyphs.glyph(colour, box.x + 12, top + 20, 20.0, ink(SEATS[colour])), 2)
            for number, pips in enumerate(dice):
                page.draw(glyphs.die(box.x + 34 + 29 * number, top + 7, 25.0, pips, warm=warm), 2)
            shade = GREEN if colour == _MINE else TEXT
            page.write(
                str(sum(dice)), box.right, top + 20, 24.0, shade, room=40, bold=True, anchor="right", layer=2
            )
        page.draw(rounded(box.x, box.middle[1], box.width, 1.0, 0.5, ink(QUIET, 90)), 2)

    def _move_in(self, page: Page, box: Box) -> None:
        self._map(page, box, _MINE, (1, len(_OURS) - 1))

    def key(self, key: str) -> bool:
        if key == "f1":
            self.context.back()
            return True
        return False
