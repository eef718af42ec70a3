"""Cleans the codes, tickets and names that players type, and compares them with known ones."""

import re
import unicodedata

CODE_LETTERS = 8
"""The last characters of an internet code are the room's code on the LAN."""
_LOOKALIKES = str.maketrans("OIL", "011")
"""Codes contain no O, I or L, and the library reads these letters as digits."""
_DASHES = str.maketrans("\u30fc\u2212", "--")
"""What the hyphen key produces in a Japanese input method."""
TICKET_PREFIX = "FAILOVER1"
_CLUSTER_LETTERS = slice(len(TICKET_PREFIX) + 5, len(TICKET_PREFIX) + 30)
"""The letters of a ticket that encode nothing but its cluster's id, which is not a secret."""
_LABEL = re.compile(r"[^:]*:|(?:room |game )?(?:code|room|ticket)\s(?=.*-)", re.IGNORECASE)
"""Games show a label before the code, and players copy it too. A code with dashes never begins like this."""
_STRAY_MARKS = re.compile(r"[\u00ad\u061c\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]")
"""Keyboards and the clipboard add these invisible characters. Emoji and some scripts need joiners, which stay."""


def cleaned(typed: str) -> str:
    """Return a code or ticket without full-width letters, a label such as "Code:", or punctuation around it."""
    text = _trimmed(unicodedata.normalize("NFKC", typed).translate(_DASHES))
    if label := _LABEL.match(text):
        rest = _trimmed(text[label.end() :])
        if sum(map(str.isalnum, rest)) >= CODE_LETTERS:
            return rest
    return text or typed


def _trimmed(text: str) -> str:
    found = re.search(r"[^\W_](.*[^\W_])?", text, re.DOTALL)
    return found[0] if found else ""


def key_of(code: str) -> str:
    """Return a string that is equal for all spellings of a code, and for all tickets to one room."""
    letters = "".join(filter(str.isalnum, code)).upper()
    if letters.startswith(TICKET_PREFIX):
        return TICKET_PREFIX + letters[_CLUSTER_LETTERS]
    return letters.translate(_LOOKALIKES)[-CODE_LETTERS:]


def is_ticket(code: str) -> bool:
    """Return whether the player has typed a ticket rather than a short code."""
    return key_of(code).startswith(TICKET_PREFIX)


def looks_like_code(name: str) -> bool:
    """Return whether a name is probably a short code. "Anna-Lena" has the same shape, but is not."""
    has_shape = re.fullmatch(r"[0-9A-Za-z]{4}(-[0-9A-Za-z]{4}){1,2}", name) is not None
    return has_shape and (name.isupper() or any(map(str.isdigit, name)))


def cleaned_name(typed: str) -> str:
    """Return a name as one line with single spaces between its words, and without stray invisible characters."""
    return " ".join(_STRAY_MARKS.sub("", typed).split())


def is_same_name(one: str, other: str) -> bool:
    """Return whether two cleaned names would differ only in case and Unicode normalization."""
    return _folded(one) == _folded(other)


def name_distance(typed: str, known: str) -> int:
    """Rank the names for which `is_same_name` holds: 0 if they are equal, 1 if equal once cleaned, or else 2."""
    if typed == known:
        return 0
    return 1 if cleaned_name(str(typed)) == cleaned_name(str(known)) else 2


def _folded(name: str) -> str:
    return cleaned_name(unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", str(name)).casefold()))
