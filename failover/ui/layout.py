"""Arranges boxes, text and buttons on cards, which are plain values that a front end draws and caches.

A `CardBuilder` works in units that equal pixels in a window of 800×600. A finished `Card` is in pixels. In both,
the y axis points down.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple

from failover.encoding.text_order import displayed
from failover.ui.theme import Color, Theme

PADDING = 20
GAP = 8
BUTTON_HEIGHT = 36
TEXT_SIZE = 15
SMALL_SIZE = 13
BASELINE = 0.36
"""The distance from the middle of a line down to its baseline, as a fraction of the font size."""

Measure = Callable[[str, int, bool], float]
"""Returns the width of a string, given the font size in pixels and whether it is bold."""


class Rect(NamedTuple):
    """A rectangle, given by its top left corner and its size."""

    x: float
    y: float
    width: float
    height: float

    def contains(self, x: float, y: float) -> bool:
        """Return whether a point is inside."""
        return self.x <= x < self.x + self.width and self.y <= y < self.y + self.height


@dataclass(frozen=True)
class Box:
    """A filled rectangle with round corners. It covers the boxes whose `layer` is lower."""

    rect: Rect
    color: Color
    radius: int
    layer: int


@dataclass(frozen=True)
class Text:
    """One line in visual order, which begins at `x` on its baseline. Text covers all boxes of its card."""

    text: str
    x: int
    baseline: int
    size: int
    is_bold: bool
    color: Color


@dataclass(frozen=True)
class Button:
    """Something to click. Its `name` identifies it from one layout to the next."""

    name: str
    label: str
    run: Callable[[], object] = field(compare=False)
    is_main: bool = False
    is_enabled: bool = True


@dataclass(frozen=True)
class Card:
    """A panel. `rect` is its place in the window, and everything else is relative to its corner."""

    rect: Rect
    items: tuple[Box | Text, ...]
    targets: tuple[tuple[Rect, Button], ...]
    takes_clicks: bool

    def moved_to(self, x: float, y: float) -> Card:
        """Return the card at another place."""
        return replace(self, rect=self.rect._replace(x=round(x), y=round(y)))


@dataclass(frozen=True)
class Style:
    """What all cards of one layout have in common."""

    theme: Theme
    scale: float
    measure: Measure
    hovered: str
    """The name of the button under the pointer, or ""."""
    selected: str
    """The name of the button or field that has the keyboard, or ""."""

    def width_of(self, text: str, size: float = TEXT_SIZE, *, is_bold: bool = False) -> float:
        """Return the width of a line in units."""
        return self.measure(displayed(text), self.font_size(size), is_bold) / self.scale

    def font_size(self, size: float) -> int:
        """Convert a font size to pixels."""
        return max(6, round(size * self.scale))

    def shorten(self, text: str, width: float, size: float = TEXT_SIZE, *, is_bold: bool = False) -> str:
        """Cut a line to a width, and end it with an ellipsis if anything is missing."""
        shortened = text
        while text and self.width_of(shortened, size, is_bold=is_bold) > width:
            text = text[:-1]
            shortened = f"{text.rstrip()}…"
        return shortened

    def wrap(self, text: str, width: float, size: float = TEXT_SIZE) -> list[str]:
        """Break a string into lines between words, or within a word that is too long for one line."""
        lines = [""]
        for word in re.findall(r"\s*\S+", text):
            is_too_long = self.width_of(word, size) > width
            for piece in word if is_too_long else [word]:
                if lines[-1] and self.width_of(lines[-1] + piece, size) > width:
                    lines.append(piece.lstrip())
                else:
                    lines[-1] += piece
        return lines


class CardBuilder:
    """Fills a card from the top. `y` is where the next row begins."""

    def __init__(self, style: Style, width: float, padding: float = PADDING) -> None:
        self.style = style
        self.width = width
        self.left = padding
        self.right = width - padding
        self.y = padding
        self._padding = padding
        self._items: list[Box | Text] = []
        self._targets: list[tuple[Rect, Button]] = []

    @property
    def inner_width(self) -> float:
        """The width between the margins."""
        return self.right - self.left

    def add_box(self, rect: Rect, color: Color, *, radius: float = 7, layer: int = 3) -> None:
        """Add a box at any place."""
        self._items.append(Box(self._in_pixels(rect), color, round(radius * self.style.scale), layer))

    def add_text(
        self,
        text: str,
        x: float,
        middle: float,
        color: Color,
        size: float = TEXT_SIZE,
        *,
        is_bold: bool = False,
        align: Literal["left", "center", "right"] = "left",
    ) -> None:
        """Add a line at any place."""
        style = self.style
        x -= style.width_of(text, size, is_bold=is_bold) * {"left": 0, "center": 0.5, "right": 1}[align]
        baseline = round((middle + BASELINE * size) * style.scale)
        if text.strip():
            line = Text(displayed(text), round(x * style.scale), baseline, style.font_size(size), is_bold, color)
            self._items.append(line)

    def add_target(self, rect: Rect, button: Button) -> None:
        """Make an area clickable, and outline it while it has the keyboard."""
        self._targets.append((self._in_pixels(rect), button))
        if button.name == self.style.selected:
            outline = Rect(rect.x - 2, rect.y - 2, rect.width + 4, rect.height + 4)
            self.add_box(outline, self.style.theme.text, radius=9, layer=2)

    def add_button(self, rect: Rect, button: Button, size: float = TEXT_SIZE) -> None:
        """Add a button at any place."""
        theme = self.style.theme
        color = theme.accent if button.is_main else theme.control
        if not button.is_enabled:
            color = mix(color, theme.panel, 0.6)
        elif button.name == self.style.hovered:
            color = mix(color, theme.text, 0.12)
        self.add_target(rect, button)
        self.add_box(rect, color)
        label = self.style.shorten(button.label, rect.width - 6, size, is_bold=button.is_main)
        ink = theme.text if button.is_enabled else theme.hint
        center = rect.x + rect.width / 2
        self.add_text(label, center, rect.y + rect.height / 2, ink, size, is_bold=button.is_main, align="center")

    def append_heading(self, text: str, color: Color, size: float = 20) -> None:
        """Add a row with a bold line."""
        text = self.style.shorten(text, self.inner_width, size, is_bold=True)
        self.add_text(text, self.left, self.y + size / 2, color, size, is_bold=True)
        self.y += size + 12

    def append_paragraph(self, text: str, color: Color, size: float = TEXT_SIZE) -> None:
        """Add the rows of a wrapped text."""
        for line in self.style.wrap(text, self.inner_width, size):
            self.add_text(line, self.left, self.y + 0.7 * size, color, size)
            self.y += 1.4 * size
        self.y += GAP

    def append_buttons(self, buttons: Sequence[Button]) -> None:
        """Add a row of buttons of equal width."""
        if not buttons:
            return
        step = (self.inner_width + GAP) / len(buttons)
        for index, button in enumerate(buttons):
            self.add_button(Rect(self.left + index * step, self.y, step - GAP, BUTTON_HEIGHT), button)
        self.y += BUTTON_HEIGHT + GAP

    def finish(self, *, border: Color | None = None, takes_clicks: bool = True) -> Card:
        """Return the card, at the window's top left corner."""
        theme = self.style.theme
        rect = self._in_pixels(Rect(0, 0, self.width, self.y - GAP + self._padding))
        radius = round(10 * self.style.scale)
        line = max(1, round(self.style.scale))
        frame = Box(rect, border or theme.control, radius, 0)
        panel = Box(Rect(line, line, rect.width - 2 * line, rect.height - 2 * line), theme.panel, radius - line, 1)
        return Card(rect, (frame, panel, *self._items), tuple(self._targets), takes_clicks)

    def _in_pixels(self, rect: Rect) -> Rect:
        return Rect(*(round(each * self.style.scale) for each in rect))


def mix(color: Color, other: Color, share: float) -> Color:
    """Move a color toward another one."""
    red, green, blue = (round(one + (two - one) * share) for one, two in zip(color, other, strict=True))
    return red, green, blue
