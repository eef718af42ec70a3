"""Profiles commits with cProfile, in the processes of the host and of a follower."""

from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench


def profile(bench: Bench) -> str:
    """Return the most expensive functions for sequential and for concurrent commits, with in-memory storage."""
    parts = []
    for title, do, options in (
        ("commit, one at a time", "commit_latency", {"count": bench.sizes.latencies}),
        ("commits, many in flight", "throughput", {"count": bench.sizes.commits // 4, "window": 2_000}),
    ):
        with Cluster(3, None) as cluster:
            host, follower = cluster.host, cluster.others[0]
            host.ask(do, size=ENTRY_SIZE, **options)
            for member in (host, follower):
                member.ask("profile", on=True)
            host.ask(do, size=ENTRY_SIZE, **options)
            for name, member in (("host", host), ("follower", follower)):
                parts.append(f"=== {title}: {name}\n{member.ask('profile', on=False, lines=30)['text']}")
    return "\n".join(parts)
