"""Adds color emoji to a font on Linux.

Noto Color Emoji cannot be an ordinary fallback font. It has bitmaps of only one size, which pyglet draws 136
pixels wide in text of any size. This module makes a glyph of each bitmap, with a smaller quad.
"""

import ctypes
import re
from functools import lru_cache
from typing import Any

from pyglet import font, image

FAMILY = "Noto Color Emoji"
_PICTOGRAPHS_START = 0x1F000
"""From here on, a color glyph is preferred even if the text's font has a black-and-white one."""
_MODIFIER = re.compile("[\ufe0e\ufe0f\U0001f3fb-\U0001f3ff\U000e0020-\U000e007f]")
_HEIGHT = 1.1
_DESCENT = 0.2
"""The height of an emoji as a share of the font size, and the share of that which is below the baseline."""


def without_modifiers(text: str) -> str:
    """Remove the selectors, skin tones and tags, which have no meaning without shaping."""
    return _MODIFIER.sub("", text)


@lru_cache(maxsize=1)
def _emoji_font() -> Any:
    """Return the font, or None unless it is installed in its bitmap edition. pyglet cannot draw the other."""
    if not font.have_font(FAMILY):
        return None
    loaded: Any = font.load(FAMILY, 12)
    return loaded if loaded.face.ft_face.contents.num_fixed_sizes else None


def is_emoji(cluster: str, *, is_in_text_font: bool) -> bool:
    """Return whether to draw a cluster of characters with the emoji font."""
    if is_in_text_font and ord(cluster[0]) < _PICTOGRAPHS_START and "\ufe0f" not in cluster:
        return False
    source = _emoji_font()
    return source is not None and has_bitmap(source.face.get_character_index(cluster[0]))


@lru_cache(maxsize=4_096)
def has_bitmap(glyph_index: int) -> bool:
    """Return whether the emoji font draws anything for this glyph."""
    return bool(glyph_index and _emoji_font().get_glyph_slot_index(glyph_index).bitmap.rows)


def create_glyph(target: Any, glyph_index: int, pixels: float) -> Any:
    """Return one of the emoji font's glyphs for use in the font `target`, whose size is `pixels`."""
    picture = _picture(glyph_index)
    height = max(1, round(pixels * _HEIGHT))
    width = round(height * picture.width / picture.height)
    descent = round(height * _DESCENT)
    glyph = target.create_glyph(picture)
    glyph.set_bearings(descent, 0, width)
    glyph.vertices = (0, -descent, width, height - descent)
    return glyph


@lru_cache(maxsize=1_024)
def _picture(glyph_index: int) -> image.ImageData:
    """Return an emoji at half its size, from which OpenGL can shrink it further without jagged edges.

    FreeType's pixels are premultiplied BGRA, with the top row first. pyglet's are RGBA, with the bottom row first.
    """
    bitmap = _emoji_font().get_glyph_slot_index(glyph_index).bitmap
    pitch = bitmap.pitch
    data = ctypes.string_at(bitmap.buffer, pitch * bitmap.rows)
    width = bitmap.width // 2
    height = bitmap.rows // 2
    result = bytearray()
    for row in reversed(range(height)):
        for column in range(width):
            start = 2 * (row * pitch + column * 4)
            result += _average(data[start : start + 8] + data[start + pitch : start + pitch + 8])
    return image.ImageData(width, height, "RGBA", bytes(result))


def _average(pixels: bytes) -> bytes:
    alpha = sum(pixels[3::4])
    if not alpha:
        return bytes(4)
    red, green, blue = (min(255, 255 * sum(pixels[channel::4]) // alpha) for channel in (2, 1, 0))
    return bytes((red, green, blue, alpha // 4))
