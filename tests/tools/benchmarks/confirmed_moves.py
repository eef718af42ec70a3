"""Measures the CPU time of a move that a server script saves before it answers.

Three players each make 20 moves a second, in turn, so that no two moves share a commit. A move changes one of the
world's 100 objects. A player's CPU time includes all of its processes, and so the host's includes the script.
"""

import json
import socket
import statistics
import sys
import threading
import time
from contextlib import suppress
from typing import Any

from failover.hosting import Hosting, attach
from tests.system.support.children import Child
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most
from tests.tools.benchmarks.script_players import connect, cpu_s, play, players

MODULE = "tests.tools.benchmarks.confirmed_moves"
PLAYERS = 3
MOVE_S = 0.05
ENTITIES = 100


def confirmed_moves(bench: Bench) -> list[Row]:
    """Measure the CPU time per move on the host and on the other computers, and a move's latency."""
    bench.say("confirmed-move: three players")
    with players(bench, MODULE, PLAYERS) as everyone:
        _make_moves(everyone, 1.0)
        before = [cpu_s(each) for each in everyone]
        took_ms = _make_moves(everyone, bench.sizes.paced_s)
        used_s = [cpu_s(each) - earlier for each, earlier in zip(everyone, before, strict=True)]
    host_ms, *others_ms = (1000 * each / len(took_ms) for each in used_s)
    name = "server script, confirmed move"
    return [
        Row(name=f"{name}: host's CPU time", value=host_ms, unit="ms", relative_goals={"baseline": at_most(0.8)}),
        Row(name=f"{name}: another player's CPU time", value=statistics.mean(others_ms), unit="ms"),
        Row(name=f"{name}: latency, median", value=statistics.median(took_ms), unit="ms"),
    ]


def _make_moves(everyone: list[Child], seconds: float) -> list[float]:
    began = time.monotonic() + MOVE_S
    requests = {
        player: player.send("moves", first_at=began + turn * MOVE_S / PLAYERS, count=round(seconds / MOVE_S))
        for turn, player in enumerate(everyone)
    }
    return [ms for player, number in requests.items() for ms in player.wait(number)["took_ms"]]


class Entity:
    def __init__(self, number: int) -> None:
        self.x = number * 1.5
        self.y = number * 2.5
        self.health = 100
        self.name = f"entity {number}"


def _serve() -> None:
    host = attach(state_types=[Entity])
    world = host.load() or [Entity(number) for number in range(ENTITIES)]
    lock = threading.Lock()

    def answer(connection: socket.socket) -> None:
        with connection, suppress(OSError):
            while move := connection.recv(1):
                with lock:
                    world[move[0]].health += 1
                    reply = host.save(world)
                reply.result()
                connection.sendall(move)

    listener = socket.create_server(host.address)
    while True:
        threading.Thread(target=answer, args=listener.accept()[:1]).start()


def _moves(hosting: Hosting, first_at: float, count: int) -> dict[str, Any]:
    took_ms = []
    with connect(hosting.address) as connection:
        for number in range(count):
            time.sleep(max(first_at + number * MOVE_S - time.monotonic(), 0))
            move = bytes([number % ENTITIES])
            sent_at = time.monotonic()
            connection.sendall(move)
            assert connection.recv(1) == move
            took_ms.append(1000 * (time.monotonic() - sent_at))
            hosting.poll()
    return {"took_ms": took_ms}


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve()
    else:
        play(MODULE, {"moves": _moves}, **json.loads(sys.argv[1]))
