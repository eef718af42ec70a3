"""How much a flood of handshake initiations delays heartbeats, with the default settings."""

from __future__ import annotations

import time
from itertools import pairwise

from failover import Timing
from tests.benchmarks.bench import Bench
from tests.benchmarks.cluster import Cluster
from tests.benchmarks.report import Row, at_most
from tests.processes.programs.flooder import flood_cluster

RATE, SECONDS = 5_000, 3.0


def floods(bench: Bench) -> list[Row]:
    """Flood three members, first as a stranger and then with a leaked ticket."""
    rows = []
    for source in ("a stranger", "a leaked ticket"):
        bench.say(f"flood: {RATE} initiations a second from {source}")
        with Cluster(
            3, None, worker="tests.processes.programs.worker", folder_=str(bench.folder), hearing=True
        ) as cluster:
            ticket = None if source == "a stranger" else cluster.host.ask("invite", uses=1)["ticket"]
            start = time.monotonic()
            flood_cluster(cluster, ticket, rate=RATE, seconds=SECONDS)
            end = time.monotonic()
            gaps = []
            for follower in cluster.others:
                received = [at for at in follower.ask("heartbeats")["moments"] if start <= at <= end]
                gaps += [later - earlier for earlier, later in pairwise([start, *received, end])]
        delay_ms = 1_000 * (max(gaps) - Timing().heartbeat_s)
        name = f"longest heartbeat delay in a flood from {source}"
        rows.append(Row(name=name, value=delay_ms, unit="ms", goal=at_most(50)))
    return rows
