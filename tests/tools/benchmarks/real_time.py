"""Measures a real-time game on rooms: four players on a slow link, each with live values at 60 Hz and 30 moves/s.

Each process runs a frame loop. A live value holds the time at which it was published, so its age is known in
every frame that reads it. A flood is measured on loopback, where only the host's time limits the moves.
"""

import itertools
import json
import os
import statistics
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from failover import NetSettings, Settings
from failover.net.link_profiles import find_profile
from failover.rooms import Game, GameContext, GameEvent, Reply, Room, create_room, join_room, move
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_least, at_most

MODULE = "tests.tools.benchmarks.real_time"
NAMES = ("Ada", "Ben", "Cyn", "Dev")
FRAME_S, MOVES_PER_S = 1 / 60, 30
KILL_AFTER_S, AFTER_KILL_S = 1.0, 3.0
FLOOD_PENDING = 200


@dataclass
class Position:
    x: float
    y: float
    published_at: float


class Coins(Game[list[int]]):
    id = "org.failover.benchmark.real-time"
    min_players, live_type, event_type = len(NAMES), Position, tuple[int, int]

    def setup(self, ctx: GameContext) -> list[int]:
        return [0 for _ in ctx.players]

    @move
    def collect(self, scores: list[int], ctx: GameContext) -> None:
        scores[ctx.player.seat] += 1
        ctx.emit((ctx.player.seat, scores[ctx.player.seat]))


def real_time(bench: Bench) -> list[Row]:
    """Measure steady play, play while the host fails, and a flood of moves."""
    link = bench.link or "hotspot"
    bench.say(f"real-time: four players on {link}")
    path_ms = 1000 * sum(find_profile(link).delay_s)  # the median of two uniform delays
    with _party(bench, link) as players:
        results = _play(players, bench.sizes.paced_s * 2)
    latencies = [each["latencies_ms"] for each in results]
    first, last = ([x for each in latencies for x in _third(each, at)] for at in (0, 2))
    ages = [age for each in results for age in each["ages_ms"]]
    rows = [
        ("moves of the slowest player", min(each["rate"] for each in results), "/s", at_least(0.99 * MOVES_PER_S)),
        ("move latency", statistics.median(itertools.chain(*latencies)), "ms", None),
        (
            "move latency, last third to first",
            statistics.median(last) / statistics.median(first),
            "x",
            at_most(1.2),
        ),
        ("one-way delay of the path", path_ms, "ms", None),
        ("age of a live value", statistics.median(ages), "ms", at_most(path_ms + 1000 * FRAME_S)),
    ]
    for label, kill in (("killed", Child.kill), ("silent", Child.kill_tree)):
        gaps = [_gaps_after(bench, link, kill) for _ in range(bench.sizes.departures)]
        live, moves = map(statistics.median, zip(*gaps, strict=True))
        rows += [(f"host {label}, longest gap in live values", live, "ms", None)]
        rows += [(f"host {label}, slowest move", moves, "ms", None)]
    named = [Row(name=f"{link}: {name}", value=value, unit=unit, goal=goal) for name, value, unit, goal in rows]
    return named + _measure_flood(bench)


@contextmanager
def _party(bench: Bench, link: str) -> Iterator[list[Child]]:
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        players, ticket = [], ""
        for seed, name in enumerate(NAMES):
            options = {"name": name, "folder": str(folder), "ticket": ticket, "link": link, "seed": seed}
            players.append(stack.enter_context(Child(MODULE, options)))
            ticket = players[-1].wait(0)["ticket"]
        for player in players:
            player.ask("settle")
        yield players


def _play(players: list[Child], seconds: float, meanwhile: Any = lambda: None) -> list[dict[str, Any]]:
    numbers = [player.send("play", duration_s=seconds) for player in players]
    meanwhile()
    running = [pair for pair in zip(players, numbers, strict=True) if pair[0].is_running()]
    return [player.wait(number, seconds + DEADLINE_S) for player, number in running]


