"""Adds color emoji to a font on Linux.

Noto Color Emoji cannot be an ordinary fallback font. It has bitmaps of only one size, which pyglet draws 136
pixels wide in text of any size. This module puts each bitmap into the font's glyph cache, with a smaller quad.

pyglet does not shape text, so a compound emoji, such as a family or a flag, is drawn as its parts.
"""

import ctypes
import re
from functools import lru_cache
from typing import Any

from pyglet import font, image

FAMILY = "Noto Color Emoji"
_PICTOGRAPHS_START = 0x1F000
"""From here on, a color glyph is preferred even if the text's font has a black-and-white one."""
_MODIFIER = re.compile("[\ufe0f\U0001f3fb-\U0001f3ff\U000e0020-\U000e007f]")
"""Selectors, skin tones and tags. They have no meaning without shaping, so they are left out."""
_HEIGHT = 1.1
_DESCENT = 0.2
"""The height of an emoji as a share of the font size, and the share of that which is below the baseline."""


def add_glyphs(target: Any, text: str, pixels: float) -> list[int]:
    """Give a FreeType font the emoji that `text` needs, and return their positions in the text."""
    positions = []
    for index, character in enumerate(text):
        if _MODIFIER.match(character) and character not in target.glyphs:
            target.glyphs[character] = target.create_glyph(image.ImageData(1, 1, "RGBA", bytes(4)))
        elif _is_emoji(target, character):
            if character not in target.glyphs:
                target.glyphs[character] = _create_glyph(target, character, max(1, round(pixels * _HEIGHT)))
            positions.append(index)
    return positions


@lru_cache(maxsize=1)
def _emoji_font() -> Any:
    """Return the font, or None unless it is installed in its bitmap edition. pyglet cannot draw the other."""
    if not font.have_font(FAMILY):
        return None
    loaded: Any = font.load(FAMILY, 12)
    return loaded if loaded.face.ft_face.contents.num_fixed_sizes else None


def _is_emoji(target: Any, character: str) -> bool:
    if ord(character) < _PICTOGRAPHS_START and target.face.get_character_index(character):
        return False
    return _has_bitmap(character)


@lru_cache(maxsize=4_096)
def _has_bitmap(character: str) -> bool:
    source = _emoji_font()
    if source is None or not source.face.get_character_index(character):
        return False
    return bool(source.get_glyph_slot(character).bitmap.rows)


def _create_glyph(target: Any, character: str, height: int) -> Any:
    picture = _picture(character)
    width = round(height * picture.width / picture.height)
    descent = round(height * _DESCENT)
    glyph = target.create_glyph(picture)
    glyph.set_bearings(descent, 0, width)
    glyph.vertices = (0, -descent, width, height - descent)
    return glyph


@lru_cache(maxsize=1_024)
def _picture(character: str) -> image.ImageData:
    """Return an emoji at half its size, from which OpenGL can shrink it further without jagged edges.

    FreeType's pixels are premultiplied BGRA, with the top row first. pyglet's are RGBA, with the bottom row first.
    """
    bitmap = _emoji_font().get_glyph_slot(character).bitmap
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
