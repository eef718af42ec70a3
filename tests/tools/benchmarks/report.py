"""Benchmark result rows, and their output as a terminal table, JSON or Markdown."""

import json
import platform
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

import psutil
from rich.table import Table

TITLES = ("Measurement", "Value", "Unit", "Goal", "Floor", "PySyncObj", "Baseline")


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One measurement, with its goal and reference figures."""

    name: str
    value: float
    unit: str
    goal: str | None = None
    """The performance target, such as `<= 80`, or None if there is no target."""
    relative_goals: dict[str, str] = field(default_factory=dict)
    """Goals for the value divided by a reference: `floor`, `baseline` or a peer. Each adds a ratio row."""
    baseline: float | None = None
    """The value for the revision that `--baseline` names."""
    floor: float | None = None
    """The figure for the same work without the library, measured in this run."""
    peers: dict[str, float] = field(default_factory=dict)
    """Figures for comparison from the same run, such as PySyncObj's, keyed by name."""
    samples: Sequence[float | tuple[float, float]] = ()
    """The individual samples for `plots`: either values in the row's unit or (x, y) points."""

    @property
    def holds(self) -> bool | None:
        """Whether the value meets the goal, or None if there is no goal."""
        if self.goal is None:
            return None
        sign, _, limit = self.goal.partition(" ")
        return self.value <= float(limit) if sign == "<=" else self.value >= float(limit)


def at_most(limit: float) -> str:
    """Return a goal that is an upper bound."""
    return f"<= {limit:.4g}"


def at_least(limit: float) -> str:
    """Return a goal that is a lower bound."""
    return f">= {limit:.6g}"


def hardware() -> str:
    """Describe this computer's hardware, operating system and Python version in one line."""
    cores, memory = psutil.cpu_count(), psutil.virtual_memory().total / 2**30
    system = f"{platform.system()} {platform.release().partition('-')[0]}, Python {platform.python_version()}"
    return f"{_processor()}, {cores} cores, {memory:.0f} GiB; {system}"


def _processor() -> str:
    with suppress(OSError):
        for line in Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.processor() or platform.machine()


def as_json(rows: Iterable[Row]) -> str:
    """Return the rows as a JSON array of objects with the fields of `Row`."""
    return json.dumps([asdict(row) for row in rows], indent=1) + "\n"


def as_table(rows: Sequence[Row]) -> Table:
    """Return a terminal table in which values are green if they meet their goal and red if they miss it."""
    table, columns = Table(), _column_count(rows)
    table.add_column(TITLES[0])
    for title in TITLES[1:columns]:
        table.add_column(title, justify="left" if title == "Unit" else "right")
    for row in rows:
        colour = {None: "", True: "green", False: "red"}[row.holds]
        what, value, *rest = _cells(row)[:columns]
        table.add_row(what, f"[{colour}]{value}[/]" if colour else value, *rest)
    return table


def as_markdown(rows: Sequence[Row]) -> str:
    """Return a Markdown table for docs/reference/performance.md, which omits the goals."""
    goal, columns = TITLES.index("Goal"), _column_count(rows)
    lines = [TITLES, ("---", "---:", "---", "", "---:", "---:", "---:"), *map(_cells, rows)]
    return "".join(f"| {' | '.join([*line[:goal], *line[goal + 1 : columns]])} |\n" for line in lines)


def _column_count(rows: Sequence[Row]) -> int:
    """Return the number of columns to show. The last one is omitted unless a baseline was measured."""
    return len(TITLES) - all(row.baseline is None for row in rows)


def _cells(row: Row) -> list[str]:
    references = (row.floor, row.peers.get("PySyncObj"), row.baseline)
    return [row.name, _number(row.value), row.unit, row.goal or "", *map(_number, references)]


def _number(value: float | None) -> str:
    if value is None:
        return ""
    if value >= 1_000:
        return f"{value:,.0f}"
    return f"{value:.0f}" if value >= 100 else f"{value:.2f}" if value < 10 else f"{value:.1f}"
