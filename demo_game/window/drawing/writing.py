"""Finds the direction of a text, and the places where it may be cut. It needs no display."""

import unicodedata

LEFT_TO_RIGHT_MARK = "\u200e"
_JOINER = "\u200d"
_VIRAMA_CLASS = 9
_FLAG_LETTERS = range(0x1F1E6, 0x1F200)
_SKIN_TONES = range(0x1F3FB, 0x1F400)
_TAGS = range(0xE0020, 0xE0080)


def is_right_to_left(text: str) -> bool:
    """Return whether any letter belongs to a script such as Arabic or Hebrew."""
    return any(unicodedata.bidirectional(each) in ("R", "AL") for each in text)


def english(line: str) -> str:
    """Return a line that runs from left to right, even if it starts with an Arabic or Hebrew name."""
    return LEFT_TO_RIGHT_MARK + line if is_right_to_left(line) else line


def clusters(text: str) -> list[str]:
    """Split a text into what readers see as characters, such as a syllable with its vowel sign, or a flag.

    This approximates Unicode's grapheme clusters, which `unicodedata` offers only from Python 3.15.
    """
    if text.isascii():
        return list(text)
    found: list[str] = []
    for character in text:
        if found and _continues(found[-1], character):
            found[-1] += character
        else:
            found.append(character)
    return found


def _continues(cluster: str, character: str) -> bool:
    code = ord(character)
    if code in _FLAG_LETTERS:
        return len(cluster) == 1 and ord(cluster) in _FLAG_LETTERS
    category = unicodedata.category(character)
    if category.startswith("M") or character in ("\u200c", _JOINER) or code in _SKIN_TONES or code in _TAGS:
        return True
    if unicodedata.combining(cluster[-1]) == _VIRAMA_CLASS:
        return category == "Lo"
    return cluster[-1] == _JOINER and category in ("Lo", "So", "Sm")
