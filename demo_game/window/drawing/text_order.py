"""Prepares right-to-left text for drawing, by reordering its characters and joining Arabic letters.

Without this module, Hebrew would be drawn backward and Arabic letters would not join, because pyglet draws glyphs
from left to right on every platform:

- On Linux and macOS, pyglet fetches one glyph at a time (font/freetype.py, font/quartz.py).
- On Windows, pyglet receives the glyphs in logical order and ignores their direction (font/dwrite, DrawGlyphRun).
"""

import re
from functools import lru_cache

from failover.encoding.text_order import MIRRORED, has_right_to_left, reorder

_MIRRORABLE = r"[()\[\]{}<>«»]"
_MARK = "\U000e01ef"
"""A combining character that no font uses. Like any other, it takes the direction of the character before it."""


@lru_cache(maxsize=2_000)
def displayed(text: str) -> str:
    """Return a line of text in visual (left-to-right) order, with Arabic letters joined."""
    if text.isascii() or not has_right_to_left(text):
        return text
    from arabic_reshaper import reshape  # noqa: PLC0415 - most players never need it

    joined = str(reshape(text))
    try:
        from bidi import get_display  # noqa: PLC0415
    except ImportError:  # python-bidi has no wheel for Windows on Arm
        return reorder(joined)
    # python-bidi neither mirrors brackets (rule L4 of UAX #9) nor reports directions. A bracket is in a
    # right-to-left run if a mark that followed it comes out in front of it.
    marked = re.sub(_MIRRORABLE, rf"\g<0>{_MARK}", joined.replace(_MARK, ""))
    return re.sub(f"{_MIRRORABLE}{_MARK}|{_MARK}{_MIRRORABLE}", _unmarked, str(get_display(marked)))


def _unmarked(pair: re.Match[str]) -> str:
    first, second = pair[0][0], pair[0][1]
    return second.translate(MIRRORED) if first == _MARK else first
