"""Prepares right-to-left text for drawing, by reordering its characters and joining Arabic letters.

Without this module, Hebrew would be drawn backward and Arabic letters would not join, because pyglet draws glyphs
from left to right on every platform:

- On Linux and macOS, pyglet fetches one glyph at a time (font/freetype.py, font/quartz.py).
- On Windows, pyglet receives the glyphs in logical order and ignores their direction (font/dwrite, DrawGlyphRun).
"""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache
from itertools import groupby
from operator import itemgetter

_RIGHT_TO_LEFT = (
    (0x0590, 0x08FF),  # Hebrew, Arabic, Syriac, Thaana, N'Ko, Samaritan, Mandaic
    (0xFB1D, 0xFDFF),  # Hebrew and Arabic presentation forms
    (0xFE70, 0xFEFF),
    (0x10800, 0x10FFF),
    (0x1E800, 0x1EFFF),
)
_KINDS = {"L": "L", "R": "R", "AL": "R", "EN": "N", "AN": "N"}
"""Maps Unicode bidirectional classes to L (left-to-right), R (right-to-left) or N (number).

Classes that are not listed are treated as neutral.
"""
_MIRRORED = str.maketrans("()[]{}<>«»", ")(][}{><»«")
_MIRRORABLE = r"[()\[\]{}<>«»]"
_MARK = "\U000e01ef"
"""A combining character that no font uses. Like any other, it takes the direction of the character before it."""


def has_right_to_left(text: str) -> bool:
    """Return True if the text contains characters from a right-to-left script."""
    return any(first <= ord(sign) <= last for sign in text for first, last in _RIGHT_TO_LEFT)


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
        return _reorder(joined)
    # python-bidi neither mirrors brackets (rule L4 of UAX #9) nor reports directions. A bracket is in a
    # right-to-left run if a mark that followed it comes out in front of it.
    marked = re.sub(_MIRRORABLE, rf"\g<0>{_MARK}", joined.replace(_MARK, ""))
    return re.sub(f"{_MIRRORABLE}{_MARK}|{_MARK}{_MIRRORABLE}", _unmarked, str(get_display(marked)))


def _unmarked(pair: re.Match[str]) -> str:
    first, second = pair[0][0], pair[0][1]
    return second.translate(_MIRRORED) if first == _MARK else first


def _reorder(line: str) -> str:
    """Reorder a line for display with a simplified version of the Unicode bidirectional algorithm.

    The result is good enough for names and chat. The rules are:

    - The first letter sets the direction of the line.
    - Spaces and punctuation between two words of the same direction take that direction.
    - All other spaces and punctuation take the direction of the line.
    - Digits keep their order.
    - Unicode's explicit embedding characters are ignored.
    """
    kinds = [_KINDS.get(unicodedata.bidirectional(character), " ") for character in line]
    base = next((kind for kind in kinds if kind in "LR"), "L")
    directions, last = [], base
    for kind in kinds:
        last = kind if kind in "LR" else last
        directions.append(last if kind == "N" else kind)  # a number takes the direction of the preceding text
    padded = base + "".join(directions) + base
    resolved = re.sub(
        r"(?<=(\S)) +(?=(\S))", lambda gap: (gap[1] if gap[1] == gap[2] else base) * len(gap[0]), padded
    )
    runs = []
    for direction, group in groupby(zip(line, resolved[1:-1], strict=True), key=itemgetter(1)):
        run = "".join(character for character, _ in group)
        if direction == "R":
            run = "".join(reversed(re.findall(r"\d+(?:[.,:]\d+)*|.", run.translate(_MIRRORED), re.DOTALL)))
        runs.append(run)
    return "".join(reversed(runs) if base == "R" else runs)
