"""Deterministic dice rolls that cannot be rerolled.

Each random value is a hash of the game's seed and a key that identifies the value: its purpose, the turn and two
counters, `k` and `j`. Because there is no stateful generator, a command that is retried, refused or reordered
cannot shift later rolls, and a new host computes the same rolls as the old one.

The seed comes from a commit-reveal scheme: every player publishes the hash of a nonce before any nonce is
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
"""Random bytes at or above this value are skipped when rolling dice, to avoid modulo bias.

252 is the largest multiple of 6 below 256.
"""


def draw(seed: bytes, purpose: str, turn: int, k: int, j: int = 0) -> bytes:
    """Return 32 pseudorandom bytes that depend only on the arguments.

    `purpose`, `turn` and the counters `k` and `j` distinguish the different random values within one game.
    """
    key = b"%s\0%d\0%d\0%d" % (purpose.encode(), turn, k, j)
    return hashlib.sha256(seed + key).digest()


def roll(seed: bytes, purpose: str, turn: int, k: int, count: int) -> bytes:
    """Roll `count` dice (1 to 8) and return one byte per die, with a value from 1 to 6."""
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
    """Return a 4-byte fingerprint (the "seal") of the next attack's roll that does not reveal the dice.

    The game displays the fingerprint before and after a host migration. If the two are equal, players can see that
    the dice were not rerolled.
    """
    return hashlib.sha256(b"hexhold seal" + draw(seed, "attack", turn, attack)).digest()[:SEAL_SIZE]


def nonce_hash(nonce: bytes, member: bytes, number: int) -> bytes:
    """Return the hash that a player publishes to commit to a nonce before revealing it.

    The hash also covers the player's member ID and seat number, so another player cannot reuse it.
    """
    return hashlib.sha256(b"hexhold nonce" + member + bytes([number]) + nonce).digest()


def seed_of(nonces: list[bytes], game: int) -> bytes:
    """Derive the seed for game number `game` (counted from 1) from the revealed nonces, given in seat order."""
    return hashlib.sha256(b"hexhold seed" + game.to_bytes(4, "big") + b"".join(nonces)).digest()


@dataclass(slots=True)
class Draws:
    """A pseudorandom number generator that returns one value after another from a seed.

    It is used for the map and the starting position, which are each computed in a single pass.
    """

    seed: bytes
    purpose: str
    count: int = 0

    def below(self, limit: int) -> int:
        """Return the next pseudorandom integer in `range(limit)`."""
        self.count += 1
        return below(limit, self.seed, self.purpose, 0, self.count)
