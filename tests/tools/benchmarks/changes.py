"""Measures how long requests stall when the host is killed, hands over or closes.

The other two members send requests continuously. After a kill, the gap lasts from just before `os.kill` until the
first reply to a request that was sent after that moment. For a handover, the gap is the longest interval between
two replies, counting the replies to both members.
"""

import time
from itertools import pairwise

from tests.system.support.children import Child, ChildFailed
from tests.system.support.cluster import Cluster
from tests.tools.benchmarks.bench import ENTRY_SIZE, Bench
from tests.tools.benchmarks.measures import longest_gap, percentile, summary
from tests.tools.benchmarks.report import Row, at_most

WATCH_S = 60.0
BEFORE_S, AFTER_S = 0.25, 1.0
PLAY_S = 0.3
GAP_S_MAX = 20.0
PHASES = ("silence", "election", "lease", "apply")


def kills(bench: Bench) -> list[Row]:
    """Measure failover after `kill -9` of the host. The cluster regains its third voter before each kill."""
    rows = []
    for storage in ("SQLite", "memory"):
        gaps, failovers = [], []
        with bench.storages(storage) as folder, Cluster(3, folder) as cluster:
            for number in range(bench.sizes.kills):
                host = cluster.wait_until_watched()
                survivors = [member for member in cluster.members if member is not host]
                watches = watch(survivors)
                time.sleep(PLAY_S + 0.037 * number % 0.1)  # vary the kill's offset from the last heartbeat
                killed = host.kill()
                replied = _first_reply_after(survivors, killed)
                gaps.append(replied - killed)
                failovers.append(phases(survivors, killed, replied))
                unwatch(survivors, watches)
                cluster.bring_back(host)
                cluster.wait_until_complete()
                bench.say(
                    f"kill -9 of the host, {storage}: {number + 1} of {bench.sizes.kills}, {gaps[-1] * 1e3:.0f} ms"
                )
        found = summary(gaps, 1e3)
        name = f"kill -9 of the host to the next accepted request, {storage}"
        peers = {"p50": bench.rival("gap_ms"), "p99": {}, "worst": bench.rival("gap_ms", 1.0)}
        goals = {"p50": 30, "p99": 130, "worst": 300}
        rows += [
            Row(name=f"{name}, {part}", value=found[part], unit="ms", goal=at_most(goals[part]), peers=peers[part])
            for part in goals
        ]
        rows += [
            Row(
                name=f"{name}, of that {phase}, p50",
                value=percentile([each[phase] for each in failovers], 0.5) * 1e3,
                unit="ms",
                samples=[round(each[phase] * 1e3, 2) for each in failovers],
            )
            for phase in PHASES
        ]
    return rows


def phases(survivors: list[Child], killed: float, replied: float) -> dict[str, float]:
    """Split the time from the kill to the first reply into consecutive phases, in seconds.

    - `silence` ends when the next host starts its campaign.
    - `election` ends when that member's first entry is committed and applied.
    - `lease` ends when that member has received enough promises to start hosting.
    - `apply` ends when the first request has been applied and answered.
    """
    answers = [survivor.ask("taken_over", since=killed) for survivor in survivors]
    found = min((each for each in answers if "hosts" in each), key=lambda each: float(each["hosts"]))
    moments = [killed, found["stood"], found["won"], found["hosts"], replied]
    return dict(zip(PHASES, (after - before for before, after in pairwise(moments)), strict=True))


def hand_overs(bench: Bench) -> list[Row]:
    """Measure the gap in replies when the host calls `hand_over()` or closes, with SQLite."""
    rows = []
    for way in ("hands over", "closes"):
        gaps = []
        with bench.storages("SQLite") as folder, Cluster(3, folder, root=bench.root) as cluster:
            for number in range(bench.sizes.hand_overs):
                host = cluster.host
                others = [member for member in cluster.members if member is not host]
                watches = watch(others)
                time.sleep(BEFORE_S + PLAY_S)
                began = time.monotonic()
                if way == "closes":
                    host.close()
                else:
                    host.ask("hand_over")
                time.sleep(max(0.0, began + AFTER_S - time.monotonic()))
                moments = [reply for _, reply in replies_since(others, began - BEFORE_S)]
                gaps.append(longest_gap(moments, began - BEFORE_S, began + AFTER_S))
                unwatch(others, watches)
                if way == "closes":
                    cluster.bring_back(host)
                cluster.wait_until_complete()
                bench.say(f"host {way}: {number + 1} of {bench.sizes.hand_overs}, {gaps[-1] * 1e3:.1f} ms")
        found = summary(gaps, 1e3)
        name = f"host {way}: longest gap between accepted requests"
        goals = {"p50": at_most(5), "p99": at_most(25), "worst": None}
        rows += [Row(name=f"{name}, {p}", value=found[p], unit="ms", goal=goals[p]) for p in goals]
    return rows


def watch(members: list[Child]) -> list[tuple[Child, int]]:
    """Start a request loop on each member, and return the handles that `unwatch` needs."""
    return [(member, member.send("watch", size=ENTRY_SIZE, most_s=WATCH_S)) for member in members]


def unwatch(members: list[Child], watches: list[tuple[Child, int]]) -> None:
    """Stop the request loops that `watch` started."""
    for member in members:
        member.ask("unwatch")
    for member, number in watches:
        member.wait(number, 10)


def replies_since(members: list[Child], since: float) -> list[tuple[float, float]]:
    """Return the send time and reply time of each request that was answered after `since`."""
    return [(sent, reply) for member in members for sent, reply in member.ask("watched", since=since)["replies"]]


def _first_reply_after(members: list[Child], moment: float) -> float:
    until = time.monotonic() + GAP_S_MAX
    while time.monotonic() < until:
        time.sleep(0.4)  # frequent polling would disturb the measurement
        after = [reply for sent, reply in replies_since(members, moment) if sent >= moment]
        if after:
            return min(after)
    raise ChildFailed(f"no request was committed within {GAP_S_MAX:g} s of the kill")
