"""The world of the game that is played all evening. It knows nothing about failover."""

import re
import zlib
from typing import NamedTuple

MAX_PLAYERS = 5
TICK_RATE = 30
TICKS_PER_LAP = 45
TILES = 900
CARTS = 20
DIGS_EVERY = 8
"""About one in this many entries changes the map."""


class Result(NamedTuple):
    text: str
    match: str


class Tile:
    def __init__(self):
        self.depth = 0


class Cart:
    def __init__(self, world, speed):
        self.world = world
        self.speed = speed
        self.distance = 0.0
        self.tile = world.map[0]

    def roll(self, boost):
        self.distance += (self.speed + boost) / TICK_RATE
        self.tile = self.world.map[int(self.distance) % TILES]


class World:
    def __init__(self, match=None):
        self.match = match
        """Identifies the world in a game that has rematches."""
        self.map = [Tile() for _ in range(TILES)]
        self.carts = [Cart(self, speed) for speed in range(1, CARTS + 1)]
        self.ticks = 0
        self.history = ""
        """One word for each move, timer and lap, in order."""
        self.length = 0
        self.digs = 0
        self.is_over = False
        self.has_rematch = False
        self.cargo = b""
        """Makes the world slow to download."""
        self.last_moves = {}
        """Each client's last number and answer, by which the game's own server recognizes a retry."""

    def step(self, boost=0):
        self.ticks += 1
        for cart in self.carts:
            cart.roll(boost)

    def add(self, entry):
        """Append an entry to the history, and return its position."""
        tile = tile_dug_by(entry)
        if tile is not None:
            self.map[tile].depth += 1
            self.digs += 1
        self.history += f"{entry} "
        self.length += 1
        return self.length - 1

    def add_once(self, entry):
        """Like `add`, for a client that retries its moves."""
        client, number = entry.split(".")
        last_number, position = self.last_moves.get(client, (0, None))
        if int(number) > last_number:
            position = self.add(entry)
            self.last_moves[client] = (int(number), position)
        return position

    def dump(self):
        """Return what the checks need."""
        return {"match": self.match, "history": self.history, "depths": [tile.depth for tile in self.map]}

    def result(self):
        """Return the text for the end of this match. It differs for each history."""
        checksum = zlib.crc32(self.history.encode())
        return f"Match {self.match} is over after {self.length} moves, with the checksum {checksum}."

    def summary(self):
        """Return what a client draws, and whether the static map fits the rest of this world."""
        has_all_digs = sum(tile.depth for tile in self.map) == self.digs
        shares_tiles = all(cart.tile is self.map[int(cart.distance) % TILES] for cart in self.carts)
        is_whole = has_all_digs and shares_tiles
        return {"ticks": self.ticks, "length": self.length, "is_whole": is_whole, "has_cargo": bool(self.cargo)}


def find_result(text):
    """Return the `World.result` that a text contains, or None."""
    found = re.search(r"Match (\w+) is over after \d+ moves, with the checksum \d+\.", text)
    return found and Result(found[0], found[1])


def tile_dug_by(entry):
    """Return the index of the tile that an entry deepens, or None."""
    number, remainder = divmod(zlib.crc32(entry.encode()), DIGS_EVERY)
    if remainder:
        return None
    return number % TILES
