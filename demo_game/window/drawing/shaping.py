"""Draws emoji, and scripts such as Devanagari, with the system's fonts and pyglet's HarfBuzz binding on Linux.

pyglet 2.1's `text_shaping = "harfbuzz"` option cannot do this alone. It shapes a whole line with one font, appends
the glyphs of every fallback font for a missing character, and needs as many glyphs as characters. This module
therefore shapes each run of text with that run's font. It adds each resulting glyph to the label's font under an
unused code point, so that a label draws the glyphs like any other characters.

Without the HarfBuzz library, each character gets its own glyph, so a flag or a family is drawn as its parts.
Right-to-left text is left to `text_order.displayed`, because the binding shapes only from left to right.
"""

import unicodedata
from copy import copy
from functools import lru_cache
from itertools import groupby
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from pyglet import font
from pyglet.font import harfbuzz

from demo_game.window.drawing import emoji
from demo_game.window.drawing.writing import clusters, is_right_to_left

_FAMILIES = ("Noto Sans {}", "Noto Serif {}", "Lohit {}")
_LETTERS_START = 0xF0000
"""Private-use characters, which run from left to right."""
_EMOJI_START = 0x40000
"""Unassigned code points, which take the direction of the text around them, as emoji do."""


class _Placed(NamedTuple):
    """A glyph of some font, and its position in pixels."""

    family: str
    glyph_index: int
    advance: int
    x: int = 0
    y: int = 0


_stand_ins: WeakKeyDictionary[Any, dict[_Placed, str]] = WeakKeyDictionary()


def shaped(target: Any, text: str, pixels: float) -> str:
    """Give a FreeType font the glyphs that `text` needs, and return the string that draws them."""
    parts = []
    for family, group in groupby(clusters(text), lambda cluster: _family_for(target, cluster)):
        run = "".join(group)
        if family is None:
            parts.append(emoji.without_modifiers(run))
            continue
        source = _load(family, target.size, target.weight)
        for placed in _shape(source, run, pixels):
            if family != emoji.FAMILY or emoji.has_bitmap(placed.glyph_index):
                parts.append(_stand_in(target, source, placed, pixels))
    return "".join(parts)


def is_colored(character: str) -> bool:
    """Return whether a character from `shaped` draws an emoji."""
    return _EMOJI_START <= ord(character) < 2 * _EMOJI_START


def _family_for(target: Any, cluster: str) -> str | None:
    """Return the font with which to shape a cluster, or None if `target` and its fallbacks should draw it."""
    is_in_target = bool(target.face.get_character_index(cluster[0]))
    if emoji.is_emoji(cluster, is_in_text_font=is_in_target):
        return emoji.FAMILY
    if is_in_target or is_right_to_left(cluster):
        return None
    script = unicodedata.name(cluster[0], "").partition(" ")[0]
    return _family_of_script(script.title())


@lru_cache(maxsize=256)
def _family_of_script(script: str) -> str | None:
    return next(filter(font.have_font, (each.format(script) for each in _FAMILIES)), None)


@lru_cache(maxsize=128)
def _load(family: str, points: float, weight: str) -> Any:
    """pyglet keeps only three fonts alive, and each font that it loads again needs a new texture."""
    return font.load(family, points, weight=weight)


def _shape(source: Any, run: str, pixels: float) -> list[_Placed]:
    if harfbuzz.harfbuzz_available():
        glyphs = harfbuzz.get_resource_from_ft_font(source).shape_text(run, pixels)  # type: ignore[arg-type]
        keys = "codepoint", "x_advance", "x_offset", "y_offset"
        return [_Placed(source.name, *(round(glyph[key]) for key in keys)) for glyph in glyphs]
    indices = map(source.face.get_character_index, emoji.without_modifiers(run))
    return [_Placed(source.name, each, source.get_glyph_slot_index(each).advance.x // 64) for each in indices]


def _stand_in(target: Any, source: Any, placed: _Placed, pixels: float) -> str:
    known = _stand_ins.setdefault(target, {})
    if placed not in known:
        if placed.family == emoji.FAMILY:
            character = chr(_EMOJI_START + len(known))
            target.glyphs[character] = emoji.create_glyph(target, placed.glyph_index, pixels)
        else:
            character = chr(_LETTERS_START + len(known))
            target.glyphs[character] = _moved_glyph(source, placed)
        known[placed] = character
    return known[placed]


def _moved_glyph(source: Any, placed: _Placed) -> Any:
    source.render_glyph_indices([placed.glyph_index])
    glyph = copy(source.glyphs[placed.glyph_index])
    glyph.set_bearings(glyph.baseline - placed.y, glyph.lsb + placed.x, placed.advance)
    return glyph
