"""Measures a cluster's CPU use, network traffic and memory, and the cost of adding a member to a large state."""

import statistics
import time
from dataclasses import dataclass
from typing import Any

import failover
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks import floor
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench
from tests.tools.benchmarks.measures import percentile
from tests.tools.benchmarks.report import Row, at_least, at_most

PACE_PER_S = 60
HEARTBEAT_S = failover.Timing().heartbeat_s
JOINS = 3
SAMPLE_POINTS = tuple(k * 10**n for n in range(4, 8) for k in (1, 3))
"""The commit counts at which memory use is sampled."""
BATCH_SIZE_MAX = 1_000_000
GROWTH_MAX = 1.25
"""The largest acceptable ratio of the last memory sample to the first.

Some growth is expected: the log holds 10,000 entries at the first sample, and 25,000 just before a snapshot.
"""
WINDOW = 2_000
BALLAST_COMMANDS, BALLAST_SIZE = 256, 65_536
MIB = 1 << 20


def idle(bench: Bench) -> list[Row]:
    """Measure five idle members. CPU time comes from `getrusage`, and each transport counts its UDP payload."""
    bench.say(f"five idle members for {bench.sizes.idle_s:g} s")
    bare = floor.beats(4, HEARTBEAT_S, bench.sizes.idle_s)
    with Cluster(5, None, counting=True, root=bench.root) as cluster:
        time.sleep(1.0)
        host = cluster.host
        before = {member: member.ask("usage") for member in cluster.members}
        time.sleep(bench.sizes.idle_s)
        after = {member: member.ask("usage") for member in cluster.members}
    rates = [_rate(before[member], after[member], "sent") for member in before]
    others = [cpu(before[member], after[member]) for member in before if member is not host]
    return [
        Row(
            name="idle, 5 members: CPU of the host",
            value=cpu(before[host], after[host]),
            unit="%",
            goal=at_most(3),
            floor=bare,
        ),
        Row(name="idle, 5 members: CPU of the others, mean", value=sum(others) / len(others), unit="%"),
        Row(
            name="idle, 5 members: UDP payload sent, mean",
            value=sum(rates) / len(rates) / 1_000,
            unit="kB/s",
            goal="<= 4",
        ),
    ]


def ten(bench: Bench) -> list[Row]:
    """Measure commit latency and the host's CPU use with ten members at 60 commits a second."""
    bench.say("ten members, 60 commits a second")
    bare = bench.once("ten", lambda: floor.beats(9, 1 / (PACE_PER_S + 1 / HEARTBEAT_S), bench.sizes.paced_s))
    with Cluster(10, None, root=bench.root) as cluster:
        host, count = cluster.host, int(bench.sizes.paced_s * PACE_PER_S)
        before = host.ask("usage")
        took = host.ask("commit_latency", count=count, size=ENTRY_SIZE, every_s=1 / PACE_PER_S)["took"]
        after = host.ask("usage")
    name = "10 members, 60 commits a second"
    return [
        Row(name=f"{name}: commit, p50", value=percentile(took, 0.5) * 1e3, unit="ms"),
        Row(name=f"{name}: commit, p99", value=percentile(took, 0.99) * 1e3, unit="ms", goal=at_most(16.7)),
        Row(
            name=f"{name}: CPU of the host",
            value=cpu(before, after),
            unit="%",
            floor=bare,
            relative_goals={"baseline": at_most(0.6)},
        ),
    ]


