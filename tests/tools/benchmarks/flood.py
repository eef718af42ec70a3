"""How much a flood of handshake initiations delays heartbeats, with the default settings."""

import time
from itertools import pairwise

from failover import Timing
from tests.system.processes.programs.flooder import flood_cluster
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_most

RATE, SECONDS = 5_000, 3.0


def floods(bench: Bench) -> list[Row]:
    """Flood three members, first as a stranger and then with a leaked ticket."""
    rows = []
    for source in ("a stranger", "a leaked ticket"):
        bench.say(f"flood: {RATE} initiations a second from {source}")
        with Cluster(
            3, None, worker="tests.system.processes.programs.worker", folder_=str(bench.folder), hearing=True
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
