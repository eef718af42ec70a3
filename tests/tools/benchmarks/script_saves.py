"""Measures what its saves cost a server script: in a game loop, and when the next host takes over a large world.

Three players take part. The loop saves 30 kB of objects at 60 Hz, as its library's manual advises. In the
takeover, the time runs from killing the host to a guest's next confirmed move in 1 MB of dicts.
"""

import json
import os
import signal
import socket
import statistics
import sys
import time
from contextlib import suppress
from typing import Any, NoReturn

from failover.hosting import Hosting, attach
from tests.tools.benchmarks import ordinary_worlds
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most
from tests.tools.benchmarks.script_players import connect, cpu_s, play, players

MODULE = "tests.tools.benchmarks.script_saves"
FRAME_S = 1 / 60
SETTLING_S = 1.5
LOOP = "L"
MOVE = "M"


def script_saves(bench: Bench) -> list[Row]:
    """Measure the host's CPU use beside a loop, and the wait after a kill."""
    bench.say("script-saves: a game loop, and a takeover")
    with players(bench, MODULE, 3) as (host, *_):
        host.ask("request", request=LOOP)
        time.sleep(SETTLING_S)
        before_s = cpu_s(host)
        time.sleep(bench.sizes.scale_s)
        percent = 100 * (cpu_s(host) - before_s) / bench.sizes.scale_s
    takeover_ms = statistics.median(_time_takeover(bench) for _ in range(min(bench.sizes.departures, 3)))
    return [
        Row(name="script: host's CPU use, 30 kB at 60 Hz", value=percent, unit="%", relative_goals=_goal(0.4)),
        Row(name="script: from a kill to a move, 1 MB", value=takeover_ms, unit="ms", relative_goals=_goal(0.5)),
    ]


def _goal(ratio: float) -> dict[str, str]:
    return {"baseline": at_most(ratio)}


def _time_takeover(bench: Bench) -> float:
    with players(bench, MODULE, 3) as (host, _, guest):
        for _ in range(2):
            guest.ask("request", request=MOVE)
        time.sleep(SETTLING_S)
        began = time.monotonic()
        os.kill(host.pid, signal.SIGKILL)
        guest.ask("request", request=MOVE)
        return 1000 * (time.monotonic() - began)


def _serve() -> None:
    host = attach(state_types=ordinary_worlds.STATE_TYPES)
    world = host.load()
    listener = socket.create_server(host.address)
    while True:
        connection, _ = listener.accept()
        with connection:
            request = connection.recv(1)
            if request == MOVE.encode():
                world = world or ordinary_worlds.dicts(1_000_000)
                ordinary_worlds.advance(world)
                host.save(world).result()
            connection.sendall(request)
        if request == LOOP.encode():
            _run_loop(host)


def _run_loop(host: Any) -> NoReturn:
    save = getattr(host, "save_if_due", host.save)  # the baseline may lack it
    world = ordinary_worlds.sprites(30_000)
    while True:
        ordinary_worlds.advance(world)
        save(world)
        time.sleep(-time.monotonic() % FRAME_S)


def _request(hosting: Hosting, request: str) -> dict[str, Any]:
    while True:
        with suppress(OSError), connect(hosting.address) as connection:
            connection.sendall(request.encode())
            if connection.recv(1):
                return {}
        time.sleep(0.005)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve()
    else:
        play(MODULE, {"request": _request}, **json.loads(sys.argv[1]))
