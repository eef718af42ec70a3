"""Measures the fixed cost of a room of three: while nothing happens, and for a streamed tick of one object.

The game's thread sleeps throughout, so all CPU time is the library's. A wake-up is a voluntary context switch of
any thread. Like real players, these listen on all interfaces, and so must watch the computer's networks.
"""

import cProfile
import io
import json
import os
import pstats
import statistics
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from typing import Any

from failover.rooms import Game, GameContext, Room, create_room, join_room
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row
from tests.tools.benchmarks.scale_game import Scenario, game_for

MODULE = "tests.tools.benchmarks.room_overhead"
NAMES = ("Ada", "Ben", "Cyn")


class Idle(Game[dict[str, int]]):
    id = "org.failover.benchmark.idle"
    min_players = len(NAMES)
    continue_after_s = 5

    def setup(self, ctx: GameContext) -> dict[str, int]:
        return {}


GAMES = {"idle": Idle, "ticking": game_for(Scenario(objects=1))}


def idle_room(bench: Bench) -> list[Row]:
    """Measure a turn-based room in which no player moves."""
    bench.say("idle-room: three players who do not move")
    host, *others = _ask_all(bench, "idle", "measure")
    rows = []
    for label, players in (("host", [host]), ("other player", others)):
        cpu = statistics.mean(100 * each["cpu_s"] / each["seconds"] for each in players)
        wakeups = statistics.mean(each["wakeups"] / each["seconds"] for each in players)
        rows.append(Row(name=f"idle room, {label}: CPU", value=cpu, unit="% of a core"))
        rows.append(Row(name=f"idle room, {label}: wake-ups", value=wakeups, unit="/s"))
    return rows


def small_tick(bench: Bench) -> list[Row]:
    """Measure a room that streams one moving object."""
    bench.say("small-tick: a streamed tick of one object")
    host, *others = (1000 * each["cpu_s"] / each["ticks"] for each in _ask_all(bench, "ticking", "measure"))
    return [
        Row(name="streamed tick of one object, host: CPU", value=host, unit="ms"),
        Row(name="streamed tick of one object, other player: CPU", value=statistics.mean(others), unit="ms"),
    ]


def profile(bench: Bench, game: str) -> str:
    """Return the most expensive functions in the library's main thread, for the host and for another player."""
    host, other, _ = _ask_all(bench, game, "profile")
    return f"=== {game} room: host\n{host['text']}\n=== {game} room: other player\n{other['text']}"


def _ask_all(bench: Bench, game: str, do: str) -> list[dict[str, Any]]:
    """Start a match, and return every player's response to one request, with the host's first."""
    with _players(bench, game) as players:
        time.sleep(bench.sizes.idle_s / 2)  # promotions and the start of the watchdogs are not idle work
        numbers = [each.send(do, duration_s=bench.sizes.idle_s) for each in players]
        timeout_s = bench.sizes.idle_s + DEADLINE_S
        results = [each.wait(number, timeout_s) for each, number in zip(players, numbers, strict=True)]
    return sorted(results, key=lambda result: not result["is_host"])


@contextmanager
def _players(bench: Bench, game: str) -> Iterator[list[Child]]:
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        players = []
        ticket = ""
        for name in NAMES:
            options = {"game": game, "name": name, "folder": str(folder), "ticket": ticket}
            players.append(stack.enter_context(Child(MODULE, options, root=bench.root)))
            ticket = players[-1].wait(0)["ticket"]
        yield players


# --- the players' processes ---


def _counters(room: Room[Any]) -> dict[str, float]:
    import resource  # not on Windows

    room.poll()
    return {
        "ticks": getattr(room.view, "ticks", 0),
        "seconds": time.monotonic(),
        "cpu_s": time.process_time(),
        "wakeups": resource.getrusage(resource.RUSAGE_SELF).ru_nvcsw,
    }


def _measure(room: Room[Any], duration_s: float) -> dict[str, float]:
    before = _counters(room)
    time.sleep(duration_s)
    return {name: count - before[name] for name, count in _counters(room).items()}


def _profile(room: Room[Any], duration_s: float) -> dict[str, str]:
    in_library_thread = room._link.notifier.run_soon
    profiler = cProfile.Profile(time.thread_time)
    in_library_thread(profiler.enable)
    time.sleep(duration_s)
    stopped: Future[None] = Future()
    in_library_thread(lambda: stopped.set_result(profiler.disable()))
    stopped.result(DEADLINE_S)
    text = io.StringIO()
    pstats.Stats(profiler, stream=text).strip_dirs().sort_stats("cumulative").print_stats(60)
    return {"text": text.getvalue()}


def _play(game: str, name: str, folder: str, ticket: str) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    room = join_room(GAMES[game], ticket, name=name) if ticket else create_room(GAMES[game], name=name)
    room.ready()
    print(json.dumps({"number": 0, "ticket": room.ticket}), flush=True)

    def has_started() -> bool:
        room.poll()
        return room.view is not None

    wait_for(has_started, "the start of the match")
    for request in map(json.loads, sys.stdin):
        operation = _measure if request["do"] == "measure" else _profile
        result = operation(room, request["duration_s"])
        print(json.dumps({"number": request["number"], "is_host": room.is_host, **result}), flush=True)


if __name__ == "__main__":
    die_with_parent()
    _play(**json.loads(sys.argv[1]))
