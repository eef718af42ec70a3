"""Sanitizes untrusted strings for display, such as member names and the titles of games on the LAN.

A sanitized string cannot move the terminal's cursor or reverse the text direction. Titles also have their
invisible characters removed. Characters that merely look like other characters are not detected.

This module defines its own character ranges instead of using `unicodedata`, whose tables differ between Python
versions.
"""

_TAGS = (0xE0000, 0xE007F)
"""These spell the flags of regions, such as Scotland."""
_SURROGATES = (0xD800, 0xDFFF)
_CONTROLS = (
    (0x0000, 0x001F),  # ASCII controls, including line breaks and terminal escapes
    (0x007F, 0x009F),
    (0x061C, 0x061C),  # this range and the next three: characters that control the text direction
    (0x200E, 0x200F),
    (0x2028, 0x202E),
    (0x2066, 0x2069),
    (0xFFF9, 0xFFFB),
    _TAGS,
)
"""The code point ranges of control characters.

Never change these ranges. They are used to sanitize member names, which are then stored in the replicated state.
If two library versions used different ranges, their members could end up with different states.
"""

_INVISIBLE = (
    (0x00AD, 0x00AD),  # soft hyphen
    (0x034F, 0x034F),
    (0x115F, 0x1160),  # Hangul fillers, which render as blanks (U+3164 and U+FFA0 below are two more)
    (0x17B4, 0x17B5),
    (0x180B, 0x180F),
    (0x200B, 0x200D),
    (0x2060, 0x206F),
    (0x2800, 0x2800),
    (0x3164, 0x3164),
    (0xD800, 0xF8FF),  # surrogates, which UTF-8 cannot encode, and the private use area
    (0xFE00, 0xFE0F),
    (0xFEFF, 0xFEFF),
    (0xFFA0, 0xFFA0),
    (0xFFF0, 0xFFF8),
    (0xFFFE, 0xFFFF),
    (0x1D173, 0x1D17A),
    (0xE0080, 0x10FFFF),
)


def displayed_name(name: str) -> str:
    """Return a member name with each control character replaced by "?"."""
    return "".join("?" if _is_in(_CONTROLS, letter) else letter for letter in name)


def displayed_reason(reason: str) -> str:
    """Sanitize an error message from another member: replace control characters, except newlines, with "?"."""
    return "\n".join(map(displayed_name, reason.split("\n")))


def displayed_sentence(text: str) -> str:
    """Return a text as one line without controls. Unlike a title, it keeps the joiners and tags within emoji."""
    hidden = (*(each for each in _CONTROLS if each != _TAGS), _SURROGATES)
    return _without(hidden, text)


def displayed_title(title: str) -> str:
    """Sanitize a game's title for display.

    Control characters and invisible characters are removed, and each run of whitespace becomes a single space. The
    result can be empty. This function is idempotent.
    """
    return _without(_CONTROLS + _INVISIBLE, title)


def _without(hidden: tuple[tuple[int, int], ...], text: str) -> str:
    words = ("".join(letter for letter in word if not _is_in(hidden, letter)) for word in text.split())
    return " ".join(word for word in words if word)


def _is_in(ranges: tuple[tuple[int, int], ...], letter: str) -> bool:
    return any(first <= ord(letter) <= last for first, last in ranges)
