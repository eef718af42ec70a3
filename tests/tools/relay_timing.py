"""Measures joining by code, resuming after a relay restart, and a game's traffic, behind real NATs (Linux, root).

python -m tests.tools.relay_timing --delay 20
"""

import statistics
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import click

from tests.system.network.support.homes import Homes, Router
from tests.system.network.support.links import Route
from tests.system.network.support.namespaces import inside, run
from tests.system.network.support.relayed_cluster import KINDS, MIXES, CodeCluster, RelayProcess

OUTAGES_S = (0, 2, 5, 10, 30)
TRAFFIC_S = 30


@contextmanager
def _game(kinds: Sequence[str], delay_ms: float) -> Iterator[tuple[Homes, RelayProcess, CodeCluster]]:
    with Homes(*(KINDS[kind]() for kind in kinds), Router.NONE) as homes, tempfile.TemporaryDirectory() as folder:
        if delay_ms:
            homes.emulate(Route(delay_s=delay_ms / 1_000))
        *places, server = homes.members
        with RelayProcess(server.prefix) as relay, CodeCluster(places, server.address, Path(folder)) as cluster:
            yield homes, relay, cluster


def _joins(delay_ms: float) -> None:
    took = []
    for kinds in MIXES:
        with _game(kinds, delay_ms) as (_, _, cluster):
            began = time.monotonic()
            cluster.wait_for_best_paths()
            joins = [cluster.opened_s[member] for member in cluster.members[1:]]
            took += joins
            shown = ", ".join(f"{each:.2f} s" for each in joins)
            print(f"{' + '.join(kinds)}: joined in {shown}; best paths {time.monotonic() - began:.1f} s later")
    print(f"joining by code: median {statistics.median(took):.2f} s, worst {max(took):.2f} s of {len(took)}")


def _restarts(delay_ms: float) -> None:
    with _game(["symmetric"] * 3, delay_ms) as (_, relay, cluster):
        for outage_s in OUTAGES_S:
            relay.kill()
            time.sleep(outage_s)  # the length of the outage is what varies
            relay.start()
            began = time.monotonic()
            asked = {each: each.send("request", body=f"{each.name} {outage_s}") for each in cluster.members}
            for member, question in asked.items():
                member.wait(question)
            print(f"after {outage_s} s without the relay, all had moved in {time.monotonic() - began:.2f} s")


def _traffic(delay_ms: float) -> None:
    for kind in ("symmetric", "cone"):
        with _game([kind] * 4, delay_ms) as (homes, _, cluster):
            cluster.members[0].ask("short_code", uses=1)
            cluster.wait_for_best_paths()
            time.sleep(20)  # let the traffic of joining end
            server = homes.members[-1]
            files = [f"/sys/class/net/{server.interface}/statistics/tx_{unit}" for unit in ("packets", "bytes")]
            before, began = run(*inside(server.namespace), "cat", *files).split(), time.monotonic()
            for second in range(TRAFFIC_S):
                cluster.members[second % 4].ask("request", body=f"{second:100}")
                time.sleep(max(0.0, began + second + 1 - time.monotonic()))  # one move per second
            after = run(*inside(server.namespace), "cat", *files).split()
            packets, size = ((int(b) - int(a)) / TRAFFIC_S for a, b in zip(before, after, strict=True))
            print(f"four players, {kind} NATs, a move a second: the relay sends {packets:.1f}/s, {size:.0f} B/s")


MEASUREMENTS = {"joins": _joins, "restarts": _restarts, "traffic": _traffic}


@click.command()
@click.argument("names", nargs=-1, type=click.Choice(tuple(MEASUREMENTS)))
@click.option("--delay", type=click.FloatRange(0), default=20, help="The one-way delay between homes, in ms.")
def main(names: tuple[str, ...], delay: float) -> None:
    """Run the named measurements, or all of them."""
    for name in names or MEASUREMENTS:
        MEASUREMENTS[name](delay)


if __name__ == "__main__":
    main()
