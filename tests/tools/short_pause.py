"""`python -m tests.tools.short_pause 400`: does a pause of the host's process cause a host migration?

The pause begins just before a heartbeat is due, when the remaining lease is shortest. Each try starts a new
cluster with the default settings, so every pause is the first that its members see.
"""

import signal
import tempfile
import time

import click

import failover
from tests.system.processes.support.cluster_checks import events_of
from tests.system.support.cluster import Cluster

EARLY_S = 0.002
TIMING = failover.Settings().timing


def loses_role(pause_s: float) -> bool:
    """Return whether one pause of this length makes the host stop hosting."""
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(3, None, worker="tests.system.processes.programs.worker", folder_=folder, hearing=True) as cluster,
    ):
        time.sleep(TIMING.promise_s)  # for the heartbeats to settle into their regular interval
        host, other = cluster.host, cluster.others[0]
        stops = len(events_of(host, "StopHost"))
        heard_at = other.ask("heartbeats")["moments"][-1]
        time.sleep((heard_at - EARLY_S - time.monotonic()) % TIMING.heartbeat_s)
        host.signal(signal.SIGSTOP)
        time.sleep(pause_s)
        host.signal(signal.SIGCONT)
        time.sleep(2 * TIMING.promise_s)
        return len(events_of(host, "StopHost")) > stops


@click.command()
@click.argument("pauses_ms", nargs=-1, required=True, type=click.FloatRange(0, 5_000))
@click.option("--tries", type=click.IntRange(1, 100), default=5, show_default=True, help="For each pause.")
def main(pauses_ms: tuple[float, ...], tries: int) -> None:
    """Pause a host for each of PAUSES_MS, and count how often it loses its role."""
    for pause_ms in pauses_ms:
        lost = sum(loses_role(pause_ms / 1_000) for _ in range(tries))
        click.echo(f"{pause_ms:g} ms: role lost in {lost} of {tries}")


if __name__ == "__main__":
    main()
