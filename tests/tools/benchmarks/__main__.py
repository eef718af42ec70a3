"""The benchmark command: `python -m tests.tools.benchmarks [NAME ...]`."""

import compileall
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import click
from rich.console import Console

from tests.support.paths import ROOT
from tests.system.support.children import ChildFailed
from tests.tools.benchmarks import (
    carried,
    changes,
    comparison,
    confirmed_moves,
    core_speed,
    cost,
    departures,
    flood,
    full_machines,
    guests,
    http_load,
    loop,
    net_cost,
    objects,
    overlay,
    profiling,
    real_time,
    relay_capacity,
    report,
    restart,
    room_overhead,
    rooms,
    scale,
    script_saves,
    shared_link,
    sidecar_load,
    simulator,
    speed,
    start_up,
    world_costs,
)
from tests.tools.benchmarks.bench import Bench, Sizes
from tests.tools.benchmarks.report import Row
from tests.tools.benchmarks.scale_game import SCENARIOS

BENCHMARKS: dict[str, Callable[[Bench], list[Row]]] = {
    "floor": speed.floors,
    "commit": speed.commits,
    "throughput": speed.throughput,
    "request": speed.requests,
    "rooms": rooms.rooms,
    "idle-room": room_overhead.idle_room,
    "small-tick": room_overhead.small_tick,
    "objects": objects.objects,
    "worlds": world_costs.world_costs,
    "real-time": real_time.real_time,
    "loop": loop.loop,
    "carried": carried.carried,
    "busy-link": shared_link.busy_link,
    "busy-join": shared_link.busy_join,
    "slow-upload": shared_link.slow_upload,
    "slow-join": shared_link.slow_join,
    "disk-writes": shared_link.disk_writes,
    "confirmed-move": confirmed_moves.confirmed_moves,
    "script-saves": script_saves.script_saves,
    "overlay": overlay.overlay,
    "scale": scale.scale,
    "guests": guests.guests,
    "start-up": start_up.start_up,
    "kill": changes.kills,
    "departures": departures.departures,
    "survivor": departures.survivors,
    "hand-over": changes.hand_overs,
    "idle": cost.idle,
    "ten": cost.ten,
    "newcomer": cost.newcomer,
    "restart": restart.restarts,
    "memory": cost.memory,
    "core": core_speed.messages,
    "log-length": core_speed.log_length,
    "net-cost": net_cost.datagrams,
    "flood": flood.floods,
    "relay": relay_capacity.capacity,
    "simulator": simulator.simulators,
    "http": http_load.http,
    "sidecar": sidecar_load.sidecar,
    "full-machines": full_machines.full_machines,
}
COMPARABLE = (
    "commit",
    "throughput",
    "request",
    "rooms",
    "idle-room",
    "small-tick",
    "carried",
    "busy-link",
    "busy-join",
    "slow-upload",
    "slow-join",
    "disk-writes",
    "confirmed-move",
    "script-saves",
    "worlds",
    "scale",
    "guests",
    "start-up",
    "departures",
    "survivor",
    "hand-over",
    "idle",
    "ten",
    "newcomer",
    "http",
)
"""The benchmarks that can run on a baseline revision."""
PROFILES: dict[str, Callable[[Bench], str]] = {
    "commit": profiling.profile,
    "idle-room": lambda bench: room_overhead.profile(bench, "idle"),
    "small-tick": lambda bench: room_overhead.profile(bench, "ticking"),
}


def _profile(names: tuple[str, ...], bench: Bench) -> str:
    if not PROFILES.keys() >= set(names):
        raise click.UsageError(f"--profile works only with {', '.join(PROFILES)}")
    return "\n".join(PROFILES[name](bench) for name in names)


