"""`python -m tests.processes.short_pause`: how long may a host's process stand still without warning?

The pause begins just before a heartbeat is due, when the least of the lease is left. Each try has three new
members, because promises grow after a pause.
"""

from __future__ import annotations

import signal
import tempfile
import time

import click

import failover
from tests.benchmarks.cluster import Cluster
from tests.processes.watching import events_of

REST_S = 5.0
"""For the delays of the start to be forgotten."""
EARLY_S = 0.002
DEFAULTS = failover.Settings().timing


def loses_role(pause_s: float, heartbeat_s: float, promise_s: float) -> bool:
    """Whether one pause of this length ends the tenure."""
    settings = f"[timing]\nheartbeat_s = {heartbeat_s}\npromise_s = {promise_s}\n"
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(
            3, None, worker="tests.processes.worker", folder_=folder, settings=settings, hearing=True
        ) as cluster,
    ):
        time.sleep(REST_S)
        host, other = cluster.host, cluster.others[0]
        stops = len(events_of(host, "StopHost"))
        heard_at = other.ask("heartbeats")["moments"][-1]
        time.sleep((heard_at - EARLY_S - time.monotonic()) % heartbeat_s)
        host.signal(signal.SIGSTOP)
        time.sleep(pause_s)
        host.signal(signal.SIGCONT)
        time.sleep(3 * promise_s)
        return len(events_of(host, "StopHost")) > stops


@click.command()
@click.argument("pauses_ms", nargs=-1, required=True, type=click.FloatRange(0, 5_000))
@click.option("--tries", type=click.IntRange(1, 100), default=5, show_default=True, help="For each pause.")
@click.option("--heartbeat-s", type=float, default=DEFAULTS.heartbeat_s, show_default=True)
@click.option("--promise-s", type=float, default=DEFAULTS.promise_s, show_default=True)
def main(pauses_ms: tuple[float, ...], tries: int, heartbeat_s: float, promise_s: float) -> None:
    """Pause a host for each of PAUSES_MS, and count how often it loses its role."""
    for pause_ms in pauses_ms:
        lost = sum(loses_role(pause_ms / 1_000, heartbeat_s, promise_s) for _ in range(tries))
        click.echo(f"{pause_ms:g} ms: role lost in {lost} of {tries}")


if __name__ == "__main__":
    main()
