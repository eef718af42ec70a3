"""Generates and parses short codes, such as `K7QF-3MDA`.

One player reads a code aloud, and another player types it to fetch a ticket over the LAN.

A code is 40 random bits, written as eight characters of Crockford's base32. That alphabet omits I, L, O and U. The
parser reads I and L as 1, and O as 0.

Forty bits are few enough to brute-force offline. The protocol therefore sends no data that would let an
eavesdropper check a guess (see `short_code_exchange`). Like a ticket, a code is a secret and must never be logged.

An *internet code*, such as `T9XB-K7QF-3MDA`, is a short code preceded by a public *slot* of 20 bits. A relay uses
the slot to find the game. The slot and the code are independent hashes of the invite's 256-bit secret, so the slot
reveals nothing about the code.
"""

import re
from hashlib import blake2s

from failover.errors import BadTicket
from failover.net.tickets import IGNORED_CHARACTERS

LETTERS = 8
SLOT_LETTERS = 4
CODE_SIZE = 5
"""The number of random bytes in a code."""
_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_IGNORED = IGNORED_CHARACTERS | dict.fromkeys(map(ord, "-\u2010\u2011\u2013\u2014"))
"""Quotes, invisible characters, and the hyphen with the dashes that chat programs replace it with."""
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


def slot_of(invite_secret: bytes) -> bytes:
    """Derive the slot under which a relay knows an invite's code, as four bytes."""
    number = int.from_bytes(blake2s(b"failover relay slot" + invite_secret, digest_size=4).digest(), "big")
    return (number % (1 << 5 * SLOT_LETTERS)).to_bytes(4, "big")


def slot_token_of(invite_secret: bytes) -> bytes:
    """Derive the token with which the members of a cluster show the relay that they share a slot."""
    return blake2s(b"failover relay token" + invite_secret, digest_size=16).digest()


def internet_code(invite_secret: bytes) -> str:
    """Derive the internet code for an invite: its slot, followed by its short code."""
    slot = from_entropy(slot_of(invite_secret).rjust(CODE_SIZE, b"\0"))[-SLOT_LETTERS:]
    return f"{slot}-{from_secret(invite_secret)}"


def split(typed: str) -> tuple[bytes | None, str]:
    """Parse a short code or an internet code. Return the slot, or None, and the short code in canonical form.

    Raises BadTicket if the input is neither.
    """
    if re.fullmatch(r"\d+(\.\d+){3}(:\d+)?", typed.strip()):
        raise BadTicket("this is an IP address; enter the game's code instead, such as K7QF-3MDA")
    letters = _letters(typed)
    if len(letters) != SLOT_LETTERS + LETTERS:
        return None, parse(typed)
    _check_alphabet(letters)
    number = sum(_ALPHABET.index(each) << 5 * place for place, each in enumerate(letters[SLOT_LETTERS - 1 :: -1]))
    return number.to_bytes(4, "big"), parse(letters[SLOT_LETTERS:])


def is_code(typed: str) -> bool:
    """Return whether the input looks like a short code rather than a ticket. Use `parse` to validate it."""
    plain = "".join(typed.translate(IGNORED_CHARACTERS).split())
    return 0 < len(plain) <= TYPED_SIZE_MAX and not plain.lower().startswith(_TICKETS_BEGIN)


def parse(typed: str) -> str:
    """Return a typed short code in canonical form.

    Case, dashes, spaces and quotes are ignored. The letter O is read as 0, and I and L are read as 1.

    Raises BadTicket if the code is invalid. The error message contains no part of the input.
    """
    letters = _letters(typed)
    if len(letters) != LETTERS:
        raise BadTicket(
            f"a code has {LETTERS} letters and digits, such as K7QF-3MDA, or {SLOT_LETTERS + LETTERS} for play "
            "over the internet; check the code, or paste a whole ticket"
        )
    _check_alphabet(letters)
    return f"{letters[:4]}-{letters[4:]}"


def _letters(typed: str) -> str:
    return "".join(typed.translate(_IGNORED).split()).upper().translate(_LOOKALIKES)


def _check_alphabet(letters: str) -> None:
    if any(letter not in _ALPHABET for letter in letters):
        raise BadTicket("the short code contains an invalid character; check it for typos")
