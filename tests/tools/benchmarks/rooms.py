"""Measures what a room adds to a request, the cost of polling, and how a long game affects joining and resuming.

Each process runs a raw member and a room, both with storage files. The player who joined last alternates between
batches of raw requests and moves, so that both see the same background noise. One member shows the work that the
host does. Three members add the network, but they compete for this computer's cores.
"""

import json
import os
import statistics
import sys
import time
import timeit
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import failover
from failover.machines import Rules
from failover.rooms import Game, GameContext, Room, create_room, join_room, move, resume_room, saved_rooms
from failover.worlds.annotated.conversion import Converter, encode
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

MODULE = "tests.tools.benchmarks.rooms"
GOALS_MS = {10_000: 1.0, 100_000: 8.0, 1_000_000: 100.0}
SHORT_GAME, REPEATS = 20, 9
BATCH = 25
SHAPES = ("numbers", "dataclasses")


@dataclass
class Unit:
    name: str
    x: int
    y: int
    health: int


@dataclass
class World:
    turn: int = 0
    cells: list[list[int]] = field(default_factory=list)
    units: list[Unit] = field(default_factory=list)


def world_of(shape: str, size: int) -> World:
    """Return a state whose encoding has at least `size` bytes, and at most 1% more."""
    world, converter = World(), Converter(World, "state")
    while (missing := size - len(encode(converter.dump(world)))) > 0:
        for _ in range(max(1, missing // 200)):
            if shape == "numbers":
                world.cells.append(list(range(1000, 1032)))
            else:
                world.units.append(Unit("infantry", 300, 400, 100))
    return world


class Strategy(Game[World]):
    id = "org.failover.benchmark"
    min_players, join_in_progress = 1, True

    def setup(self, ctx: GameContext) -> World:
        return World()

    @move
    def fill(self, world: World, ctx: GameContext, shape: str, size: int) -> None:
        vars(world).update(vars(world_of(shape, size)))

    @move
    def step(self, world: World, ctx: GameContext) -> None:
        world.turn += 1


class Empty(Rules):
    """A state machine whose commands do nothing."""

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        return b""


def rooms(bench: Bench) -> list[Row]:
    """Measure moves with states of each size and shape, and an idle poll."""
    bench.say("rooms: a move against a raw request")
    return [
        *_measure(bench, ["Ada"], "one member"),
        *_measure(bench, ["Ada", "Ben", "Cyn"], "three members"),
        *_measure_history(bench),
    ]


def _measure_history(bench: Bench) -> list[Row]:
    moves, rows = bench.sizes.room_moves, []
    with (
        bench.storages("sqlite") as folder,
        Child(MODULE, {"name": "Ada", "folder": str(folder)}, root=bench.root) as player,
    ):
        took = player.ask("history", seconds=500, moves=moves)
    for action in ("joining", "resuming"):
        short, long = took[action]
        rows += [
            Row(name=f"room: {action} after {SHORT_GAME} moves", value=short, unit="ms"),
            Row(name=f"room: {action} after {moves:,} moves", value=long, unit="ms"),
            Row(name=f"room: {action}, long game to short", value=long / short, unit="x", goal=at_most(1.5)),
        ]
    return rows


def _measure(bench: Bench, names: list[str], label: str) -> list[Row]:
    rows = []
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        options: dict[str, Any] = {"folder": str(folder)}
        for name in names:
            player = stack.enter_context(Child(MODULE, {"name": name, **options}, root=bench.root))
            options = player.wait(0) | options
        for size, goal in GOALS_MS.items():
            for shape in SHAPES:
                count = bench.sizes.disk_latencies // (4 if size < 1_000_000 else 16)
                took = player.ask("moves", seconds=300, shape=shape, size=size, count=count, voters=len(names))
                name = f"room, {label}: extra latency, {size // 1000} kB of {shape}"
                rows.append(Row(name=name, value=took["move"] - took["raw"], unit="ms", goal=at_most(goal)))
        idle_us = player.ask("idle")["us"]
    return [
        *rows,
        Row(name=f"room, {label}: raw request", value=took["raw"], unit="ms"),
        Row(name=f"room, {label}: idle poll and view", value=idle_us, unit="us", goal=at_most(50)),
    ]


def _time_moves(member: Any, room: Room[Any], shape: str, size: int, count: int) -> dict[str, float]:
    room.send(Strategy.fill, shape, size).result(DEADLINE_S)
    took: dict[str, list[float]] = {"raw": [], "move": []}
    for _ in range(max(1, count // BATCH)):
        for kind, send in (("raw", lambda: member.request(b"step")), ("move", lambda: room.send(Strategy.step))):
            for _ in range(BATCH):
                began = time.perf_counter()
                send().result(DEADLINE_S)
                took[kind].append((time.perf_counter() - began) * 1000)
    return {kind: statistics.median(samples) for kind, samples in took.items()}


def _time_history(moves: int) -> dict[str, list[float]]:
    """Join and resume a short and a long game alternately, and return the median times in milliseconds."""
    games = [type(name, (Strategy,), {"id": name}) for name in ("short", "long")]
    took: dict[str, list[list[float]]] = {"joining": [[], []], "resuming": [[], []]}

    def play(room: Room[Any], count: int) -> None:
        for _ in range(count):
            room.send(Strategy.step).result(DEADLINE_S)

    def timed(samples: list[float], opener: Any, *args: object, **options: object) -> Any:
        began = time.perf_counter()
        room = opener(*args, bind="127.0.0.1", **options)
        samples.append((time.perf_counter() - began) * 1000)
        return room

    for game, count in zip(games, (SHORT_GAME, moves), strict=True):
        with timed([], create_room, game, name="Ada") as room:
            room.start()
            room.send(Strategy.fill, "dataclasses", 10_000)
            play(room, count)
    for _ in range(REPEATS):
        for is_long, game in enumerate(games):
            with timed(took["resuming"][is_long], resume_room, game, saved_rooms(game)[0]) as room:
                play(room, is_long * 137)  # so that the samples cover different distances from the last snapshot
                time.sleep(1)  # a room that has only just opened is slower to join, whatever its length
                timed(took["joining"][is_long], join_room, game, room.ticket, name="Ben").leave()
    return {action: [statistics.median(each) for each in samples] for action, samples in took.items()}


def _play(name: str, folder: str, raw_ticket: str = "", room_ticket: str = "", **_: object) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    local: dict[str, Any] = {"name": name, "bind": "127.0.0.1"}
    storage = Path(folder, f"{name}.db")
    member = failover.start_member(
        Empty(), storage=storage, ticket=raw_ticket or None, create=not raw_ticket, **local
    )
    room = join_room(Strategy, room_ticket, **local) if room_ticket else create_room(Strategy, **local)
    room.ready()
    tickets = {"raw_ticket": raw_ticket or member.invite(uses=2).result(DEADLINE_S), "room_ticket": room.ticket}
    print(json.dumps({"number": 0, **tickets}), flush=True)
    for request in map(json.loads, sys.stdin):
        if request["do"] == "moves":
            wait_for(
                lambda n=request["voters"]: sum(m.votes for m in member.status().result().members) == n, "voters"
            )
            result = _time_moves(member, room, request["shape"], request["size"], request["count"])
        elif request["do"] == "history":
            result = _time_history(request["moves"])
        else:
            samples = timeit.repeat(lambda: (room.poll(), room.view), number=1000, repeat=21)
            result = {"us": statistics.median(samples) * 1000}
        print(json.dumps({"number": request["number"], **result}), flush=True)


if __name__ == "__main__":
    die_with_parent()
    _play(**json.loads(sys.argv[1]))
