"""Deterministic dice rolls that cannot be rerolled.

Each random value is a hash of the game's seed and a key. The key consists of a label such as "attack", the turn
number and two counters. A roll therefore does not depend on how many values were generated before it. Retried,
refused or reordered commands cannot affect later rolls. A new host computes the same rolls as the old host.

The seed comes from a commit-reveal scheme. Each player picks a secret random value, called a nonce, and publishes
its hash. Once the hashes are published, the players reveal their nonces, which are combined into the seed. Each
player must pick a nonce without knowing the other nonces, so no player can choose the seed.

Every member knows the seed. A modified client can therefore predict the rolls, but cannot change them.
"""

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

    All values in a game share the same `seed`. To get independent values, vary `purpose`, `turn` or the counters
    `k` and `j`.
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
    """Return a pseudorandom integer in `range(limit)`.

    The result is a 256-bit hash modulo `limit`. For a small `limit`, the resulting bias is less than 2^-240.
    """
    return int.from_bytes(draw(seed, purpose, turn, k), "big") % limit


def shuffled(items: list[int], seed: bytes, purpose: str) -> list[int]:
    """Return the items in an order determined by the seed (Fisher-Yates shuffle)."""
    order = list(items)
    for last in range(len(order) - 1, 0, -1):
        other = below(last + 1, seed, purpose, 0, last)
        order[last], order[other] = order[other], order[last]
    return order


def seal(seed: bytes, turn: int, attack: int) -> bytes:
    """Return a 4-byte hash that identifies the next attack's dice roll without revealing the roll.

    The game calls this hash the "seal" and displays it before and after a host migration. If the hash is
    unchanged, the players can see that the migration did not change the next roll.
    """
    return hashlib.sha256(b"hexhold seal" + draw(seed, "attack", turn, attack)).digest()[:SEAL_SIZE]


def nonce_hash(nonce: bytes, member: bytes, number: int) -> bytes:
    """Return the hash of a nonce, which is a player's secret contribution to the random seed.

    The player publishes the hash before revealing the nonce, and so cannot switch to a different nonce later. The
    hash also covers the player's member ID and seat number, so that another player cannot copy the hash.
    """
    return hashlib.sha256(b"hexhold nonce" + member + bytes([number]) + nonce).digest()


def seed_of(nonces: list[bytes], game: int) -> bytes:
    """Derive the seed for game number `game` (counted from 1) from the revealed nonces, given in seat order."""
    return hashlib.sha256(b"hexhold seed" + game.to_bytes(4, "big") + b"".join(nonces)).digest()


@dataclass(slots=True)
class Draws:
    """A pseudorandom number generator that produces a sequence of values from a seed.

    Each value depends on its position in the sequence, so all members must draw the values in the same order. The
    map and the starting position meet this requirement, because each is generated in a single call. Dice rolls do
    not use this class.
    """

    seed: bytes
    purpose: str
    count: int = 0

    def below(self, limit: int) -> int:
        """Return the next pseudorandom integer in `range(limit)`."""
        self.count += 1
        return below(limit, self.seed, self.purpose, 0, self.count)
