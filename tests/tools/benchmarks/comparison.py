"""Compares the working tree with an earlier revision, and combines repeated measurements."""

import compileall
import io
import statistics
import subprocess
import zipfile
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

import click

from tests.support.paths import ROOT
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row


def extract(revision: str, root: Path) -> Path:
    """Fill `root` with the library of `revision` and a link to the current tests, and return it.

    A child process that starts in `root` imports the old library, because `python -m` and `python -c` put the
    working directory first on the module search path.
    """
    command = ["git", "archive", "--format=zip", "--end-of-options", revision, "failover"]
    archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise click.BadParameter(archive.stderr.decode().strip(), param_hint="--baseline")
    zipfile.ZipFile(io.BytesIO(archive.stdout)).extractall(root)
    compileall.compile_dir(root, quiet=1)
    (root / "tests").symlink_to(ROOT / "tests")
    return root


def measure_both(
    measure: Callable[[Bench], list[Row]], current: Bench, baseline: Bench, repetition: int
) -> list[Row]:
    """Run a benchmark on both libraries, and return the current one's rows with the baseline's values added.

    The order alternates between repetitions, because only the first run directly follows other work, such as
    measuring the floors.
    """
    if repetition % 2 == 0:
        rows = measure(current)
        old_rows = measure(baseline)
    else:
        old_rows = measure(baseline)
        rows = measure(current)
    return [replace(row, baseline=old.value) for row, old in zip(rows, old_rows, strict=True)]


def medians(rows: Iterable[Row]) -> list[Row]:
    """Combine the repetitions of each row into one row of medians."""
    by_name = defaultdict(list)
    for row in rows:
        by_name[row.name].append(row)
    return [_median_row(repetitions) for repetitions in by_name.values()]


def _median_row(rows: list[Row]) -> Row:
    middle = sorted(rows, key=lambda row: row.value)[len(rows) // 2]  # supplies the samples and the goal
    return replace(
        middle,
        value=statistics.median(row.value for row in rows),
        floor=_median(row.floor for row in rows),
        baseline=_median(row.baseline for row in rows),
        peers={peer: statistics.median(row.peers[peer] for row in rows) for peer in middle.peers},
    )


def _median(values: Iterable[float | None]) -> float | None:
    measured = [value for value in values if value is not None]
    return statistics.median(measured) if measured else None


def ratios(rows: Iterable[Row]) -> list[Row]:
    """Return a ratio row for each relative goal whose reference was measured in this run."""
    result = []
    for row in rows:
        for reference, goal in row.relative_goals.items():
            if divisor := {"floor": row.floor, "baseline": row.baseline, **row.peers}.get(reference):
                baseline = row.baseline and row.baseline / divisor
                name = f"{row.name} / {reference}"
                result.append(Row(name=name, value=row.value / divisor, unit="x", goal=goal, baseline=baseline))
    return result
