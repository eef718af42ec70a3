"""Failover time for each way in which a host can leave, and for rooms of two and three, all with SQLite.

In `departures`, both survivors of three send one request after another. The time runs from just before the signal
or the request to quit until the new host has answered a request that was sent after that moment.
"""

import signal
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster
from tests.system.support.room_party import Party
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.changes import PLAY_S, replies_since, unwatch, watch
from tests.tools.benchmarks.measures import summary
from tests.tools.benchmarks.report import Row, at_most

LARGE = "kill -9 of a 1 GB process"
QUIET_S = 0.4
"""Polling the survivors would disturb the failover, so the first poll comes this late."""


def _quit(host: Child) -> float:
    moment = time.monotonic()
    host.close()
    return moment


WAYS: dict[str, tuple[Callable[[Child], float], float | None]] = {
    "quit": (_quit, None),
    "kill -9": (Child.kill, 30),
    "segfault": (lambda host: host.signal(signal.SIGSEGV), None),
    LARGE: (Child.kill, None),
    "kill -9 of the process tree": (Child.kill_tree, 1_000),
    "silence (SIGSTOP)": (lambda host: host.signal(signal.SIGSTOP), 1_000),
}
"""For each kind of departure: a function that triggers it and returns the time, and the loopback goal in ms."""


def departures(bench: Bench) -> list[Row]:
    """Measure every way in `WAYS`. The old host is restarted and votes again before the next departure."""
    rows = []
    with bench.storages("SQLite") as folder, Cluster(3, folder, link=bench.link, root=bench.root) as cluster:
        for way, (_, goal_ms) in WAYS.items():
            results = [_measure(cluster, way, number) for number in range(bench.sizes.departures)]
            gaps = [gap_s for gap_s, _ in results]
            bench.say(f"{way}: reported as {dict(Counter(cause for _, cause in results))}")
            found, name = summary(gaps, 1e3), f"{way} to the next accepted request, {bench.link or 'loopback'}"
            goal = at_most(goal_ms) if goal_ms and not bench.link else None
            samples = [round(gap_s * 1e3, 2) for gap_s in gaps]
            rows.append(Row(name=f"{name}, p50", value=found["p50"], unit="ms", goal=goal, samples=samples))
            rows.append(Row(name=f"{name}, worst", value=found["worst"], unit="ms"))
    return rows


def _measure(cluster: Cluster, way: str, number: int) -> tuple[float, str]:
    """Return the failover time in seconds, and the cause that the new host reported."""
    host = cluster.wait_until_watched()
    if way == LARGE:
        host.ask("allocate", size=1 << 30)
    survivors = [member for member in cluster.members if member is not host]
    watches = watch(survivors)
    time.sleep(PLAY_S + 0.037 * number % 0.1)  # vary the departure's offset from the last heartbeat
    left = WAYS[way][0](host)
    time.sleep(QUIET_S)

    def take_over() -> dict[str, float] | None:
        return next(
            filter(lambda each: "hosts" in each, (s.ask("taken_over", since=left) for s in survivors)), None
        )

    new = wait_for(take_over, "a new host")
    replies = wait_for(
        lambda: [at for sent, at in replies_since(survivors, new["hosts"]) if sent >= left], "a reply"
    )
    unwatch(survivors, watches)
    if host.is_running():
        host.kill()
    host.wait_for_end()
    cluster.bring_back(host)
    cluster.wait_until_complete()
    return min(replies) - left, str(new["cause"])


def survivors(bench: Bench) -> list[Row]:
    """Kill the hosts of a room of two and a room of three alternately, so that both see the same noise."""
    bench.say("survivor: kill -9 of the host in rooms of two and three")
    gaps: dict[int, list[float]] = {2: [], 3: []}
    with bench.storages("SQLite") as folder, ExitStack() as stack:
        assert folder is not None
        launch = partial(Child, root=bench.root)
        parties = {
            size: stack.enter_context(Party(folder / str(size), None, launch, bind="127.0.0.1")) for size in gaps
        }
        for size, party in parties.items():
            party.start_match(*("Ada", "Ben", "Cyn")[:size])
        for number in range(bench.sizes.kills):
            for size, party in parties.items():
                gaps[size].append(_measure_room(party, number))
        for party in parties.values():
            party.check_history()
    rows, found = [], {size: summary(each, 1e3) for size, each in gaps.items()}
    for size, each in found.items():
        name = f"room of {size}: kill -9 to the next committed move"
        samples = [round(gap_s * 1e3, 2) for gap_s in gaps[size]]
        rows.append(Row(name=f"{name}, p50", value=each["p50"], unit="ms", samples=samples))
        rows.append(Row(name=f"{name}, worst", value=each["worst"], unit="ms"))
    ratio = found[2]["p50"] / found[3]["p50"]
    return [*rows, Row(name="kill -9, room of 2 to room of 3", value=ratio, unit="x", goal=at_most(1.5))]


def _measure_room(party: Party, number: int) -> float:
    """Return the seconds from killing the host until a move that was sent afterward is confirmed.

    The room is idle until then. Continuous moves would load the two cores more with three players than with two.
    """
    party.wait_until_crash_is_survived()
    name = party.pick(is_host=True)
    party.move()
    time.sleep(PLAY_S + 0.037 * number % 0.1)
    host = party.running.pop(name)
    killed = host.signal(signal.SIGKILL)
    moves = [(player, player.send("move")) for player in party.running.values()]
    confirmed: float = min(player.wait(move)["at"] for player, move in moves)
    host.wait_for_end()
    party.join(name)
    party.wait_until_crash_is_survived()
    return confirmed - killed
