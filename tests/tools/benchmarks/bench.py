"""The context that every benchmark receives: workload sizes, a working directory and reference figures."""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, cast

from tests.support.paths import ROOT
from tests.tools.benchmarks import floor, rival
from tests.tools.benchmarks.measures import percentile, summary

ENTRY_SIZE = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizes:
    """Sample counts, durations and data sizes for all benchmarks."""

    latencies: int = 3_000
    disk_latencies: int = 1_000
    commits: int = 100_000
    disk_commits: int = 60_000
    kills: int = 30
    departures: int = 7
    hand_overs: int = 30
    idle_s: float = 15.0
    paced_s: float = 15.0
    scale_s: float = 8.0
    shared_link_s: float = 24.0
    disk_writes_s: float = 120.0
    joins: int = 7
    http_s: int = 5
    grown_commits: int = 300_000
    room_moves: int = 20_000
    object_rounds: int = 21
    stored_entries: int = 1_000_000
    state_bytes: int = 64 << 20
    rival_latencies: int = 50
    rival_commits: int = 40_000
    rival_kills: int = 5
    relay_members: int = 10_000

    @classmethod
    def quick(cls) -> Sizes:
        """Return sizes that are only large enough to check that the benchmarks run."""
        return cls(
            latencies=200,
            disk_latencies=100,
            commits=5_000,
            disk_commits=5_000,
            kills=2,
            departures=1,
            hand_overs=2,
            idle_s=2.0,
            paced_s=2.0,
            scale_s=1.0,
            shared_link_s=2.0,
            disk_writes_s=1.0,
            joins=1,
            http_s=1,
            grown_commits=20_000,
            room_moves=200,
            object_rounds=1,
            stored_entries=20_000,
            state_bytes=1 << 20,
            rival_latencies=5,
            rival_commits=2_000,
            rival_kills=1,
            relay_members=1_000,
        )


@dataclass(slots=True)
class Floors:
    """Lower bounds on network and disk latency, measured on this computer without the library."""

    round_trip_us: dict[str, float]
    round_trips_per_s: float
    sync_us: dict[str, float]
    syncs_together_us: dict[str, float]
    """The `fdatasync` latency while three processes sync concurrently, like three members that share a disk."""


@dataclass(slots=True)
class Bench:
    """The options and shared state of one benchmark run."""

    sizes: Sizes
    folder: Path
    """A directory on the disk that is measured."""
    say: Callable[[str], None]
    """Logs a progress message."""
    with_rival: bool = True
    link: str = ""
    """The link profile that the members of the `departures` benchmark emulate; empty for plain loopback."""
    scenarios: tuple[str, ...] = ()
    """The scenarios of the `scale` benchmark; empty for all."""
    root: Path = ROOT
    """The source tree whose library is measured."""
    references: dict[str, Any] = field(default_factory=dict)
    """The floors and PySyncObj's figures of the current repetition, shared with the run of the baseline."""

    def once[T](self, name: str, measure: Callable[[], T]) -> T:
        """Return a reference figure, measuring it on its first use in this repetition."""
        if name not in self.references:
            self.references[name] = measure()
        return cast(T, self.references[name])

    @contextmanager
    def storages(self, storage: str) -> Iterator[Path | None]:
        """Yield a temporary directory for a cluster's storage files, or None if `storage` is "memory"."""
        if storage == "memory":
            yield None
        else:
            with tempfile.TemporaryDirectory(dir=self.folder, ignore_cleanup_errors=True) as folder:
                yield Path(folder)

    @property
    def floors(self) -> Floors:
        """The network and disk latency without the library, measured once per repetition."""
        return self.once("floors", self._measure_floors)

    def _measure_floors(self) -> Floors:
        self.say("floor: bare encrypted UDP round trips and disk syncs")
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
