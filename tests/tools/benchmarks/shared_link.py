"""Measures a server script's game on a link that it shares, in network namespaces with real TCP. It needs root.

The server pushes 30 states a second to each connection. Each state holds the time at which it was due, so its
latency includes any wait in the sender's buffers. A direct connection to the same server is the reference.

A guest's link of 20 Mbit/s has a queue of 150 ms, and also carries a download, or a video that fetches 2.5 MB
every 2 s. In `slow_upload`, the game's own traffic fills the host's upload instead. `slow_join` and `disk_writes`
use the same players without any other traffic.
"""

import itertools
import json
import os
import random
import socket
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import Any

import psutil

from failover import HostChanged
from failover.hosting import Hosting, attach, share_hosting
from tests.support.video import PERIOD_S
from tests.support.waiting import wait_for
from tests.system.network.support.downloads import downloading, use_cubic
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import check_machine, inside
from tests.system.support.children import Child
from tests.system.support.parentage import die_with_parent
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_most

MODULE = "tests.tools.benchmarks.shared_link"
NAMES = ("Ada", "Ben", "Cyn", "Dan", "Eve", "Fay")
HOST, GUEST, WEB = range(3)
LOADS = {"video": PERIOD_S, "download": 0.0}
"""The interval between the segments of each kind of foreign traffic."""
WORLD_SIZE = 1_000_000
UNIT_SIZE = 84
SAVE_S = 0.1
TICK_S = 1 / 30
SETTLE_S = 3.0
JOIN_TIMEOUT_S = 120.0
DIRECT_PORT = 5555
"""Each namespace has its own ports, so this one is free."""
REQUEST_SIZE = 10


def busy_link(bench: Bench) -> list[Row]:
    """Compare the latency of carried and direct states of 2 kB, beside each kind of foreign traffic."""
    rows = []
    for load, period_s in LOADS.items():
        bench.say(f"busy-link: {load}")
        with _home() as lan, _game(bench, lan, 2) as (host, guest):
            guest.ask("watch", size=2_000, direct_host=lan.addresses[HOST])
            time.sleep(1)
            with downloading(lan, WEB, GUEST, period_s):
                time.sleep(SETTLE_S)
                guest.ask("take")
                time.sleep(bench.sizes.shared_link_s)
                seen = guest.ask("take")
            name = f"beside a {load}"
            for label, part, goals in (("median", 0.5, {"floor": at_most(1.5)}), ("95th percentile", 0.95, {})):
                carried_ms = percentile(seen["carried"], part)
                direct_ms = percentile(seen["direct"], part)
                title = f"{name}: carried latency, {label}"
                rows.append(Row(name=title, value=carried_ms, unit="ms", floor=direct_ms, relative_goals=goals))
            rows.append(Row(name=f"{name}: prompts", value=len(seen["prompts"]), unit="", goal=at_most(0)))
            rows.append(_migrations_row(name, _count_migrations(host)))
    return rows


def busy_join(bench: Bench) -> list[Row]:
    """Compare a join with a TCP transfer of the world's size, beside each kind of foreign traffic."""
    rows = []
    for load, period_s in LOADS.items():
        joins_s = []
        transfers_s = []
        migrations = 0
        with _home() as lan, downloading(lan, WEB, GUEST, period_s):
            began = time.monotonic()
            for trial in range(bench.sizes.joins):
                phase_s = PERIOD_S * trial / bench.sizes.joins
                with _game(bench, lan, 1, WORLD_SIZE) as (host,), _player(bench, lan, GUEST) as guest:
                    _sleep_until_phase(began + phase_s)
                    transfers_s.append(guest.ask("fetch", direct_host=lan.addresses[HOST])["took_s"])
                    ticket = host.ask("status")["ticket"]
                    _sleep_until_phase(began + phase_s)
                    joins_s.append(guest.ask("open", JOIN_TIMEOUT_S, ticket=ticket)["took_s"])
                    migrations += _count_migrations(host)
                bench.say(f"busy-join: {load}: joined in {joins_s[-1]:.2f} s, TCP took {transfers_s[-1]:.2f} s")
        name = f"join beside a {load}"
        for label, pick, goals in (("median", statistics.median, {"floor": at_most(3)}), ("worst", max, {})):
            title = f"{name}: 1 MB, {label}"
            rows.append(
                Row(name=title, value=pick(joins_s), unit="s", floor=pick(transfers_s), relative_goals=goals)
            )
        rows.append(_migrations_row(name, migrations))
    return rows