@click.command()
@click.argument("names", nargs=-1, metavar="[NAME]...", type=click.Choice(tuple(BENCHMARKS)))
@click.option(
    "--json",
    "json_file",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Also write the results to this JSON file.",
)
@click.option("--markdown", is_flag=True, help="Print a Markdown table for docs/reference/performance.md.")
@click.option("--quick", is_flag=True, help="Use small sizes, only to check that the benchmarks run.")
@click.option(
    "--kills", type=click.IntRange(1, 1000), help="Number of host kills per storage type or kind of departure."
)
@click.option(
    "--commits",
    type=click.IntRange(10_001, 100_000_000),
    help="Number of commits in the `memory` and `restart` benchmarks.",
)
@click.option(
    "--link",
    default="",
    metavar="PROFILE",
    help="Emulate this link in `departures`, `loop` and `real-time`, such as office.",
)
@click.option(
    "--scenario",
    "scenarios",
    multiple=True,
    type=click.Choice(tuple(SCENARIOS)),
    help="Run only this scenario of `scale`. Can be repeated.",
)
@click.option("--baseline", metavar="REV", help=f"Also run {', '.join(COMPARABLE)} on this git revision.")
@click.option("--repeat", type=click.IntRange(1), default=1, help="Report the medians of this many repetitions.")
@click.option("--no-rival", is_flag=True, help="Skip the comparisons with PySyncObj and etcd.")
@click.option(
    "--folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A directory on the disk to measure. Defaults to the system's temporary directory.",
)
@click.option("--profile", is_flag=True, help="Profile `commit`, `idle-room` or `small-tick` instead.")
def main(
    names: tuple[str, ...],
    json_file: Path | None,
    markdown: bool,
    quick: bool,
    kills: int | None,
    commits: int | None,
    link: str,
    scenarios: tuple[str, ...],
    baseline: str | None,
    repeat: int,
    no_rival: bool,
    folder: Path | None,
    profile: bool,
) -> None:
    """Run the named benchmarks (floor, commit, throughput, request, kill, ...), or all of them."""
    errors = Console(stderr=True)
    console = Console() if sys.stdout.isatty() else Console(width=140)
    sizes = Sizes.quick() if quick else Sizes()
    sizes = replace(sizes, kills=kills or sizes.kills, grown_commits=commits or sizes.grown_commits)
    sizes = replace(sizes, departures=kills or sizes.departures)
    rows: list[Row] = []
    # Like the baseline, the working tree must start from bytecode, even if PYTHONDONTWRITEBYTECODE is set.
    compileall.compile_dir(ROOT / "failover", quiet=1)
    began, failed = time.monotonic(), False
    with tempfile.TemporaryDirectory(dir=folder, prefix="benchmarks-") as place:
        bench = Bench(sizes, Path(place), errors.log, with_rival=not no_rival, link=link, scenarios=scenarios)
        if profile:
            console.print(_profile(names or ("commit",), bench), markup=False, highlight=False)
            return
        old_root = comparison.extract(baseline, Path(place, "baseline")) if baseline else None
        for repetition in range(repeat):
            bench.references.clear()
            for name, measure in BENCHMARKS.items():
                if names and name not in names:
                    continue
                try:
                    if old_root is not None and name in COMPARABLE:
                        old = replace(bench, root=old_root, say=lambda text: errors.log(f"{baseline}: {text}"))
                        rows += comparison.measure_both(measure, bench, old, repetition)
                    else:
                        rows += measure(bench)
                except ChildFailed as error:
                    failed = True
                    errors.print(f"{name} failed: {error}", style="red", markup=False)
                except Exception:  # a broken benchmark must not discard the results of the others
                    failed = True
                    errors.print_exception()
    rows = comparison.medians(rows)
    rows += comparison.ratios(rows)
    if markdown:
        click.echo(f"{report.hardware()}.\n\n{report.as_markdown(rows)}")
    else:
        console.print(report.as_table(rows))
        console.print(f"{report.hardware()}; {time.monotonic() - began:.0f} s", highlight=False)
    if json_file is not None:
        json_file.write_text(report.as_json(rows), encoding="utf-8")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
