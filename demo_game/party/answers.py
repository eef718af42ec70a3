"""Cleans and compares the text that players type."""

import re
import unicodedata

JOINERS = "\u200c\u200d"
"""The only invisible characters that an answer may contain outside a flag. Emoji and Persian need them."""
_REGIONAL_FLAG = re.compile(r"(\U0001f3f4[\U000e0030-\U000e0039\U000e0061-\U000e007a]{3,7}\U000e007f)")
"""A flag such as Scotland's is a black flag, followed by the region's code in invisible tag characters."""
_BLANKS = "\u115f\u1160\u2800\u3164\uffa0\ufffc\U0001d159"
"""Unicode counts these as letters or symbols, but fonts draw nothing for them."""
_QUOTES = '"`\u00ab\u00b4\u00bb\u02bc\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u2039\u203a'
_PLAIN_QUOTES = str.maketrans(dict.fromkeys(_QUOTES, "'"))


def normalized(text: str) -> str:
    """Return the text as one line, without control characters, invisible formatting or extra spaces.

    The result is empty if it would look blank.
    """
    parts = _REGIONAL_FLAG.split(text)
    parts[::2] = map(_without_controls, parts[::2])
    line = unicodedata.normalize("NFC", " ".join("".join(parts).split())).strip(f" {JOINERS}")
    return line if any(map(_is_visible, line)) else ""


def _without_controls(text: str) -> str:
    kept = (c for c in text if c.isspace() or c in JOINERS or unicodedata.category(c) not in ("Cc", "Cf", "Cs"))
    return "".join(kept)


def _is_visible(character: str) -> bool:
    return character not in _BLANKS and unicodedata.category(character) not in ("Cf", "Mn", "Zs")


def folded(text: str) -> str:
    """Return a key that ignores case and the style of quotes, both of which a phone's keyboard chooses."""
    return text.translate(_PLAIN_QUOTES).casefold()


def merged(answers: dict[bytes, str]) -> dict[bytes, str]:
    """Return the answers, with one spelling for all those that have the same `folded` key."""
    spellings: dict[str, str] = {}
    for text in sorted(answers.values()):
        spellings.setdefault(folded(text), text)
    return {author: spellings[folded(text)] for author, text in answers.items()}
