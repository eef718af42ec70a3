"""Measures a `@tick(60)` loop beside a plain UDP server, with three players and 100 moving objects.

States and latencies are those of the two players who do not host. Both servers get the same seeds, so their
links stall equally often.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from failover.net.link_profiles import find_profile
from tests.support.waiting import DEADLINE_S
from tests.system.support.children import Child
from tests.tools.benchmarks import loop_players
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.loop_players import FRAME_S, PLAYERS, RATE
from tests.tools.benchmarks.report import Row, at_least, at_most

WARM_UP_S = 1.0
SLOW_SYNC_S = 0.02
KILL_AFTER_S = 0.5
AFTER_KILL_S = 1.5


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
    ]


def _compare(bench: Bench, link: str) -> list[Row]:
    bench.say(f"loop: three players on {link}")
    plain_host, *plain = _play(bench, link, is_plain=True)
    host, *room = _play(bench, link)
    allowance_ms = 1000 * (2 * sum(find_profile(link).delay_s) + 1 / RATE)  # a round trip and a frame
    rows = [
        ("states drawn, plain server", _states(plain), "/s", None),
        ("states drawn, room", _states(room), "/s", None),
        ("states drawn, room to plain", _states(room) / _states(plain), "x", at_least(0.9)),
        ("input to view, plain server", _latency_ms(plain), "ms", None),
        ("input to view, room", _latency_ms(room), "ms", None),
        ("input to view, difference", _latency_ms(room) - _latency_ms(plain), "ms", at_most(allowance_ms)),
        ("CPU of the host's process, plain server", 100 * plain_host["cpu"], "%", None),
        ("CPU of the host's process, room", 100 * host["cpu"], "%", at_most(33)),
    ]
    return [Row(name=f"{link}: {name}", value=value, unit=unit, goal=goal) for name, value, unit, goal in rows]


def _states(results: list[dict[str, Any]]) -> float:
    return statistics.fmean(each["states_per_s"] for each in results)


def _latency_ms(results: list[dict[str, Any]]) -> float:
    """Return the median, interpolated between whole frames."""
    frames = [count for each in results for count in each["latency_frames"]]
    return 1000 * FRAME_S * statistics.median_grouped(frames)


@contextmanager
def _party(bench: Bench, link: str, *, is_plain: bool = False, sync_s: float = 0) -> Iterator[list[Child]]:
    with bench.storages("sqlite") as folder, ExitStack() as stack:
        options = {"is_plain": is_plain, "folder": str(folder), "link": link, "sync_s": sync_s, "ticket": ""}
        players = []
        for seat in range(PLAYERS):
            players.append(
                stack.enter_context(Child(loop_players.__name__, options | {"seat": seat, "seed": seat}))
            )
            options["ticket"] = players[-1].wait(0)["ticket"]
        for player in players:
            player.ask("settle")
        time.sleep(WARM_UP_S)
        yield players


def _play(bench: Bench, link: str, **options: Any) -> list[dict[str, Any]]:
    seconds = bench.sizes.paced_s
    with _party(bench, link, **options) as players:
        requests = [(player, player.send("play", duration_s=seconds)) for player in players]
        return [player.wait(number, seconds + DEADLINE_S) for player, number in requests]


def _standstill_ms(bench: Bench, link: str, number: int) -> float:
    """Return the longest time for which either survivor drew the same state."""
    with _party(bench, link) as players:
        requests = [(player, player.send("play", duration_s=KILL_AFTER_S + AFTER_KILL_S)) for player in players]
        time.sleep(KILL_AFTER_S + 0.037 * number % 0.1)  # vary the offset from the last tick and heartbeat
        players[0].kill()
        return 1000 * max(float(player.wait(request)["standstill_s"]) for player, request in requests[1:])
