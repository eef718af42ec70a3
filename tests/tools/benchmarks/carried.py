"""Measures what carrying a server script's connections costs, beside direct sockets to the same server.

A guest sends a request of 100 bytes in each frame, at 60 Hz, and waits for the response. The server saves every
request. Direct and carried seconds alternate, so that both see the same noise.
"""

from __future__ import annotations

import json
import os
import socket
import statistics
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from failover.hosting import Hosting, attach, share_hosting
from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_most

MODULE = "tests.tools.benchmarks.carried"
NAMES = ("Ada", "Ben", "Cyn")
FRAME_S = 1 / 60
REQUEST_SIZE = 100
DRAWING_S = 0.008
ADDED_MS_MAX = {100: 3, 5_000: 5}


def carried(bench: Bench) -> list[Row]:
    """Measure the added latency and CPU time, and the time from a kill until play resumes."""
    rows = []
    with _players(bench, 2) as (host, guest):
        for drawing_s in (0.0, DRAWING_S):
            for size in ADDED_MS_MAX:
                bench.say(f"carried: responses of {size:,} bytes, {1000 * drawing_s:.0f} ms of drawing")
                rows += _compare(host, guest, size, drawing_s, round(bench.sizes.paced_s))
    bench.say("carried: kills")
    gaps_ms = [_kill_host(bench) for _ in range(bench.sizes.departures)]
    name = "server script: kill until both survivors have an answer"
    rows.append(Row(name=f"{name}, median", value=statistics.median(gaps_ms), unit="ms", goal=at_most(500)))
    return [*rows, Row(name=f"{name}, worst", value=max(gaps_ms), unit="ms", goal=at_most(500))]


def _compare(host: Child, guest: Child, size: int, drawing_s: float, seconds: int) -> list[Row]:
    took_ms: dict[str, list[float]] = {"direct": [], "carried": []}
    cpu: dict[str, list[float]] = {"direct": [], "carried": []}
    for _ in range(seconds):
        for route in took_ms:
            drawing = host.send("frames", drawing_s=drawing_s)
            took_ms[route] += guest.ask("frames", drawing_s=drawing_s, route=route, size=size)["took_ms"]
            cpu[route].append(host.wait(drawing)["cpu"])
    name = f"server script, {size:,} bytes{', drawing' if drawing_s else ''}"
    rows = []
    for label, part in (("median", 0.5), ("95th percentile", 0.95)):
        direct_ms = percentile(took_ms["direct"], part)
        added_ms = percentile(took_ms["carried"], part) - direct_ms
        goal = at_most(ADDED_MS_MAX[size] + bool(drawing_s)) if part == 0.5 else None
        rows.append(
            Row(name=f"{name}: added latency, {label}", value=added_ms, unit="ms", goal=goal, floor=direct_ms)
        )
    if not drawing_s:
        direct = statistics.median(cpu["direct"])
        added = statistics.median(cpu["carried"]) - direct
        rows.append(
            Row(name=f"{name}: host's CPU", value=added, unit="% of a core", goal=at_most(10), floor=direct)
        )
    return rows


def _kill_host(bench: Bench) -> float:
    with _players(bench, 3) as (host, *survivors):
        waits = [each.send("survive") for each in survivors]
        time.sleep(1)
        killed_at = host.kill()
        resumed_at = max(each.wait(number)["time"] for each, number in zip(survivors, waits, strict=True))
    return 1000 * (resumed_at - killed_at)


@contextmanager
def _players(bench: Bench, count: int) -> Iterator[list[Child]]:
    """Yield the players, with the host first."""
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        players = []
        ticket = None
        for name in NAMES[:count]:
            options = {"name": name, "folder": str(folder), "ticket": ticket}
            players.append(stack.enter_context(Child(MODULE, options, root=bench.root)))
            ticket = players[-1].wait(0)["ticket"]
        wait_for(lambda: all(each.ask("status")["is_safe"] for each in players), "the players to become voters")
        host = players[0].ask("status")["host"]
        yield sorted(players, key=lambda each: each.name != host)


# --- the server's process ---


def _serve() -> None:
    host = attach()
    world = host.load() or {"requests": 0}
    direct = socket.create_server(("127.0.0.1", 0))

    def answer(connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with connection, suppress(OSError):
            while request := connection.recv(REQUEST_SIZE, socket.MSG_WAITALL):
                connection.sendall((b"%d" % direct.getsockname()[1]).ljust(int(request)))
                world["requests"] += 1
                host.save(world)

    def accept(listener: socket.socket) -> None:
        while True:
            threading.Thread(target=answer, args=listener.accept()[:1]).start()

    threading.Thread(target=accept, args=[direct]).start()
    accept(socket.create_server(host.address))


# --- the players' processes ---


def _connect(address: tuple[str, int]) -> socket.socket:
    connection = socket.create_connection(address)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _exchange(connection: socket.socket, size: int) -> int:
    """Return the server's direct port, with which each response starts."""
    connection.sendall((b"%d" % size).ljust(REQUEST_SIZE))
    response = connection.recv(size, socket.MSG_WAITALL)
    if len(response) < size:
        raise ConnectionResetError
    return int(response)


def _frames(hosting: Hosting, drawing_s: float, route: str = "", size: int = 0) -> dict[str, Any]:
    """Run for a second. The CPU time excludes this thread, which is the game's."""
    took_ms = []
    with ExitStack() as stack:
        if route:
            connection = stack.enter_context(_connect(hosting.address))
            direct_port = _exchange(connection, size)
            if route == "direct":
                connection = stack.enter_context(_connect(("127.0.0.1", direct_port)))
        began = time.monotonic()
        cpu_before_s = time.process_time() - time.thread_time()
        for frame in range(60):
            hosting.poll()
            if route:
                sent_at = time.monotonic()
                _exchange(connection, size)
                took_ms.append(1000 * (time.monotonic() - sent_at))
            drawn_at = time.monotonic() + drawing_s
            while time.monotonic() < drawn_at:
                pass
            # The guest's frames are slightly longer, so that its requests meet every phase of the host's.
            time.sleep(max(began + (frame + 1) * FRAME_S * (1.017 if route else 1) - time.monotonic(), 0))
        cpu_s = time.process_time() - time.thread_time() - cpu_before_s
    return {"took_ms": took_ms, "cpu": 100 * cpu_s / (time.monotonic() - began)}


def _survive(hosting: Hosting) -> dict[str, Any]:
    with suppress(OSError), _connect(hosting.address) as connection:
        while True:
            _exchange(connection, 100)
            time.sleep(FRAME_S)
    with _connect(hosting.address) as connection:
        _exchange(connection, 100)
    return {"time": time.monotonic()}


def _status(hosting: Hosting) -> dict[str, Any]:
    hosting.poll()
    is_safe = hosting.survives_crash and (len(hosting.computers) < 3 or hosting.failures_survived > 0)
    return {"is_safe": is_safe, "host": hosting.host_name}


def _play(name: str, folder: str, ticket: str | None) -> None:
    os.environ["FAILOVER_ROOMS"] = folder
    operations = {"frames": _frames, "survive": _survive, "status": _status}
    with share_hosting("org.failover.benchmark.carried", name=name, code=ticket, server=MODULE) as hosting:
        print(json.dumps({"number": 0, "ticket": hosting.ticket}), flush=True)
        for request in map(json.loads, sys.stdin):
            number = request.pop("number")
            result = operations[request.pop("do")](hosting, **request)
            print(json.dumps({"number": number, **result}), flush=True)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve()
    else:
        die_with_parent()
        _play(**json.loads(sys.argv[1]))
