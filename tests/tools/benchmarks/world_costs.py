"""Measures the CPU time to save and load ordinary worlds, and to make a move in a room that has one.

The room has one player, so a move is the host's work alone. The floor is `pickle`, in the same process.
"""

import json
import os
import pickle
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

from failover.hosting import attach
from failover.rooms import Game, GameContext, create_room, move
from tests.support.waiting import DEADLINE_S
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks import ordinary_worlds
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

MODULE = "tests.tools.benchmarks.world_costs"
NAMES = {
    "dicts": "dicts",
    "adapted": "dicts and one adapted value",
    "army": "nested dataclasses",
    "grid": "coordinates",
    "hexes": "dataclass keys",
    "steps": "named tuples",
    "sprites": "linked sprites",
}
SAVED_SIZE = 100_000
MOVES = (
    ("dicts", 100_000, False),
    ("grid", 100_000, False),
    ("army", 100_000, False),
    ("army", 1_000_000, False),
    ("army", 1_000_000, True),
)
"""The shape, the size, and whether the game has `state_types`."""
GOALS = {
    "save: 100 kB of dataclass keys": at_most(0.2),
    "move: 1000 kB of nested dataclasses, with state_types": at_most(0.3),
}


def world_costs(bench: Bench) -> list[Row]:
    """Measure a server's saves and loads, and a room's moves."""
    bench.say("worlds: saves, loads and moves")
    rounds = bench.sizes.object_rounds
    results = {}
    with bench.storages("sqlite") as folder, Child(MODULE, {"folder": str(folder)}, root=bench.root) as child:
        for shape, name in NAMES.items():
            took = child.ask("save", shape=shape, rounds=rounds)
            results |= {
                f"{action}: {SAVED_SIZE // 1000} kB of {name}": took[action] for action in ("save", "load")
            }
        for shape, size, has_types in MOVES:
            took = child.ask("move", seconds=120, shape=shape, size=size, has_types=has_types, rounds=rounds)
            results[f"move: {size // 1000} kB of {NAMES[shape]}{', with state_types' * has_types}"] = took["move"]
    return [
        Row(name=name, value=ms, unit="ms", floor=floor_ms, relative_goals=_goals_of(name))
        for name, (ms, floor_ms) in results.items()
    ]


def _goals_of(name: str) -> dict[str, str]:
    return {"baseline": GOALS[name]} if name in GOALS else {}


def _cpu_ms(rounds: int, *functions: Callable[[], object]) -> list[float]:
    """Return the median time of each function. They take turns, after a first call that is not counted."""
    samples: list[list[float]] = [[] for _ in functions]
    for _ in range(rounds + 1):
        for function, own in zip(functions, samples, strict=True):
            began = time.process_time()
            function()
            own.append(1000 * (time.process_time() - began))
    return [statistics.median(each[1:]) for each in samples]


def _time_saves(host: Any, shape: str, rounds: int) -> dict[str, list[float]]:
    world = getattr(ordinary_worlds, shape)(SAVED_SIZE)
    pickled = pickle.dumps(world)

    def save() -> None:
        ordinary_worlds.advance(world)
        host.save(world)

    return {
        "save": _cpu_ms(rounds, save, lambda: pickle.dumps(world)),
        "load": _cpu_ms(rounds, host.load, lambda: pickle.loads(pickled)),
    }


def _time_moves(shape: str, size: int, has_types: bool, rounds: int) -> dict[str, list[float]]:
    build = getattr(ordinary_worlds, shape)
    world = build(size)

    class Rules(Game[type(world)]):
        id = "org.failover.benchmark.worlds"
        min_players = 1
        if has_types:
            state_types = ordinary_worlds.STATE_TYPES

        def setup(self, ctx: GameContext) -> Any:
            return build(size)

        @move
        def step(self, state: Any, ctx: GameContext) -> None:
            ordinary_worlds.advance(state)

    with create_room(Rules, name="Ada", bind="127.0.0.1") as room:
        room.start().result(DEADLINE_S)

        def play() -> None:
            room.send(Rules.step).result(DEADLINE_S)

        return {"move": _cpu_ms(rounds, play, lambda: pickle.dumps(world))}


def _answer(folder: str) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    sys.setrecursionlimit(100_000)  # pickle recurses along references
    host = attach(state_types=ordinary_worlds.STATE_TYPES)  # outside a game, this keeps the world in memory
    for request in map(json.loads, sys.stdin):
        number = request.pop("number")
        result = _time_saves(host, **request) if request.pop("do") == "save" else _time_moves(**request)
        print(json.dumps({"number": number, **result}), flush=True)


if __name__ == "__main__":
    die_with_parent()
    _answer(**json.loads(sys.argv[1]))
