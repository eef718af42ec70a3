"""Measures how long a member takes to reopen a large storage file."""

from pathlib import Path

from failover.ids import LogIndex
from failover.raft.effects import Write
from failover.raft.messages import Entry
from failover.state.log_records import RECORDS, AppCommand
from failover.storage.sqlite import SqliteStorage
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_most
from tests.tools.benchmarks.speed import WINDOW

BATCH_SIZE = 10_000
RUNS = 3


def restarts(bench: Bench) -> list[Row]:
    """Time `open_member` in a new process, after many commits and then with a long log that has no snapshot."""
    commits, entries = bench.sizes.grown_commits, bench.sizes.stored_entries
    bench.say(f"restart after {commits:,} commits")
    with bench.storages("SQLite") as folder, Cluster(1, folder) as cluster:
        cluster.host.ask("throughput", 300, count=commits, size=ENTRY_SIZE, window=WINDOW)
        usual = [_opened_s(cluster) for _ in range(RUNS)]
    bench.say(f"restart with {entries:,} entries in the log")
    with bench.storages("SQLite") as folder, Cluster(1, folder) as cluster:
        assert folder is not None
        cluster.host.close()
        _fill(next(folder.glob("*.db")), entries)
        cluster.ready_s = 120.0
        unusual = _opened_s(cluster)  # measured only once, because the member then takes a snapshot
    return [
        Row(
            name=f"restart after {commits:,} commits, p50 of {RUNS}",
            value=percentile(usual, 0.5),
            unit="s",
            goal=at_most(1),
        ),
        Row(name=f"restart with {entries:,} entries in the log", value=unusual, unit="s", goal=at_most(1)),
    ]


def _opened_s(cluster: Cluster) -> float:
    """Restart the cluster's only member, and return the seconds that `open_member` took."""
    (member,) = cluster.members
    member.close()
    again: Child = cluster.bring_back(member)
    return cluster.opened_s[again]


def _fill(path: Path, count: int) -> None:
    """Append `count` application commands to the stored log, as if every snapshot had failed."""
    storage = SqliteStorage(path)
    last = storage.load().entries[-1]
    indices = range(last.index + 1, last.index + 1 + count)
    for start in range(0, count, BATCH_SIZE):
        entries = (
            Entry(LogIndex(index), last.term, RECORDS.encode(AppCommand(1, None, b"%0*d" % (ENTRY_SIZE, index))))
            for index in indices[start : start + BATCH_SIZE]
        )
        storage.write((Write(1, entries=tuple(entries)),))
    storage.close()
