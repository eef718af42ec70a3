"""Run real members over emulated network links.

    python -m tests.tools.lab --members 4 --delay 40 --jitter 10 --loss 2 --rate 10mbit

Each member is a process in its own network namespace. The members form a cluster and make requests. A table shows
the current host, the request latency and the round-trip times that the members measure, and is updated once a
second.

Requires root on Linux and the packages iproute2, nftables and conntrack. This computer's own network is not
affected. Ctrl+C stops the members and removes the namespaces.
"""

import argparse
import json
import re
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.live import Live
from rich.table import Table

from failover.settings import Settings
from tests.system.network.support.homes import Emulation, Homes, Router
from tests.system.network.support.links import Line, Route
from tests.system.network.support.namespaces import NoLab
from tests.system.support.children import ChildFailed
from tests.system.support.cluster import Cluster

CONSOLE = Console(highlight=False)
SETTINGS = {"lan": Settings, "internet": Settings.internet}
RECENT_S = 10.0
"""The table summarizes the requests of this many recent seconds."""
UNITS = {"bit": 1.0, "kbit": 1e3, "mbit": 1e6, "gbit": 1e9}


def main() -> int:
    """Run the lab with the command-line options, and return the exit status."""
    arguments = parse()
    show = Show()
    try:
        run_lab(arguments, show)
    except KeyboardInterrupt:
        CONSOLE.print("stopped")
    except NoLab as error:
        CONSOLE.print(f"cannot run the lab: {error}")
        return 2
    except ChildFailed as error:
        CONSOLE.print(f"the lab failed: {error}", markup=False)
        return 1
    if show.news:
        CONSOLE.print(show.table())
    if arguments.json is not None:
        arguments.json.write_text(json.dumps(show.summary(arguments), indent=2) + "\n", encoding="utf-8")
    return 0


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.lab",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--members", type=int, default=4, help="number of members (default: 4)")
    links = parser.add_argument_group(
        "links", "These apply between every pair of members. Each direction is randomized independently."
    )
    links.add_argument(
        "--delay",
        type=float,
        default=0.0,
        metavar="MS",
        help="round-trip delay; each direction adds half of it (default: 0)",
    )
    links.add_argument(
        "--jitter",
        type=float,
        default=0.0,
        metavar="MS",
        help="maximum random extra delay per datagram in each direction; preserves the order (default: 0)",
    )
    links.add_argument(
        "--loss",
        type=percent,
        default=0.0,
        metavar="PERCENT",
        help="datagrams lost in each direction (default: 0)",
    )
    links.add_argument(
        "--double",
        type=percent,
        default=0.0,
        metavar="PERCENT",
        help="datagrams duplicated in each direction (default: 0)",
    )
    links.add_argument(
        "--reorder",
        type=percent,
        default=0.0,
        metavar="PERCENT",
        help="datagrams delayed by another 10 ms, so that later ones overtake them (default: 0)",
    )
    links.add_argument(
        "--rate",
        type=bits_per_second,
        default=0.0,
        metavar="RATE",
        help="upload and download bandwidth of each member, such as 10mbit or 512kbit (default: unlimited)",
    )
    links.add_argument(
        "--queue",
        type=queue,
        default={"queue_s": 0.1},
        metavar="SIZE",
        help="queue limit of each member's link, as a wait (100ms) or a size (64kB); excess datagrams are "
        "dropped (default: 100ms)",
    )
    links.add_argument("--seed", type=int, default=0, help="random seed for the links (default: 0)")
    parser.add_argument(
        "--requests",
        type=float,
        default=10.0,
        metavar="N",
        help="requests per second from each member (default: 10)",
    )
    parser.add_argument(
        "--settings",
        choices=list(SETTINGS),
        default="internet",
        help="settings preset for the members (default: internet)",
    )
    parser.add_argument("--seconds", type=float, help="stop after this many seconds (default: run until Ctrl+C)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the results to this JSON file on exit")
    return parser.parse_args()


def percent(text: str) -> float:
    """Parse a percentage into a fraction between 0 and 1."""
    value = float(text.rstrip("%")) / 100
    if not 0 <= value <= 1:
        raise argparse.ArgumentTypeError(f"percentage must be between 0 and 100, got {text!r}")
    return value


def bits_per_second(text: str) -> float:
    """Parse a rate such as `10mbit` or `512kbit`."""
    found = re.fullmatch(r"([0-9.]+)(bit|kbit|mbit|gbit)", text.lower())
    if found is None:
        raise argparse.ArgumentTypeError(f"invalid rate {text!r}; use a value such as 10mbit or 512kbit")
    return float(found[1]) * UNITS[found[2]]


def queue(text: str) -> dict[str, Any]:
    """Parse a queue limit such as `100ms` or `64kB` into keyword arguments for `Line`."""
    found = re.fullmatch(r"([0-9.]+)(ms|b|kb)", text.lower())
    if found is None:
        raise argparse.ArgumentTypeError(f"invalid queue limit {text!r}; use a value such as 100ms or 64kB")
    if found[2] == "ms":
        return {"queue_s": float(found[1]) / 1000}
    return {"queue_s": 3600.0, "queue_bytes": int(float(found[1]) * (1000 if found[2] == "kb" else 1))}


