"""The scenarios of the `scale` benchmark, and the game that they vary."""

import random
import time
from collections.abc import Mapping
from dataclasses import dataclass

from failover.rooms import Game, GameContext, static, tick
from tests.tools.benchmarks.loop_players import BALLS, PLAYERS, RATE, Ball

MAP_SIDE = 100


@dataclass(frozen=True, kw_only=True)
class Scenario:
    """The defaults are the game of the `loop` benchmark."""

    players: int = PLAYERS
    objects: int = BALLS
    is_streamed: bool = True
    has_map: bool = False
    is_map_static: bool = False
    is_spawning: bool = False
    """Whether the objects are nested and steer at random, and each tick replaces one of them."""
    render_s: float = 0.0
    """The CPU time that the first player spends in Python code in each frame."""
    upload_bits_per_s: int = 0
    """Each player's upload limit, or 0 for none."""
    has_video: bool = False
    """Whether the first player's datagrams wait behind the bursts of a video."""


SCENARIOS = {
    "base": Scenario(),
    "unstreamed": Scenario(is_streamed=False),
    "no-map": Scenario(objects=20),
    "map": Scenario(objects=20, has_map=True),
    "static-map": Scenario(objects=20, has_map=True, is_map_static=True),
    "busy": Scenario(render_s=0.008),
    "spawning": Scenario(is_spawning=True),
    "eight": Scenario(players=8),
    "upload": Scenario(upload_bits_per_s=1_000_000),
    "video": Scenario(upload_bits_per_s=20_000_000, has_video=True),
}


class Ship:
    def __init__(self, world: World) -> None:
        self.world = world
        self.body = Ball()
        self.age = 0
        self.kind = random.choice(["scout", "freighter"])

    def update(self, dt: float) -> None:
        self.age += 1
        self.body.dx += random.uniform(-5, 5)
        self.body.update(dt)


class Tile:
    def __init__(self) -> None:
        self.kind = random.choice(["grass", "rock"])
        self.height = random.randrange(9)
        self.is_solid = False


class TileMap:
    def __init__(self) -> None:
        self.rows = [[Tile() for _ in range(MAP_SIDE)] for _ in range(MAP_SIDE)]


class World:
    def __init__(self, scenario: Scenario) -> None:
        self.ticks = 0
        self.updated_at = time.monotonic()  # the players share one computer, and so this clock
        self.is_spawning = scenario.is_spawning
        self.inputs = dict.fromkeys(range(scenario.players), 0)
        self.map = TileMap() if scenario.has_map else None
        self.objects = [self._spawn() for _ in range(scenario.objects)]

    def update(self, inputs: Mapping[int, int], dt: float) -> None:
        self.ticks += 1
        self.updated_at = time.monotonic()
        self.inputs.update(inputs)
        if self.is_spawning:
            del self.objects[random.randrange(len(self.objects))]
            self.objects.append(self._spawn())
        for each in self.objects:
            each.update(dt)

    def _spawn(self) -> Ship | Ball:
        return Ship(self) if self.is_spawning else Ball()


def game_for(scenario: Scenario) -> type[Game[World]]:
    types: list[object] = [World, Ball, Ship, Tile, TileMap]
    if scenario.is_map_static:
        types.append(static(World, "map"))

    class Scaled(Game[World]):
        id = "org.failover.benchmark.scale"
        min_players = scenario.players
        state_types = tuple(types)

        def setup(self, ctx: GameContext) -> World:
            return World(scenario)

        @tick(RATE, stream=scenario.is_streamed)
        def update(self, world: World, ctx: GameContext, dt: float) -> None:
            world.update(ctx.live, dt)

    return Scaled
