"""Measures the latency and throughput of commits and requests in a healthy cluster."""

from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench
from tests.tools.benchmarks.measures import summary
from tests.tools.benchmarks.report import Row, at_least, at_most

WINDOW = 2_000


def floors(bench: Bench) -> list[Row]:
    """Report the network and disk figures of this computer without the library."""
    found = bench.floors
    return [
        Row(name="floor: encrypted UDP quorum round trip, p50", value=found.round_trip_us["p50"], unit="us"),
        Row(name="floor: encrypted UDP quorum round trip, p99", value=found.round_trip_us["p99"], unit="us"),
        Row(name="floor: quorum round trips, 64 in flight", value=found.round_trips_per_s, unit="1/s"),
        Row(name="floor: fdatasync of 4 KiB, p50", value=found.sync_us["p50"], unit="us"),
        Row(name="floor: fdatasync of 4 KiB, p99", value=found.sync_us["p99"], unit="us"),
        Row(name="floor: fdatasync, three at once, p50", value=found.syncs_together_us["p50"], unit="us"),
        Row(name="floor: fdatasync, three at once, p99", value=found.syncs_together_us["p99"], unit="us"),
    ]


def commits(bench: Bench) -> list[Row]:
    """Measure the latency of sequential `host.commit` calls in the server function."""
    rows = []
    for storage in ("memory", "SQLite"):
        bench.say(f"commit latency, {storage}")
        floor, count = bench.floors.round_trip_us, bench.sizes.latencies
        base = dict(floor)
        if storage == "SQLite":
            count = bench.sizes.disk_latencies
            base = {key: floor[key] + bench.floors.sync_us[key] for key in ("p50", "p99")}
        with bench.storages(storage) as folder, Cluster(3, folder, root=bench.root) as cluster:
            host = cluster.host
            host.ask("commit_latency", count=count // 10, size=ENTRY_SIZE)  # warm-up
            took = host.ask("commit_latency", count=count, size=ENTRY_SIZE)["took"]
        found = summary(took, 1e6)
        peers = bench.rival("latency_us"), bench.rival("latency_us", 0.99)
        name = f"commit, one at a time, {storage}"
        rows.append(
            Row(
                name=f"{name}, p50",
                value=found["p50"],
                unit="us",
                relative_goals={"floor": at_most(5)},
                floor=base["p50"],
                peers=peers[0],
                samples=[round(each * 1e6, 1) for each in took],
            )
        )
        rows.append(Row(name=f"{name}, p99", value=found["p99"], unit="us", floor=base["p99"], peers=peers[1]))
    return rows


def throughput(bench: Bench) -> list[Row]:
    """Measure the throughput of `host.propose` with `WINDOW` commands in flight."""
    rows = []
    for storage in ("memory", "SQLite"):
        bench.say(f"commits per second, {storage}")
        count = bench.sizes.commits if storage == "memory" else bench.sizes.disk_commits
        with bench.storages(storage) as folder, Cluster(3, folder, root=bench.root) as cluster:
            host = cluster.host
            host.ask("throughput", count=count // 20, size=ENTRY_SIZE, window=WINDOW)  # warm-up
            found = host.ask("throughput", 120, count=count, size=ENTRY_SIZE, window=WINDOW)
        rows.append(
            Row(
                name=f"commits, {WINDOW:,} in flight, {storage}",
                value=count / found["seconds"],
                unit="1/s",
                relative_goals={"PySyncObj": at_least(1.5 if storage == "memory" else 1.0)},
                floor=bench.floors.round_trips_per_s,
                peers=bench.rival("per_s"),
            )
        )
    return rows


def requests(bench: Bench) -> list[Row]:
    """Measure the latency of sequential `member.request` calls on a member other than the host."""
    rows = []
    for storage in ("memory", "SQLite"):
        bench.say(f"request latency, {storage}")
        count = bench.sizes.latencies if storage == "memory" else bench.sizes.disk_latencies
        with bench.storages(storage) as folder, Cluster(3, folder, root=bench.root) as cluster:
            member = cluster.others[0]
            member.ask("request_latency", count=count // 10, size=ENTRY_SIZE)  # warm-up
            found = summary(member.ask("request_latency", count=count, size=ENTRY_SIZE)["took"], 1e6)
        name = f"request from another member, {storage}"
        rows += [Row(name=f"{name}, {part}", value=found[part], unit="us") for part in ("p50", "p99")]
    return rows
