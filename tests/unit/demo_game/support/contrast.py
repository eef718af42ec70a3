"""Computes the contrast between a page's text and its background, as defined in WCAG 2.1, section 1.4.3."""

from collections.abc import Iterator

from demo_game.rules.palette import BACKGROUND, Colour
from demo_game.window.drawing.page import Page, Shape, Text
from demo_game.window.drawing.shapes import Ink, Mesh, mixed


def contrast(one: Colour, other: Colour) -> float:
    """Return the contrast ratio of two colors, from 1 (identical) to 21 (black and white)."""
    light, dark = sorted((_luminance(one), _luminance(other)), reverse=True)
    return (light + 0.05) / (dark + 0.05)


def _luminance(colour: Colour) -> float:
    parts = [part / 255 for part in colour]
    red, green, blue = (p / 12.92 if p <= 0.03928 else ((p + 0.055) / 1.055) ** 2.4 for p in parts)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


def contrasts(page: Page, above: int = 0) -> Iterator[tuple[Text, float]]:
    """Yield each text item on layer `above` or higher, with its lowest contrast ratio against its background."""
    drawn = sorted((item for item in page.items if isinstance(item, Shape)), key=lambda item: -item.layer)
    boxes = [_box(item.mesh) for item in drawn]
    for text in page.items:
        if isinstance(text, Text) and text.layer >= above:
            below = [(item.mesh, box) for item, box in zip(drawn, boxes, strict=True) if item.layer <= text.layer]
            yield text, min(_at(text, below, part, page) for part in (0.1, 0.9))


def _at(text: Text, below: list[tuple[Mesh, tuple[float, ...]]], part: float, page: Page) -> float:
    """Return a text item's contrast ratio at the fraction `part` of its width."""
    width = page.frame_context.measure(text.text, text.size, text.bold)
    left = {"left": text.x, "center": text.x - width / 2, "right": text.x - width}[text.anchor]
    x, y = left + part * width, text.y
    shades: list[Ink] = []
    for mesh, (x0, y0, x1, y1) in below:
        if x0 <= x <= x1 and y0 <= y <= y1:
            shades += _over(mesh, x, y)
            if shades and shades[-1][3] == 255:
                break  # opaque, so lower shapes are hidden
    ground = BACKGROUND
    for shade in reversed(shades):
        ground = mixed(ground, shade[:3], round(100 * shade[3] / 255))
    return contrast(mixed(ground, text.ink[:3], round(100 * text.ink[3] / 255)), ground)


def _box(mesh: Mesh) -> tuple[float, float, float, float]:
    xs, ys = mesh.points[::2], mesh.points[1::2]
    return min(xs, default=1.0), min(ys, default=1.0), max(xs, default=0.0), max(ys, default=0.0)


def _over(mesh: Mesh, x: float, y: float) -> list[Ink]:
    """Return the colors of the triangles that cover a point, from the topmost down to the first opaque one."""
    points, inks = mesh.points, mesh.inks
    found = []
    for start in range(len(points) - 6, -1, -6):
        ax, ay, bx, by, cx, cy = points[start : start + 6]
        one, two = (bx - ax) * (y - ay) - (by - ay) * (x - ax), (cx - bx) * (y - by) - (cy - by) * (x - bx)
        if one * two > 0 and one * ((ax - cx) * (y - cy) - (ay - cy) * (x - cx)) > 0:
            red, green, blue, alpha = inks[2 * start : 2 * start + 4]
            found.append((red, green, blue, alpha))
            if alpha == 255:
                break
    return found
