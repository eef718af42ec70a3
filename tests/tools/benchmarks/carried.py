"""Measures what carrying a server script's connections costs, beside direct sockets to the same server.

A guest sends a request of 100 bytes in each frame, at 60 Hz, and waits for the response. The server saves every
request. Direct and carried seconds alternate, so that both see the same noise.
"""

import json
import socket
import statistics
import sys
import threading
import time
from contextlib import ExitStack, suppress
from typing import Any

from failover.hosting import Hosting, attach
from tests.system.support.children import Child
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_most
from tests.tools.benchmarks.script_players import connect, play, players

MODULE = "tests.tools.benchmarks.carried"
FRAME_S = 1 / 60
REQUEST_SIZE = 100
DRAWING_S = 0.008
ADDED_MS_MAX = {100: 3, 5_000: 5}


def carried(bench: Bench) -> list[Row]:
    """Measure the added latency and CPU time."""
    rows = []
    with players(bench, MODULE, 2) as (host, guest):
        for drawing_s in (0.0, DRAWING_S):
            for size in ADDED_MS_MAX:
                bench.say(f"carried: responses of {size:,} bytes, {1000 * drawing_s:.0f} ms of drawing")
                rows += _compare(host, guest, size, drawing_s, round(bench.sizes.paced_s))
    return rows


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
            connection = stack.enter_context(connect(hosting.address))
            direct_port = _exchange(connection, size)
            if route == "direct":
                connection = stack.enter_context(connect(("127.0.0.1", direct_port)))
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


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve()
    else:
        play(MODULE, {"frames": _frames}, **json.loads(sys.argv[1]))
