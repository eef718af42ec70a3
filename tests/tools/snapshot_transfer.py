"""Measure the transfer of a large state to a joiner over slow links while the host keeps committing.

Run `python -m tests.tools.snapshot_transfer --megabytes 50`. Three members and a joiner each have their
own home network, with 10 Mbit/s up and down. Every pair has a 40 ms round trip and 1% loss. The host commits
60 times a second.
"""

import argparse
import json
import sys
import tempfile
import time
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from failover.settings import Settings
from tests.system.network.support.homes import Homes, Router
from tests.system.network.support.links import Line, Route
from tests.system.support.cluster import Cluster

CHUNK_SIZE = 65_536
BITS_PER_S = 10e6
ROUND_TRIP_S, LOSS = 0.040, 0.01
COMMITS_PER_S, ENTRY_SIZE = 60.0, 100
BUFFER_S = 0.1
"""The longest time that a datagram may wait in the queue of a home's access line."""


@dataclass(frozen=True, slots=True)
class Measured:
    """The results of one transfer."""

    megabytes: float
    seconds: float
    """The time from the joiner's first datagram until its state is restored."""
    share_of_line: float
    """The fraction of the 10 Mbit/s that the transfer used, counting only the bytes of the state."""
    changes_of_term: int
    commits: int
    longest_commit_ms: float


def measure(homes: Homes, folder: Path, megabytes: float, settings: Settings) -> Measured:
    """Run one transfer. `homes` must have four members, of which the last is the joiner."""
    pieces = int(megabytes * 1e6) // CHUNK_SIZE
    size = pieces * CHUNK_SIZE
    settings = replace(settings, timing=replace(settings.timing, snapshot_bytes=size, kept_entries=0))
    with Cluster(3, folder, settings=settings.to_toml(), places=homes.places()) as cluster:
        host = cluster.host
        host.ask("ballast", count=pieces, size=CHUNK_SIZE)
        cluster.wait_for(lambda: host.ask("status")["snapshot"] > 0, "the host has not taken a snapshot")
        line = Line(rate=BITS_PER_S, queue_s=BUFFER_S)
        homes.emulate(Route(delay_s=ROUND_TRIP_S / 2, loss=LOSS), up=line, down=line, seed=5)
        time.sleep(3.0)  # let the promise length adapt to the slower links
        term = host.ask("status")["term"]
        play = {"count": 10**6, "size": ENTRY_SIZE, "every_s": 1 / COMMITS_PER_S}
        number = host.send("commit_latency", **play, seconds=size * 8 / BITS_PER_S * 1.2 + 5)
        cluster.ready_s += 2 * size * 8 / BITS_PER_S
        new = cluster.join()
        cluster.wait_for(lambda: new.ask("status")["keys"] >= pieces, "the joiner has not received the state")
        seconds = cluster.opened_s[new]
        took = host.wait(number, 300)["took"]
        changes = host.ask("status")["term"] - term
    share = size * 8 / BITS_PER_S / seconds
    return Measured(size / 1e6, seconds, share, changes, len(took), max(took) * 1e3)


def main() -> int:
    """Build the network, run one transfer and print the results as JSON."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.snapshot_transfer", description=__doc__)
    parser.add_argument("--megabytes", type=float, default=50.0, help="size of the state in MB (default: 50)")
    megabytes = parser.parse_args().megabytes
    with Homes(*[Router.NONE] * 4) as homes, tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        print(json.dumps(asdict(measure(homes, Path(folder), megabytes, Settings.internet())), indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
