"""Deterministic dice rolls that cannot be rerolled.

Each random value is a hash of the seed and a key, (purpose, turn, k, j). Because there is no stateful generator, a
command that is retried, refused or reordered cannot shift later rolls, and a new host computes the same rolls as
the old one.

The seed comes from a commit-reveal scheme: every player commits to the hash of a nonce before any nonce is
revealed, so no player can choose the seed. Every member holds the seed, so a modified client can predict rolls,
but it cannot change them.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

SEED_SIZE = 32
NONCE_SIZE = 16
NONCE_HASH_SIZE = 32
SEAL_SIZE = 4

_FAIR_BYTES = 252
"""Bytes at or above this value are rejected to avoid modulo bias: it is the largest multiple of 6 below 256."""


def draw(seed: bytes, purpose: str, turn: int, k: int, j: int = 0) -> bytes:
    """Return 32 pseudorandom bytes determined by the seed and the key (purpose, turn, k, j)."""
    key = b"%s\0%d\0%d\0%d" % (purpose.encode(), turn, k, j)
    return hashlib.sha256(seed + key).digest()


def roll(seed: bytes, purpose: str, turn: int, k: int, count: int) -> bytes:
    """Roll `count` dice (1 to 8) and return their faces, one byte of 1 to 6 each."""
    faces = bytearray()
    j = 0
    while len(faces) < count:
        faces += bytes(b % 6 + 1 for b in draw(seed, purpose, turn, k, j) if b < _FAIR_BYTES)
        j += 1
    return bytes(faces[:count])


def below(limit: int, seed: bytes, purpose: str, turn: int, k: int) -> int:
    """Return a pseudorandom integer in `range(limit)`. The modulo bias is below 2^-240 for small limits."""
    return int.from_bytes(draw(seed, purpose, turn, k), "big") % limit


def shuffled(items: list[int], seed: bytes, purpose: str) -> list[int]:
    """Return the items in an order determined by the seed (Fisher-Yates shuffle)."""
    order = list(items)
    for last in range(len(order) - 1, 0, -1):
        other = below(last + 1, seed, purpose, 0, last)
        order[last], order[other] = order[other], order[last]
    return order


def seal(seed: bytes, turn: int, attack: int) -> bytes:
    """Return the seal: a 4-byte fingerprint of the next attack's roll that does not reveal the dice.

    The game displays the seal before and after a host migration. Equal seals show that the dice were not rerolled.
    """
    return hashlib.sha256(b"hexhold seal" + draw(seed, "attack", turn, attack)).digest()[:SEAL_SIZE]


def nonce_hash(nonce: bytes, member: bytes, number: int) -> bytes:
    """Return the commitment to a nonce. The hash includes the seat, so another seat cannot copy the commitment."""
    return hashlib.sha256(b"hexhold nonce" + member + bytes([number]) + nonce).digest()


def seed_of(nonces: list[bytes], game: int) -> bytes:
    """Derive the seed for game number `game` (counted from 1) from the revealed nonces, given in seat order."""
    return hashlib.sha256(b"hexhold seed" + game.to_bytes(4, "big") + b"".join(nonces)).digest()


@dataclass(slots=True)
class Draws:
    """A sequential random number generator, for the map and the deal, which are computed from the seed in one
    pass.
    """

    seed: bytes
    purpose: str
    count: int = 0

    def below(self, limit: int) -> int:
        """Return the next pseudorandom integer in `range(limit)`."""
        self.count += 1
        return below(limit, self.seed, self.purpose, 0, self.count)