def memory(bench: Bench) -> list[Row]:
    """Measure the resident memory of the host and of a follower as the number of commits grows, with SQLite."""
    grown = bench.sizes.grown_commits
    bench.say(f"memory after {grown:,} commits")
    seen: dict[str, list[tuple[float, float]]] = {"the host": [], "a follower": []}
    with bench.storages("SQLite") as folder, Cluster(3, folder) as cluster:
        done = 0
        for upto in [*(n for n in SAMPLE_POINTS if n < grown), grown]:
            while done < upto:
                more = min(upto - done, BATCH_SIZE_MAX)
                cluster.host.ask("throughput", 600, count=more, size=ENTRY_SIZE, window=WINDOW)
                done += more
            for who, member in zip(seen, (cluster.host, cluster.others[0]), strict=True):
                seen[who].append((upto, member.ask("usage")["memory"] / MIB))
    rows = []
    for who, looks in seen.items():
        (few, first), (many, last) = looks[0], looks[-1]
        rows += [
            Row(name=f"memory of {who} after {few:,} commits", value=first, unit="MiB"),
            Row(
                name=f"memory of {who} after {many:,} commits",
                value=last,
                unit="MiB",
                goal=at_most(GROWTH_MAX * first),
                samples=looks,
            ),
        ]
    return rows


def newcomer(bench: Bench) -> list[Row]:
    """Measure a join that transfers 16 MiB of state as a snapshot while the host commits 60 times a second."""
    joins: list[_Join] = []
    for number in range(JOINS):
        bench.say(f"a joiner receives a 16 MiB snapshot ({number + 1} of {JOINS})")
        joins.append(_join(bench))
    size = BALLAST_COMMANDS * BALLAST_SIZE
    whole_s = statistics.median(join.whole_s for join in joins)
    rate = statistics.median(size / (join.whole_s - join.without_state_s) for join in joins)
    name = "joiner with 16 MiB of state"
    return [
        Row(name=f"{name}: first datagram to restored state", value=whole_s, unit="s"),
        Row(name="joining without any state", value=min(join.without_state_s for join in joins), unit="s"),
        Row(name=f"{name}: snapshot transfer rate", value=rate / 1e6, unit="MB/s", goal=at_least(20)),
        Row(name=f"{name}: transfer rate including the join", value=size / whole_s / 1e6, unit="MB/s"),
        Row(
            name=f"{name}: slowest commit during the join",
            value=max(join.longest_commit_s for join in joins) * 1e3,
            unit="ms",
            goal=at_most(50),
        ),
    ]


@dataclass(frozen=True, slots=True)
class _Join:
    whole_s: float
    """The time from the joiner's first datagram until its state is restored."""
    without_state_s: float
    """The median duration of the earlier joins, when the state was still empty."""
    longest_commit_s: float
    """The latency of the slowest commit that overlapped with the join."""


def _join(bench: Bench) -> _Join:
    size = BALLAST_COMMANDS * BALLAST_SIZE
    settings = f"[timing]\nsnapshot_bytes = {size}\nkept_entries = 0\n"
    with bench.storages("SQLite") as folder, Cluster(3, folder, settings=settings, root=bench.root) as cluster:
        host = cluster.host
        without_state_s = statistics.median(cluster.opened_s[member] for member in cluster.members[1:])
        host.ask("ballast", count=BALLAST_COMMANDS, size=BALLAST_SIZE)
        cluster.wait_until_complete()  # the followers may lag after the burst of large commands
        cluster.wait_for(
            lambda: all(each.ask("status")["snapshot"] > 0 for each in cluster.members),
            "not every member has taken a snapshot",
        )
        number = host.send("commit_latency", count=10**6, size=ENTRY_SIZE, every_s=1 / PACE_PER_S, seconds=4.0)
        began = time.monotonic()
        new = cluster.join()
        ended = time.monotonic()
        cluster.wait_for(
            lambda: new.ask("status")["keys"] >= BALLAST_COMMANDS, "the joiner has not received the state"
        )
        answer = host.wait(number, 60)
        commits = zip(answer["moments"], answer["took"], strict=True)
        longest = max(took_s for at, took_s in commits if at + took_s > began and at < ended)
        return _Join(cluster.opened_s[new], without_state_s, longest)


def _rate(before: dict[str, Any], after: dict[str, Any], what: str) -> float:
    return float((after[what] - before[what]) / (after["moment"] - before["moment"]))


def cpu(before: dict[str, Any], after: dict[str, Any]) -> float:
    """Return the CPU use between two `usage` responses, in percent of one core."""
    return _rate(before, after, "cpu_s") * 100