def _third(values: list[float], at: int) -> list[float]:
    return values[at * len(values) // 3 : (at + 1) * len(values) // 3]


def _gaps_after(bench: Bench, link: str, kill: Any) -> tuple[float, float]:
    """Return the longest time that a survivor went without a new value of another, and the slowest move."""
    with _party(bench, link) as players:
        host = next(at for at, player in enumerate(players) if player.ask("settle")["is_host"])
        results = _play(
            players, KILL_AFTER_S + AFTER_KILL_S, lambda: (time.sleep(KILL_AFTER_S), kill(players[host]))
        )
    gaps = [gap for each in results for seat, gap in enumerate(each["gaps_ms"]) if seat != host]
    return max(gaps), max(max(each["latencies_ms"]) for each in results)


def _measure_flood(bench: Bench) -> list[Row]:
    with _party(bench, "") as players:
        took: dict[bool, list[float]] = {False: [], True: []}
        for is_on in (False, True) * 3:
            players[1].ask("flood", is_on=is_on)
            took[is_on] += _play(players[2:3], bench.sizes.paced_s / 10)[0]["latencies_ms"]
    return [
        Row(name=f"loopback: move latency{label}", value=statistics.median(took[is_on]), unit="ms")
        for is_on, label in ((False, ""), (True, " while another player floods"))
    ]


class Player:
    """The operations of a child process."""

    def __init__(self, room: Room[list[int], None, Position]) -> None:
        self._room, self._is_flooding = room, False
        self._scores = [0] * len(NAMES)

    def settle(self) -> dict[str, Any]:
        room = self._room
        wait_for(
            lambda: (
                room.poll(),
                room.phase == "playing" and len(room.live) == len(NAMES) and room.failures_survived,
            )[1],
            "a match that survives a failure",
        )
        return {"is_host": room.is_host}

    def play(self, duration_s: float) -> dict[str, Any]:
        room = self._room
        began = time.monotonic() + (room.seat or 0) * FRAME_S / len(NAMES)  # real players' frames are not in step
        replies: list[Reply[None]] = []
        latencies: list[float] = []
        ages, gaps = [], [0.0] * len(NAMES)
        newest = dict.fromkeys(range(len(NAMES)), (0.0, began))  # a value's own time, and when it was first read
        confirmed = []  # the number of confirmed moves in each frame
        for frame in range(round(duration_s / FRAME_S)):
            time.sleep(max(0.0, began + frame * FRAME_S - time.monotonic()))
            self._check_events()
            confirmed.append(len(latencies))
            live, now = room.live, time.monotonic()
            room.publish(Position(frame, frame, now))
            for seat, (published_at, read_at) in newest.items():
                gaps[seat] = max(gaps[seat], 1000 * (now - read_at))
                if seat in live and live[seat].published_at > published_at:
                    newest[seat] = live[seat].published_at, now
                if seat in live and seat != room.seat and live[seat].published_at > began:
                    ages.append(1000 * (now - live[seat].published_at))
            if frame % round(1 / FRAME_S / MOVES_PER_S) == 0:
                replies.append(room.send(Coins.collect))
                replies[-1].add_done_callback(
                    lambda _, sent=now: latencies.append(1000 * (time.monotonic() - sent))
                )
        rate = statistics.linear_regression(range(len(confirmed)), confirmed).slope / FRAME_S
        for reply in replies:
            reply.result(DEADLINE_S)
        return {"rate": rate, "latencies_ms": latencies, "ages_ms": ages, "gaps_ms": gaps}

    def flood(self, is_on: bool) -> dict[str, Any]:
        def send_moves() -> None:
            pending = threading.Semaphore(FLOOD_PENDING)
            while self._is_flooding and pending.acquire():
                self._room.send(Coins.collect).add_done_callback(lambda _: pending.release())

        self._is_flooding = is_on
        threading.Thread(target=send_moves, daemon=True).start()
        time.sleep(0.2)
        return {}

    def _check_events(self) -> None:
        for event in self._room.poll():
            if isinstance(event, GameEvent):
                seat, score = event.value
                assert score > self._scores[seat], "an event was repeated or out of order"
                self._scores[seat] = score


def _run(name: str, folder: str, ticket: str, link: str, seed: int) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    settings = Settings(net=NetSettings.emulating(link, seed=seed))
    options: dict[str, Any] = {"name": name, "bind": "127.0.0.1", "settings": settings}
    room = join_room(Coins, ticket, **options) if ticket else create_room(Coins, **options)
    room.ready()
    room.publish(Position(0, 0, 0))
    player = Player(room)
    print(json.dumps({"number": 0, "ticket": room.ticket}), flush=True)
    for request in map(json.loads, sys.stdin):
        number, operation = request.pop("number"), getattr(player, request.pop("do"))
        print(json.dumps({"number": number, **operation(**request)}), flush=True)


if __name__ == "__main__":
    die_with_parent()
    _run(**json.loads(sys.argv[1]))
