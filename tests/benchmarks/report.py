"""Rows, and the three ways to show them: a table, JSON, and Markdown for the documentation."""

from __future__ import annotations

import json
import platform
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

import psutil
from rich.table import Table

TITLES = ("what", "value", "unit", "goal", "floor", "PySyncObj")


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One number that was measured in this run."""

    name: str
    value: float
    unit: str
    goal: str | None = None
    """As the design states it, like `<= 80`; None where it states none."""
    floor: float | None = None
    """What the bare machine needed for it in this run."""
    peers: dict[str, float] = field(default_factory=dict)
    """What others needed for the same work in this run."""
    samples: Sequence[float | tuple[float, float]] = ()
    """All that was seen, where a picture is drawn of it (`plots`): numbers in the row's unit, or points."""

    @property
    def holds(self) -> bool | None:
        """Whether the goal is reached; None without a goal."""
        if self.goal is None:
            return None
        sign, _, limit = self.goal.partition(" ")
        return self.value <= float(limit) if sign == "<=" else self.value >= float(limit)


def at_most(limit: float) -> str:
    """A goal."""
    return f"<= {limit:.4g}"


def at_least(limit: float) -> str:
    """A goal."""
    return f">= {limit:.6g}"


def hardware() -> str:
    """On what this was measured, in one line."""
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
    """A list of objects with the fields of `Row`."""
    return json.dumps([asdict(row) for row in rows], indent=1) + "\n"


def as_table(rows: Iterable[Row]) -> Table:
    """For a terminal."""
    table = Table()
    table.add_column("what")
    for title in TITLES[1:]:
        table.add_column(title, justify="left" if title == "unit" else "right")
    for row in rows:
        colour = {None: "", True: "green", False: "red"}[row.holds]
        what, value, *rest = _cells(row)
        table.add_row(what, f"[{colour}]{value}[/]" if colour else value, *rest)
    return table


def as_markdown(rows: Iterable[Row]) -> str:
    """For docs/explanation/performance.md, which has what is, and no goals."""
    goal = TITLES.index("goal")
    lines = [TITLES, ("---", "---:", "---", "", "---:", "---:"), *map(_cells, rows)]
    return "".join(f"| {' | '.join([*line[:goal], *line[goal + 1 :]])} |\n" for line in lines)


def _cells(row: Row) -> list[str]:
    floor = "" if row.floor is None else _number(row.floor)
    peer = _number(row.peers["PySyncObj"]) if "PySyncObj" in row.peers else ""
    return [row.name, _number(row.value), row.unit, row.goal or "", floor, peer]


def _number(value: float) -> str:
    if value >= 1_000:
        return f"{value:,.0f}"
    return f"{value:.0f}" if value >= 100 else f"{value:.2f}" if value < 10 else f"{value:.1f}"
