"""Defines `Page`, which lists everything to draw in one frame, and the widgets that a page can hold.

Layers are drawn from bottom to top. Within a layer, meshes are drawn first, in no particular order, and text is
drawn last. An item that must cover another item therefore needs a higher layer. Cards use layer 0, rows use layer
1, buttons and badges use layer 2, and their labels use layer 3.

Every line of text has a maximum width, called `room`. Longer text is truncated with an ellipsis. A test checks
that no rendered line exceeds its maximum width.
"""

from bisect import bisect_left
from dataclasses import dataclass, field

from demo_game.rules.palette import (
    BACKGROUND,
    CARD,
    LEAF,
    QUIET,
    RAISED,
    ROW,
    TEXT,
    WHITE,
    Colour,
)
from demo_game.window.drawing import glyphs, shapes
from demo_game.window.drawing.fields import Field
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.shapes import Ink, Mesh, ink, mixed
from demo_game.window.drawing.writing import clusters, english

RADIUS = 10.0
BLINK_S = 0.53
NAME_LENGTH_MIN = 4
"""Minimum length, in characters, to which a player's name may be shortened. The ellipsis counts as one."""


@dataclass(frozen=True, slots=True)
class Box:
    """A rectangle whose top-left corner is (x, y). The y axis points down."""

    x: float
    y: float
    width: float
    height: float

    @property
    def right(self) -> float:
        return self.x + self.width

    @property
    def bottom(self) -> float:
        return self.y + self.height

    @property
    def middle(self) -> tuple[float, float]:
        """The center point."""
        return self.x + self.width / 2, self.y + self.height / 2

    def inset(self, by: float, down: float | None = None) -> Box:
        """Return a smaller box, with every edge moved inward by the distance `by`.

        If `down` is given, the top and bottom edges move by `down` instead.
        """
        down = by if down is None else down
        return Box(self.x + by, self.y + down, self.width - 2 * by, self.height - 2 * down)

    def contains(self, x: float, y: float) -> bool:
        """Return True if the point is inside the box."""
        return self.x <= x < self.right and self.y <= y < self.bottom


@dataclass(frozen=True, slots=True)
class Shape:
    """A mesh and the layer on which it is drawn."""

    layer: int
    mesh: Mesh


@dataclass(frozen=True, slots=True)
class Text:
    """A positioned, styled line of text."""

    layer: int
    text: str
    x: float
    """The text's x coordinate. `anchor` selects whether it marks the left edge, center or right edge."""
    y: float
    """The y coordinate of the vertical center of the lowercase letters."""
    size: float
    ink: Ink
    bold: bool
    anchor: str
    room: float
    """Maximum width of the text, in the same units as `x` and `y`."""


@dataclass(frozen=True, slots=True)
class Target:
    """A named, clickable area. Pressing Enter also activates the area if it has keyboard focus."""

    name: str
    box: Box
    is_field: bool = False
    in_tabs: bool = True
    """True if the player can move the focus to this area with the Tab key."""


