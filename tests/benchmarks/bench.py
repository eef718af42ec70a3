"""What a benchmark is given: the sizes of the run, a folder on the disk to be measured, and a voice."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, TypeVar, cast

from tests.benchmarks import floor, rival
from tests.benchmarks.children import ROOT
from tests.benchmarks.measures import percentile, summary

ENTRY_SIZE = 100

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizes:
    """How much of everything."""

    latencies: int = 3_000
    disk_latencies: int = 1_000
    commits: int = 100_000
    disk_commits: int = 60_000
    kills: int = 30
    departures: int = 7
    hand_overs: int = 30
    startups: int = 7
    idle_s: float = 15.0
    paced_s: float = 15.0
    grown_commits: int = 300_000
    stored_entries: int = 1_000_000
    state_bytes: int = 64 << 20
    rival_latencies: int = 50
    rival_commits: int = 40_000
    rival_kills: int = 5

    @classmethod
    def quick(cls) -> Sizes:
        """Only to see that everything runs; the numbers mean little."""
        return cls(
            latencies=200,
            disk_latencies=100,
            commits=5_000,
            disk_commits=5_000,
            kills=2,
            departures=1,
            hand_overs=2,
            startups=1,
            idle_s=2.0,
            paced_s=2.0,
            grown_commits=20_000,
            stored_entries=20_000,
            state_bytes=1 << 20,
            rival_latencies=5,
            rival_commits=2_000,
            rival_kills=1,
        )


@dataclass(slots=True)
class Floors:
    """Of the bare machine, in microseconds."""

    round_trip_us: dict[str, float]
    round_trips_per_s: float
    sync_us: dict[str, float]
    syncs_together_us: dict[str, float]
    """While three processes do it at once, as three members on one disk do."""


@dataclass(slots=True)
class Bench:
    """One run."""

    sizes: Sizes
    folder: Path
    say: Callable[[str], None]
    with_rival: bool = True
    link: str = ""
    """The link profile that the members of the `departures` benchmark emulate; empty for plain loopback."""
    root: Path = ROOT
    """The source tree whose library is measured."""
    references: dict[str, Any] = field(default_factory=dict)
    """The floors and PySyncObj's figures of the current repetition, shared with the run of the baseline."""

    def once(self, name: str, measure: Callable[[], T]) -> T:
        """Return a reference figure, measuring it on its first use in this repetition."""
        if name not in self.references:
            self.references[name] = measure()
        return cast(T, self.references[name])

    @contextmanager
    def storages(self, storage: str) -> Iterator[Path | None]:
        """A fresh folder for the files of a cluster; None for memory."""
        if storage == "memory":
            yield None
        else:
            with tempfile.TemporaryDirectory(dir=self.folder, ignore_cleanup_errors=True) as folder:
                yield Path(folder)

    @property
    def floors(self) -> Floors:
        """What the network and the disk take without the library."""
        return self.once("floors", self._measure_floors)

    def _measure_floors(self) -> Floors:
        self.say("floor: bare encrypted UDP, and syncs of the disk")
        trips = floor.round_trips(self.sizes.latencies)
        syncs = floor.syncs(self.folder, self.sizes.disk_latencies // 2, 1)
        together = floor.syncs(self.folder, self.sizes.disk_latencies // 4, 3)
        return Floors(summary(trips["took"], 1e6), trips["per_s"], summary(syncs, 1e6), summary(together, 1e6))

    def rival(self, figure: Literal["latency_us", "per_s", "gap_ms"], part: float = 0.5) -> dict[str, float]:
        """Return a percentile of one of PySyncObj's figures, or nothing if PySyncObj is not part of this run."""
        if not (self.with_rival and rival.is_installed()):
            return {}

        def measure() -> list[float]:
            self.say(f"PySyncObj: {figure}")
            if figure == "latency_us":
                return [seconds * 1e6 for seconds in rival.latencies(self.sizes.rival_latencies)]
            if figure == "per_s":
                return [rival.throughput(self.sizes.rival_commits)]
            return [rival.gap() * 1e3 for _ in range(self.sizes.rival_kills)]

        return {"PySyncObj": percentile(self.once(f"PySyncObj {figure}", measure), part)}
