"""Worlds in the shapes that games really have. Each function returns one that is stored in about `size` bytes."""

import enum
import math
import random
from dataclasses import dataclass
from typing import Any, NamedTuple

from failover.rooms import adapter, transient

TERRAIN = ("grass", "water", "rock", "forest", "sand")


class Job(enum.Enum):
    MINER = 1
    GUARD = 2


@dataclass
class Vec:
    x: float
    y: float


@dataclass
class Item:
    name: str
    count: int


@dataclass
class Unit:
    name: str
    position: Vec
    health: int
    job: Job
    items: list[Item]


@dataclass
class Army:
    turn: int
    units: list[Unit]


@dataclass
class Grid:
    turn: int
    cells: dict[tuple[int, int], str]
    seen: set[tuple[int, int]]


@dataclass(frozen=True)
class Hex:
    q: int
    r: int


class Step(NamedTuple):
    player: str
    square: int


class Sprite:
    def __init__(self, rng: random.Random) -> None:
        self.x = rng.uniform(0, 999)
        self.y = rng.uniform(0, 999)
        self.path = [(rng.randrange(50), rng.randrange(7))]
        self.target: Sprite | None = None
        self.image = None


class Stopwatch:
    def __init__(self, seconds: int) -> None:
        self.seconds = seconds


STATE_TYPES = [Job, Vec, Item, Unit, Army, Grid, Hex, Step, Sprite]
STATE_TYPES += [transient(Sprite, "image"), adapter(Stopwatch, dump=lambda each: each.seconds, load=Stopwatch)]


def dicts(size: int) -> dict[str, Any]:
    rng = random.Random(1)

    def unit() -> dict[str, Any]:
        place = {"x": rng.uniform(0, 999), "y": rng.uniform(0, 999)}
        stats = {"attack": rng.randrange(20), "speed": rng.randrange(9)}
        return place | {"hp": rng.randrange(100), "bag": rng.sample(TERRAIN, 2), "stats": stats}

    return {"turn": 0, "units": {f"u{number}": unit() for number in range(size // 84)}}


def adapted(size: int) -> dict[str, Any]:
    return dicts(size) | {"stopwatch": Stopwatch(0)}


def army(size: int) -> Army:
    rng = random.Random(1)

    def unit(number: int) -> Unit:
        position = Vec(rng.uniform(0, 999), rng.uniform(0, 999))
        items = [Item(each, rng.randrange(9)) for each in rng.sample(TERRAIN, 2)]
        return Unit(f"u{number}", position, 100, rng.choice(list(Job)), items)

    return Army(0, [unit(number) for number in range(size // 62)])


def grid(size: int) -> Grid:
    cells = _square(size // 20)
    return Grid(0, cells, set(cells))


def hexes(size: int) -> dict[str, Any]:
    return {"turn": 0, "map": {Hex(*place): terrain for place, terrain in _square(size // 12).items()}}


def steps(size: int) -> dict[str, Any]:
    return {"turn": 0, "steps": [Step("Ada", number % 64) for number in range(size // 10)]}


def sprites(size: int) -> dict[str, Any]:
    rng = random.Random(1)
    everyone = [Sprite(rng) for _ in range(size // 38)]
    for each in everyone:
        each.target = rng.choice(everyone)
    return {"turn": 0, "sprites": everyone}


def advance(world: Any) -> None:
    """Change one field, and any adapted value."""
    parts = world if isinstance(world, dict) else vars(world)
    parts["turn"] += 1
    if "stopwatch" in parts:
        parts["stopwatch"].seconds += 1


def _square(count: int) -> dict[tuple[int, int], str]:
    rng = random.Random(1)
    side = range(math.isqrt(count))
    return {(x, y): rng.choice(TERRAIN) for x in side for y in side}
