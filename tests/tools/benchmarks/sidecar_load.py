"""Measures the sidecar's overhead: the added request latency, and the CPU cost of position updates."""

import json
import threading
import time
from functools import partial
from typing import Any

import psutil

from tests.system.processes.support.sidecars import Game, Sidecar, sidecars
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench
from tests.tools.benchmarks.measures import summary
from tests.tools.benchmarks.report import Row, at_most

PLAYERS = 10
PACE_PER_S = 60
VOTES_S = 3.0
"""The time allowed for the cluster to promote its voters."""


def sidecar(bench: Bench) -> list[Row]:
    """Alternate a non-host player's requests between a sidecar and Python, then measure position updates."""
    bench.say("requests through a sidecar, and in Python")
    count = bench.sizes.latencies
    with Cluster(3, None) as cluster, sidecars() as start:
        member, game = cluster.others[0], _games(start, 3)[-1][1]
        body, direct, through = "x" * ENTRY_SIZE, [], []
        for _ in range(10):
            direct += member.ask("request_latency", count=count // 10, size=ENTRY_SIZE)["took"]
            for _ in range(count // 10):
                began = time.monotonic()
                game.ask("request", body=body)
                through.append(time.monotonic() - began)
                game.heard.clear()
    added = summary(through, 1e3)["p50"] - summary(direct, 1e3)["p50"]
    return [
        Row(name="request through a sidecar, p50", value=summary(through, 1e3)["p50"], unit="ms"),
        Row(name="request through a sidecar: overhead vs. Python, p50", value=added, unit="ms", goal=at_most(1.5)),
        *_positions(bench),
    ]


def _positions(bench: Bench) -> list[Row]:
    """Measure a host that broadcasts the players' positions, as in docs/low-level/unreliable-messages.md."""
    bench.say(f"{PLAYERS} players with sidecars, {PACE_PER_S} positions a second each")
    with sidecars() as start:
        # `steady` avoids a host migration under load.
        games = _games(partial(start, "--settings", "steady"), PLAYERS)
        epoch = games[0][1].hear("become_host")["epoch"]
        listening = [_Listener(game) for _, game in games]
        idle = _cpu(games, bench.sizes.paced_s, lambda: None)
        told = [0]

        def frame() -> None:
            for number, (_, game) in enumerate(games):
                game.say("send", to="host", body=[number, 1.25, 2.5])
            games[0][1].say("send", epoch=epoch, body=[[number, 1.25, 2.5] for number in range(PLAYERS)])
            told[0] += 1

        busy = _cpu(games, bench.sizes.paced_s, frame)
        arrived = min(each.messages for each in listening[1:]) / told[0]
    added = [100 * (after - before) for before, after in zip(idle, busy, strict=True)]
    name = f"{PLAYERS} players, {PACE_PER_S} positions a second each, through sidecars"
    return [
        Row(name=f"{name}: added CPU on the host", value=added[0], unit="%"),
        Row(
            name=f"{name}: added CPU elsewhere, mean",
            value=sum(added[1:]) / (PLAYERS - 1),
            unit="%",
            goal=at_most(10),
        ),
        Row(name=f"{name}: lowest delivery rate from the host", value=100 * arrived, unit="%"),
    ]


def _games(start: Any, size: int) -> list[tuple[Sidecar, Game]]:
    """Start a cluster of sidecars, each with a connected game. The first sidecar is the host."""
    first = start("--create")
    found = [(first, first.play())]
    ticket = found[0][1].ask("invite", uses=size)["value"]
    for _ in range(size - 1):
        other = start("--ticket", ticket)
        found.append((other, other.play()))
    time.sleep(VOTES_S)
    return found


def _cpu(games: list[tuple[Sidecar, Game]], seconds: float, frame: Any) -> list[float]:
    """Return the fraction of a core that each sidecar uses while `frame` is called 60 times a second."""
    processes = [psutil.Process(each.process.pid) for each, _ in games]
    before, begun = [sum(each.cpu_times()[:2]) for each in processes], time.monotonic()
    next_at = begun
    while next_at < begun + seconds:
        frame()
        next_at += 1 / PACE_PER_S
        time.sleep(max(0.0, next_at - time.monotonic()))
    took = time.monotonic() - begun
    return [(sum(each.cpu_times()[:2]) - used) / took for each, used in zip(processes, before, strict=True)]


class _Listener:
    """Reads a game's incoming messages in a thread, and counts those from the host."""

    def __init__(self, game: Game) -> None:
        self.messages = 0
        threading.Thread(target=self._read, args=(game,), daemon=True).start()

    def _read(self, game: Game) -> None:
        for line in game.lines():
            self.messages += json.loads(line).get("from_host", False)