def run_lab(arguments: argparse.Namespace, show: Show) -> None:
    """Build the network, run the cluster on it, and tear both down."""
    way = Route(
        delay_s=arguments.delay / 2000,
        jitter_s=arguments.jitter / 1000,
        loss=arguments.loss,
        double=arguments.double,
        straggle=arguments.reorder,
    )
    line = Line(rate=arguments.rate, **arguments.queue)
    with Homes(*[Router.NONE] * arguments.members) as homes, tempfile.TemporaryDirectory() as folder:
        emulation = homes.emulate(way, up=line, down=line, seed=arguments.seed)
        settings = SETTINGS[arguments.settings]().to_toml()
        CONSOLE.print(f"starting {arguments.members} members; this takes a few seconds")
        with Cluster(
            arguments.members,
            Path(folder),
            worker="tests.system.network.programs.player",
            folder_=folder,
            settings=settings,
            places=homes.places(),
        ) as cluster:
            for child in cluster.members:
                child.send("play", rate=arguments.requests)
            show.watch(cluster, emulation, arguments.seconds)


@dataclass
class Show:
    """Collects the measurements of a lab run and displays them."""

    began: float = field(default_factory=time.monotonic)
    timed: list[tuple[float, float, bool]] = field(default_factory=list)
    """For each committed request: its completion time, its latency in ms, and whether the host made it."""
    hosts: list[tuple[float, str, int]] = field(default_factory=list)
    """For each host: the seconds into the run when it was first observed, its name and its term."""
    news: dict[str, dict[str, Any]] = field(default_factory=dict)
    links: dict[str, Any] = field(default_factory=dict)

    def watch(self, cluster: Cluster, emulation: Emulation, seconds: float | None) -> None:
        """Poll the members and refresh the table once a second."""
        self.began = time.monotonic()
        ends = self.began + seconds if seconds is not None else float("inf")
        with Live(console=CONSOLE, auto_refresh=False, transient=True) as live:
            while time.monotonic() < ends:
                time.sleep(min(1.0, max(0.0, ends - time.monotonic())))
                self._look(cluster, emulation)
                live.update(self.table(), refresh=True)

    def _look(self, cluster: Cluster, emulation: Emulation) -> None:
        for child in cluster.members:
            news = self.news[child.name] = child.ask("news")
            self.timed += [tuple(each) for each in news.pop("timed")]
            if news["is_host"] and (not self.hosts or self.hosts[-1][2] < news["term"]):
                self.hosts.append((time.monotonic() - self.began, child.name, news["term"]))
        self.links = emulation.report()
        self.links.pop("number", None)

    @property
    def changes(self) -> int:
        """The number of host migrations since the run began."""
        return max(0, len(self.hosts) - 1)

    def summary(self, arguments: argparse.Namespace) -> dict[str, Any]:
        """Return the results for the `--json` file."""
        return {
            "options": {name: str(value) for name, value in vars(arguments).items() if name != "json"},
            "seconds": round(time.monotonic() - self.began, 1),
            "commit_ms": spread([ms for _, ms, is_host in self.timed if is_host]),
            "request_ms": spread([ms for _, ms, is_host in self.timed if not is_host]),
            "changes_of_host": self.changes,
            "hosts": [{"after_s": round(at, 1), "member": name, "term": term} for at, name, term in self.hosts],
            "members": self.news,
            "links": self.links,
        }

    def table(self) -> Table:
        """Return the table of members, with latency and link statistics in its caption."""
        since = time.monotonic() - RECENT_S
        recent = [each for each in self.timed if each[0] > since]
        commits, requests = (spread([ms for _, ms, is_host in recent if is_host is it]) for it in (True, False))
        link = Counter({name: value for name, value in self.links.items() if isinstance(value, int)})
        late = self.links.get("late_us", {"p50": 0, "p99": 0, "max": 0})
        table = Table(
            "member",
            "role",
            "term",
            "promise, ms",
            "round trips, ms",
            "unknown outcomes",
            title=f"{time.monotonic() - self.began:.0f} s, {self.changes} host migrations",
            caption=f"request latency in the last {RECENT_S:.0f} s, in ms:\nhost {commits}\nothers {requests}\n"
            f"datagrams: {link['carried']} delivered, {link['lost']} lost, "
            f"{link['queue full']} dropped by full queues\n"
            f"emulator lag: {late['p50']} us (p50), {late['p99']} us (p99), {late['max']} us (max)",
            caption_justify="left",
        )
        for name, news in self.news.items():
            trips = ", ".join(f"{ms:.0f} to {other}" for other, ms in news["round_trips_ms"].items())
            table.add_row(
                name,
                "host" if news["is_host"] else news["kind"],
                str(news["term"]),
                f"{news['promise_ms']:.0f}" if news["is_host"] else "",
                trips,
                str(news["unknown"]),
            )
        return table


def spread(values: list[float]) -> dict[str, float]:
    """Return the number of values, and their p50, p99 and maximum."""
    if not values:
        return {"number": 0}
    values = sorted(values)
    picked = {"p50": len(values) // 2, "p99": len(values) * 99 // 100, "max": len(values) - 1}
    return {"number": len(values), **{name: round(values[at], 1) for name, at in picked.items()}}


if __name__ == "__main__":
    sys.exit(main())
