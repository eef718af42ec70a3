"""Measures how the cost of a room with 60 ticks a second grows with the game, beside a server on bare sockets.

That server's figures are the floor. Only `upload` and `video` emulate a link, and they report no CPU time.
"""

from dataclasses import dataclass
from statistics import fmean

from tests.support.waiting import DEADLINE_S
from tests.tools.benchmarks import scale_players
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.loop import WARM_UP_S, start_players
from tests.tools.benchmarks.report import Row, at_least, at_most
from tests.tools.benchmarks.scale_game import SCENARIOS

HOST_CPU = "host's CPU per tick"
DATAGRAMS = "all players' datagrams"
STATES = "states that a follower draws"
GOALS = {
    f"base: {HOST_CPU}, room to bare sockets": at_most(4.5),
    "base: host's disk writes": at_most(0.35),
    "busy: ticks": at_least(59),
    "spawning: ticks": at_least(59),
    f"eight: {DATAGRAMS}, room to bare sockets": at_most(1.4),
    "upload: age of the oldest view, p50": at_most(500),
    f"video: {STATES}, room to bare sockets": at_least(0.5),
}


@dataclass(frozen=True)
class Figure:
    value: float
    unit: str


def scale(bench: Bench) -> list[Row]:
    """Run the selected scenarios, or all of them."""
    rows = []
    host_cpu_ms = {}
    for name in bench.scenarios or SCENARIOS:
        bench.say(f"scale: {name}")
        bare = _measure(bench, name, "bare", bench.sizes.scale_s / 2)
        room = _measure(bench, name, "room", bench.sizes.scale_s)
        for label, figure in room.items():
            rows.append(_row(f"{name}: {label}", figure, floor=bare[label].value))
            if label in (HOST_CPU, DATAGRAMS) or (label == STATES and SCENARIOS[name].has_video):
                ratio = figure.value / bare[label].value
                rows.append(_row(f"{name}: {label}, room to bare sockets", Figure(ratio, "x")))
        if HOST_CPU in room:
            host_cpu_ms[name] = room[HOST_CPU].value
    if {"static-map", "no-map"} <= host_cpu_ms.keys():
        ratio = host_cpu_ms["static-map"] / host_cpu_ms["no-map"]
        rows.append(Row(name=f"{HOST_CPU}, static-map to no-map", value=ratio, unit="x", goal=at_most(1.7)))
    return rows


def _row(name: str, figure: Figure, floor: float | None = None) -> Row:
    return Row(name=name, value=figure.value, unit=figure.unit, floor=floor, goal=GOALS.get(name))


def _measure(bench: Bench, name: str, kind: str, duration_s: float) -> dict[str, Figure]:
    scenario = SCENARIOS[name]
    warm_up_s = 2 * duration_s if scenario.upload_bits_per_s else WARM_UP_S  # a backlog takes time to build
    options = [{"kind": kind, "scenario_name": name}] * scenario.players
    with start_players(bench, scale_players.__name__, options) as players:
        requests = [(each, each.send("play", warm_up_s=warm_up_s, duration_s=duration_s)) for each in players]
        results = [each.wait(number, warm_up_s + duration_s + DEADLINE_S) for each, number in requests]
    host, *others = sorted(results, key=lambda each: not each["is_host"])
    if host is not results[0]:
        bench.say(f"scale: the host moved in {name}, so its figures may include time as a follower")
    figures = {
        "ticks": Figure(host["ticks"] / host["took_s"], "/s"),
        "host's frames": Figure(host["frames"] / host["took_s"], "/s"),
        STATES: Figure(fmean(each["states"] / each["took_s"] for each in others), "/s"),
        "age of the oldest view, p50": Figure(1000 * max(each["age_s"] for each in results), "ms"),
        "host's upload": Figure(8 * host["sent"] / host["took_s"] / 1e6, "Mbit/s"),
        DATAGRAMS: Figure(sum(each["datagrams"] for each in results) / host["ticks"], "/tick"),
    }
    if "written" in host:
        figures["host's disk writes"] = Figure(3600 * host["written"] / host["took_s"] / 1e9, "GB/h")
    if not scenario.upload_bits_per_s:
        follower_cpu_s = fmean(each["cpu_s"] for each in others)
        figures["follower's CPU per tick"] = Figure(1000 * follower_cpu_s / host["ticks"], "ms")
        figures[HOST_CPU] = Figure(1000 * host["cpu_s"] / host["ticks"], "ms")
    return figures
