"""Cleans and compares the text that players type."""

import unicodedata

JOINERS = "\u200c\u200d"
"""The only invisible characters that an answer may contain. Emoji and Persian need them."""
_QUOTES = '"`\u00ab\u00b4\u00bb\u02bc\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u2039\u203a'
_PLAIN_QUOTES = str.maketrans(dict.fromkeys(_QUOTES, "'"))


def normalized(text: str) -> str:
    """Return the text as one line, without control characters, invisible formatting or extra spaces."""
    kept = (c for c in text if c.isspace() or c in JOINERS or unicodedata.category(c) not in ("Cc", "Cf", "Cs"))
    return unicodedata.normalize("NFC", " ".join("".join(kept).split())).strip(f" {JOINERS}")


def folded(text: str) -> str:
    """Return a key that ignores case and the style of quotes, both of which a phone's keyboard chooses."""
    return text.translate(_PLAIN_QUOTES).casefold()


def merged(answers: dict[bytes, str]) -> dict[bytes, str]:
    """Return the answers, with one spelling for all those that have the same `folded` key."""
    spellings: dict[str, str] = {}
    for text in sorted(answers.values()):
        spellings.setdefault(folded(text), text)
    return {author: spellings[folded(text)] for author, text in answers.items()}
