"""Measures a `@tick(60)` loop beside a plain UDP server, with three players and 100 moving objects.

The plain server also runs with `share_hosting`. States and latencies are those of the two players who do not
host. All servers get the same seeds, so their links stall equally often. The link emulator would distort a
comparison of CPU time, so that is left to `scale`.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from failover.net.link_profiles import find_profile
from tests.support.waiting import DEADLINE_S
from tests.system.support.children import Child, ChildFailed
from tests.tools.benchmarks import loop_players
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.loop_players import FRAME_S, PLAYERS, RATE
from tests.tools.benchmarks.report import Row, at_least, at_most

WARM_UP_S = 1.0
SLOW_SYNC_S = 0.02
KILL_AFTER_S = 0.5
AFTER_KILL_S = 1.5
MIGRATION_GOAL_MS = 300
ATTEMPTS = 3
"""A run of `share_hosting` is repeated if the host has moved by itself, as it can after a long stall."""


@dataclass(frozen=True)
class Migration:
    """What the players see when a host that uses `share_hosting` is killed."""

    resumed_ms: float
    """The time from the kill until both survivors have drawn a state from the next server."""
    rollback_ms: float
    """The game time from the loaded save to the latest state that either survivor had drawn."""


def loop(bench: Bench) -> list[Row]:
    """Measure steady play on each link, and then a slow disk and a killed host on the first."""
    links = [bench.link] if bench.link else ["office", "hotspot"]
    rows = [row for link in links for row in _compare(bench, link)]
    link = links[0]
    bench.say("loop: a slow disk, and a killed host")
    rate = min(each["ticks_per_s"] for each in _play(bench, link, sync_s=SLOW_SYNC_S))
    standstills = [_standstill_ms(bench, link, number) for number in range(bench.sizes.departures)]
    return [
        *rows,
        Row(name=f"{link}: ticks with a 20 ms disk", value=rate, unit="/s", goal=at_least(0.99 * RATE)),
        Row(name=f"{link}: standstill after kill -9, p50", value=statistics.median(standstills), unit="ms"),
        Row(name=f"{link}: standstill after kill -9, worst", value=max(standstills), unit="ms"),
        *_migration_rows(bench, link),
    ]


def _compare(bench: Bench, link: str) -> list[Row]:
    bench.say(f"loop: three players on {link}")
    _, *plain = _play(bench, link, kind="plain")
    _, *hosting = _play(bench, link, kind="hosting")
    _, *room = _play(bench, link)
    allowance_ms = 1000 * (2 * sum(find_profile(link).delay_s) + 1 / RATE)  # a round trip and a frame
    rows = [
        ("states drawn, plain server", _states(plain), "/s", None),
        ("states drawn, room", _states(room), "/s", None),
        ("states drawn, room to plain", _states(room) / _states(plain), "x", at_least(0.9)),
        ("states drawn, share_hosting", _states(hosting), "/s", None),
        ("input to view, plain server", _latency_ms(plain), "ms", None),
        ("input to view, room", _latency_ms(room), "ms", None),
        ("input to view, difference", _latency_ms(room) - _latency_ms(plain), "ms", at_most(allowance_ms)),
        ("input to view, share_hosting", _latency_ms(hosting), "ms", None),
        ("input to view, share_hosting to plain", _latency_ms(hosting) / _latency_ms(plain), "x", at_most(1.1)),
    ]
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
            child = Child(module, own | {"seat": seat, "folder": str(folder), "ticket": ticket})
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


def _standstill_ms(bench: Bench, link: str, number: int) -> float:
    """Return the longest time for which either survivor drew the same state."""
    with _party(bench, link) as players:
        requests = [(player, player.send("play", duration_s=KILL_AFTER_S + AFTER_KILL_S)) for player in players]
        _wait_before_kill(number)
        players[0].kill()
        return 1000 * max(float(player.wait(request)["standstill_s"]) for player, request in requests[1:])


def _wait_before_kill(number: int) -> None:
    time.sleep(KILL_AFTER_S + 0.037 * number % 0.1)  # vary the offset from the last tick, save and heartbeat


def _migration_rows(bench: Bench, link: str) -> list[Row]:
    bench.say("loop: a killed host with share_hosting")
    migrations = [_migrate(bench, link, number) for number in range(bench.sizes.departures)]
    figures = {
        "play resumes": [each.resumed_ms for each in migrations],
        "rollback": [each.rollback_ms for each in migrations],
    }
    goal = at_most(MIGRATION_GOAL_MS) if link == "office" else None
    return [
        Row(name=f"{link}: share_hosting, {name} after kill -9, {label}", value=pick(values), unit="ms", goal=goal)
        for name, values in figures.items()
        for label, pick in (("p50", statistics.median), ("worst", max))
    ]


def _migrate(bench: Bench, link: str, number: int) -> Migration:
    for _ in range(ATTEMPTS):
        with _party(bench, link, kind="hosting", seed=number * PLAYERS) as (host, *survivors):
            host.send("await_migration")
            requests = [(player, player.send("await_migration")) for player in survivors]
            _wait_before_kill(number)
            killed_at = host.kill()
            results = [player.wait(request) for player, request in requests]
        delays_s = [each["resumed_at"] - killed_at for each in results]
        if min(delays_s) > 0:
            lost_ticks = max(each["last_tick"] for each in results) - max(each["loaded_tick"] for each in results)
            return Migration(1000 * max(delays_s), 1000 * max(lost_ticks, 0) / RATE)
        bench.say("loop: the host moved before the kill; repeating the run")
    raise ChildFailed(f"the host moved before each of {ATTEMPTS} kills on {link}; use an idle computer")
