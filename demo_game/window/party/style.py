"""The shared screen's colors, and helpers that place text and boxes."""

from demo_game.rules.palette import Colour
from demo_game.window.drawing.page import Box, Page
from demo_game.window.drawing.writing import english

NIGHT = (27, 20, 56)
PANEL = (43, 34, 84)
RAISED = (68, 55, 125)
WHITE = (255, 255, 255)
QUIET = (190, 181, 226)
YELLOW = (255, 209, 72)
GREEN = (104, 226, 168)
PINK = (255, 138, 160)


def grid(area: Box, columns: int, rows: int, gap: float = 10) -> list[Box]:
    """Divide an area into equal boxes, row by row."""
    width, height = (area.width + gap) / columns, (area.height + gap) / rows
    corners = [
        (area.x + column * width, area.y + row * height) for row in range(rows) for column in range(columns)
    ]
    return [Box(x, y, width - gap, height - gap) for x, y in corners]


def centered(
    page: Page,
    text: str,
    box: Box,
    size: float,
    colour: Colour = WHITE,
    *,
    bold: bool = False,
    is_english: bool = False,
) -> None:
    """Wrap text in the middle of a box, at the largest size up to `size` at which it fits.

    Set `is_english` for a sentence that contains names. Otherwise, a line's first letter sets its direction.
    """
    width = box.width / (1.18 if bold else 1)  # `wrapped` measures the regular font
    while len(lines := page.wrapped(text, size, width)) * size * 1.25 > box.height and size > 11:
        size = int(size * 0.9)
    lines = lines[: max(1, int(box.height / (size * 1.25)))]
    for index, line in enumerate(map(english, lines) if is_english else lines):
        y = box.middle[1] + (index - (len(lines) - 1) / 2) * size * 1.25
        page.write(line, box.middle[0], y, size, colour, room=box.width + 1, bold=bold, anchor="center")