def slow_upload(bench: Bench) -> list[Row]:
    """Measure the latency of four guests' states of 500 bytes, while a sixth player joins at 1 Mbit/s."""
    bench.say("slow-upload")
    with _lan(6) as lan, _game(bench, lan, 5, WORLD_SIZE) as (host, *guests), _player(bench, lan, 5) as joiner:
        for guest in guests:
            guest.ask("watch", size=500)
        lan.limit_upload(HOST, kbit_per_s=1_000, queue_ms=500)
        time.sleep(SETTLE_S)
        for guest in guests:
            guest.ask("take")
        join_s = joiner.ask("open", JOIN_TIMEOUT_S, ticket=host.ask("status")["ticket"])["took_s"]
        latencies_ms = [each for guest in guests for each in guest.ask("take")["carried"]]
        migrations = _count_migrations(host)
    name = "five players and a join at 1 Mbit/s"
    rows = []
    for label, part in (("median", 0.5), ("95th percentile", 0.95)):
        title = f"{name}: carried latency, {label}"
        value = percentile(latencies_ms, part)
        rows.append(Row(name=title, value=value, unit="ms", relative_goals={"baseline": at_most(1)}))
    return [*rows, Row(name=f"{name}: the join", value=join_s, unit="s"), _migrations_row(name, migrations)]


def slow_join(bench: Bench) -> list[Row]:
    """Time the join of a world of dicts, which compresses, over an otherwise idle upload of 1 Mbit/s."""
    bench.say("slow-join")
    with _lan(2) as lan, _game(bench, lan, 1) as (host,), _player(bench, lan, GUEST) as joiner:
        host.ask("save", size=WORLD_SIZE, kind="D")
        lan.limit_upload(HOST, kbit_per_s=1_000, queue_ms=500)
        join_s = joiner.ask("open", JOIN_TIMEOUT_S, ticket=host.ask("status")["ticket"])["took_s"]
    return [Row(name="join at 1 Mbit/s: 1 MB of dicts", value=join_s, unit="s")]


def disk_writes(bench: Bench) -> list[Row]:
    """Measure what a guest writes while the server saves ten small changes a second."""
    rows = []
    for label, size in (("10 kB", 10_000), ("1 MB", WORLD_SIZE)):
        bench.say(f"disk-writes: {label}")
        with _lan(2) as lan, _game(bench, lan, 2) as (host, guest):
            host.ask("save", size=size, kind="T")
            time.sleep(SETTLE_S)
            before = guest.ask("status")["written"]
            time.sleep(bench.sizes.disk_writes_s)
            written = guest.ask("status")["written"] - before
        name = f"ten small saves a second in a world of {label}: disk writes"
        rows.append(Row(name=name, value=written / bench.sizes.disk_writes_s * 3600 / 1e6, unit="MB/h"))
    return rows


def _count_migrations(host: Child) -> int:
    return int(host.ask("status")["epochs"]) - 1


def _migrations_row(name: str, count: int) -> Row:
    return Row(name=f"{name}: host migrations", value=count, unit="", goal=at_most(0))


def _sleep_until_phase(origin: float) -> None:
    """Let a join and its reference begin at the same point of the video's period."""
    time.sleep((origin - time.monotonic()) % PERIOD_S)


@contextmanager
def _lan(size: int) -> Iterator[Lan]:
    check_machine("tc")
    with closing(Lan(size)) as lan:
        lan.open()
        yield lan


@contextmanager
def _home() -> Iterator[Lan]:
    with _lan(3) as lan:
        lan.limit_download(GUEST, kbit_per_s=20_000, queue_ms=150)
        lan.route(WEB, GUEST)
        yield lan


@contextmanager
def _player(bench: Bench, lan: Lan, number: int) -> Iterator[Child]:
    with bench.storages("sqlite") as folder:
        options = {"name": NAMES[number], "folder": str(folder), "is_host": number == HOST}
        with Child(MODULE, options, inside(lan.namespaces[number]), bench.root) as child:
            child.wait(0)
            yield child


@contextmanager
def _game(bench: Bench, lan: Lan, count: int, world_size: int = 0) -> Iterator[list[Child]]:
    """Yield the players' processes, with the host first."""
    with ExitStack() as stack:
        host, *guests = players = [stack.enter_context(_player(bench, lan, each)) for each in range(count)]
        host.ask("open", ticket=None)
        host.ask("save", size=world_size)
        for guest in guests:
            guest.ask("open", ticket=host.ask("status")["ticket"])
        if guests:
            wait_for(lambda: all(each.ask("status")["is_safe"] for each in players), "the players to be voters")
        yield players