@dataclass(slots=True)
class Page:
    """The display list for one frame: its shapes, its text and its clickable areas (targets)."""

    frame_context: FrameContext
    items: list[Shape | Text] = field(default_factory=list)
    targets: list[Target] = field(default_factory=list)
    """The clickable areas. Where two overlap, the one that was added later receives the click."""
    redraw_s: float | None = None
    """Seconds until an animation needs the next redraw, or None if the page is static."""
    base: int = 0
    """Offset added to the layer of each new item, so that overlays appear above existing content."""

    def redraw_in(self, in_s: float) -> None:
        """Request a redraw within `in_s` seconds. A value of zero requests a redraw in the very next frame."""
        self.redraw_s = in_s if self.redraw_s is None else min(self.redraw_s, in_s)

    # --- shapes and text ---

    def draw(self, mesh: Mesh, layer: int = 1) -> None:
        self.items.append(Shape(self.base + layer, mesh))

    def write(
        self,
        text: str,
        x: float,
        y: float,
        size: float = 16.0,
        colour: Colour = TEXT,
        *,
        room: float,
        bold: bool = False,
        anchor: str = "left",
        layer: int = 1,
        alpha: int = 255,
    ) -> float:
        """Add a line of text, truncated to fit `room`, and return its width.

        Args:
            text: The text, without line breaks.
            x: The left edge, center or right edge, depending on `anchor`.
            y: The vertical center.
            size: The font size.
            colour: The text color.
            room: The maximum width.
            bold: Whether to use the bold font.
            anchor: `left`, `center` or `right`.
            layer: The layer to draw on.
            alpha: Opacity, from 0 (transparent) to 255 (opaque).
        """
        text = self.truncated(text, size, room, bold=bold)
        if text:
            shade = ink(colour, alpha)
            self.items.append(Text(self.base + layer, text, x, y, size, shade, bold, anchor, room))
        return self.frame_context.measure(text, size, bold)

    def truncated(self, text: str, size: float, room: float, *, bold: bool = False) -> str:
        """Return the text, truncated with an ellipsis if it is wider than `room`."""
        measure = self.frame_context.measure
        if measure(text, size, bold) <= room:
            return text
        letters = clusters(text)
        low, high = 0, len(letters)
        while low < high:
            middle = (low + high + 1) // 2
            if measure("".join(letters[:middle]).rstrip() + "…", size, bold) <= room:
                low = middle
            else:
                high = middle - 1
        return "".join(letters[:low]).rstrip() + "…" if low else ""

    def format_to_fit(
        self, message: str, names: tuple[str, ...], size: float, room: float, *, bold: bool = False
    ) -> str:
        """Fill `names` into the format string `message`, and return a result that fits the width `room`.

        The longest name is shortened repeatedly until the result fits or no name can be shortened further.
        """
        shown = list(names)
        while self.frame_context.measure(message.format(*shown), size, bold) > room:
            place = max(range(len(shown)), key=lambda k: len(shown[k]), default=0)
            if not shown or len(shown[place]) <= NAME_LENGTH_MIN:
                break
            shown[place] = "".join(clusters(shown[place].removesuffix("…"))[:-1]).rstrip() + "…"
        return english(message.format(*shown))

    def wrapped(self, text: str, size: float, room: float) -> list[str]:
        """Wrap text into lines no wider than `room`, splitting any word that is too long for a line."""
        lines = [""]
        for word in text.split(" "):
            longer = f"{lines[-1]} {word}" if lines[-1] else word
            if self.frame_context.measure(longer, size, False) <= room:
                lines[-1] = longer
                continue
            *whole, rest = self._split_word(word, size, room)
            if lines[-1]:
                lines.append("")
            lines[-1:] = [*whole, rest]
        return [line for line in lines if line]

    def _split_word(self, word: str, size: float, room: float) -> list[str]:
        parts = [""]
        for letter in clusters(word):
            if parts[-1] and self.frame_context.measure(parts[-1] + letter, size, False) > room:
                parts.append("")
            parts[-1] += letter
        return parts

    def paragraph(
        self, text: str, box: Box, size: float = 16.0, colour: Colour = TEXT, *, gap: float = 1.45, layer: int = 1
    ) -> float:
        """Add word-wrapped text inside `box`, and return the y coordinate just below the last line.

        Text that does not fit is cut off with an ellipsis.
        """
        y = box.y
        lines = self.wrapped(text, size, box.width)
        fit = max(1, int((box.height + 1) // (size * gap)))
        if len(lines) > fit:
            lines[fit - 1 :] = [self.truncated(f"{lines[fit - 1]}…", size, box.width)]
        for line in lines:
            self.write(line, box.x, y + size * gap / 2, size, colour, room=box.width + 1, layer=layer)
            y += size * gap
        return y

    def title(self, x: float, y: float) -> None:
        """Add the game's title and tagline."""
        self.write("HEXHOLD", x, y, 58.0, room=420, bold=True)
        self.write("A hex dice war that outlives its host", x + 3, y + 46, 18.0, QUIET, room=460)

    # --- widgets ---

    def panel(
        self, box: Box, colour: Colour = CARD, *, radius: float = RADIUS, layer: int = 1, alpha: int = 255
    ) -> None:
        """Add a rounded rectangle as a background."""
        self.draw(shapes.rounded(box.x, box.y, box.width, box.height, radius, ink(colour, alpha)), layer)

    def card(self, box: Box) -> None:
        """Add a background panel on the bottom layer."""
        self.panel(box, layer=0)

    def target(self, name: str, box: Box, *, is_field: bool = False, in_tabs: bool = True) -> bool:
        """Register a clickable area. Return True if it should be highlighted because of hover or focus."""
        self.targets.append(Target(name, box, is_field, in_tabs))
        if self.has_focus(name):
            ring = box.inset(-3)
            mesh = shapes.frame(ring.x, ring.y, ring.width, ring.height, RADIUS + 2, 2.0, ink((255, 255, 255)))
            self.draw(mesh, 4)
        return self.frame_context.hover == name or self.has_focus(name)

    def has_focus(self, name: str) -> bool:
        """Return True if the named clickable area has keyboard focus and the focus outline is being shown."""
        return self.frame_context.shows_focus and self.frame_context.focus == name

    def button(
        self,
        name: str,
        box: Box,
        label: str,
        under: str = "",
        *,
        kind: str = "quiet",
        enabled: bool = True,
        size: float = 17.0,
    ) -> None:
        """Add a button.

        Args:
            name: The action name passed to `Screen.act` when the button is pressed.
            box: The button's bounds.
            label: The text on the button.
            under: A smaller second line, such as a keyboard shortcut or an explanation.
            kind: The style: `main` (primary action), `quiet`, `danger` or `on` (selected).
            enabled: False grays out the button and ignores presses.
            size: The label's font size.
        """
        ground = {"main": LEAF, "quiet": ROW, "danger": (128, 44, 40), "on": (30, 84, 122)}[kind]
        letters, small = (TEXT, QUIET) if kind == "quiet" else (WHITE, WHITE)
        if not enabled:
            # Dim the button, but keep its second line of text bright. That line explains why the button is
            # disabled.
            ground, letters, small = mixed(ROW, CARD, 50), QUIET, TEXT
        elif self.target(name, box):
            ground = mixed(ground, (255, 255, 255), 14)
        self.panel(box, ground, layer=2)
        x, y = box.middle
        room = box.width - 20
        bold = kind in ("main", "danger")
        if under:
            self.write(label, x, y - 9, size, letters, room=room, bold=bold, anchor="center", layer=3)
            self.write(under, x, y + 14, 13.0, small, room=room, anchor="center", layer=3)
        else:
            self.write(label, x, y, size, letters, room=room, bold=bold, anchor="center", layer=3)

    def field(self, name: str, box: Box, typed: Field, placeholder: str, *, size: float = 17.0) -> None:
        """Add a text field that scrolls horizontally to keep the cursor visible."""
        focused = self.frame_context.focus == name
        self.target(name, box, is_field=True)
        self.panel(box, mixed(BACKGROUND, ROW, 35), radius=8.0, layer=2)
        edge = ink(mixed(QUIET, CARD, 20) if focused else RAISED)
        self.draw(shapes.frame(box.x, box.y, box.width, box.height, 8.0, 1.5, edge), 3)
        room, y = box.width - 24, box.middle[1]
        if not typed.text and not focused:
            self.write(placeholder, box.x + 12, y, size, mixed(QUIET, CARD, 12), room=room, layer=3)
            return
        before = typed.text[: typed.cursor]
        measure = self.frame_context.measure
        first = bisect_left(range(len(before)), True, key=lambda k: measure(before[k:], size, False) <= room - 4)
        rest = range(typed.cursor, len(typed.text))
        last = typed.cursor + bisect_left(
            rest, True, key=lambda k: measure(typed.text[first : k + 1], size, False) > room
        )
        self.write(typed.text[first:last], box.x + 12, y, size, room=room, layer=3)
        if focused:
            self.redraw_in(BLINK_S - self.frame_context.now % BLINK_S)
            if self.frame_context.now % (2 * BLINK_S) < BLINK_S:
                x = box.x + 12 + self.frame_context.measure(before[first:], size, False)
                self.draw(shapes.rectangle(x, y - size * 0.7, 1.5, size * 1.4, ink(TEXT)), 4)

    def checkbox(self, name: str, box: Box, label: str, *, is_checked: bool) -> None:
        """Add a box that the player can tick, with a label that is clickable too."""
        lit = self.target(name, box)
        y = box.middle[1]
        self.panel(Box(box.x, y - 11, 22, 22), shapes.mixed(ROW, TEXT, 32 if lit else 16), radius=5.0)
        if is_checked:
            self.draw(glyphs.tick(box.x + 11, y, 15.0, ink(TEXT)), 2)
        self.write(label, box.x + 32, y, 15.0, TEXT if lit or is_checked else QUIET, room=box.width - 32)

    def choice(self, name: str, box: Box, label: str, value: str, *, enabled: bool = True) -> None:
        """Add a labeled value with left and right arrows that step through the choices.

        The arrows are clickable areas named `<name> -` and `<name> +`.
        """
        y = box.middle[1]
        value_width = min(250.0, box.width * 0.66)
        self.write(label, box.x, y, 16.0, QUIET, room=box.width - value_width - 12)
        left, right = (
            Box(box.right - value_width, box.y, 34, box.height),
            Box(box.right - 34, box.y, 34, box.height),
        )
        middle = Box(left.right, box.y, right.x - left.right, box.height)
        if not enabled:
            self.write(value, box.right, y, 16.0, TEXT, room=value_width, anchor="right")
            return
        self.panel(Box(left.x, box.y, value_width, box.height), ROW, radius=8.0)
        for spot, sign in ((left, "-"), (right, "+")):
            lit = self.target(f"{name} {sign}", spot)
            shade = ink(TEXT if lit else QUIET)
            self.draw(glyphs.chevron(*spot.middle, 13.0, shade, left=sign == "-"), 2)
        self.write(value, *middle.middle, 16.0, TEXT, room=middle.width - 4, anchor="center", layer=2)

    def badge(self, colour: int, box: Box, shade: Colour) -> None:
        """Add a badge with a seat's color and symbol."""
        self.panel(box, shade, radius=box.width * 0.22, layer=2)
        self.draw(glyphs.glyph(colour, *box.middle, box.width * 0.56, ink((10, 14, 20))), 3)

    def dim(self, alpha: int = 170) -> None:
        """Darken the whole screen, as the backdrop for an overlay."""
        self.draw(
            shapes.rectangle(0, 0, self.frame_context.width, self.frame_context.height, ink((6, 8, 12), alpha)), -1
        )

    def target_at(self, x: float, y: float) -> str:
        """Return the name of the topmost clickable area at a point, or "" if there is none."""
        return next((target.name for target in reversed(self.targets) if target.box.contains(x, y)), "")

    def box_of(self, name: str) -> Box | None:
        """Return the bounds of the named clickable area, or None if this frame has no such area."""
        return next((target.box for target in self.targets if target.name == name), None)
