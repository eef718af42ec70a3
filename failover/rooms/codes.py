"""Compares the codes, tickets and names that players type with those of saved rooms."""

from __future__ import annotations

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


def cleaned(typed: str) -> str:
    """Return a code or ticket without full-width letters, and without the punctuation around it."""
    found = re.search(r"[^\W_](.*[^\W_])?", unicodedata.normalize("NFKC", typed).translate(_DASHES), re.DOTALL)
    return found[0] if found else typed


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


def is_same_name(one: str, other: str) -> bool:
    """Return whether two names differ only in case, surrounding spaces and Unicode normalization."""
    return _folded(one) == _folded(other)


def _folded(name: str) -> str:
    return unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", str(name)).casefold()).strip()
