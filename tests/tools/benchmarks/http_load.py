"""Measures concurrent HTTP reads and writes on three members on one computer. Requires `wrk`."""

import re
import shutil
import subprocess
import time
import urllib.request
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from tests.system.support.children import Child, ChildFailed
from tests.tools.benchmarks import etcd_cluster
from tests.tools.benchmarks.bench import Bench
from tests.tools.benchmarks.report import Row, at_least

WRITES = """
local count = 0
request = function()
  count = count + 1
  return wrk.format("PUT", "/kv/key" .. (count % 1000), nil, "value " .. count)
end
"""
VOTES_S = 5.0
"""The time allowed for all three members to become voters."""


def http(bench: Bench) -> list[Row]:
    """Read from each member on four connections: first alone, then while writing to the host on sixteen."""
    if shutil.which("wrk") is None:
        raise ChildFailed("wrk is not installed; install it with `apt-get install wrk`")
    bench.say("HTTP: reads and writes on three members")
    with bench.storages("SQLite") as folder, ExitStack() as stack:
        assert folder is not None
        urls, ticket = [], None
        for name in ("a", "b", "c"):
            options = {"name": name, "storage": str(folder / name), "create": ticket is None, "ticket": ticket}
            child = stack.enter_context(Child("tests.tools.benchmarks.http_member", options, root=bench.root))
            answer = child.ask("open")
            urls.append(answer["url"])
            ticket = ticket or answer["ticket"]
        time.sleep(VOTES_S)
        script = folder / "writes.lua"
        script.write_text(WRITES, encoding="utf-8")
        with urllib.request.urlopen(urllib.request.Request(f"{urls[0]}/kv/colour", b"blue", method="PUT")):
            pass
        seconds = bench.sizes.http_s
        only_reads = _read_rate([f"{url}/kv/colour" for url in urls], seconds)
        writing = _begin(urls[0], 16, seconds, script)
        reading = [_begin(f"{url}/kv/colour", 4, seconds) for url in urls]
        writes, reads = _end(writing), [_end(each) for each in reading]
    peers = {}
    if bench.with_rival and shutil.which("etcd"):
        peers["etcd"] = bench.once("etcd reads", lambda: _etcd_read_rate(bench))
    rate = partial(Row, unit="1/s", relative_goals={"baseline": at_least(0.7), "etcd": at_least(1)})
    return [
        rate(name="HTTP, 3 members: reads without writes", value=only_reads, peers=peers),
        rate(name="HTTP, 3 members: reads", value=sum(each[0] for each in reads), goal=at_least(2_000)),
        rate(name="HTTP, 3 members: concurrent writes", value=writes[0], goal=at_least(500)),
        Row(name="HTTP, 3 members: read, p99, slowest member", value=max(each[1] for each in reads), unit="ms"),
        Row(name="HTTP, 3 members: write, p99", value=writes[1], unit="ms"),
    ]


def _etcd_read_rate(bench: Bench) -> float:
    bench.say("etcd: reads on three members")
    with bench.storages("SQLite") as folder:
        assert folder is not None
        script = folder / "reads.lua"
        script.write_text(etcd_cluster.READS, encoding="utf-8")
        with etcd_cluster.running(folder) as urls:
            return _read_rate(urls, bench.sizes.http_s, script)


def _read_rate(urls: list[str], seconds: float, script: Path | None = None) -> float:
    loads = [_begin(url, 4, seconds, script) for url in urls]
    return sum(_end(load)[0] for load in loads)


def _begin(url: str, connections: int, seconds: float, script: Path | None = None) -> subprocess.Popen[str]:
    options = ["-s", str(script)] if script else []
    command = ["wrk", "--latency", "-t1", f"-c{connections}", f"-d{seconds:g}s", *options, url]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def _end(load: subprocess.Popen[str]) -> tuple[float, float]:
    """Wait for `wrk` to finish, and return its requests per second and p99 latency in milliseconds."""
    said, _ = load.communicate()
    if "Non-2xx" in said or "Socket errors" in said:
        raise ChildFailed(f"some requests failed:\n{said}")
    slowest, unit = re.findall(r"99%\s+([\d.]+)(us|ms|s)", said)[0]
    per_s = re.findall(r"Requests/sec:\s+([\d.]+)", said)[0]
    return float(per_s), float(slowest) * {"us": 0.001, "ms": 1.0, "s": 1_000.0}[unit]
