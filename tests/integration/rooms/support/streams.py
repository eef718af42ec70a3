"""A streamed game of adjustable size, and measurements of what its players see."""

import random
from dataclasses import dataclass, field

import trio

from failover.rooms import Game, move, tick

RATE = 60


def noise(size=2700, map_size=0, stream=True):
    """Return a game whose ticks each change `size` bytes."""

    class Noise(Game[dict]):
        id = "org.example.streamed-noise"
        max_players = 8

        def setup(self, ctx):
            return {"map": random.randbytes(map_size), "size": size, "ticks": 0, "at": 0.0, "live": []}

        @tick(RATE, stream=stream)
        def update(self, state, ctx, dt):
            state["ticks"] += 1
            state["live"] = [ctx.live.get(each.seat) for each in ctx.players]
            state.update(at=trio.current_time(), noise=random.randbytes(state["size"]))

        @move
        def resize(self, state, ctx, size: int):
            state["size"] = size

    return Noise


@dataclass
class Screen:
    """The newest state that one player had in each frame."""

    seconds: float
    ticks: list[int] = field(default_factory=list)
    ages_s: list[float] = field(default_factory=list)

    @property
    def states_per_s(self):
        return len(set(self.ticks)) / self.seconds

    @property
    def ticks_per_s(self):
        return (self.ticks[-1] - self.ticks[0]) / self.seconds


async def watch(laptops, seconds):
    """Return a `Screen` for each laptop, at two frames per tick."""
    screens = [Screen(seconds) for _ in laptops]
    for _ in range(int(2 * RATE * seconds)):
        await trio.sleep(0.5 / RATE)
        for laptop, screen in zip(laptops, screens, strict=True):
            laptop.room._refresh()
            screen.ticks.append(laptop.room.view["ticks"])
            screen.ages_s.append(trio.current_time() - laptop.room.view["at"])
    return screens
