"""Font selection and text measurement.

The game uses the system's sans-serif font, so it does not need to ship one. On Linux, pyglet's FreeType backend
does not search other fonts for missing glyphs, so this module lists the fallback fonts explicitly. Windows and
macOS find fallbacks and shape text automatically.
"""

import sys
from functools import lru_cache

from pyglet import font
from pyglet.font.base import Font

from demo_game.window.drawing import shaping
from demo_game.window.drawing.writing import LEFT_TO_RIGHT_MARK
from failover.encoding.text_order import displayed

_FAMILIES = {
    # The last three fonts are for running under Wine.
    "win32": ("Segoe UI", "Arial", "Liberation Sans", "DejaVu Sans", "Tahoma"),
    "darwin": ("Helvetica Neue", "Helvetica"),
}
_DEFAULT_FAMILIES = ("DejaVu Sans", "Noto Sans", "Liberation Sans", "FreeSans")
_FALLBACK_FAMILIES = (
    "Noto Sans",
    "Noto Sans CJK SC",
    "Noto Sans CJK JP",
    "WenQuanYi Zen Hei",
    "Droid Sans Fallback",
    "Noto Sans Arabic",
    "Noto Sans Hebrew",
    "FreeSans",
    "Unifont",
)
POINTS_PER_PIXEL = 72 / 96


def families() -> tuple[str, ...]:
    """Return this platform's font families in order of preference."""
    return _FAMILIES.get(sys.platform, _DEFAULT_FAMILIES)


@lru_cache(maxsize=1)
def family() -> str:
    """Return the name of the most preferred font family that is installed.

    If none of the families is installed, pyglet substitutes another font on Linux and macOS, but fails on Windows.
    The list for Windows therefore ends with Tahoma, which comes with both Windows and Wine.
    """
    return next((name for name in families() if font.have_font(name)), families()[0])


@lru_cache(maxsize=128)
def load(pixels: float, bold: bool) -> Font:
    """Load the font at a size given in pixels."""
    weight = "bold" if bold else "normal"
    loaded = font.load(family(), pixels * POINTS_PER_PIXEL, weight=weight)
    if sys.platform not in _FAMILIES and not getattr(loaded, "fallbacks", None):
        for name in _FALLBACK_FAMILIES:
            if name != family() and font.have_font(name):
                loaded.add_fallback(font.load(name, pixels * POINTS_PER_PIXEL, weight=weight))
    return loaded


def prepared(text: str, pixels: float, bold: bool) -> tuple[str, list[int]]:
    """Load the font with the glyphs that a line needs. Return the string to draw, and its emoji's positions."""
    loaded = load(pixels, bold)
    needs_shaping = sys.platform not in _FAMILIES and not text.isascii()
    if needs_shaping:
        text = shaping.shaped(loaded, text, pixels)  # first, because reversing a flag's letters would change it
    text = displayed(text, is_english=False).replace(LEFT_TO_RIGHT_MARK, "")
    return text, [index for index, each in enumerate(text) if needs_shaping and shaping.is_colored(each)]


@lru_cache(maxsize=20_000)
def width_px(text: str, pixels: float, bold: bool) -> float:
    """Return the width of a line of text in pixels."""
    text, _ = prepared(text, pixels, bold)
    glyphs, places = load(pixels, bold).get_glyphs(text)
    return float(sum(glyph.advance + place.x_advance for glyph, place in zip(glyphs, places, strict=True)))
