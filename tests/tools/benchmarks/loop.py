"""Measures a 60 Hz loop beside a plain UDP server, with three players and 100 moving objects.

The plain server also runs with `share_hosting`. States and latencies are those of the two players who do not
host. All servers get the same seeds, so their links stall equally often. The link emulator would distort a
comparison of CPU time, so that is left to `scale`.
"""

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from tests.support.waiting import DEADLINE_S
from tests.system.support.children import Child, ChildFailed
from tests.tools.benchmarks import loop_players
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.loop_players import FRAME_S, PLAYERS, RATE
from tests.tools.benchmarks.report import Row, at_least, at_most

LABELS = {
    "plain": "plain server",
    "room": "room",
    "moves": "room with moves",
    "unstreamed": "room without stream",
    "hosting": "share_hosting",
}
WAYS = {"script": "a server script", "hosting": "an in-process server", "room": "a room"}
STATES_GOALS = {"room": at_least(0.97), "unstreamed": at_least(0.9)}
LATENCY_GOALS = {"room": at_most(1.2), "moves": at_most(1.2), "hosting": at_most(1.1)}
WARM_UP_S = 1.0
SLOW_SYNC_S = 0.022
KILL_AFTER_S = 0.5
MIGRATION_GOAL_MS = 300
ATTEMPTS = 3
"""A run is repeated if the host has moved by itself, as it can after a long stall."""


@dataclass(frozen=True)
class Migration:
    """What the players see when the host is killed."""

    resumed_ms: float
    """The time from the kill until both survivors have drawn a state from the next server."""
    rollback_ms: float
    """The game time from the loaded save to the latest state that either survivor had drawn."""


def loop(bench: Bench) -> list[Row]:
    """Measure steady play on each link, and then a slow disk and a killed host on the first."""
    links = [bench.link] if bench.link else ["office", "hotspot"]
    first, *others = links
    rows = _compare(bench, first, with_slow_disk=True)
    for link in others:
        rows += _compare(bench, link, with_slow_disk=False)
    return [*rows, *_migration_rows(bench, first)]


def _compare(bench: Bench, link: str, *, with_slow_disk: bool) -> list[Row]:
    bench.say(f"loop: three players on {link}")
    results = {kind: _play(bench, link, kind=kind)[1:] for kind in LABELS}
    plain = results["plain"]
    rows: list[tuple[str, float, str, str | None]] = []
    for kind, label in LABELS.items():
        states = _states(results[kind])
        latency_ms = _latency_ms(results[kind])
        rows.append((f"states drawn, {label}", states, "/s", None))
        rows.append((f"input to view, {label}", latency_ms, "ms", None))
        if kind != "plain":
            latency_ratio = latency_ms / _latency_ms(plain)
            rows.append((f"states drawn, {label} to plain", states / _states(plain), "x", STATES_GOALS.get(kind)))
            rows.append((f"input to view, {label} to plain", latency_ratio, "x", LATENCY_GOALS.get(kind)))
    if with_slow_disk:
        _, *slow = _play(bench, link, sync_s=SLOW_SYNC_S)
        rate = min(each["ticks_per_s"] for each in slow)
        added_ms = _latency_ms(slow) - _latency_ms(results["room"])
        rows.append(("ticks with a 22 ms disk", rate, "/s", at_least(0.99 * RATE)))
        rows.append(("input lag that a 22 ms disk adds", added_ms, "ms", None))
    return [Row(name=f"{link}: {name}", value=value, unit=unit, goal=goal) for name, value, unit, goal in rows]


def _states(results: list[dict[str, Any]]) -> float:
    return statistics.fmean(each["states_per_s"] for each in results)


def _latency_ms(results: list[dict[str, Any]]) -> float:
    """Return the median, interpolated between whole frames."""
    frames = [count for each in results for count in each["latency_frames"]]
    return 1000 * FRAME_S * statistics.median_grouped(frames)


@contextmanager
def start_players(bench: Bench, module: str, options: Sequence[dict[str, Any]]) -> Iterator[list[Child]]:
    """Start a process for each item of `options`, and wait until they are all in one match."""
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        players = []
        ticket = ""
        for seat, own in enumerate(options):
            child = Child(module, own | {"seat": seat, "folder": str(folder), "ticket": ticket}, root=bench.root)
            players.append(stack.enter_context(child))
            ticket = child.wait(0)["ticket"]
        for player in players:
            player.ask("settle")
        yield players


@contextmanager
def _party(
    bench: Bench, link: str, *, kind: str = "room", sync_s: float = 0, seed: int = 0
) -> Iterator[list[Child]]:
    options = [{"kind": kind, "link": link, "sync_s": sync_s, "seed": seed + seat} for seat in range(PLAYERS)]
    with start_players(bench, loop_players.__name__, options) as players:
        time.sleep(WARM_UP_S)
        yield players


def _play(bench: Bench, link: str, **options: Any) -> list[dict[str, Any]]:
    seconds = bench.sizes.paced_s
    for _ in range(ATTEMPTS):
        with _party(bench, link, **options) as players:
            requests = [(player, player.send("play", duration_s=seconds)) for player in players]
            results = [player.wait(number, seconds + DEADLINE_S) for player, number in requests]
        if not any(each["has_migrated"] for each in results):
            return results
        bench.say("loop: the host moved during steady play; repeating the run")
    raise ChildFailed(f"the host moved in each of {ATTEMPTS} runs on {link}; use an idle computer")


def _migration_rows(bench: Bench, link: str) -> list[Row]:
    rows = []
    goal = at_most(MIGRATION_GOAL_MS) if link == "office" else None
    for kind, way in WAYS.items():
        bench.say(f"loop: a killed host with {way}")
        migrations = [_migrate(bench, link, kind, number) for number in range(bench.sizes.departures)]
        figures = {
            "play resumes": [each.resumed_ms for each in migrations],
            "rollback": [each.rollback_ms for each in migrations],
        }
        rows += [
            Row(name=f"{link}: {way}, {name} after kill -9, {label}", value=pick(values), unit="ms", goal=goal)
            for name, values in figures.items()
            for label, pick in (("p50", statistics.median), ("worst", max))
        ]
    return rows


def _migrate(bench: Bench, link: str, kind: str, number: int) -> Migration:
    for _ in range(ATTEMPTS):
        with _party(bench, link, kind=kind, seed=number * PLAYERS) as (host, *survivors):
            host.send("await_migration")
            requests = [(player, player.send("await_migration")) for player in survivors]
            time.sleep(KILL_AFTER_S + 0.037 * number % 0.1)  # vary the offset from the last tick and heartbeat
            killed_at = host.kill()
            results = [player.wait(request) for player, request in requests]
        delays_s = [each["resumed_at"] - killed_at for each in results]
        if min(delays_s) > 0:
            lost_ticks = max(each["last_tick"] for each in results) - max(each["loaded_tick"] for each in results)
            return Migration(1000 * max(delays_s), 1000 * max(lost_ticks, 0) / RATE)
        bench.say("loop: the host moved before the kill; repeating the run")
    raise ChildFailed(f"the host moved before each of {ATTEMPTS} kills on {link}; use an idle computer")
