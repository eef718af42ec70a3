"""Generates and parses short codes, such as `K7QF-3MDA`.

One player reads a code aloud, and another player types it to fetch a ticket over the LAN.

A code is 40 random bits, written as eight characters of Crockford's base32. That alphabet omits I, L, O and U. The
parser reads I and L as 1, and O as 0.

Forty bits are few enough to brute-force offline. The protocol therefore sends no data that would let an
eavesdropper check a guess (see `short_code_exchange`). Like a ticket, a code is a secret and must never be logged.
"""

from __future__ import annotations

from hashlib import blake2s

from failover.errors import BadTicket
from failover.net.tickets import IGNORED_CHARACTERS

LETTERS = 8
CODE_SIZE = 5
"""The number of random bytes in a code."""
_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_LOOKALIKES = str.maketrans("OIL", "011")
TYPED_SIZE_MAX = 24
"""The longest input, not counting whitespace and quotes, that is treated as a short code rather than a ticket."""
_TICKETS_BEGIN = "failover"


def from_entropy(random: bytes) -> str:
    """Format 5 random bytes as a short code, including the dash."""
    assert len(random) == CODE_SIZE
    number = int.from_bytes(random, "big")
    letters = "".join(_ALPHABET[number >> 5 * place & 31] for place in reversed(range(LETTERS)))
    return f"{letters[:4]}-{letters[4:]}"


def from_secret(invite_secret: bytes) -> str:
    """Derive the short code for an invite from its random secret, which every member knows."""
    return from_entropy(blake2s(b"failover short code" + invite_secret, digest_size=CODE_SIZE).digest())


def is_code(typed: str) -> bool:
    """Return whether the input looks like a short code rather than a ticket. Use `parse` to validate it."""
    plain = "".join(typed.translate(IGNORED_CHARACTERS).split())
    return 0 < len(plain) <= TYPED_SIZE_MAX and not plain.lower().startswith(_TICKETS_BEGIN)


def parse(typed: str) -> str:
    """Return a typed short code in canonical form.

    Case, dashes, spaces and quotes are ignored. The letter O is read as 0, and I and L are read as 1.

    Raises BadTicket if the code is invalid. The error message contains no part of the input.
    """
    letters = "".join(typed.translate(IGNORED_CHARACTERS).replace("-", " ").split()).upper().translate(_LOOKALIKES)
    if len(letters) != LETTERS:
        raise BadTicket(
            f"expected a short code of {LETTERS} letters and digits, such as K7QF-3MDA, or a ticket that "
            "begins with failover1-"
        )
    if any(letter not in _ALPHABET for letter in letters):
        raise BadTicket("the short code contains an invalid character; check it for typos")
    return f"{letters[:4]}-{letters[4:]}"
