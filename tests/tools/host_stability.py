"""`python -m tests.tools.host_stability`: checks that the host stays the same while no member leaves.

Runs real members on this computer with the default settings and SQLite. Alongside them runs nothing, processes
that keep the cores busy, a window that each member draws 60 times a second (`window_worker`), or a game that
blocks each member's thread now and then (`blocking_worker`). Every host migration counts as a false one, from the
moment that the cluster is complete. At the end the host can be killed, to measure failover under the same load.
"""

from __future__ import annotations

import json
import multiprocessing
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click

from tests.system.processes.support.cluster_checks import events_of
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster

BESIDE = ("nothing", "busy", "window", "game")
WHERE = ("task", "serve", "apply", "digest")
LOOK_S = 10.0


def keep_busy() -> None:
    """Keep one core busy until this process is killed."""
    while True:
        sum(range(10_000))


@contextmanager
def beside(what: str, hogs: int) -> Iterator[str]:
    """Run the chosen background load during the block, and yield the name of the members' worker module."""
    if what == "busy":
        spawn = multiprocessing.get_context("spawn")
        processes = [spawn.Process(target=keep_busy, daemon=True) for _ in range(hogs)]
        for process in processes:
            process.start()
        try:
            yield "tests.system.processes.programs.worker"
        finally:
            for process in processes:
                process.kill()
    elif what == "window":
        with screen():
            yield "tests.system.processes.programs.window_worker"
    elif what == "game":
        yield "tests.system.processes.programs.blocking_worker"
    else:
        yield "tests.system.processes.programs.worker"


@contextmanager
def screen() -> Iterator[None]:
    """Run a virtual X display during the block. Member processes inherit it through `DISPLAY`."""
    read, write = os.pipe()
    command = ["Xvfb", "-displayfd", str(write), "-screen", "0", "1280x720x24", "-nolisten", "tcp"]
    with subprocess.Popen(command, pass_fds=(write,), stderr=subprocess.DEVNULL) as server:
        os.close(write)
        with os.fdopen(read) as names:
            os.environ["DISPLAY"] = f":{names.readline().strip()}"
        try:
            yield
        finally:
            server.kill()


def changes_since(known: dict[Child, int]) -> Iterator[dict[str, Any]]:
    """Yield each member's `HostChanged` events, skipping as many as `known` gives for that member."""
    for child, count in known.items():
        yield from events_of(child, "HostChanged")[count:]


def report_change(change: dict[str, Any], after_s: float) -> None:
    """Print a host migration at once, since a run may take an hour."""
    what = {name: change.get(name) for name in ("host", "reason", "cause", "silence_ms", "election_ms")}
    click.echo(f"after {after_s:.0f} s: {json.dumps(what, default=str)}", err=True)


def kill_hosts(cluster: Cluster, kills: int) -> list[float]:
    """Kill the host `kills` times. Return the seconds from each kill until a survivor's request was answered."""
    gaps = []
    for number in range(kills):
        host = cluster.host
        survivor = next(member for member in cluster.members if member is not host)
        killed = host.kill()
        survivor.ask("request", body=f"after kill {number}")
        gaps.append(time.monotonic() - killed)
        cluster.bring_back(host)
        cluster.wait_until_complete()
        time.sleep(LOOK_S / 2)  # let the restarted member regain its vote and the cluster settle
    return gaps


def watch(
    seconds: float,
    what: str,
    *,
    members: int = 3,
    hogs: int = 1,
    game: dict[str, Any] | None = None,
    kills: int = 0,
) -> dict[str, object]:
    """Run the cluster for `seconds` and return what was observed."""
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        beside(what, hogs) as worker,
        Cluster(members, Path(folder), worker=worker, folder_=folder, **(game or {})) as cluster,
    ):
        known = {child: len(events_of(child, "HostChanged")) for child in cluster.members}
        for child in cluster.members if what == "game" else ():
            child.ask("begin")
        epochs: set[str] = set()  # every member reports each migration
        began = time.monotonic()
        while (left := began + seconds - time.monotonic()) > 0:
            time.sleep(min(LOOK_S, left))
            for change in changes_since(known):
                if change["epoch"] not in epochs:
                    epochs.add(change["epoch"])
                    report_change(change, time.monotonic() - began)
        measures = [child.ask("measures") for child in cluster.members] if what == "game" else []
        answered = sorted(seconds for each in measures for seconds in each["answered_s"])
        frames = [child.ask("frames")["frames"] for child in cluster.members] if what == "window" else []
        gaps = kill_hosts(cluster, kills)
    return {
        "beside": what,
        "seconds": seconds,
        "false_changes": len(epochs),
        "frames": frames,
        "kill_ms": [round(gap * 1_000) for gap in gaps],
        "times_busy": sum(each["worked"] for each in measures),
        "answers": len(answered),
        "answered_p50_ms": round(answered[len(answered) // 2] * 1_000, 1) if answered else None,
        "answered_longest_ms": round(answered[-1] * 1_000) if answered else None,
    }


@click.command()
@click.option("--minutes", type=click.FloatRange(0.1, 600), default=60.0, show_default=True)
@click.option("--beside", "what", type=click.Choice(BESIDE), default="nothing", show_default=True)
@click.option("--members", type=click.IntRange(1, 10), default=3, show_default=True)
@click.option(
    "--hogs", type=click.IntRange(1, 64), default=1, show_default=True, help="Processes for --beside busy."
)
@click.option("--kills", type=click.IntRange(0, 100), default=0, help="Number of host kills at the end.")
@click.option(
    "--where", type=click.Choice(WHERE), default="task", show_default=True, help="Where the game blocks."
)
@click.option(
    "--busy-ms",
    type=float,
    default=300.0,
    show_default=True,
    help="How long the game blocks; 0 encodes 5 MB of JSON instead.",
)
@click.option(
    "--every", "every_s", type=float, default=1.0, show_default=True, help="Seconds between the game's stalls."
)
@click.option(
    "--json", "json_file", type=click.Path(dir_okay=False, path_type=Path), help="Write the results to this file."
)
def main(
    minutes: float,
    what: str,
    members: int,
    hogs: int,
    kills: int,
    where: str,
    busy_ms: float,
    every_s: float,
    json_file: Path | None,
) -> None:
    """Count spurious host migrations in a healthy cluster. Exits with status 1 if there were any."""
    game = {"where": where, "busy_s": busy_ms / 1_000, "every_s": every_s} if what == "game" else None
    seen = watch(minutes * 60, what, members=members, hogs=hogs, game=game, kills=kills)
    seen |= game or {}
    click.echo(json.dumps(seen))
    if json_file is not None:
        json_file.write_text(json.dumps(seen) + "\n", encoding="utf-8")
    raise SystemExit(1 if seen["false_changes"] else 0)


if __name__ == "__main__":
    main()
