"""Draws the charts in docs/reference/performance.md: `python -m tests.tools.benchmarks.plots ROWS.json FOLDER`.

The charts use the samples saved by earlier runs, so that drawing does not disturb the measurements. If several
files contain a row with the same name, the last one wins.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click
import matplotlib as mpl

mpl.use("svg")

from matplotlib import pyplot as plt  # import after `mpl.use`, or pyplot may try to open a display

from tests.tools.benchmarks.changes import PHASES

STORAGES = ("memory", "SQLite")
KILL = "kill -9 of the host to the next accepted request"
PHASE_COLOURS = {"silence": "#9aa5b1", "election": "#d9822b", "lease": "#7b5ea7", "apply": "#2f7f6f"}
PHASE_TITLES = {
    "silence": "until the exit notice arrives",
    "election": "election",
    "lease": "waiting for the lease",
    "apply": "first request",
}
COLOURS = {"the host": "#2f7f6f", "a follower": "#7b5ea7"}

Rows = dict[str, dict[str, Any]]


def failovers(rows: Rows) -> plt.Figure:
    """Draw each failover as a stacked bar of its phases, sorted by duration."""
    figure, plots = plt.subplots(1, 2, figsize=(9, 3.6), sharey=True, layout="constrained")
    for plot, storage in zip(plots, STORAGES, strict=True):
        parts = [rows[f"{KILL}, {storage}, of that {phase}, p50"]["samples"] for phase in PHASES]
        columns = sorted(zip(*parts, strict=True), key=sum)
        below = [0.0] * len(columns)
        for phase, heights in zip(PHASES, zip(*columns, strict=True), strict=True):
            places = range(1, len(columns) + 1)
            plot.bar(places, heights, 1.0, below, color=PHASE_COLOURS[phase], label=PHASE_TITLES[phase])
            below = [low + height for low, height in zip(below, heights, strict=True)]
        plot.set_title(f"{storage}, {len(columns)} failovers", fontsize=10)
        plot.set_xlabel("failovers, sorted by duration")
        plot.margins(x=0)
    plots[0].set_ylabel("ms since the host was killed")
    figure.legend(*plots[0].get_legend_handles_labels(), loc="outside lower center", ncols=4, frameon=False)
    return figure


def memory(rows: Rows) -> plt.Figure:
    """Draw resident memory against the number of commits."""
    figure, plot = plt.subplots(figsize=(9, 3.0), layout="constrained")
    for who in ("the host", "a follower"):
        (row,) = [r for n, r in rows.items() if n.startswith(f"memory of {who} after") and len(r["samples"]) > 1]
        plot.plot(*zip(*row["samples"], strict=True), color=COLOURS[who], marker="o", label=who)
    plot.set_xscale("log")
    plot.set_ylim(0, 1.1 * plot.dataLim.ymax)
    plot.xaxis.set_major_formatter("{x:,.0f}")
    plot.set_xlabel("commits")
    plot.set_ylabel("MiB resident")
    plot.legend(frameon=False)
    return figure


CHARTS = {"failovers": failovers, "memory": memory}


def read(files: Sequence[Path]) -> Rows:
    """Load the rows from `files`, keyed by name."""
    return {row["name"]: row for file in files for row in json.loads(file.read_text(encoding="utf-8"))}


@click.command()
@click.argument("files", nargs=-1, required=True, type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.argument("folder", type=click.Path(file_okay=False, path_type=Path))
def main(files: tuple[Path, ...], folder: Path) -> None:
    """Draw the charts for the performance page into FOLDER, from FILES written by the benchmarks' `--json`
    option.
    """
    rows = read(files)
    folder.mkdir(parents=True, exist_ok=True)
    mpl.rcParams |= {"svg.hashsalt": "failover", "axes.spines.top": False, "axes.spines.right": False}
    for name, draw in CHARTS.items():
        try:
            figure = draw(rows)
        except (KeyError, ValueError) as error:
            raise click.ClickException(
                f"cannot draw the {name} chart: a row is missing ({error}); run the benchmark that produces it"
            ) from error
        path = folder / f"{name}.svg"
        figure.savefig(path, metadata={"Date": None, "Creator": None})
        click.echo(path)


if __name__ == "__main__":
    main()
