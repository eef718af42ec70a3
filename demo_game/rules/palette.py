"""The interface colors and each seat's color and symbol, shared by the window and the terminal.

The eight seat colors stay distinguishable under the three common kinds of color blindness. Some look alike in
grayscale, so a seat's color is always shown together with its symbol (glyph).
"""

from typing import Final

Colour = tuple[int, int, int]

SEATS: Final[tuple[Colour, ...]] = (
    (0, 114, 178),
    (230, 159, 0),
    (0, 158, 115),
    (222, 143, 190),
    (124, 200, 246),
    (196, 64, 20),
    (245, 235, 110),
    (222, 226, 232),
)
GLYPHS: Final = "●▲■◆★✚⬟○"
"""One glyph per seat: circle, triangle, square, diamond, star, cross, pentagon and ring."""

BACKGROUND: Final[Colour] = (13, 17, 23)
CARD: Final[Colour] = (22, 27, 39)
ROW: Final[Colour] = (33, 39, 54)
RAISED: Final[Colour] = (48, 56, 76)
TEXT: Final[Colour] = (230, 234, 240)
QUIET: Final[Colour] = (146, 156, 172)
"""Color of secondary text. Its contrast ratio against `CARD` is 6:1."""
AMBER: Final[Colour] = (240, 190, 80)
GREEN: Final[Colour] = (90, 210, 140)
RED: Final[Colour] = (240, 90, 80)
LEAF: Final[Colour] = (28, 110, 78)
"""Background color of primary buttons.

White text on this color has a contrast ratio of 4.5:1, even while the button is highlighted.
"""
FAULT: Final[Colour] = (96, 34, 34)
"""Background color of error messages, whose text is drawn in the `TEXT` color."""
WHITE: Final[Colour] = (255, 255, 255)


def shaded(colour: Colour, percent: int) -> Colour:
    """Return a darker shade of a color. A `percent` of 100 leaves the color unchanged, and 0 gives black."""
    red, green, blue = (part * percent // 100 for part in colour)
    return red, green, blue


def hex_code(colour: Colour) -> str:
    """Format a color as `#rrggbb`."""
    return "#{:02x}{:02x}{:02x}".format(*colour)