def _start_thread(function: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


# --- the server's process ---


def _serve() -> None:
    host = attach()

    def answer(connection: socket.socket) -> None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        use_cubic(connection)
        with connection, suppress(OSError):
            request = connection.recv(REQUEST_SIZE, socket.MSG_WAITALL)
            size = int(request[1:])
            if request.startswith(b"S"):
                host.save(random.Random(0).randbytes(size)).result()
            elif request.startswith(b"D"):
                host.save(_build_units(size)).result()
            elif request.startswith(b"T"):
                _start_thread(save_turns, random.Random(0).randbytes(size))
            elif request.startswith(b"F"):
                connection.sendall(bytes(size))
            else:
                _push_states(connection, size)

    def save_turns(terrain: bytes) -> None:
        for turn in itertools.count():
            host.save({"turn": turn, "terrain": terrain})
            time.sleep(SAVE_S - time.monotonic() % SAVE_S)

    def accept(listener: socket.socket) -> None:
        while True:
            _start_thread(answer, listener.accept()[0])

    _start_thread(accept, socket.create_server(("0.0.0.0", DIRECT_PORT)))
    accept(socket.create_server(host.address))


def _build_units(size: int) -> dict[str, Any]:
    rng = random.Random(1)
    return {
        f"u{number}": {
            "x": rng.uniform(0, 999),
            "y": rng.uniform(0, 999),
            "hp": rng.randrange(100),
            "bag": rng.sample(["grass", "water", "rock", "forest", "sand"], 2),
            "stats": {"attack": rng.randrange(20), "speed": rng.randrange(9)},
        }
        for number in range(size // UNIT_SIZE)
    }


def _push_states(connection: socket.socket, size: int) -> None:
    began = time.monotonic()
    for tick in itertools.count():
        due = began + tick * TICK_S
        time.sleep(max(due - time.monotonic(), 0))
        connection.sendall(int(due * 1e6).to_bytes(size))


# --- the players' processes ---


def _request(address: tuple[str, int], kind: bytes, size: int) -> socket.socket:
    connection = socket.create_connection(address)
    connection.sendall((b"%b%d" % (kind, size)).ljust(REQUEST_SIZE))
    return connection


class _Player:
    """Each public method is an operation that the benchmark can request."""

    def __init__(self, name: str, is_host: bool) -> None:
        self._name = name
        self._fitness = 255 if is_host else 100
        self._hosting: Hosting
        self._latencies_ms: dict[str, list[float]] = {"carried": [], "direct": []}
        self._prompts: set[str] = set()
        self._epochs: set[int] = set()

    def open(self, ticket: str | None) -> dict[str, Any]:
        began = time.monotonic()
        self._hosting = share_hosting(
            "org.failover.benchmark.link",
            name=self._name,
            code=ticket,
            server=MODULE,
            fitness=lambda: self._fitness,
        )
        _start_thread(self._poll)
        return {"took_s": time.monotonic() - began}

    def status(self) -> dict[str, Any]:
        hosting = self._hosting
        return {
            "ticket": hosting.ticket,
            "is_safe": hosting.survives_crash,
            "epochs": len(self._epochs),
            "written": psutil.Process().io_counters().write_bytes,
        }

    def save(self, size: int, kind: str = "S") -> dict[str, Any]:
        """Have the server save random bytes once (S), dicts once (D), or random bytes with each turn (T)."""
        with _request(self._hosting.address, kind.encode(), size) as connection:
            connection.recv(1)
        return {}

    def fetch(self, direct_host: str) -> dict[str, Any]:
        began = time.monotonic()
        with _request((direct_host, DIRECT_PORT), b"F", WORLD_SIZE) as connection:
            connection.recv(WORLD_SIZE, socket.MSG_WAITALL)
        return {"took_s": time.monotonic() - began}

    def watch(self, size: int, direct_host: str = "") -> dict[str, Any]:
        _start_thread(self._read_states, "carried", self._hosting.address, size)
        if direct_host:
            _start_thread(self._read_states, "direct", (direct_host, DIRECT_PORT), size)
        return {}

    def take(self) -> dict[str, Any]:
        """Return the latencies since the previous call, and all prompts."""
        taken = self._latencies_ms
        self._latencies_ms = {route: [] for route in taken}
        return {**taken, "prompts": list(self._prompts)}

    def _read_states(self, route: str, address: tuple[str, int], size: int) -> None:
        with _request(address, b"W", size) as connection, connection.makefile("rb") as states:
            while state := states.read(size):
                self._latencies_ms[route].append(1000 * time.monotonic() - int.from_bytes(state) / 1000)

    def _poll(self) -> None:
        while True:
            events = self._hosting.poll(0.05)
            self._epochs.update(each.epoch for each in events if isinstance(each, HostChanged))
            if prompt := self._hosting.prompt:
                self._prompts.add(prompt.text)


def _play(name: str, folder: str, is_host: bool) -> None:
    die_with_parent()
    os.environ["FAILOVER_ROOMS"] = folder
    player = _Player(name, is_host)
    print(json.dumps({"number": 0}), flush=True)
    for request in map(json.loads, sys.stdin):
        number = request.pop("number")
        result = getattr(player, request.pop("do"))(**request)
        print(json.dumps({"number": number, **result}), flush=True)


if __name__ == "__main__":
    if len(sys.argv) == 1:
        _serve()
    else:
        _play(**json.loads(sys.argv[1]))
